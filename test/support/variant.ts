/** Runs variants live, records them and replays them. See "Variants" in CONTRIBUTING.md. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type CheckResult, countResults, type Diagnosis, type Event } from '../../src/core/events.ts';
import type { Caveats } from '../../src/core/model/user-files.ts';
import { getReportsExitCode, readReports } from '../../src/report/read.ts';
import { EventFormatter, sanitizeEvent } from '../../src/report/terminal/format.ts';
import { createStyle } from '../../src/report/terminal/print.ts';
import { formatCaveats, formatDiagnoses } from '../../src/report/terminal/verdict.ts';
import { diagnoseRun } from '../../src/verify/diagnosis/diagnose-run.ts';
import { loadSavedRun, type SavedRun } from '../../src/verify/recording/saved-run.ts';
import type { Report } from '../../src/verify/results/history.ts';
import { replayRun } from '../../src/verify/scenario/replay.ts';
import {
  ARCHIVE_EXTENSION,
  readArchive,
  readArchiveHeader,
  toSavedRun,
  VARIANT_RECORDINGS_FOLDER,
  writeArchive,
} from './archive.ts';
import { CLOCK_FLAGS, formatOutput, keepReport, runLab, runLabOk } from './cli.ts';
import { getWorstVerdict, removeUnneededPackets, toArchive, toExample } from './recorded.ts';

const MAX_RECORDING_BYTES = 500e3;

/** A lab, usually broken in one way, and what its test must report. */
export interface Variant {
  readonly title: string;
  /** The full tier runs it live, so it has no recording. */
  readonly live?: boolean | undefined;
  /** The IDs of checks that must get their worst verdict. */
  readonly fails?: readonly string[] | undefined;
  readonly needsDpvs?: boolean | undefined;
  /** Writes all files of the lab to an empty folder. Returns the arguments of `lab test`, which runs in that folder. */
  write(folder: string): readonly string[] | Promise<readonly string[]>;
  /** Commands to run in the started lab before its test. */
  readonly changes?: readonly (readonly [node: string, ...command: string[]])[];
  /** Asserts everything apart from `fails`. */
  verify(outcome: Outcome): void;
}

/** What `lab test` reports, live or in a replay. */
export interface Outcome {
  readonly code: number | null;
  readonly results: readonly CheckResult[];
  readonly diagnoses: readonly Diagnosis[];
  /** What `lab test --verbose` prints. */
  readonly stdout: string;
  /** A line `VERDICT ID SUBJECT: ACTUAL` for each result. A live run adds stderr and the ends of the nodes' logs. */
  readonly output: string;
}

export interface NamedVariant extends Variant {
  /** `GROUP/TITLE`, as the path of its recording. */
  readonly name: string;
}

/** A variant whose files are written. */
export interface PreparedVariant extends NamedVariant {
  readonly folder: string;
  readonly args: readonly string[];
  /** Of the files, arguments and changes. */
  readonly digest: string;
  /** Whether it has a recording with this digest. */
  readonly isRecorded: boolean;
}

/** Writes the files of each variant to a subfolder of `parent`. */
export async function prepareVariants(variants: readonly NamedVariant[], parent: string): Promise<PreparedVariant[]> {
  const prepared: PreparedVariant[] = [];
  for (const variant of variants) {
    const folder = join(parent, variant.name);
    mkdirSync(folder, { recursive: true });
    const args = await variant.write(folder);
    // An imported lab file names the schema by its path in this checkout.
    const input = JSON.stringify([args, variant.changes, readFiles(folder)]);
    const digest = hash(input.replaceAll(folder, '').replaceAll(process.cwd(), ''));
    prepared.push({ ...variant, folder, args, digest, isRecorded: readRecordedDigest(variant) === digest });
  }
  return prepared;
}

function hash(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

function readFiles(folder: string): readonly (readonly [name: string, isExecutable: boolean, content: string])[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .sort()
    .flatMap((name) => {
      const path = join(folder, name);
      const stats = statSync(path);
      return stats.isFile() && !name.endsWith('.md')
        ? [[name, (stats.mode & 0o100) > 0, readFileSync(path, 'latin1')] as const]
        : [];
    });
}

/** Returns the path of the archive of a variant, such as `imported/weight-fails`. */
export function getRecordingPath(name: string): string {
  return join(VARIANT_RECORDINGS_FOLDER, name + ARCHIVE_EXTENSION);
}

function readRecordedDigest({ name }: NamedVariant): string | undefined {
  const path = getRecordingPath(name);
  return existsSync(path) ? readArchiveHeader(path).variant?.digest : undefined;
}

function verifyOutcome(variant: Variant, outcome: Outcome): void {
  const failures = (variant.fails ?? []).map((id) => toExample({ id, verdict: getWorstVerdict(id) }));
  expect(outcome.results.map(toExample), outcome.output).toEqual(expect.arrayContaining(failures));
  variant.verify(outcome);
}

function listVerdicts({ results }: Outcome): readonly string[] {
  return results.map(({ id, subject, verdict }) => `${verdict} ${id} ${subject}`);
}

/** Tests the variant's lab under a name that starts with `prefix`, and verifies the outcome. Returns the report folder. */
export async function testLive(variant: PreparedVariant, prefix: string): Promise<string> {
  const { folder: cwd, args, changes } = variant;
  const name = `${prefix}${hash(variant.name).slice(0, 8)}`;
  const folder = `${cwd}.report`;
  const test = (target: readonly string[]) =>
    runLab(['test', ...CLOCK_FLAGS, ...target, '--verbose', '--report', folder], { cwd });
  const testAfterChanges = async () => {
    await runLabOk(['up', ...args, '--name', name], { cwd });
    for (const [node, ...command] of changes ?? []) await runLabOk(['exec', name, node, '--', ...command]);
    return test([name]);
  };
  const { code, stdout, stderr } = await (changes
    ? testAfterChanges().finally(() => runLabOk(['down', name]))
    : test([...args, '--name', name]));
  keepReport(folder, variant.name.replace('/', '-'));
  const [report] = existsSync(join(folder, 'results.json')) ? readReports(folder) : [];
  const { results = [], diagnoses = [], caveats } = report ?? {};
  const live = { code, results, diagnoses, stdout, output: formatOutput(results, stderr, folder) };
  verifyOutcome(variant, live);
  if (variant.fails?.[0]) {
    const replayed = replay(loadSavedRun(folder), caveats);
    expect(listVerdicts(replayed)).toEqual(listVerdicts(live));
    verifyOutcome(variant, replayed);
  }
  return folder;
}

/** Evaluates the variant's recording, and verifies the outcome. */
export function testRecorded(variant: NamedVariant): void {
  const archive = readArchive(getRecordingPath(variant.name));
  verifyOutcome(variant, replay(toSavedRun(archive), archive.variant?.caveats));
}

function replay(run: SavedRun, caveats: Caveats | undefined): Outcome {
  const lab = run.lab.name;
  const results = replayRun(run);
  const diagnoses = diagnoseRun(run, results);
  const pending = [...results];
  const events = run.entries.flatMap((entry): Event[] => {
    if (entry.kind === 'step') return [{ type: 'step', lab, title: pending[0]?.step ?? '' }];
    if (entry.kind === 'fault') return [{ type: 'fault', lab, text: entry.text, timeUs: entry.timeUs }];
    if (entry.kind !== 'checkpoint') return [];
    return pending.splice(0, entry.checks.length).map((result) => ({ type: 'check', lab, result }));
  });
  const formatter = new EventFormatter(createStyle({}), { verbose: true });
  const lines = events.flatMap((event) => formatter.format(sanitizeEvent(event)));
  const stdout = [...lines, ...formatCaveats(lab, caveats), ...formatDiagnoses([{ lab, diagnoses }]), ''].join('\n');
  const code = getReportsExitCode([{ counts: countResults(results), interrupted: false } as Report]);
  return { code, results, diagnoses, stdout, output: formatOutput(results) };
}

/**
 * Saves the report of a live run as the variant's recording, without the packets that no verdict, failure message,
 * diagnosis or assertion depends on.
 * @throws Error if the recording is large, or does not pass the variant's assertions. The variant then has no recording.
 */
export function recordVariant(variant: PreparedVariant, report: string): void {
  const path = getRecordingPath(variant.name);
  const caveats = readReports(report)[0]?.caveats;
  const summarize = (run: SavedRun) => {
    const outcome = replay(run, caveats);
    verifyOutcome(variant, outcome);
    const failures = outcome.results.flatMap(({ verdict, actual }) => (verdict === 'passed' ? [] : actual));
    return JSON.stringify([listVerdicts(outcome), failures, outcome.diagnoses]);
  };
  const removePaths = (text: string) =>
    [variant.folder, tmpdir(), process.cwd()].reduce((rest, folder) => rest.replaceAll(folder, '.'), text);
  try {
    const run = loadSavedRun(report);
    const expected = summarize(run);
    const isEquivalent = (trimmed: SavedRun) => {
      try {
        return summarize(trimmed) === expected;
      } catch {
        return false;
      }
    };
    const archive = toArchive(removeUnneededPackets(run, isEquivalent), report);
    writeArchive(path, { ...archive, variant: { digest: variant.digest, caveats } }, removePaths);
    expect(statSync(path).size, 'size of the recording').toBeLessThan(MAX_RECORDING_BYTES);
    testRecorded(variant);
  } catch (cause) {
    rmSync(path, { force: true });
    throw new Error('the variant passes live, but cannot be recorded; give it `live: true`', { cause });
  }
}
