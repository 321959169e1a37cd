import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { buildPageData } from '../../../src/report/page/write.ts';
import { REAL_TIME, readFnatLabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'cells';
const folder = setUpLabSuite(NAME, (name) => name.startsWith(`${NAME}-`));
const file = writeLab(folder, { ...readFnatLabFile(), lab: NAME, scenario: [{ contract: 'web' }] });
const MATRIX = ['--matrix', 'kernel=uml,qemu', ...REAL_TIME, '--timeout', '300s', '--retries', '2'];

it('tests every matrix combination and lists each separately in the JSON, JUnit and HTML reports', async () => {
  const report = join(folder, 'report');
  const { stdout } = await runLabOk(['test', file, ...MATRIX, '--report', report, '--json']);
  const reports = JSON.parse(stdout) as { lab: string; cell: string; counts: { failed: number; passed: number } }[];
  expect(reports.map((r) => [r.lab, r.cell, r.counts.failed])).toEqual([
    ['cells-1', 'kernel=uml', 0],
    ['cells-2', 'kernel=qemu', 0],
  ]);
  expect(reports.every((r) => r.counts.passed > 0)).toBe(true);
  expect(readFileSync(join(report, 'junit.xml'), 'utf8')).toMatch(
    /testsuite name="cells-1"[\s\S]*testsuite name="cells-2"/,
  );
  expect(buildPageData(report, '', { maxFileBytes: 0, maxSamples: 1 }).labs.map((l) => l.name)).toEqual([
    'cells-1',
    'cells-2',
  ]);
}, 600_000);

it('reports a combination that cannot run and still runs the others', async () => {
  const missingPath = join(folder, 'none');
  const { code, stdout } = await runLab([
    'test',
    file,
    '--matrix',
    `keepalived=${missingPath},image`,
    '--retries',
    '2',
  ]);
  expect([code, stdout]).toEqual([
    3,
    expect.stringMatching(/^passed +keepalived=image +cells-2 +\d+ passed, 0 failed/m),
  ]);
  expect(stdout).toMatch(new RegExp(`keepalived=${missingPath} +cells-1 .*which does not exist`));
}, 300_000);

it('skips a combination that the lab does not support and gives the reason', async () => {
  const { VI_1, ...others } = readFnatLabFile().vrrp;
  const unsupportedLab = writeLab(folder, {
    ...readFnatLabFile(),
    lab: `${NAME}-refused`,
    vrrp: { ...others, VI_1: { ...VI_1, vmac: true } },
  });
  const { code, stdout } = await runLab(['test', unsupportedLab, '--matrix', 'driver=dpvs', '--json']);
  const [report] = JSON.parse(stdout) as { counts: Record<string, number>; error: string }[];
  expect([code, report?.counts]).toEqual([3, expect.objectContaining({ passed: 0, failed: 0 })]);
  expect(report?.error).toContain('DPVS holds the VIPs');
});
