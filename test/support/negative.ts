import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { readLab } from '../../src/config/read.ts';
import type { Diagnosis } from '../../src/core/events.ts';
import { getNode } from '../../src/core/model/lookup.ts';
import { IPVS_DIALECT } from '../../src/nodes/drivers/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../src/nodes/keepalived/conf.ts';
import { diagnoseRun } from '../../src/verify/diagnosis/diagnose-run.ts';
import { loadSavedRun } from '../../src/verify/recording/saved-run.ts';
import { replayRun } from '../../src/verify/scenario/replay.ts';
import { CLOCK_FLAGS, keepReport, type LabFile, runLab, writeLab } from './cli.ts';

/** What a test of a broken lab must report. */
export interface ExpectedFailure {
  readonly broken: string;
  /** The first diagnosis: its node, by default the broken ones, and a pattern for the setting in its summary. */
  readonly diagnosis: { readonly node?: string; readonly setting: RegExp };
  /** The check that must fail. */
  readonly caughtBy: string;
  /** Must match the failed check's message. */
  readonly actual: RegExp;
  /** Other checks that must fail for the same reason. */
  readonly alsoFails?: readonly string[];
}

export type NegativeTest = BrokenLab & ExpectedFailure;

/** A way to break a catalogue lab using ordinary lab-file settings. */
interface BrokenLab {
  readonly lab: string;
  /** The node or nodes to break. */
  readonly node?: string | readonly string[];
  /** A setup script that runs after the node's generated setup. */
  readonly setup?: string;
  /** Additional sysctls for the node. */
  readonly sysctls?: Readonly<Record<string, string | number>>;
  /** Replaces the node's routes. */
  readonly routes?: Readonly<Record<string, string>>;
  /** A pattern and replacement to apply to the node's keepalived.conf. */
  readonly conf?: readonly [RegExp, string];
  /** Replaces the lab's scenario. Defaults to the contract of the service `web`. */
  readonly scenario?: readonly unknown[];
}

/** A check result as it appears in the JSON report. */
export interface ReportedCheck {
  id: string;
  subject: string;
  verdict: string;
  actual: string;
  stalled?: true;
}

/** Writes a modified copy of a catalogue lab and its supporting files. Returns the path of the lab file. */
export function writeBrokenLab(folder: string, testCase: BrokenLab, name: string): string {
  const file = parse(readFileSync(`labs/${testCase.lab}/lab.yaml`, 'utf8')) as LabFile;
  file.lab = name;
  file.scenario = [...(testCase.scenario ?? [{ contract: 'web' }])];
  const extraFiles = Object.fromEntries(
    readdirSync(`labs/${testCase.lab}`)
      .filter((f) => f !== 'lab.yaml')
      .map((f) => [f, readFileSync(join('labs', testCase.lab, f), 'utf8')]),
  );
  for (const name of [testCase.node ?? []].flat()) {
    const node = file.nodes[name] as Record<string, unknown>;
    if (testCase.setup !== undefined) {
      node['setup'] = './broken.sh';
      extraFiles['broken.sh'] = `${testCase.setup}\n`;
    }
    if (testCase.sysctls) node['sysctls'] = { ...(node['sysctls'] as object | undefined), ...testCase.sysctls };
    if (testCase.routes) node['routes'] = testCase.routes;
    if (testCase.conf) {
      const loaded = readLab(`labs/${testCase.lab}/lab.yaml`);
      if (!loaded.ok) throw new Error(`labs/${testCase.lab} is invalid`);
      const originalConf = renderKeepalivedConf(loaded.value, getNode(loaded.value, name), IPVS_DIALECT);
      const brokenConf = originalConf.replace(...testCase.conf);
      expect(brokenConf).not.toBe(originalConf);
      node['keepalived'] = `./keepalived-${name}.conf`;
      extraFiles[`keepalived-${name}.conf`] = brokenConf;
    }
  }
  return writeLab(folder, file, extraFiles);
}

export const NEGATIVE_TEST_TIMEOUT_MS = 300_000;

/** Number of log lines to show per node when a negative test fails. */
const LOG_TAIL_LINES = 60;

export interface LabTestOutput {
  readonly code: number | null;
  readonly results: readonly ReportedCheck[];
  readonly diagnoses: readonly Diagnosis[];
  /** The report folder. */
  readonly report: string;
  /** Stderr, results and node logs, for use in assertion messages. */
  readonly output: string;
}

/** Tests a lab once. */
export async function runAndCollectChecks(
  path: string,
  report = `${path}-report`,
  clockFlags = CLOCK_FLAGS,
): Promise<LabTestOutput> {
  const { code, stdout, stderr } = await runLab(['test', path, ...clockFlags, '--json', '--report', report]);
  const { results = [], diagnoses = [] } = JSON.parse(stdout || '{}') as Partial<LabTestOutput>;
  const lines = results.map(({ verdict, id, subject, actual }) => `${verdict} ${id} ${subject}: ${actual}`);
  return { code, results, diagnoses, report, output: [stderr, ...lines, readLogTails(report)].join('\n') };
}

/** Returns the last lines of each node's log. */
function readLogTails(report: string): string {
  const files = existsSync(report) ? readdirSync(report).filter((f) => f.startsWith('log-')) : [];
  return files
    .map((f) => [f, ...readFileSync(join(report, f), 'utf8').trimEnd().split('\n').slice(-LOG_TAIL_LINES)].join('\n'))
    .join('\n');
}

/** Asserts the verdicts and the diagnosis, live and in a replay. Keeps the report as `name`. */
export function expectFailure(
  outcome: LabTestOutput,
  testCase: ExpectedFailure & Pick<BrokenLab, 'node'>,
  name: string,
): void {
  const { results, diagnoses, report, output } = outcome;
  const { broken, caughtBy, actual, alsoFails = [], diagnosis } = testCase;
  const nodes = [diagnosis.node ?? testCase.node ?? []].flat();
  keepReport(report, name, {
    broken,
    caughtBy,
    actual: actual.source,
    alsoFails,
    nodes,
    setting: diagnosis.setting.source,
  });

  const failed = results.filter((r) => r.verdict === 'failed');
  expect(
    failed.map((r) => r.id),
    output,
  ).toEqual(expect.arrayContaining([caughtBy, ...alsoFails]));
  expect(failed.flatMap((r) => (r.id === caughtBy ? r.actual : [])).join('\n'), output).toMatch(actual);
  expect(outcome.code).toBe(1);

  const run = loadSavedRun(report);
  const replayed = replayRun(run);
  const toVerdict = ({ id, subject, verdict }: ReportedCheck) => `${verdict} ${id} ${subject}`;
  expect(replayed.map(toVerdict)).toEqual(results.map(toVerdict));
  for (const [first] of [diagnoses, diagnoseRun(run, replayed)])
    expect(first, output).toMatchObject({ nodes, summary: expect.stringMatching(diagnosis.setting) });
}

/**
 * Defines a test for each case: the named check must fail and report the cause. Lab names start with `prefix`.
 */
export function defineNegativeTests(folder: string, prefix: string, testCases: readonly NegativeTest[]): void {
  it.concurrent.each(testCases.map((c, i) => ({ ...c, name: `${prefix}${i}-${c.lab}` })))(
    '$lab: $caughtBy fails when $broken',
    async (testCase) => {
      const path = writeBrokenLab(folder, testCase, testCase.name);
      expectFailure(await runAndCollectChecks(path), testCase, testCase.name);
    },
    NEGATIVE_TEST_TIMEOUT_MS,
  );
}
