import { beforeAll, expect, it } from 'vitest';
import { copyBundledLab, ONE_AT_A_TIME, REAL_TIME, type TestedLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const PREFIX = 'smoke-';
/** The contracts and one failover. labs.test.ts runs every step. */
const STEPS = 'forwards traffic|translates|is killed';
/** BFD makes its failover short. */
const REAL_TIME_LAB = 'dr-bgp';
/** Active-active directors report the connections that move at a fault, and at its return. */
const CONNECTION_COUNT = { id: 'fault.connections', verdict: 'measured' };
const CONNECTION_COUNTS = [CONNECTION_COUNT, CONNECTION_COUNT];
/** OSPF's default timers allow an outage of more than 30 s. */
const LONG_WORST_CASE = { id: 'fault.outage', verdict: 'warning', metrics: { worstCaseMs: 50_000 } };

// Full-NAT with a VRRP failover is in ../lifecycle/test.smoke.test.ts.
const CASES = [
  { feature: 'BGP failover in real time', lab: REAL_TIME_LAB, checkId: 'fault.outage', notPassed: CONNECTION_COUNTS },
  {
    feature: 'OSPF failover',
    lab: 'fnat-ospf',
    checkId: 'fault.outage',
    notPassed: [LONG_WORST_CASE, ...CONNECTION_COUNTS],
  },
  { feature: 'DR', lab: 'dr-one-arm', checkId: 'dr.source' },
  { feature: 'NAT', lab: 'nat-one-arm', checkId: 'nat.source' },
  { feature: 'Full-NAT', lab: 'fnat-two-arm', checkId: 'fnat.source' },
  { feature: 'TUN', lab: 'tun-one-arm', checkId: 'tun.source' },
  { feature: 'SNAT', lab: 'snat', checkId: 'snat.source' },
];

const folder = setUpLabSuite('smoke', (lab) => lab.startsWith(PREFIX));
const reports: TestedLab[] = [];

beforeAll(async () => {
  const copy = (lab: string) => copyBundledLab(lab, folder, PREFIX);
  const others = CASES.flatMap(({ lab }) => (lab === REAL_TIME_LAB ? [] : copy(lab)));
  for (const args of [
    [copy(REAL_TIME_LAB), ...REAL_TIME],
    [...others, ...ONE_AT_A_TIME],
  ])
    reports.push(...(await testLabFiles([...args, '--grep', STEPS], folder)));
}, 600_000);

it.each(CASES)('$feature works in $lab', ({ lab, checkId, notPassed = [] }) => {
  const { error, results = [] } = reports.find((report) => report.lab === PREFIX + lab) ?? {};
  const others = results.filter((result) => result.verdict !== 'passed');
  expect(error).toBeUndefined();
  expect(others).toMatchObject(notPassed);
  expect(results.map((result) => result.id)).toContain(checkId);
});
