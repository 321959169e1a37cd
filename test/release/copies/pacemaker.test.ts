/** Types a Pacemaker pair into two web servers. lvslab has no reader for it, so it is judged by what the client sees. */
import { expect, it } from 'vitest';
import type { Report } from '../../../src/verify/results/history.ts';
import { defineClockComparison } from '../../support/both-clocks.ts';
import { runLabOk } from '../../support/cli.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-pacemaker';
const ADDRESSES = { lb1: '10.49.0.11', lb2: '10.49.0.12' };
const packages = ['pacemaker', 'pacemaker-cli-utils', 'pcs'];
const { up, type } = setUpTutorial(
  LAB,
  { lan: '10.49.0.0/24' },
  {
    client: { kind: 'client', lan: '10.49.0.9' },
    lb1: { kind: 'director', lan: ADDRESSES.lb1, manual: true, packages },
    lb2: { kind: 'director', lan: ADDRESSES.lb2, manual: true, packages },
  },
);

const NODE_LIST = Object.entries(ADDRESSES).map(
  ([name, address], i) => `node {\n name: ${name}\n nodeid: ${i + 1}\n ring0_addr: ${address}\n }`,
);
const COROSYNC_CONF = `totem {
  version: 2
  cluster_name: web
  crypto_cipher: none
  crypto_hash: none
}
nodelist {
  ${NODE_LIST.join('\n')}
}
quorum {
  provider: corosync_votequorum
  two_node: 1
}`;
const RESOURCE = `<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
  <instance_attributes id="vip-options"><nvpair id="vip-ip" name="ip" value="10.49.0.100"/></instance_attributes>
</primitive>`;
const SERVER = `<clone id="servers"><primitive id="nginx" class="systemd" type="nginx">
  <operations><op id="nginx-monitor" name="monitor" interval="5s"/></operations>
</primitive></clone>`;
const PREFERENCE = '<rsc_location id="prefer-lb1" rsc="vip" node="lb1" score="100"/>';

async function testCluster(...flags: readonly string[]): Promise<Report['results']> {
  const { stdout } = await runLabOk(['test', LAB, '--json', ...flags]);
  return (JSON.parse(stdout) as Report).results;
}

it('measures a failover against the limit for unknown timers', async () => {
  const start = `echo '${COROSYNC_CONF}' > /etc/corosync/corosync.conf; systemctl start nginx corosync pacemaker`;
  await Promise.all(Object.keys(ADDRESSES).map((node) => type(node, start)));
  await type(
    'lb1',
    `timeout 120 sh -c 'until crmadmin --dc_lookup --quiet | grep -q lb; do sleep 1; done'
    crm_attribute --name stonith-enabled --update false
    cibadmin --create --scope resources --xml-text '${RESOURCE}'
    cibadmin --create --scope constraints --xml-text '${PREFERENCE}'
    timeout 120 sh -c 'until ip address | grep -q 10.49.0.100; do sleep 1; done'`,
  );
  await up({ scenario: [{ fault: 'cut:lb1' }] });
  const { verdict, metrics = {} } = (await testCluster()).find(({ fault }) => fault) ?? {};
  expect([verdict, metrics['budgetMs']]).toEqual(['passed', 90_000]);
  expect(metrics['outageMs']).toBeGreaterThan(0);
});

it.each([
  [['inspect'], /10\.49\.0\.100/],
  [['explain'], /10\.49\.0\.100:80/],
  [['graph'], /10\.49\.0\.100/],
  [['load', '--duration', '3s', '--rate', '20'], /^1 +\d+ +[1-9]\d* +0 /m],
])('has its service in lab %j', async ([command = '', ...options], pattern) =>
  expect((await runLabOk([command, LAB, ...options])).stdout).toMatch(pattern),
);

it('reports the services that are not enabled, but not the VIP', async () => {
  await up();
  const results = await testCluster('--grep', 'rebooted');
  const lost = results.find(({ id }) => id === 'reboot.persists')?.actual;
  expect(lost).toMatch(/lb1 and lb2 lost .*pacemaker \(not enabled\)/);
  expect(lost).not.toContain('ip address add');
});

it('lets Pacemaker restart nginx, without which a stop of nginx would fail the test', () =>
  type('lb1', `cibadmin --create --scope resources --xml-text '${SERVER}'; crm_resource --wait`));

defineClockComparison({
  lab: LAB,
  nodes: Object.keys(ADDRESSES),
  minCommonFaults: 2,
  misconfiguration: {
    node: 'lb2',
    commands: 'crm_resource --cleanup; iptables -A INPUT -p tcp --dport 80 -j DROP',
    steps: 'lb1 on lan is cut',
  },
});
