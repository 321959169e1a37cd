/** Turns the reports of real runs into the small recordings that test/unit/verify/replay.test.ts evaluates. */

import { readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { CheckResult, Verdict } from '../../src/core/events.ts';
import { CHECKS, isCheckId } from '../../src/core/model/checks.ts';
import type { Packet } from '../../src/core/net/packet.ts';
import { PacketStore } from '../../src/core/net/packet-store.ts';
import type { Frame } from '../../src/core/net/pcap.ts';
import { readReports } from '../../src/report/read.ts';
import { findRunFolders } from '../../src/report/replay.ts';
import type { RecordingEntry } from '../../src/verify/recording/entries.ts';
import { packetHistoryUs } from '../../src/verify/recording/recording.ts';
import { loadSavedRun, readReportFrames, type SavedRun } from '../../src/verify/recording/saved-run.ts';
import { getPcapFileName } from '../../src/verify/results/evidence.ts';
import { replayRun } from '../../src/verify/scenario/replay.ts';
import {
  ARCHIVE_EXTENSION,
  type ArchivedRun,
  listArchives,
  RECORDINGS_FOLDER,
  readArchive,
  toSavedRun,
  writeArchive,
} from './archive.ts';
import { formatVerdict } from './verdicts.ts';

/** Smaller amounts of unneeded data stay, since ignoring them is part of what a check must do. */
const MIN_REMOVED_PACKETS = 200;
const MIN_REMOVED_ENTRY_BYTES = 20_000;
/** What a recording costs apart from its packets, in packets. */
const BASE_COST = 500;

/** Returns the path of the file with the results of an archive in test/recorded. */
export function getResultsPath(archivePath: string): string {
  return `${archivePath.slice(0, -ARCHIVE_EXTENSION.length)}.snap`;
}

interface Example {
  readonly id: string;
  readonly verdict: Verdict;
}

/** Lists the ID and verdict of every result in test/recorded. */
export function readRecordedResults(): readonly Example[] {
  const lines = listArchives(RECORDINGS_FOLDER).flatMap(
    (path) => readFileSync(getResultsPath(path), 'utf8').match(/.+/g) ?? [],
  );
  return lines.map((line) => {
    const [verdict, id = ''] = line.split(' ');
    return { id, verdict: verdict as Verdict };
  });
}

export function formatResults(results: readonly CheckResult[]): string {
  return results.map((result) => `${formatVerdict(result)}\n`).join('');
}

/** Names what a result is an example of, such as `vrrp.master failed`. */
export function toExample({ id, verdict }: Example): string {
  return `${id} ${verdict}`;
}

/** @throws Error if there is no such check. */
export function getWorstVerdict(id: string): Verdict {
  if (!isCheckId(id)) throw new Error(`${id} is not a check`);
  return CHECKS[id].worstVerdict ?? 'failed';
}

/** One step of a run. `stepUs` is its start. */
interface Candidate {
  readonly folder: string;
  readonly stepUs: number;
  readonly examples: readonly string[];
  readonly cost: number;
}

/** Adds few and small recordings that provide every example in the reports, unless it has one. */
export function addRecordings(paths: readonly string[], log: (line: string) => void): void {
  const covered = new Set(readRecordedResults().map(toExample));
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
    const results = writeRecording(
      join(RECORDINGS_FOLDER, name + ARCHIVE_EXTENSION),
      best.folder,
      trimRun(best, wanted),
    );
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
    JSON.stringify(replayRun(buildRun(selected))) === JSON.stringify(selected.map((check) => check.result));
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

function getPacketGroup(packet: Packet): string {
  return `${packet.segment} ${packet.kind} ${packet.kind === 'tcp' && [packet.syn, packet.payload.length > 0]}`;
}

/** Writes a trimmed run and its results, which it returns as a replay of the archive gives them. */
function writeRecording(path: string, source: string, run: SavedRun): readonly CheckResult[] {
  writeArchive(path, toArchivedRun(run, source), (text) =>
    text.replaceAll(`${process.cwd()}/`, '').replaceAll(new RegExp(`${tmpdir()}(/lvslab-[\\w-]+)+/`, 'g'), ''),
  );
  const results = replayRun(toSavedRun(readArchive(path)));
  writeFileSync(getResultsPath(path), formatResults(results));
  return results;
}

/** The frames of the trimmed run come from the report in `source`. */
function toArchivedRun({ lab, entries, capture }: SavedRun, source: string): ArchivedRun {
  const frames: Record<string, readonly Frame[]> = {};
  for (const { name } of lab.segments) {
    const packets = capture.packetsSince(0).filter(({ segment }) => segment === name);
    const numbers = new Set(packets.map(({ frameNumber }) => frameNumber));
    frames[name] = [...readReportFrames(source, getPcapFileName(name))].filter((_, index) => numbers.has(index + 1));
  }
  return { lab, entries: entries.filter(({ kind }) => kind !== 'end'), frames };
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
