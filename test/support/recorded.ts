/** Turns the reports of real runs into the small recordings that test/unit/verify/replay.test.ts evaluates. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { CheckResult, Verdict } from '../../src/core/events.ts';
import type { Packet } from '../../src/core/net/packet.ts';
import { PacketStore } from '../../src/core/net/packet-store.ts';
import { encodePcap, PcapReader } from '../../src/core/net/pcap.ts';
import { readReports } from '../../src/report/read.ts';
import { findRunFolders } from '../../src/report/replay.ts';
import { RECORDING_FILE, type RecordingEntry } from '../../src/verify/recording/entries.ts';
import { packetHistoryUs } from '../../src/verify/recording/recording.ts';
import { loadSavedRun, readReportData, type SavedRun } from '../../src/verify/recording/saved-run.ts';
import { SAVED_LAB_FILE } from '../../src/verify/results/evidence.ts';
import { replayRun } from '../../src/verify/scenario/replay.ts';

export const RECORDINGS_FOLDER = 'test/recorded';
export const RESULTS_FILE = 'results.snap';

/** Smaller amounts of unneeded data stay, since ignoring them is part of what a check must do. */
const MIN_REMOVED_PACKETS = 200;
const MIN_REMOVED_ENTRY_BYTES = 20_000;
/** Each try replays the whole run. */
const MAX_TRIED_GROUPS = 12;
/** What a recording costs apart from its packets, in packets. */
const BASE_COST = 500;

export function formatResults(results: readonly CheckResult[]): string {
  return results.map((result) => `${JSON.stringify(result)}\n`).join('');
}

/** Names what a result is an example of, such as `vrrp.master failed`. */
export function toExample({ id, verdict }: Pick<CheckResult, 'id' | 'verdict'>): string {
  return `${id} ${verdict}`;
}

/** A fault that proves nothing says nothing about the cluster, so its checks are inconclusive instead of failing. */
export function getWorstVerdict(id: string): Verdict {
  return ['fault.ready', 'fault.effect', 'fault.silence'].includes(id) ? 'inconclusive' : 'failed';
}

/** One step of a run. `stepUs` is its start. */
interface Candidate {
  readonly folder: string;
  readonly stepUs: number;
  readonly examples: readonly string[];
  readonly cost: number;
}

/** Adds few and small recordings that provide every example in the reports, except for those in `covered`. */
export function addRecordings(paths: readonly string[], covered: Set<string>, log: (line: string) => void): void {
  const candidates = paths
    .flatMap((path) => findRunFolders(path))
    .flatMap((folder) => {
      try {
        return listCandidates(folder);
      } catch (error) {
        log(`skipped ${folder}: ${(error as Error).message}`);
        return [];
      }
    });
  const findNew = ({ examples }: Candidate) => examples.filter((example) => !covered.has(example));
  for (;;) {
    const best = candidates.sort((a, b) => findNew(b).length / b.cost - findNew(a).length / a.cost).shift();
    const wanted = best ? findNew(best) : [];
    if (!best || wanted.length === 0) return;
    const name = `${wanted.find((e) => e.endsWith(' failed')) ?? wanted[0]}`.replace(' ', '-');
    const results = writeRecording(join(RECORDINGS_FOLDER, name), best.folder, trimRun(best, wanted));
    for (const result of results) covered.add(toExample(result));
    log(`${name} from ${basename(best.folder)}: ${wanted.filter((example) => covered.has(example)).join(', ')}`);
  }
}

/** Replays a run, and pairs each result with its place in the recording. */
function locateResults(run: SavedRun) {
  let stepUs = 0;
  const places = run.entries.flatMap((entry) => {
    if (entry.kind === 'step') stepUs = entry.timeUs;
    return entry.kind === 'checkpoint' ? entry.checks.map((key) => ({ key, stepUs, checkpoint: entry })) : [];
  });
  const results = replayRun(run);
  if (results.length !== places.length) throw new Error('the scenario now has other checks');
  return places.map((place, i) => ({ ...place, result: results[i] as CheckResult }));
}

type LocatedResult = ReturnType<typeof locateResults>[number];

function listCandidates(folder: string): readonly Candidate[] {
  const run = loadSavedRun(folder);
  const located = locateResults(run);
  const saved = readReports(folder)[0]?.results ?? [];
  if (located.some(({ result }, i) => result.verdict !== 'blocked' && result.verdict !== saved[i]?.verdict))
    throw new Error('the replay differs from the saved verdicts');
  const decided = located.filter(({ result: { id, verdict } }) =>
    ['passed', 'measured', getWorstVerdict(id)].includes(verdict),
  );
  return groupBy(decided, (check) => check.stepUs).map((checks) => {
    const { stepUs, checkpoint } = checks.at(-1) as LocatedResult;
    const examples = [...new Set(checks.map(({ result }) => toExample(result)))];
    return { folder, stepUs, examples, cost: BASE_COST + run.capture.packetsSince(stepUs, checkpoint.timeUs).length };
  });
}

/** Removes what the wanted results do not depend on. Other checks of the step stay if their results are unaffected. */
function trimRun({ folder, stepUs }: Candidate, wanted: readonly string[]): SavedRun {
  const run = loadSavedRun(folder);
  const checks = locateResults(run).filter((check) => check.stepUs === stepUs);
  const needed = checks.filter((c) => wanted.some((e) => c === checks.find(({ result }) => toExample(result) === e)));
  const last = (needed.at(-1) as LocatedResult).checkpoint;
  const entries = run.entries.slice(0, run.entries.indexOf(last) + 1);
  const packets = run.capture.packetsSince(stepUs - packetHistoryUs(run.lab), last.timeUs);
  const removed = new Set<RecordingEntry | Packet>();

  const buildRun = (selected: readonly LocatedResult[]): SavedRun => {
    const capture = new PacketStore();
    for (const packet of packets) if (!removed.has(packet)) capture.add(packet);
    const remaining = entries.flatMap((entry): RecordingEntry[] => {
      if (entry.kind !== 'checkpoint') return removed.has(entry) ? [] : [entry];
      return [{ ...entry, checks: selected.filter((c) => c.checkpoint === entry).map((c) => c.key) }];
    });
    return { lab: run.lab, entries: remaining, capture };
  };
  const isReproduced = (selected: readonly LocatedResult[]) =>
    formatResults(replayRun(buildRun(selected))) === formatResults(selected.map((check) => check.result));
  const tryRemove = (items: readonly (RecordingEntry | Packet)[]) => {
    for (const item of items) removed.add(item);
    if (isReproduced(needed)) return true;
    for (const item of items) removed.delete(item);
    return false;
  };
  const removeByHalves = (part: readonly Packet[]) => {
    if (part.length < Math.max(MIN_REMOVED_PACKETS, packets.length / 40) || tryRemove(part)) return;
    removeByHalves(part.slice(0, part.length >> 1));
    removeByHalves(part.slice(part.length >> 1));
  };

  for (const group of groupBy(packets, getPacketGroup)) removeByHalves(group);
  const optional = entries.filter(({ kind }) => kind !== 'step');
  for (const group of groupBy(optional, (e) => (e.timeUs < stepUs ? e.kind : `${e.kind} ${'name' in e && e.name}`)))
    if (JSON.stringify(group).length >= MIN_REMOVED_ENTRY_BYTES) tryRemove(group);
  return buildRun(checks.filter((check) => isReproduced([check])));
}

/** Returns a run without those of its largest groups of packets that `isEquivalent` allows to remove. */
export function removeUnneededPackets(run: SavedRun, isEquivalent: (trimmed: SavedRun) => boolean): SavedRun {
  let trimmed = run;
  // Most packets belong to the probe, whose samples are recorded too, and checks read them only in a few periods.
  const boundariesUs = run.entries.flatMap(({ kind, timeUs }) =>
    ['checkpoint', 'fault'].includes(kind) ? timeUs : [],
  );
  const getPeriod = ({ kind, timeUs }: Packet) => `${kind} ${boundariesUs.findIndex((endUs) => timeUs <= endUs)}`;
  for (const getGroup of [getPeriod, getPacketGroup]) {
    const groups = groupBy(trimmed.capture.packetsSince(0), getGroup).filter(
      ({ length }) => length >= MIN_REMOVED_PACKETS,
    );
    for (const group of groups.sort((a, b) => b.length - a.length).slice(0, MAX_TRIED_GROUPS)) {
      const removed = new Set(group);
      const capture = new PacketStore();
      for (const packet of trimmed.capture.packetsSince(0)) if (!removed.has(packet)) capture.add(packet);
      if (isEquivalent({ ...run, capture })) trimmed = { ...run, capture };
    }
  }
  return trimmed;
}

function getPacketGroup(packet: Packet): string {
  return `${packet.segment} ${packet.kind} ${packet.kind === 'tcp' && [packet.syn, packet.payload.length > 0]}`;
}

/** Writes a trimmed run and its results, which it returns as a replay of the files gives them. */
function writeRecording(folder: string, source: string, run: SavedRun): readonly CheckResult[] {
  writeRun(folder, source, run, (text) =>
    text.replaceAll(`${process.cwd()}/`, '').replaceAll(new RegExp(`${tmpdir()}(/lvslab-[\\w-]+)+/`, 'g'), ''),
  );
  const results = replayRun(loadSavedRun(folder));
  writeFileSync(join(folder, RESULTS_FILE), formatResults(results));
  return results;
}

/** Replaces a folder with the compressed files of a trimmed run. The frames come from the report in `source`. */
export function writeRun(
  folder: string,
  source: string,
  { lab, entries, capture }: SavedRun,
  removePaths: (text: string) => string,
): void {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const write = (name: string, content: string | Buffer) =>
    writeFileSync(join(folder, `${name}.gz`), gzipSync(content, { level: 9 }));
  const frames: Record<string, number> = {};
  for (const { name } of lab.segments) {
    const numbers = new Set(capture.packetsSince(0).flatMap((p) => (p.segment === name ? [p.frameNumber] : [])));
    const all = new PcapReader().push(readReportData(source, `${name}.pcap`) ?? Buffer.of());
    write(`${name}.pcap`, encodePcap(all.filter((_, i) => numbers.has(i + 1))));
    frames[name] = numbers.size;
  }
  const kept = entries.filter(({ kind }) => kind !== 'end');
  const end: RecordingEntry = { kind: 'end', timeUs: entries.at(-1)?.timeUs ?? 0, entries: kept.length, frames };
  const toLine = (value: unknown) => removePaths(`${JSON.stringify(value)}\n`);
  write(SAVED_LAB_FILE, toLine(lab));
  write(RECORDING_FILE, [...kept, end].map(toLine).join(''));
}

function groupBy<T>(items: readonly T[], getKey: (item: T) => unknown): T[][] {
  const groups = new Map<unknown, T[]>();
  for (const item of items) {
    const group = groups.get(getKey(item)) ?? [];
    groups.set(getKey(item), group);
    group.push(item);
  }
  return [...groups.values()];
}
