import { it } from 'vitest';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { createSnatReadyAction, createSnatTrafficAction } from '../../../src/verify/actions/traffic.ts';
import { buildSnatChecks } from '../../../src/verify/checks/forwarding/snat.ts';
import { evaluateFirstCheck, expectVerdicts } from '../../support/check-cases.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { arpPacket, tcpPacket, vrrpPacket } from '../../support/recording.ts';
import { getHopMacs } from '../../support/scheduling.ts';

const lab = getCatalogueLab('snat');
const rule = requireDefined(lab.snat[0], 'rule');
const [INSIDE, PUBLIC, OUTSIDE, OTHER] = ['192.168.100.2', '123.1.2.3', '203.0.113.80', '10.9.9.9'];
const outer = { kind: 'gre', src: OTHER, dst: PUBLIC, ttl: 64, length: 84 } as const;
const hop = (from: string, to: string, src: string, dst: string) =>
  tcpPacket(1, { ...getHopMacs(lab, from, to), src, dst });

function evaluate(id: string, packets: readonly Packet[], fields = {}, to = PUBLIC) {
  const traffic = { startUs: 0, endUs: 9000, source: INSIDE, destination: OUTSIDE, requests: [], ...fields };
  const actions = [createSnatReadyAction(rule), createSnatTrafficAction(rule)];
  const checks = buildSnatChecks({ ...rule, to }).filter((check) => check.id === id);
  return evaluateFirstCheck(lab, { actions, checks }, ['lb', traffic], packets);
}

it('every request of each protocol needs a response', () => {
  const responses = { tcp: 5, udp: 4, icmp: 0 };
  expectVerdicts({
    passed: { all: evaluate('snat.tcp', [], { responses }) },
    failed: {
      'one lost': evaluate('snat.udp', [], { responses }),
      'all lost': evaluate('snat.icmp', [], { responses }),
    },
    inconclusive: { 'no traffic': evaluateFirstCheck(lab, { checks: buildSnatChecks(rule) }, []) },
  });
});

it('snat.out', () => {
  const run = (...packets: Packet[]) => evaluate('snat.out', packets);
  const sent = (from = 'host1', to = 'lb') => hop(from, to, INSIDE, OUTSIDE);
  const icmp = (family: 4 | 6, type: number): Packet => ({ ...sent(), kind: 'icmp', family, type, code: 0 });
  expectVerdicts({
    passed: {
      'every protocol': run(sent(), { ...sent(), kind: 'udp' }, icmp(4, 8), icmp(6, 128), arpPacket(1)),
      'tunnel across a router': run({ ...sent('host1', 'gw'), outer }, { ...sent('gw'), outer }),
    },
    failed: {
      'one bypasses the director': run(sent(), sent('host1', 'gw')),
      'other hosts': run(sent('host2'), { ...sent(), src: OTHER }, { ...sent(), dst: OTHER }),
      'not test requests': run(
        { ...sent(), dstPort: 179 },
        icmp(4, 0),
        vrrpPacket(1, { ...getHopMacs(lab, 'host1', 'lb'), src: INSIDE, dst: OUTSIDE }),
      ),
    },
  });
});

it('snat.source', () => {
  const arrival = (src = PUBLIC) => hop('gw', 'www', src, OUTSIDE);
  const run = (packets: Packet[], peers: string[] = [], to = PUBLIC) =>
    evaluate('snat.source', packets, { requests: peers.map((peerEndpoint) => ({ peerEndpoint })) }, to);
  expectVerdicts({
    passed: {
      IPv4: run([arrival()], [`${PUBLIC}:1`, '']),
      IPv6: run([arrival('fd00::1')], ['[fd00::1]:1'], 'fd00::1'),
    },
    failed: {
      'one untranslated': run([arrival(), arrival(INSIDE)]),
      'other sources reported': run([arrival()], [`${PUBLIC}0:1`, `${INSIDE}:1`]),
      'still in transit': run([{ ...arrival(), outer }, hop('lb', 'gw', PUBLIC, OUTSIDE)]),
    },
  });
});

it('snat.return', () => {
  const run = (...packets: Packet[]) => evaluate('snat.return', packets);
  const [received, forwarded] = [hop('gw', 'lb', OUTSIDE, PUBLIC), hop('lb', 'host1', OUTSIDE, INSIDE)];
  expectVerdicts({
    passed: { 'both hops': run(received, forwarded) },
    failed: {
      'not forwarded': run(received, { ...forwarded, dst: OTHER }, hop('lb', 'host2', OUTSIDE, INSIDE)),
      'not received': run(forwarded, { ...received, dst: OTHER }, hop('www', 'gw', OUTSIDE, PUBLIC)),
      'another sender': run({ ...received, src: OTHER }),
    },
  });
});
