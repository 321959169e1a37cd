import { maskCredentials } from '../../core/text/secrets.ts';
import type { Recording } from '../recording/recording.ts';

/** The line with which the boot script of a mirrored host reports a failed command (config/derive/hosts.ts). */
const BOOT_FAILURE = /^boot: (.*)/;

/** Describes the commands that have failed when a mirrored host booted. */
export function listBootFailures(recording: Recording, node: string): readonly string[] {
  const messages = recording.logs(node).flatMap(({ text }) => BOOT_FAILURE.exec(text)?.[1] ?? []);
  return [...new Set(messages)].map((message) => `${node} booted, but ${maskCredentials(message)}`);
}

/** Describes a boot command whose program the node lacks. The machine may have it, and then behaves differently. */
export function describeMissingProgram(recording: Recording): string | undefined {
  const hosts = recording.lab.nodes.filter(({ isMirrored }) => isMirrored);
  const failures = hosts.flatMap(({ name }) => listBootFailures(recording, name));
  const failure = failures.find((text) => text.endsWith(' exited with code 127'));
  return failure && `a program that the lab lacks: ${failure}`;
}
