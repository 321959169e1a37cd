import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { drivers } from '../../../src/programs/drivers/index.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { expectDeclaredChecks } from '../../support/catalogue.ts';
import { ALL_EVIDENCE, CLOCK_FLAGS, copyBundledLab, listProblems, runLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { getCatalogueLab, listDpvsOnlyLabs } from '../../support/loaded-once.ts';

const PREFIX = 'catalogue-';
const hasDpvs = drivers.dpvs.checkBuild() === undefined;
const labs = readdirSync('labs').filter((name) => hasDpvs || !listDpvsOnlyLabs().includes(name));
const project = setUpLabSuite('labs', (lab) => lab.startsWith(PREFIX));
const folder = join(project, 'report');
let reports: Report[] = [];
let outcome: { code: number | null; stderr: string };

beforeAll(async () => {
  for (const name of labs) copyBundledLab(name, project, PREFIX);
  const { code, stdout, stderr } = await runLab(
    ['test', '--all', ...CLOCK_FLAGS, ...ALL_EVIDENCE, '--json', '--report', folder],
    {
      cwd: project,
    },
  );
  outcome = { code, stderr };
  reports = JSON.parse(stdout || '[]') as Report[];
}, 2_400_000);

const findReport = (name: string) => reports.find(({ lab }) => lab === PREFIX + name);

describe('lab test --all', () => {
  it.for(readdirSync('labs'))('%s', (name, { skip }) => {
    skip(!labs.includes(name), 'needs DPVS');
    expect(listProblems(findReport(name)), outcome.stderr).toEqual([]);
    expectDeclaredChecks(getCatalogueLab(name), findReport(name));
  });

  it('lists the software in every image that a lab uses', () => {
    const listPrograms = (lab: string) => findReport(lab)?.software.map((line) => line.split(' ')[0]);
    const basePrograms = listPrograms('dr-one-arm');
    expect(basePrograms).toContain('keepalived');
    expect(listPrograms('tun-mysql')?.sort()).toEqual([...(basePrograms ?? []), 'mariadb-server-core'].sort());
  });

  it('names the proxy of a director without virtual services', () => {
    const { nodes = [] } = findReport('haproxy-keepalived') ?? {};
    expect(nodes.flatMap(({ driver }) => driver ?? [])).toEqual(['haproxy', 'haproxy']);
  });

  it('writes a report that can be replayed', async () => {
    expect(readdirSync(join(folder, `${PREFIX}vrrp`))).toContain('lan.pcap.gz');
    expect(await runLab(['report', 'replay', join(folder, `${PREFIX}vrrp`)])).toMatchObject({ code: 0, stderr: '' });
  });

  it('writes a combined report and exits with 0', () => {
    expect(outcome.code).toBe(0);
    expect(readFileSync(join(folder, 'junit.xml'), 'utf8').match(/<testsuite name="[\w-]+"/g)).toHaveLength(
      labs.length,
    );
    expect(statSync(join(folder, 'report.html')).size).toBeLessThan(5_000_000);
  });
});
