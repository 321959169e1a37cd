// The lab's clients read a server's greeting and hang up. Some servers lock out an address that does so too often.

import { listServices } from '../../core/model/lookup.ts';
import { speaksHttp } from '../../nodes/apps/index.ts';
import { CaptureGapError, type Recording } from '../recording/recording.ts';

/** What a server then sends in place of its greeting, and the settings that end it (sshd_config(5), MariaDB error 1129). */
const LOCKOUTS = [
  {
    server: 'sshd',
    greeting: /^(Not allowed at this time|Exceeded MaxStartups)\r/,
    remedy: 'set `PerSourcePenalties no` and `MaxStartups 200`',
  },
  {
    server: 'MySQL',
    greeting: /^.{7}Host '.*' is blocked because of many/s,
    remedy: 'raise `max_connect_errors` to 1000000',
  },
];

/** Describes the lockout that the capture of the current step shows, if any. */
export function describeLockout(recording: Recording): string | undefined {
  const payloads = readPayloads(recording);
  const lockout = LOCKOUTS.find(({ greeting }) => payloads.some((payload) => greeting.test(payload)));
  return (
    lockout &&
    `${lockout.server}, which locks out the lab's clients because they never log in; for the test, ${lockout.remedy}`
  );
}

function readPayloads(recording: Recording): readonly string[] {
  if (!listServices(recording.lab).some((service) => service.hasCustomServers && !speaksHttp(service))) return [];
  try {
    const packets = recording.packets({ startUs: recording.stepStartUs });
    return packets.flatMap((packet) => (packet.kind === 'tcp' ? packet.payload.toString('latin1') : []));
  } catch (error) {
    if (error instanceof CaptureGapError) return [];
    throw error;
  }
}

/** Describes the rate limit that a request of the current step has met, if any. It may be too low for the lab's clients. */
export function describeRateLimit(recording: Recording): string | undefined {
  const { rateLimitStatus } = recording.lab;
  const samples = rateLimitStatus === undefined ? [] : recording.samples(recording.stepStartUs);
  if (!samples.some(({ sample }) => sample.status === rateLimitStatus)) return undefined;
  return "the lab's clients, which cannot slow down enough; raise the rate limit in the files that you test";
}
