import { expect, it } from 'vitest';
import { type LabFile, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { runAndCollectChecks } from '../../support/negative.ts';

const PREFIX = 'verdict-unwatched-';
const folder = setUpLabSuite('verdict-unwatched', (lab) => lab.startsWith(PREFIX));
const web = { vip: '10.30.0.100', port: 80, mode: 'dr', reals: { rs1: 1, rs2: 1 } };
const api = { ...web, vip: '10.30.0.101' };
const DROP_API = `ip rule add pref 1 to ${api.vip} blackhole; ip rule add pref 2 lookup local; ip rule del pref 0\n`;
const failover = { fault: 'stop:lb1/keepalived' };

it.each([
  {
    name: 'never-responds',
    services: { web, api },
    broken: [1, 2],
    step: { check: { master: 'lb1' } },
    failure: 'service.responds api',
  },
  { name: 'second-service', services: { web, api }, broken: [2], step: failover, failure: 'failover.requests api' },
  {
    name: 'backup-health',
    services: { web: { ...web, health: { misc: 'ip addr | grep -q 10.30.0.11/', interval: '20s' } } },
    step: failover,
    failure: 'failover.outage web',
  },
])('fails $failure for $name', async ({ name, services, broken, step, failure }) => {
  const buildDirector = (n: number) => ({
    kind: 'director',
    lan: `10.30.0.1${n}`,
    ...(broken?.includes(n) && { setup: './setup.sh' }),
  });
  const instance = { on: 'lan', id: 7, version: 3, advert: '500ms', priorities: { lb1: 150, lb2: 100 } };
  const lab = {
    lab: `${PREFIX}${name}`,
    segments: { lan: '10.30.0.0/24' },
    nodes: {
      client: { kind: 'client', lan: '10.30.0.48' },
      lb1: buildDirector(1),
      lb2: buildDirector(2),
      rs1: { kind: 'realserver', lan: '10.30.0.2' },
      rs2: { kind: 'realserver', lan: '10.30.0.3' },
    },
    services,
    vrrp: { VI: { ...instance, addresses: Object.keys(services) } },
    scenario: [step],
  };
  const { results, output } = await runAndCollectChecks(writeLab(folder, lab as LabFile, { 'setup.sh': DROP_API }));
  const first = results.find((r) => r.verdict === 'failed');
  expect(`${first?.id} ${first?.subject}`, output).toBe(failure);
});
