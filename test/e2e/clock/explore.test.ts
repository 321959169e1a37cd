import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import type { Exploration } from '../../../src/verify/scenario/explore.ts';
import { type LabFile, runLab, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const FIXTURES = 'test/fixtures/explore';
const TIMEOUT_MS = 900_000;
const folder = setUpLabSuite('explore', (lab) => /^(untracked-link|hung-proxy|explore-)/.test(lab));

it.each([
  ['untracked-link', 'cut:lb1@lan'],
  ['hung-proxy', 'hang:lb1/haproxy'],
])(
  'finds the single point of failure of %s',
  async (name, fault) => {
    const report = join(folder, name);
    const { code, stdout, stderr } = await runLab([
      'explore',
      join(FIXTURES, name),
      '--no-pairs',
      '--json',
      '--report',
      report,
    ]);
    expect(code, stderr).toBe(1);
    const { trials } = JSON.parse(stdout) as Exploration;
    const find = (text: string) => trials.find(({ faults }) => faults.join() === text);
    expect(find(fault)).toMatchObject({
      verdict: 'failed',
      outage: 'until-healed',
      step: `- fault: { inject: ${fault} }`,
    });
    expect(find('kill:lb1')).toMatchObject({ verdict: 'passed', outage: expect.any(Number) });
    expect(find('kill:lb2')).toMatchObject({ verdict: 'passed', outage: 0 });
    expect(find('kill:rs1')).toMatchObject({
      verdict: 'passed',
      outage: 'until-healed',
      finding: expect.stringMatching(/^no path/),
    });
    expect(readFileSync(join(report, 'report.html'), 'utf8')).toContain('<html');
  },
  TIMEOUT_MS,
);

it('refuses a lab that fails without any fault', async () => {
  const file = parse(readFileSync(join(FIXTURES, 'untracked-link/lab.yaml'), 'utf8')) as LabFile;
  const nodes = { ...file.nodes, rs1: { ...file.nodes['rs1'], setup: './setup.sh' } };
  const path = writeLab(
    folder,
    { ...file, lab: 'explore-broken', nodes },
    { 'setup.sh': 'ip link set eth0 arp off\n' },
  );
  expect(await runLab(['explore', path, '--jobs', '1', '--report', join(folder, 'broken')])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('fails without any fault: service.responds web'),
  });
});
