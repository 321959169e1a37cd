import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { readLab } from '../../src/config/read.ts';
import { getNode } from '../../src/core/model/lookup.ts';
import { IPVS_DIALECT } from '../../src/nodes/drivers/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../src/nodes/keepalived/conf.ts';
import { type LabFile, runLab, writeLab } from './cli.ts';
import { saveRecording } from './recorded.ts';

/** A way to break a catalogue lab using ordinary lab-file settings, and the check that must detect it. */
export interface NegativeTest {
  readonly lab: string;
  readonly broken: string;
  /** The check that must fail. */
  readonly caughtBy: string;
  /** Must match the failed check's message. It should identify the cause rather than a symptom. */
  readonly actual: RegExp;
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
  /** Other checks that must fail for the same reason. */
  readonly alsoFails?: readonly string[];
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
export function writeBrokenLab(folder: string, testCase: NegativeTest, name: string): string {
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

/** Maximum number of runs of a lab when stalls make the result inconclusive. */
const MAX_LAB_ATTEMPTS = 3;
/** Timeout for all attempts together. */
export const NEGATIVE_TEST_TIMEOUT_MS = MAX_LAB_ATTEMPTS * 120_000;

/** Number of log lines to show per node when a negative test fails. */
const LOG_TAIL_LINES = 60;

export interface LabTestOutput {
  readonly code: number | null;
  readonly results: readonly ReportedCheck[];
  /** Stderr, results and node logs, for use in assertion messages. */
  readonly output: string;
}

/**
 * Tests a lab and returns its check results. Retries only if a stall made one of the checks in `ids` inconclusive,
 * never after a pass or failure.
 */
export async function runAndCollectChecks(path: string, ids: readonly string[]): Promise<LabTestOutput> {
  const report = `${path}-report`;
  for (let attempt = 1; ; attempt++) {
    const { code, stdout, stderr } = await runLab(['test', path, '--json', '--report', report]);
    const { results } = JSON.parse(stdout || '{"results":[]}') as { results: ReportedCheck[] };
    if (attempt === MAX_LAB_ATTEMPTS || !results.some((r) => r.stalled && ids.includes(r.id)))
      return { code, results, output: `${stderr}\n${JSON.stringify(results, null, 1)}\n${readLogTails(report)}` };
  }
}

/** Returns the last lines of each node's log. */
function readLogTails(report: string): string {
  const files = existsSync(report) ? readdirSync(report).filter((f) => f.startsWith('log-')) : [];
  return files
    .map((f) => [f, ...readFileSync(join(report, f), 'utf8').trimEnd().split('\n').slice(-LOG_TAIL_LINES)].join('\n'))
    .join('\n');
}

/** Records the contracts of the broken and the intact lab as fixtures for the replay tests. See CONTRIBUTING.md. */
async function recordFixtures(folder: string, testCase: NegativeTest, name: string): Promise<void> {
  if (testCase.scenario) return;
  const path = join(folder, name, 'lab.yaml');
  const loaded = readLab(path);
  const service = loaded.ok ? loaded.value.services.find((s) => s.name === 'web') : undefined;
  if (!service) return;
  saveRecording(
    `${path}-report`,
    path,
    service.name,
    `${service.mode}-${testCase.broken.toLowerCase().replace(/[^a-z0-9]+/g, '-')}`,
  );
  const { lab: labName, broken: description, caughtBy, actual } = testCase;
  const intactPath = writeBrokenLab(folder, { lab: labName, broken: description, caughtBy, actual }, `${name}-intact`);
  await runAndCollectChecks(intactPath, []);
  saveRecording(`${intactPath}-report`, intactPath, service.name, `${service.mode}-${testCase.lab}`);
}

/**
 * Defines a test for each case: the named check must fail and report the cause. Lab names start with `prefix`.
 */
export function defineNegativeTests(folder: string, prefix: string, testCases: readonly NegativeTest[]): void {
  it.concurrent.each(testCases.map((c, i) => ({ ...c, name: `${prefix}${i}-${c.lab}` })))(
    '$lab: $caughtBy fails when $broken',
    async (testCase) => {
      const outcome = await runAndCollectChecks(writeBrokenLab(folder, testCase, testCase.name), [
        testCase.caughtBy,
        ...(testCase.alsoFails ?? []),
      ]);
      const caught = outcome.results.filter((r) => r.id === testCase.caughtBy && r.verdict === 'failed');
      expect(caught, outcome.output).not.toHaveLength(0);
      expect(caught.map((r) => r.actual).join('\n'), outcome.output).toMatch(testCase.actual);
      const failed = outcome.results.filter((r) => r.verdict === 'failed').map((r) => r.id);
      expect(failed).toEqual(expect.arrayContaining([...(testCase.alsoFails ?? [])]));
      expect(outcome.code).toBe(1);
      if (process.env['LAB_RECORD']) await recordFixtures(folder, testCase, testCase.name);
    },
    NEGATIVE_TEST_TIMEOUT_MS,
  );
}
