import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { DIALECT } from '../../src/drivers/ipvs/dialect.ts';
import { keepalivedConf } from '../../src/drivers/keepalived-conf.ts';
import { readLab } from '../../src/lab/read.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import { type LabFile, lab, writeLab } from '../lab.ts';
import { record } from '../recorded.ts';

/** A way to break a catalogue lab using ordinary lab-file settings, and the check that must detect it. */
export interface NegativeTest {
  readonly lab: string;
  readonly broken: string;
  /** The check that must fail. */
  readonly caughtBy: string;
  /** Must match the failed check's message. It should identify the cause rather than a symptom. */
  readonly seen: RegExp;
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
  readonly also?: readonly string[];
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
export function broken(folder: string, control: NegativeTest, name: string): string {
  const file = parse(readFileSync(`labs/${control.lab}/lab.yaml`, 'utf8')) as LabFile;
  file.lab = name;
  file.scenario = [...(control.scenario ?? [{ contract: 'web' }])];
  const beside = Object.fromEntries(
    readdirSync(`labs/${control.lab}`)
      .filter((f) => f !== 'lab.yaml')
      .map((f) => [f, readFileSync(join('labs', control.lab, f), 'utf8')]),
  );
  for (const name of [control.node ?? []].flat()) {
    const node = file.nodes[name] as Record<string, unknown>;
    if (control.setup !== undefined) {
      node['setup'] = './broken.sh';
      beside['broken.sh'] = `${control.setup}\n`;
    }
    if (control.sysctls) node['sysctls'] = { ...(node['sysctls'] as object | undefined), ...control.sysctls };
    if (control.routes) node['routes'] = control.routes;
    if (control.conf) {
      const made = readLab(`labs/${control.lab}/lab.yaml`);
      if (!made.ok) throw new Error(`labs/${control.lab} is invalid`);
      const right = keepalivedConf(made.value, nodeOf(made.value, name), DIALECT);
      const wrong = right.replace(...control.conf);
      expect(wrong).not.toBe(right);
      node['keepalived'] = `./keepalived-${name}.conf`;
      beside[`keepalived-${name}.conf`] = wrong;
    }
  }
  return writeLab(folder, file, beside);
}

/** Maximum number of runs of a lab when stalls make the result inconclusive. */
const TRIALS = 3;
/** Timeout for all attempts together. */
export const TRIALS_MS = TRIALS * 120_000;

/** Number of log lines to show per node when a negative test fails. */
const LINES = 60;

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
export async function results(path: string, ids: readonly string[]): Promise<LabTestOutput> {
  const report = `${path}-report`;
  for (let trial = 1; ; trial++) {
    const { code, stdout, stderr } = await lab(['test', path, '--json', '--report', report]);
    const { results } = JSON.parse(stdout || '{"results":[]}') as { results: ReportedCheck[] };
    if (trial === TRIALS || !results.some((r) => r.stalled && ids.includes(r.id)))
      return { code, results, output: `${stderr}\n${JSON.stringify(results, null, 1)}\n${logs(report)}` };
  }
}

/** Returns the last lines of each node's log. */
function logs(report: string): string {
  const files = existsSync(report) ? readdirSync(report).filter((f) => f.startsWith('log-')) : [];
  return files
    .map((f) => [f, ...readFileSync(join(report, f), 'utf8').trimEnd().split('\n').slice(-LINES)].join('\n'))
    .join('\n');
}

/** Records the contracts of the broken and the intact lab as fixtures for the replay tests. See CONTRIBUTING.md. */
async function keep(folder: string, control: NegativeTest, name: string): Promise<void> {
  if (control.scenario) return;
  const path = join(folder, name, 'lab.yaml');
  const made = readLab(path);
  const service = made.ok ? made.value.services.find((s) => s.name === 'web') : undefined;
  if (!service) return;
  record(
    `${path}-report`,
    path,
    service.name,
    `${service.mode}-${control.broken.toLowerCase().replace(/[^a-z0-9]+/g, '-')}`,
  );
  const { lab: whole, broken: words, caughtBy, seen } = control;
  const asIs = broken(folder, { lab: whole, broken: words, caughtBy, seen }, `${name}-whole`);
  await results(asIs, []);
  record(`${asIs}-report`, asIs, service.name, `${service.mode}-${control.lab}`);
}

/** Returns the first test case for each check, or all of them with LAB_CONTROLS=all. */
function chosen(controls: readonly NegativeTest[]): readonly NegativeTest[] {
  if (process.env['LAB_CONTROLS'] === 'all') return controls;
  return controls.filter((c, i) => controls.findIndex((o) => o.caughtBy === c.caughtBy) === i);
}

/**
 * Defines a test for each selected case: the named check must fail and report the cause. Lab names start with `prefix`.
 */
export function itIsCaught(folder: string, prefix: string, controls: readonly NegativeTest[]): void {
  it.concurrent.each(chosen(controls).map((c, i) => ({ ...c, name: `${prefix}${i}-${c.lab}` })))(
    '$lab: $caughtBy fails when $broken',
    async (control) => {
      const outcome = await results(broken(folder, control, control.name), [control.caughtBy, ...(control.also ?? [])]);
      const caught = outcome.results.filter((r) => r.id === control.caughtBy && r.verdict === 'failed');
      expect(caught, outcome.output).not.toHaveLength(0);
      expect(caught.map((r) => r.actual).join('\n'), outcome.output).toMatch(control.seen);
      const failed = outcome.results.filter((r) => r.verdict === 'failed').map((r) => r.id);
      expect(failed).toEqual(expect.arrayContaining([...(control.also ?? [])]));
      expect(outcome.code).toBe(1);
      if (process.env['LAB_RECORD']) await keep(folder, control, control.name);
    },
    TRIALS_MS,
  );
}
