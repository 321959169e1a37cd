import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { getNode, getRoutingDomains } from '../../../src/core/model/lookup.ts';
import { macToLinkLocal } from '../../../src/core/net/cidr.ts';
import { buildNextHopsCheck } from '../../../src/verify/checks/routes.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

const file = readLab('labs/dr-ospf6/lab.yaml');
const lab = file.ok ? file.value : expect.unreachable('dr-ospf6 is not valid');
const domain = getRoutingDomains(lab).find((d) => d.family === 6) ?? expect.unreachable('no IPv6 routing domain');

const TIMERS = { 'receive-interval': 300, 'remote-transmit-interval': 300, 'remote-detect-multiplier': 3 };

/** Fakes a switch whose BFD sessions with the given peers are up. */
function fakeRouterTestbed(upPeers: readonly string[]): Testbed {
  const hops = ['2001:db8:2::2', '2001:db8:4::2'].map((gateway) => ({ gateway }));
  const outputFor = (command: readonly string[]) =>
    command[0] === 'ip'
      ? [{ dst: '2001:db8:7::7', nexthops: hops }]
      : upPeers.map((peer) => ({ peer, status: 'up', ...TIMERS }));
  return {
    lab,
    run: async (_: string, command: readonly string[]) => JSON.stringify(outputFor(command)),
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
  const check = buildNextHopsCheck('ospf.nexthops', lab, domain, domain.members, { ms: 0, description: '' });
  expect((await check.observe(fakeRouterTestbed(upPeers))).ok).toBe(ok);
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
