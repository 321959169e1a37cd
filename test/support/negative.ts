import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { readLab } from '../../src/config/read.ts';
import { getNode } from '../../src/core/model/lookup.ts';
import { IPVS_DIALECT } from '../../src/programs/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../src/programs/keepalived/conf.ts';
import { CLOCK_FLAGS, formatOutput, type LabFile, RECORD_FLAGS, runLab, writeLab } from './cli.ts';
import type { Outcome, Variant } from './variant.ts';

/** What a test of a broken lab must report. */
export interface ExpectedFailure extends Pick<Variant, 'live'> {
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

export type NegativeTest = BrokenLab & ExpectedFailure & { readonly clock?: 'real' };

/** A way to break a catalogue lab using ordinary lab-file settings. */
interface BrokenLab {
  readonly lab: string;
  /** Replaces settings of the service `web`, such as its mode. */
  readonly web?: Readonly<Record<string, unknown>>;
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

/** Writes a modified copy of a catalogue lab and its supporting files. Returns the path of the lab file. */
export function writeBrokenLab(folder: string, testCase: BrokenLab, name = 'broken'): string {
  const file = parse(readFileSync(`labs/${testCase.lab}/lab.yaml`, 'utf8')) as LabFile;
  file.lab = name;
  file.scenario = [...(testCase.scenario ?? [{ contract: 'web' }])];
  if (testCase.web) Object.assign((file['services'] as { web: object }).web, testCase.web);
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

export interface LabTestOutput extends Omit<Outcome, 'stdout' | 'stderr'> {
  /** The report folder. */
  readonly report: string;
}

/** Tests a lab once. */
export async function runAndCollectChecks(
  path: string,
  report = `${path}-report`,
  clockFlags = CLOCK_FLAGS,
): Promise<LabTestOutput> {
  const { code, stdout, stderr } = await runLab([
    'test',
    path,
    ...clockFlags,
    ...RECORD_FLAGS,
    '--json',
    '--report',
    report,
  ]);
  const { results = [], diagnoses = [] } = JSON.parse(stdout || '{}') as Partial<LabTestOutput>;
  return { code, results, diagnoses, report, output: formatOutput(results, stderr, report) };
}

/** Returns the parts of a variant that assert a failed check, its message and its diagnosis. */
export function expectFailure(testCase: ExpectedFailure & Pick<BrokenLab, 'node'>): Omit<Variant, 'write'> {
  const { broken, caughtBy, actual, alsoFails = [], diagnosis, live } = testCase;
  const nodes = [diagnosis.node ?? testCase.node ?? []].flat();
  return {
    title: `${caughtBy} fails when ${broken}`,
    live,
    fails: [caughtBy, ...alsoFails],
    verify({ code, results, diagnoses, output }) {
      const messages = results.flatMap((r) => (r.id === caughtBy && r.verdict === 'failed' ? r.actual : []));
      expect(messages.join('\n'), output).toMatch(actual);
      expect(code, output).toBe(1);
      expect(diagnoses[0], output).toMatchObject({ nodes, summary: expect.stringMatching(diagnosis.setting) });
    },
  };
}

export function toVariant(testCase: NegativeTest): Variant {
  const expectation = expectFailure(testCase);
  return {
    ...expectation,
    title: `${testCase.lab}: ${expectation.title}`,
    write: (folder) => [writeBrokenLab(folder, testCase), ...(testCase.clock ? ['--clock', testCase.clock] : [])],
  };
}
