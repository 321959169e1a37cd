import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { masterDownIntervalMs } from '../../core/model/vrrp-timers.ts';
import { findStartupEndIndex } from '../../nodes/keepalived/log.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';

type LogLine = RecordingEntry<'log'>;

/** Returns when keepalived last finished starting: Infinity while it is starting, and 0 if it never ran. */
export function findKeepalivedReadyUs(recording: Recording, node: string): number {
  const log = recording.logs(node);
  const index = findStartupEndIndex(log.map((line) => line.text));
  return index === undefined ? Number.POSITIVE_INFINITY : (log[index]?.timeUs ?? 0);
}

/** Returns when a director joined an instance's election. */
export function findElectionJoinUs(recording: Recording, vrrp: VrrpInstance, node: string): number {
  return findKeepalivedReadyUs(recording, node) + 1000 * vrrp.startupDelayMs;
}

/** Returns whether every member's first master down timer has expired. Until then, one that started late may preempt. */
export function isStartupElectionOver(recording: Recording, vrrp: VrrpInstance): boolean {
  return vrrp.members.every(
    (m) =>
      recording.nowUs >= findElectionJoinUs(recording, vrrp, m.node) + 1000 * masterDownIntervalMs(vrrp, m.priority),
  );
}

/** Returns when the running keepalived was launched, or `sinceUs` if that is later. */
export function findKeepalivedLaunchUs(recording: Recording, node: string, sinceUs: number): number {
  return recording.logs(node, sinceUs).findLast(({ text }) => text.includes('Starting Keepalived'))?.timeUs ?? sinceUs;
}

/**
 * Returns when the running keepalived started an instance's timers after `sinceUs`: when it first entered the BACKUP
 * state, or when the first results of its trackers changed its priority.
 */
export function findTimerStartUs(
  recording: Recording,
  vrrp: VrrpInstance,
  node: string,
  sinceUs: number,
): number | undefined {
  const lines = recording.logs(node, findKeepalivedLaunchUs(recording, node, sinceUs));
  const transitions = lines.filter(({ text }) => text.includes(') Entering BACKUP STATE'));
  // A custom configuration may name its instances differently.
  const backup = transitions.find(({ text }) => text.includes(`(${vrrp.name})`)) ?? transitions.at(-1);
  const priority = findInitialPriorityChange(lines, vrrp);
  // vrrp_register_workers in vrrp_scheduler.c starts no timer until every instance has its initial state.
  const initialized = transitions.findLast(({ text }) => text.includes('(init)'));
  return backup && Math.max(backup.timeUs, initialized?.timeUs ?? 0, priority?.timeUs ?? 0);
}

/**
 * Returns the last change of an instance's priority that is part of keepalived's startup. A script with a weight can give
 * its first result after "Startup complete" (keepalived 2.3.3). Later results do not count, nor do any after a takeover.
 */
function findInitialPriorityChange(lines: readonly LogLine[], { name }: VrrpInstance): LogLine | undefined {
  const scripts = new Set<string>();
  let isInitial = true;
  let change: LogLine | undefined;
  for (const line of lines) {
    if (line.text.includes(`(${name}) Entering MASTER STATE`)) break;
    const script = /VRRP_Script\((.+?)\) /.exec(line.text)?.[1];
    if (script !== undefined) {
      isInitial = !scripts.has(script);
      scripts.add(script);
    } else if (line.text.includes('Startup complete')) isInitial = false;
    else if (isInitial && line.text.includes(`(${name}) Changing effective priority`)) change = line;
  }
  return change;
}
