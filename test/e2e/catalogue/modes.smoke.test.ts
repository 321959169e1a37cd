import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Report } from '../../../src/verify/results/history.ts';
import { runLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const PREFIX = 'smoke-';
/** The contracts and one failover. labs.test.ts runs every step. */
const STEPS = 'forwards traffic|translates|is killed';
const LAB_TIMEOUT_MS = 300_000;
const folder = setUpLabSuite('smoke', (lab) => lab.startsWith(PREFIX));

// Full-NAT with a VRRP failover is in ../lifecycle/cli.smoke.test.ts.
it.concurrent.each([
  { feature: 'BGP failover', lab: 'dr-bgp', checkId: 'fault.outage' },
  { feature: 'OSPF failover', lab: 'fnat-ospf', checkId: 'fault.outage' },
  { feature: 'DR', lab: 'dr-one-arm', checkId: 'dr.source' },
  { feature: 'NAT', lab: 'nat-one-arm', checkId: 'nat.source' },
  { feature: 'Full-NAT', lab: 'fnat-two-arm', checkId: 'fnat.source' },
  { feature: 'TUN', lab: 'tun-one-arm', checkId: 'tun.source' },
  { feature: 'SNAT', lab: 'snat', checkId: 'snat.source' },
])('$feature works in $lab', { timeout: LAB_TIMEOUT_MS }, async ({ lab, checkId }) => {
  const { code, stdout, stderr } = await runLab([
    'test',
    lab,
    '--name',
    PREFIX + lab,
    '--grep',
    STEPS,
    '--json',
    '--report',
    join(folder, lab),
  ]);
  expect(stdout, stderr).not.toBe('');
  const { results } = JSON.parse(stdout) as Report;
  expect(results.filter((result) => result.verdict !== 'passed')).toEqual([]);
  expect(results.map((result) => result.id)).toContain(checkId);
  expect(code, stderr).toBe(0);
});
