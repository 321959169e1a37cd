/**
 * Everything that one `lab test` has learnt from its labs. It has no model and no verdict: a replay derives both from the
 * files and from these observations.
 */
import { createHash } from 'node:crypto';
import type { Lab } from '../../../src/core/model/lab.ts';
import { listStepFaults } from '../../../src/core/model/step.ts';
import type { ExecOptions } from '../../../src/runtime/engine/engine.ts';
import type { Candidate } from '../../../src/verify/scenario/trials.ts';
import { type ArchivedRun, readArchive, writeArchive } from '../archive.ts';
import type { Tape } from './tape.ts';

/** One test of a lab. `--since` has several. */
export interface RecordedRun extends ArchivedRun {
  /** The name that the lab got from the path of loose files, which differs in a replay. Some checks have it as their subject. */
  readonly importedName?: string | undefined;
  readonly isVirtual: boolean;
  readonly alreadyRunning: boolean;
  /** If the lab is a copy, the commands that read the blank nodes of its original. */
  readonly original?: Tape | undefined;
  /** The commands that read the running lab before its first step. */
  readonly discovery: Tape;
  /** The result of `listSteps`. The entries refer to steps by their index. */
  readonly steps: readonly string[];
  /** The trials of the diagnosis. */
  readonly experiments: Tape;
  /** The content of snapshot.json, which `--since` compares. */
  readonly snapshot?: string | undefined;
}

export interface VariantRecording {
  /** Of the files and arguments that were tested. */
  readonly digest: string;
  /** The commands in containers of their own, which expand scripts of ipvsadm commands. */
  readonly traces: Tape;
  /** The commands in each copy of the lab in which proxies or scripts were observed. */
  readonly copies: readonly Tape[];
  readonly runs: readonly RecordedRun[];
}

type Header = Omit<VariantRecording, 'runs'> & { readonly runs: readonly Omit<RecordedRun, keyof ArchivedRun>[] };

/** @param editText See `writeArchive`. */
export function writeRecording(path: string, recording: VariantRecording, editText?: (text: string) => string): void {
  const header: Header = { ...recording, runs: recording.runs.map(({ entries: _, frames: __, ...rest }) => rest) };
  writeArchive(path, { header, runs: recording.runs }, editText);
}

export function readRecording(path: string): VariantRecording {
  const { header, runs } = readArchive<Header>(path);
  return { ...header, runs: header.runs.map((run, i) => ({ ...run, ...(runs[i] as ArchivedRun) })) };
}

/** Describes the steps of a scenario without their wording, as in `fault kill:lb1`. */
export function listSteps({ scenario }: Lab): readonly string[] {
  return scenario.map((step) => [step.kind, ...listStepFaults(step).map(({ text }) => text)].join(' '));
}

export function hash(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex');
}

/** Identifies a command on a tape. */
export function describeCommand(node: string, command: readonly string[], { input }: ExecOptions = {}): string {
  return [`${node}:`, ...command, ...(input === undefined ? [] : [`< ${hash(input).slice(0, 16)}`])].join(' ');
}

/** Identifies a trial on a tape by what it changes. */
export function describeTrial(candidates: readonly Candidate[]): string {
  const changes = candidates.map(({ node, correction, line }) => {
    if (!line) return `${node}: ${correction?.apply}`;
    const added = line.added.map(({ text }) => text);
    return `${node}: ${line.file.path}:${line.at.number} -${line.removed.length} +${added.join('\n')}`;
  });
  return `try ${changes.join('; ')}`;
}
