import { describe, expect, it } from 'vitest';
import { getService, requireDefined } from '../../../src/core/model/lookup.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { type PhaseOptions, runPhase } from '../../support/phases.ts';
import { buildSamples, heldEntry, loseRequests, weightsEntry } from '../../support/probe-samples.ts';
import { udpPacket } from '../../support/recording.ts';
import { getHopMacs } from '../../support/scheduling.ts';

const lab = labFromYaml(`lab: x
segments: { wan: 10.0.1.0/24, lan: 10.0.0.0/26 }
nodes:
  client: { kind: client, wan: 10.0.1.9, routes: { default: 10.0.1.1 } }
  gw: { kind: switch, wan: 10.0.1.1, lan: 10.0.0.62 }
  lb: { kind: director, lan: 10.0.0.1, routes: { default: 10.0.0.62 } }
  lb2: { kind: director, lan: 10.0.0.4, routes: { default: 10.0.0.62 } }
  rs1: { kind: realserver, lan: 10.0.0.2, routes: { default: 10.0.0.62 } }
  rs2: { kind: realserver, lan: 10.0.0.3, routes: { default: 10.0.0.62 } }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 5s } }
bgp: { wan: { on: [lan], as: 65001, peer: 65000, hold: 3s, addresses: [web] } }
scenario: [fault: cut:lb]
`);

/** Restores the link at 1 s. lb has no server from 0.5 s until `restoredMs`. */
async function restoreLink(restoredMs: number, { entries = [], ...options }: PhaseOptions) {
  const tables = [weightsEntry(500, [null, null]), weightsEntry(restoredMs, [1, 1])];
  const { outage } = await runPhase(lab, { phase: 1, settledMs: 6000, entries: [...tables, ...entries], ...options });
  return outage.verdict;
}

describe('a routed director that returns', () => {
  it.each([
    [4000, 'warning'],
    [2500, 'failed'],
    [1500, 'failed'],
  ])('with losses from 2 to 4 s and a server from %d ms is %s', async (restoredMs, verdict) =>
    expect(await restoreLink(restoredMs, { edits: [loseRequests(2000, 4000)] })).toBe(verdict),
  );

  it.each([
    ['sh', true, 'warning'],
    ['sh', false, 'failed'],
    ['mh', true, 'warning'],
    ['mh', false, 'failed'],
  ] as const)(
    'with %s, inhibit: %s, and losses while one of two servers is back is %s',
    async (scheduler, inhibit, verdict) => {
      const web = getService(lab, 'web');
      const service = { ...web, scheduler, health: { ...requireDefined(web.health, 'health'), inhibit } };
      const failed = inhibit ? 0 : null;
      const entries = [
        weightsEntry(500, [failed, failed], { scheduler }),
        weightsEntry(1500, [1, failed], { scheduler }),
        weightsEntry(4000, [1, 1], { scheduler }),
      ];
      const options = { phase: 1, settledMs: 6000, entries, edits: [loseRequests(2000, 4000)] };
      const { outage } = await runPhase({ ...lab, services: [service] }, options);
      expect(outage.verdict).toBe(verdict);
    },
  );

  it('is a warning even if it was lucky, and its open connections survive', async () => {
    const entries = Array.from({ length: 30 }, (_, i) => heldEntry(0, 500 * i));
    expect(await restoreLink(1500, { entries, allowance: { connections: 'survives' } })).toBe('warning');
  });

  it('is inconclusive if the probe ended early', async () =>
    expect(await restoreLink(1500, { untilMs: 3000 })).toBe('inconclusive'));
});

it.each([
  ['lb', 'warning'],
  ['lb2', 'failed'],
])(
  'the return of the UDP proxy lb, with datagrams that are lost on their way through %s, is %s',
  async (node, verdict) => {
    const proxyLab = { ...lab, proxyTimers: { timeoutMs: 1000, removalMs: 0, recoveryMs: 10_000 } };
    const { mode: _, ...proxied } = { ...getService(lab, 'web'), protocol: 'udp' as const };
    const packets = buildSamples(6000).map(({ at, port = 0 }) =>
      udpPacket(at / 1000, { ...getHopMacs(lab, 'gw', node), dst: '10.0.0.100', dstPort: 80, srcPort: port }),
    );
    const options = { phase: 1, settledMs: 6000, edits: [loseRequests(2000, 4000)], packets };
    const { outage } = await runPhase(proxyLab, { ...options, allowance: { service: proxied } });
    expect(outage.verdict).toBe(verdict);
  },
);
