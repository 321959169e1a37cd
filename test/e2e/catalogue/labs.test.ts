import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { describeAbsentDriver } from '../../../src/nodes/drivers/index.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { CLOCK_FLAGS, runLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

interface Report {
  lab: string;
  error?: string;
  skipReason?: string;
  software: string[];
  nodes: { driver?: string }[];
  results: { id: string; subject: string; verdict: string; actual: string }[];
}

const labs = readdirSync('labs');
// A lab that is already running belongs to the user. It is tested in place and left running.
const folder = setUpLabSuite('labs', (lab, isRunning) => labs.includes(lab) && !isRunning);
let reports: Report[] = [];
let outcome: { code: number | null; stderr: string };

beforeAll(async () => {
  const { code, stdout, stderr } = await runLab(['test', '--all', ...CLOCK_FLAGS, '--json', '--report', folder]);
  outcome = { code, stderr };
  reports = JSON.parse(stdout || '[]') as Report[];
}, 2_400_000);

describe('lab test --all', () => {
  it.for(labs)('%s', (name, { skip }) => {
    const report = reports.find((r) => r.lab === name);
    const file = readLab(`labs/${name}/lab.yaml`);
    // Labs are skipped if their driver's program is not available.
    const skipReason = file.ok ? describeAbsentDriver(file.value) : undefined;
    const expectedVerdicts = skipReason === undefined ? ['passed', 'measured'] : ['skipped'];
    const unexpected = report?.results
      .filter((r) => !expectedVerdicts.includes(r.verdict))
      .map((r) => `${r.id} ${r.subject}: ${r.actual}`);
    expect([report?.error, report?.skipReason, unexpected], outcome.stderr).toEqual([undefined, skipReason, []]);
    // The list of checks depends only on the lab file, so it is the same in every run.
    const declaredChecks = file.ok ? file.value.scenario.flatMap((step) => declareStepChecks(file.value, step)) : [];
    expect(report?.results.map((r) => `${r.id} ${r.subject}`)).toEqual(
      declaredChecks.map((p) => `${p.id} ${p.subject}`),
    );
    expect(declaredChecks.length).toBeGreaterThan(0);
    skip(skipReason !== undefined, skipReason);
  });

  it('lists the software in every image that a lab uses', () => {
    const listPrograms = (lab: string) =>
      reports.find((r) => r.lab === lab)?.software.map((line) => line.split(' ')[0]);
    const basePrograms = listPrograms('dr-one-arm');
    expect(basePrograms).toContain('keepalived');
    expect(listPrograms('tun-mysql')?.sort()).toEqual([...(basePrograms ?? []), 'mariadb-server-core'].sort());
  });

  it('names the proxy of a director without virtual services', () => {
    const { nodes = [] } = reports.find((r) => r.lab === 'haproxy-keepalived') ?? {};
    expect(nodes.flatMap(({ driver }) => driver ?? [])).toEqual(['haproxy', 'haproxy']);
  });

  it('writes a report that can be replayed', async () => {
    expect(readdirSync(join(folder, 'vrrp'))).toContain('lan.pcap.gz');
    expect(await runLab(['report', 'replay', join(folder, 'vrrp')])).toMatchObject({ code: 0, stderr: '' });
  });

  it('writes a combined report and exits with 0', () => {
    expect(outcome.code).toBe(0);
    expect(readFileSync(join(folder, 'junit.xml'), 'utf8').match(/<testsuite name="[\w-]+"/g)).toHaveLength(
      labs.length,
    );
    expect(statSync(join(folder, 'report.html')).size).toBeLessThan(5_000_000);
  });
});
