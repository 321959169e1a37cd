import { expect, it } from 'vitest';
import { getNodeSysctls } from '../../../src/cluster/provision/files.ts';
import { getNode, requireDefined } from '../../../src/core/model/lookup.ts';
import type { LabNode } from '../../../src/core/model/node.ts';
import { KEEPALIVED_CONF } from '../../../src/programs/keepalived/conf.ts';
import type { InspectedNode, LinkState } from '../../../src/verify/actions/node-state.ts';
import { buildConfigurationChecks } from '../../../src/verify/checks/configuration/configuration.ts';
import { getStepsBeforeContract, planNodeStateCheck } from '../../../src/verify/checks/configuration/node-state.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { evaluateFirstCheck, expectVerdicts, USER_FILE, withNode } from '../../support/check-cases.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { buildRecording, collectorEntry, logEntry } from '../../support/recording.ts';
import { twoServerLab } from '../../support/state-fixtures.ts';

const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24, left: none, right: none }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1, lips: [10.0.0.201] }
  lb2: { kind: director, lan: 10.0.0.2, lips: [10.0.0.202] }
  rs: { kind: realserver, lan: 10.0.0.3 }
  h: { kind: host, left: none, right: none, devices: { bond0: { bond: 1, over: [left, right], address: 10.1.0.9/24 } } }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
  full: { vip: 10.0.0.102, port: 81, mode: fnat, reals: { rs: 1 } }
vrrp:
  VI: { on: lan, id: 1, priorities: { lb1: 100, lb2: 80 }, addresses: [web, full, 10.0.0.101] }
`);

function buildState(node: LabNode): InspectedNode {
  const links = [...node.interfaces, ...node.devices].map(({ name, mac, addresses }) => ({
    ifname: name,
    address: mac,
    mtu: 1500,
    flags: ['UP'],
    addr_info: addresses.map((a) => ({ local: a.address, prefixlen: a.prefix })),
  }));
  const sysctls = Object.fromEntries(
    Object.entries(getNodeSysctls(lab, node)).map(([key, value]) => [key, `${value}\n`]),
  );
  return { links, sysctls, programs: 'nginx running 7\n', routes: [], changedFiles: [], balancerDifferences: [] };
}

/** Evaluates a lab in which one node differs in its state or its declaration. */
function inspect(name: string, state: Partial<InspectedNode>, declared: Partial<LabNode> = {}) {
  const changed = withNode(lab, name, declared);
  const states = lab.nodes.map((node) => ({ ...buildState(node), ...(node.name === name && state) }));
  return evaluateFirstCheck(changed, planNodeStateCheck(changed, 'web'), [{ states }]);
}
const getState = (name: string) => buildState(getNode(lab, name));

it.each([
  ['net.ipv6.conf.all.forwarding', 'passed'],
  ['net.ipv4.ip_forward', 'failed'],
])('nodes.config of an IPv4 lab whose frr.conf turns off %s has %s', (sysctl, verdict) => {
  const routing = { program: 'frr', file: USER_FILE };
  const sysctls = { ...getState('lb1').sysctls, [sysctl]: '0' };
  expect(inspect('lb1', { sysctls }, { routing, sysctls: { [sysctl]: '1' } }).verdict).toBe(verdict);
});

it('nodes.config compares links and addresses', () => {
  const change = (name: string, fields: Partial<LinkState>) =>
    inspect(name, { links: getState(name).links.map((link) => ({ ...link, ...fields })) });
  const add = (name: string, ...hosts: number[]) =>
    change(name, {
      addr_info: [...getState(name).links.flatMap((l) => l.addr_info), ...hosts.map((n) => ({ local: `10.0.0.${n}` }))],
    });
  const declareBondMtu = (mtu: number) =>
    inspect('h', {}, { devices: getNode(lab, 'h').devices.map((d) => ({ ...d, mtu })) });
  expectVerdicts({
    passed: {
      'MAC address of a bond member': change('h', { address: 'aa' }),
      'declared bond MTU': declareBondMtu(1500),
      'address unknown to the lab': add('c', 77),
      'VIPs and own LIP on a director': add('lb1', 100, 101, 201),
      'VIP on a DR server': add('rs', 100),
    },
    failed: {
      missing: inspect('h', { links: [] }),
      down: change('c', { flags: [] }),
      MTU: change('c', { mtu: 1499 }),
      'bond MTU': declareBondMtu(1400),
      'MAC address': change('c', { address: 'aa' }),
      prefix: change('c', { addr_info: [{ local: '10.0.0.9', prefixlen: 25 }] }),
      address: change('c', { addr_info: [{ local: '10.0.0.8', prefixlen: 24 }] }),
      'addresses of others': add('c', 3, 100, 101, 201),
    },
  });
});

it('nodes.config compares routes, sysctls, programs and files', () => {
  const declared = [{ to: 'default', via: '10.0.0.1' }, { to: '10.2.0.0/24', dev: 'eth0' }, { to: '10.3.0.0/24' }];
  const route = (...routes: string[]) => inspect('c', { routes }, { routes: declared });
  const sysctl = (range = '') =>
    inspect('c', { sysctls: { ...getState('c').sysctls, range } }, { sysctls: { range: '1 2' } });
  const manual = { ...lab, nodes: lab.nodes.map((node) => ({ ...node, manual: true })) };
  expectVerdicts({
    passed: {
      routes: route('default via 10.0.0.1\n', '10.2.0.0/24 dev eth0', 'blackhole 10.3.0.0/24'),
      'white space': sysctl('1\t 2\n'),
    },
    failed: {
      'similar routes': route('default via 10.0.0.11', '10.2.0.0/24 dev eth0.5', '10.3.0.0/24 dev eth0'),
      'no routes': route(),
      'wrong sysctl': sysctl('12'),
      'no sysctl': sysctl(),
      programs: inspect('rs', { programs: 'a ended 3\nb stopped\nc paused 7\nd running 8' }),
      file: inspect('rs', { changedFiles: ['/etc/a'] }),
      balancer: inspect('lb1', { balancerDifferences: ['dpdk0 is down'] }),
    },
    measured: { 'only custom nodes': evaluateFirstCheck(manual, planNodeStateCheck(manual, 'web'), []) },
    inconclusive: { 'not inspected': evaluateFirstCheck(lab, planNodeStateCheck(lab, 'web'), []) },
  });
  expect(planNodeStateCheck(manual, 'web').checks?.[0]?.expected).toContain(
    'on 0 nodes; skipped c, lb1, lb2, rs, h (configured by a custom script)',
  );
});

it('finds the steps before the last contract of a service', () => {
  const repeated = twoServerLab(
    '{ contract: web }, { check: { responds: web } }, { contract: web }, { fault: "kill:rs1" }',
  );
  expect(getStepsBeforeContract(repeated, 'web')).toEqual(repeated.scenario.slice(0, 2));
  expect(getStepsBeforeContract(repeated, 'other')).toEqual([]);
});

it('configuration.clean', () => {
  const custom = withNode(withNode(lab, 'lb1', { keepalived: USER_FILE }), 'lb2', { keepalived: USER_FILE });
  const check = requireDefined(buildConfigurationChecks(custom, 'web')[0], 'check');
  const log = (text: string, node = 'lb2') => logEntry(node, `keepalived: Mon Jan  5 10:00:00 2026: ${text}`, 1000);
  const peerLog = [log('Starting Keepalived v2', 'lb1'), log('Startup complete', 'lb1')];
  const run = (nowMs: number, ...entries: RecordingEntry[]) =>
    evaluateCheck(check, buildRecording(custom, { entries: [...peerLog, ...entries], nowMs }));
  const [begin, end] = [log('Starting Keepalived v2'), log('Startup complete')];
  const warning = log(`(${KEEPALIVED_CONF}: Line 3) Unknown keyword 'x'`);
  expectVerdicts({
    passed: { complete: run(1000, begin, end), 'quiet for 2 s': run(3000, begin) },
    failed: {
      complete: run(1000, begin, warning, log('WARNING - y'), end),
      'more may follow': run(1000, begin, warning),
    },
    inconclusive: {
      'quiet for less': run(2999, begin),
      'still reloading': run(
        9000,
        begin,
        end,
        logEntry('lb2', 'keepalived: Mon Jan  5 10:00:08 2026: Reloading ...', 8000),
      ),
      'exited during startup': run(
        9000,
        begin,
        log('Stopped'),
        logEntry('lb2', 'keepalived: ended with status 2', 1100),
      ),
      'never started': run(9000, logEntry('lb2', 'nginx: ready')),
      'collector exited': run(9000, begin, end, collectorEntry('log', 'lb2', 'exited')),
    },
  });
  expect(check).toMatchObject({
    expected: 'keepalived loads ./custom on lb1 and ./custom on lb2 without warnings',
    waitMs: 4000,
  });
  expect(buildConfigurationChecks(lab, 'web')).toEqual([]);
});
