import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runLab } from '../support/warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-compare-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const NO_ENGINE = { env: { DOCKER_HOST: 'tcp://127.0.0.1:1' } };

/** Writes a report of many runs, as `lab measure --report` does. */
function writeMeasurement(name: string, verdict: string, outagesMs: readonly number[], keepalived: string): void {
  const results = outagesMs.map((outage) => ({
    id: 'fault.outage',
    subject: 'web',
    step: 'lb1 is killed',
    verdict,
    expected: 'outage at most 3.61 s',
    actual: `outage ${outage} ms`,
    evidence: [],
    ms: 1,
    metrics: { outageMs: outage, errorMs: 27 },
  }));
  const report = {
    lab: 'vrrp',
    engine: { version: '20.10' },
    nodes: [],
    software: [`keepalived ${keepalived}`],
    results,
  };
  mkdirSync(join(folder, name, 'run'), { recursive: true });
  writeFileSync(join(folder, name, 'run', 'results.json'), JSON.stringify(report));
}

beforeAll(() => {
  const tenValuesFrom = (first: number) => Array.from({ length: 10 }, (_, i) => first + i);
  writeMeasurement('before', 'passed', tenValuesFrom(3000), '2.2.7');
  writeMeasurement('slower', 'passed', tenValuesFrom(3300), '2.3.3');
  writeMeasurement('broken', 'failed', tenValuesFrom(3000), '2.2.7');
  mkdirSync(join(folder, 'empty'));
  writeFileSync(join(folder, 'text.json'), 'no JSON');
  writeFileSync(join(folder, 'other.json'), '{"lab": 1}');
});
const compare = (before: string, after: string, ...extraArgs: string[]) =>
  runLab(['compare', join(folder, before), join(folder, after), ...extraArgs], NO_ENGINE);

describe('lab compare', () => {
  it('exits with 0 when nothing changed', async () => {
    const { code, stdout } = await compare('before', 'before/run/results.json');
    expect([code, stdout]).toEqual([0, expect.stringContaining('1 check unchanged, 0 changed')]);
    expect(stdout).toContain('1 metric compared (Wilcoxon-Mann-Whitney rank-sum test');
    expect(stdout).not.toContain('worse');
  });

  it('reports a longer outage and the changed versions, and exits with 1', async () => {
    const { code, stdout } = await compare('before', 'slower');
    expect(code).toBe(1);
    expect(stdout).toContain('keepalived: 2.2.7, now 2.3.3');
    expect(stdout).toMatch(
      /^worse +vrrp +fault\.outage web \(lb1 is killed\) +outage: median 3\.00 s over 10 runs, now 3\.30 s over 10 \(p < 0\.0001, each ± 27 ms\)$/m,
    );
    expect((await compare('slower', 'before')).code).toBe(0);
  });

  it('reports a changed verdict as JSON', async () => {
    const { code, stdout } = await compare('before', 'broken', '--json');
    expect(code).toBe(1);
    expect(JSON.parse(stdout)).toMatchObject({
      before: ['vrrp'],
      changes: [{ kind: 'verdict', direction: 'worse', before: 'passed', after: 'failed', actual: 'outage 3000 ms' }],
    });
  });

  it.each([
    ['nothing', /nothing is not a report: no such file or folder/],
    ['empty', /empty is not a report: the folder has no results\.json/],
    ['text.json', /text\.json is not a report: not valid JSON/],
    ['other.json', /other\.json is not a report: not in the format written by `lab test --json` or `--report`/],
  ])('rejects %s with a hint', async (path, expectedMessage) => {
    const { code, stderr } = await compare('before', path);
    expect([code, stderr]).toEqual([2, expect.stringMatching(expectedMessage)]);
    expect(stderr).toContain('lab measure --report');
  });
});
