/** Types keepalived and FRR into two active directors behind a router. */
import { afterAll, expect, it, vi } from 'vitest';
import { defineClockComparison } from '../../support/both-clocks.ts';
import { runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { describeCluster } from '../../support/three-forms.ts';

const LAB = 'copied-frr';
const FRR_FILE = '/etc/frr/frr.conf';
const cluster = describeCluster({ kind: 'ecmp', family: 4 });
const folder = setUpLabSuite(LAB, (name) => name === LAB);
vi.setConfig({ testTimeout: 900_000 });
afterAll(async () => void (await runLab(['down', LAB, '--force'])));

const type = (node: string, commands: string) => runLabOk(['exec', LAB, node, '--', 'bash', '-ec', commands]);
const waitForNextHops = () =>
  type('router', `timeout 30 sh -c 'until ip route show ${cluster.vip} | grep -q nexthop; do sleep 1; done'`);

it('has both next hops once it is typed', async () => {
  await runLabOk(['up', cluster.write(folder, 'typed', { lab: LAB })]);
  for (const [node, commands] of Object.entries(cluster.commands)) await type(node, commands);
  await waitForNextHops();
});

it('injects no fault in real time while frr.conf has an edit that FRR has not loaded', async () => {
  await type('lb1', `echo 'ip prefix-list unloaded seq 5 permit any' >> ${FRR_FILE}`);
  const { code, stdout, stderr } = await runLab(['test', LAB, '--clock', 'real']);
  await type('lb1', `sed -i /unloaded/d ${FRR_FILE}; systemctl restart frr`);
  await waitForNextHops();
  expect([code, stdout + stderr]).toEqual([3, expect.stringContaining(`lb1:${FRR_FILE}`)]);
});

defineClockComparison({
  lab: LAB,
  nodes: Object.keys(cluster.commands),
  minCommonFaults: 6,
  misconfiguration: { node: 'lb2', commands: `ip route add blackhole 10.51.0.21`, steps: 'forwards' },
});
