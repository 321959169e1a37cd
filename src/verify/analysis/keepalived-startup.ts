import { getVrrpMemberNames } from '../../core/model/lookup.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import { masterDownIntervalMs, type VrrpInstance } from '../../core/model/vrrp.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import { findStartupEndIndex } from './logs.ts';

/**
 * keepalived 2.3.3 can log "Startup complete" while a tracked script with a weight is still on its first run. This is a
 * script's default timeout (keepalived.conf(5)).
 */
const FIRST_SCRIPT_RESULT_MS = 1000;

/** Returns when keepalived last finished starting: Infinity while it is starting, and 0 if it never ran. */
export function findKeepalivedReadyUs(recording: Recording, node: string): number {
  const log = recording.logs(node);
  const texts = log.map(({ text }) => text);
  const hasVrrp = recording.lab.vrrp.flatMap(getVrrpMemberNames).includes(node);
  const index = findStartupEndIndex(KEEPALIVED, texts, hasVrrp);
  return index === undefined ? Number.POSITIVE_INFINITY : (log[index]?.timeUs ?? 0);
}

/** Returns when a director joined an instance's election. */
export function findElectionJoinUs(recording: Recording, vrrp: VrrpInstance, node: string): number {
  return findKeepalivedReadyUs(recording, node) + 1000 * vrrp.startupDelayMs;
}

/** Returns whether every member's first master down timer has expired. Until then, one that started late may preempt. */
export function isStartupElectionOver(recording: Recording, vrrp: VrrpInstance): boolean {
  return vrrp.members.every(({ node, priority, advertIntervalMs = vrrp.advertIntervalMs }) => {
    const timerMs = masterDownIntervalMs({ ...vrrp, advertIntervalMs }, priority);
    return recording.nowUs >= findElectionJoinUs(recording, vrrp, node) + 1000 * timerMs;
  });
}

/** Returns when the running keepalived was launched, or `sinceUs` if that is later. */
export function findKeepalivedLaunchUs(recording: Recording, node: string, sinceUs: number): number {
  return recording.logs(node, sinceUs).findLast(({ text }) => text.includes('Starting Keepalived'))?.timeUs ?? sinceUs;
}

/**
 * Returns when the running keepalived started an instance's timers after `sinceUs`: when it first entered the BACKUP
 * state, or when the first results of its tracked scripts changed its priority.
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

/** Returns the last change of an instance's priority during startup, or by a script's result just afterwards. */
function findInitialPriorityChange(lines: readonly RecordingEntry<'log'>[], { name }: VrrpInstance) {
  const findTimeUs = (part: string) => lines.find(({ text }) => text.includes(part))?.timeUs;
  const completeUs = findTimeUs('Startup complete') ?? 0;
  // A change that follows the takeover cannot have delayed it.
  const takeoverUs = findTimeUs(`(${name}) Entering MASTER STATE`) ?? Number.POSITIVE_INFINITY;
  const deadlineUs = Math.min(completeUs + 1000 * FIRST_SCRIPT_RESULT_MS, takeoverUs);
  const followsScript = (index: number) =>
    lines
      .slice(0, index)
      .findLast(({ text }) => /VRRP_Script\(|\) (?!Changing effective priority)/.test(text))
      ?.text.includes('VRRP_Script(');
  return lines.findLast(
    ({ text, timeUs }, i) =>
      text.includes(`(${name}) Changing effective priority`) &&
      (timeUs <= completeUs || (timeUs <= deadlineUs && followsScript(i))),
  );
}

/**
 * Returns when the tracked scripts that were failing on a director at `sinceUs` had all succeeded again: 0 if none was
 * failing, and Infinity if one still is.
 */
export function findScriptRecoveryUs(recording: Recording, node: string, sinceUs: number): number {
  const results = recording.logs(node, recording.stepStartUs).flatMap(({ text, timeUs }) => {
    const [, script, result] = /VRRP_Script\((.+)\) (succeeded|failed|timed_out)/.exec(text) ?? [];
    return script === undefined ? [] : { script, timeUs, isUp: result === 'succeeded' };
  });
  const recoveriesUs = results
    .filter(({ isUp, timeUs }) => !isUp && timeUs < sinceUs)
    .map(
      (failure) =>
        results.find((r) => r.isUp && r.script === failure.script && r.timeUs > failure.timeUs)?.timeUs ?? Infinity,
    );
  return Math.max(0, ...recoveriesUs.filter((timeUs) => timeUs >= sinceUs));
}
