import { describe, expect, it } from 'vitest';
import { buildRoutingConfig } from '../../../src/cluster/provision/routing.ts';
import { readLab } from '../../../src/config/read.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { bird } from '../../../src/programs/bird/index.ts';
import { frr } from '../../../src/programs/frr/index.ts';
import { createBfdAction } from '../../../src/verify/actions/routing.ts';
import { planRoutingChecks } from '../../../src/verify/checks/redundancy/routes.ts';
import type { Testbed } from '../../../src/verify/collect/testbed.ts';
import { actionEntry, buildRecording } from '../../support/recording.ts';
import { parseText } from '../../support/syntax.ts';

describe('BFD with BGP', () => {
  const parsed = readLab('labs/dr-bgp/lab.yaml');
  if (!parsed.ok) throw new Error('labs/dr-bgp is invalid');
  const files = (node: string) => buildRoutingConfig(parsed.value, getNode(parsed.value, node)).files;

  it('configures static bfdd sessions on a director, so that bgpd does not recreate them', () => {
    const { '/etc/frr/bfdd.conf': bfdd, '/etc/frr/bgpd.conf': bgpd } = files('lb1');
    expect(bfdd).toContain(' peer 172.20.0.1 local-address 172.20.0.2 interface eth0\n  profile wan\n exit\n');
    expect(bgpd).not.toContain('bfd');
  });

  it('lets bgpd create the sessions on a router', () => {
    const { '/etc/frr/bfdd.conf': bfdd, '/etc/frr/bgpd.conf': bgpd } = files('switch');
    expect(bgpd).toContain(' neighbor 172.20.0.2 bfd profile wan\n');
    expect(bfdd).not.toContain(' peer ');
  });

  it("fails if a router's receive interval is longer than in the lab file", async () => {
    const [domain] = parsed.value.bgp ?? [];
    if (!domain) throw new Error('labs/dr-bgp has no BGP');
    const fakeRun = (receiveIntervalMs: number) => async () => {
      const timers = {
        'receive-interval': receiveIntervalMs,
        'remote-transmit-interval': 600,
        'remote-detect-multiplier': 2,
      };
      return JSON.stringify(['172.20.0.2', '172.20.0.6'].map((peer) => ({ peer, status: 'up', ...timers })));
    };
    const observeBfd = async (receiveIntervalMs: number) => {
      const action = createBfdAction(domain);
      const sessions = await action.run({ lab: parsed.value, run: fakeRun(receiveIntervalMs) } as unknown as Testbed);
      return planRoutingChecks(parsed.value, domain).checks?.[1]?.evaluate(
        buildRecording(parsed.value, { entries: [actionEntry(action, sessions)] }),
      );
    };
    expect(await observeBfd(600)).toMatchObject({
      verdict: 'passed',
      actual: 'lb1: interval 600 ms, multiplier 2; lb2: interval 600 ms, multiplier 2',
    });
    expect(await observeBfd(2400)).toMatchObject({
      verdict: 'failed',
      actual: expect.stringContaining('lb1: interval 2.40 s, multiplier 2'),
    });
  });
});

it.each([
  ['FRR', frr, 'bfd\n peer 10.0.0.1\n  receive-interval 200\n  transmit-interval 200\n  detect-multiplier 4\n'],
  ['BIRD', bird, 'protocol bfd { interface "*" { interval 200 ms; multiplier 4; }; neighbor 10.0.0.1; }'],
])('finds the timers of a session that %s has without a routing protocol', (_, program, text) => {
  const hints = program.read(parseText(program, text));
  expect(hints.findBfdPeer('10.0.0.1')).toMatchObject({ multiplier: 4 });
  expect(hints.findBfdPeer('10.0.0.2')).toBeUndefined();
});
