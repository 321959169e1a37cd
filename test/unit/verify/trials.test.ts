import { expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import type { Testbed } from '../../../src/verify/collect/testbed.ts';
import { listTrials } from '../../../src/verify/scenario/trials.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { arpPacket, buildRecording } from '../../support/recording.ts';

const RESPONSE = { status: 200, port: 10_000, source: '10.0.0.9', ms: 1, bytes: 1, unsent: 0, server: 'rs' };

/** Answers a client's batch with one successful request, and any other command with nothing. */
async function run(_node: string, [program]: readonly string[]): Promise<string> {
  return program === 'request' ? JSON.stringify({ ...RESPONSE, digest: 0, hasText: true, answer: '' }) : '';
}

const LAB = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
scenario: [contract: web]
`);

it.each([
  ['lb', '1 of 1 requests succeed'],
  ['rs', undefined],
])(
  'if %s answers ARP for the VIP, a correction after which requests succeed has the result %s',
  async (node, success) => {
    const srcMac = getNode(LAB, node).interfaces[0]?.mac ?? '';
    const recording = buildRecording(LAB, { packets: [arpPacket(1, { srcMac, sender: '10.0.0.100' })], nowMs: 10 });
    const testbed = {
      lab: LAB,
      recording,
      run,
      sync: async () => 0,
      refresh: async () => undefined,
    } as unknown as Testbed;
    const failure = {
      checks: ['service.responds' as const],
      service: LAB.services[0],
      faults: [],
      faultyNodes: [],
      missedServers: [],
    };
    const results = await Promise.all(listTrials(testbed, failure).map((trial) => trial.run()));
    expect(results.map((result) => result.success)).toEqual([success]);
  },
);
