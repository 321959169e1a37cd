import { expect, it } from 'vitest';
import { predictWithdrawals } from '../../../src/cluster/faults/failovers.ts';
import { parseFault } from '../../../src/cluster/faults/parse.ts';
import { buildRoutingConfig } from '../../../src/cluster/provision/routing.ts';
import { readLab } from '../../../src/config/read.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, getRoutingDomains, requireDefined } from '../../../src/core/model/lookup.ts';
import { macToLinkLocal } from '../../../src/core/net/cidr.ts';
import { createHealAction, createInjectAction } from '../../../src/verify/actions/faults.ts';
import { createBfdAction } from '../../../src/verify/actions/routing.ts';
import { buildInvariantChecks } from '../../../src/verify/checks/availability/invariants.ts';
import {
  buildRouteRecoveryCheck,
  buildWithdrawalCheck,
  planRoutingChecks,
} from '../../../src/verify/checks/redundancy/routes.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import type { Testbed } from '../../../src/verify/collect/testbed.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { getFault } from '../../support/phases.ts';
import { actionEntry, buildRecording, collectorEntry, routeEntry } from '../../support/recording.ts';

const file = readLab('labs/dr-ospf6/lab.yaml');
const lab = file.ok ? file.value : expect.unreachable('dr-ospf6 is not valid');
const domain = getRoutingDomains(lab).find((d) => d.family === 6) ?? expect.unreachable('no IPv6 routing domain');

const TIMERS = { 'receive-interval': 300, 'remote-transmit-interval': 300, 'remote-detect-multiplier': 3 };

/** Fakes a switch whose BFD sessions with the given peers are up. */
function fakeRouterTestbed(upPeers: readonly string[]): Testbed {
  return {
    lab,
    run: async () => JSON.stringify(upPeers.map((peer) => ({ peer, status: 'up', ...TIMERS }))),
  } as unknown as Testbed;
}

/** Returns the source address of a director's OSPFv3 packets to the switch. */
function linkLocal(director: string, segment: string): string {
  return macToLinkLocal(getNode(lab, director).interfaces.find((l) => l.segment === segment)?.mac ?? '');
}

it.each([
  ['both over IPv6', [linkLocal('lb1', 'link1'), linkLocal('lb2', 'link2')], true],
  ['one over IPv4 only', ['172.20.0.2', '172.20.0.6', linkLocal('lb2', 'link2')], false],
])('an IPv6 routing domain requires IPv6 BFD sessions: %s', async (_, upPeers, ok) => {
  const action = createBfdAction(domain);
  const entries = [route(0, 'lb1', 'lb2'), actionEntry(action, await action.run(fakeRouterTestbed(upPeers)))];
  expect(planRoutingChecks(lab, domain).checks?.[0]?.evaluate(buildRecording(lab, { entries })).verdict).toBe(
    ok ? 'passed' : 'failed',
  );
});

function route(timeMs: number, ...directors: readonly string[]) {
  return routeEntry(
    'switch',
    '2001:db8:7::7',
    directors.map((name) => linkLocal(name, name.replace('lb', 'link'))),
    timeMs,
  );
}

function predict(text: string) {
  const parsed = parseFault(text, lab);
  const fault = parsed.ok ? parsed.value : expect.unreachable(text);
  return { fault, withdrawals: predictWithdrawals(lab, fault) };
}

/** Evaluates a fault that takes effect between 1000 and 1010 ms, in a domain without BFD. */
function evaluateChange(text: string, entries: readonly RecordingEntry[], build = buildWithdrawalCheck) {
  const { fault, withdrawals } = predict(text);
  const { bfd: _, ...plain } = domain;
  const check = build(lab, fault, { ...requireDefined(withdrawals[0], 'withdrawal'), domain: plain });
  const changes = [createInjectAction, createHealAction].map((create) =>
    actionEntry(create(fault), { startUs: 1_000_000, endUs: 1_010_000 }, 1000),
  );
  return evaluateCheck(check, buildRecording(lab, { entries: [...changes, ...entries], nowMs: 9000 }));
}

it.each(['stop', 'kill', 'hang'])('%s of zebra withdraws no route', (kind) =>
  expect(predict(`${kind}:lb1/zebra`).withdrawals).toEqual([]),
);

it.each([
  ['stop', 135, 'passed', '135 ms'],
  ['stop', 136, 'failed', '136 ms'],
  ['kill', 4130, 'passed', '4.13 s'],
  ['kill', 4140, 'failed', '4.14 s'],
  ['kill', 2980, 'passed', '2.98 s'],
  ['kill', 2970, 'failed', '2.97 s: it should have waited 3.00 s'],
  ['hang', 2970, 'failed', '2.97 s: it should have waited 3.00 s'],
])('%s of ospf6d with a withdrawal after %i ms has %s', (kind, ms, verdict, text) =>
  expect(evaluateChange(`${kind}:lb1/ospf6d`, [route(0, 'lb1', 'lb2'), route(1000 + ms, 'lb2')])).toMatchObject({
    verdict,
    actual: `switch: 2001:db8:7::7 to lb2 after ${text}`,
    metrics: { convergenceMs: ms, toleranceMs: 35 },
  }),
);

it.each([
  ['the route stays', [route(0, 'lb1', 'lb2')], 'failed'],
  ['all routes go', [route(0, 'lb1', 'lb2'), route(1050)], 'failed'],
  ['there was no route', [route(0, 'lb2')], 'inconclusive'],
  [
    'the collector exited',
    [route(0, 'lb1', 'lb2'), route(1050, 'lb2'), collectorEntry('route', 'switch', 'exited')],
    'inconclusive',
  ],
])('a withdrawal does not pass if %s', (_, entries, verdict) =>
  expect(evaluateChange('stop:lb1/ospf6d', entries).verdict).toBe(verdict),
);

it.each([
  [5135, 'passed'],
  [5136, 'failed'],
])('a route that returns at %i ms has %s', (ms, verdict) => {
  const build: typeof buildWithdrawalCheck = (_, fault, withdrawal) =>
    buildRouteRecoveryCheck({ lab, fault }, withdrawal);
  expect(evaluateChange('stop:lb1/ospf6d', [route(ms, 'lb2', 'lb1')], build).verdict).toBe(verdict);
});

it.each([
  [50, 'passed'],
  [51, 'failed'],
])('a router that delays updates by %i ms has %s', (ms, verdict) => {
  const { actions = [], checks = [] } = planRoutingChecks(lab, domain);
  const entries = actions.map((action) => actionEntry(action, action.name.endsWith('switch') ? ms : 0));
  expect(checks.at(-1)?.evaluate(buildRecording(lab, { entries })).verdict).toBe(verdict);
});

it.each([4, 6])('routers hash the headers of IPv%i packets', (family) => {
  const { files } = buildRoutingConfig(lab, getNode(lab, 'switch'));
  expect(files['/etc/sysctl-optional.conf']).toContain(`fields = 55\nnet.ipv${family}.fib_multipath_hash_policy = 3\n`);
});

it('announcing one service also announces the other services on its VIP', () => {
  const announcedServices = (section: string) =>
    getRoutingDomains(
      labFromYaml(`lab: x
segments: { up: 10.1.0.0/24, lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, up: 10.1.0.9, routes: { default: 10.1.0.1 } }
  tor: { kind: switch, up: 10.1.0.1 }
  lb1: { kind: director, up: 10.1.0.11, lan: 10.0.0.11 }
  lb2: { kind: director, up: 10.1.0.12, lan: 10.0.0.12 }
  ns: { kind: realserver, lan: 10.0.0.2 }
services:
  udp: { vip: 192.0.2.53, port: 53, protocol: udp, mode: dr, reals: { ns: 1 } }
  tcp: { vip: 192.0.2.53, port: 53, mode: dr, reals: { ns: 1 } }
${section}
`),
    ).map((d) => d.services);
  expect(announcedServices('ospf: { o: { on: [up], addresses: [udp] } }')).toEqual([['udp', 'tcp']]);
  expect(announcedServices('bgp: { b: { on: [up], as: 65001, addresses: [tcp] } }')).toEqual([['tcp', 'udp']]);
});

it.each([
  ['started', 'passed'],
  ['exited', 'inconclusive'],
] as const)('cluster.stable with a route collector that has %s is %s', (state, verdict) => {
  const rules = { series: [], getExcuse: () => () => false, findUnexpected: () => [], description: '', untested: [] };
  const check = requireDefined(buildInvariantChecks(lab, rules)[0], 'check');
  const entries: RecordingEntry[] = [
    collectorEntry('route', 'switch', state),
    { kind: 'window', startUs: 0, timeUs: 1e6, silent: [] },
  ];
  expect(evaluateCheck(check, buildRecording(lab, { entries })).verdict).toBe(verdict);
});

it.each([
  ['frr', 'failed'],
  ['bird', 'passed'],
])('a router with %s that ends a hold time of 40 s after 30 s has %s', (program, verdict) => {
  const base = getCatalogueLab('dr-bird');
  const routing = { program, file: { path: 'router.conf', text: '' } };
  const nodes = base.nodes.map((node) => (node.name === 'switch' ? { ...node, routing } : node));
  const bgpLab = { ...base, nodes } as Lab;
  const fault = getFault(base, 'hang:lb1/bird');
  const withdrawal = requireDefined(predictWithdrawals(base, fault)[0], 'withdrawal');
  const slowDomain = { ...withdrawal.domain, holdTimeMs: 40_000, keepaliveMs: 1000 };
  const check = buildWithdrawalCheck(bgpLab, fault, { ...withdrawal, domain: slowDomain });
  const entries = [
    actionEntry(createInjectAction(fault), { startUs: 1_000_000, endUs: 1_010_000 }, 1000),
    routeEntry('switch', '198.51.100.7', ['172.20.0.2', '172.20.0.6'], 0),
    routeEntry('switch', '198.51.100.7', ['172.20.0.6'], 31_000),
  ];
  expect(evaluateCheck(check, buildRecording(bgpLab, { entries, nowMs: 60_000 })).verdict).toBe(verdict);
});
