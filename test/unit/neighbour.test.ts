import { expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { askNeighbours } from '../../src/checks/neighbour.ts';
import { linksOf, nodeOf } from '../../src/model/lookup.ts';
import { labOf } from './lab.ts';

it('recognizes an ARP reply sent to the bond MAC address of a client', async () => {
  const lab = labOf(`lab: x
segments: { left: none, right: none }
nodes:
  client: { kind: client, left: none, right: none, devices: { bond0: { bond: 1, over: [left, right], address: 10.0.0.9/24 } } }
`);
  const client = nodeOf(lab, 'client');
  const bond = linksOf(client).find((l) => l.name === 'bond0');
  const reply = {
    kind: 'arp',
    op: 'reply',
    segment: 'left',
    sender: '10.0.0.100',
    senderMac: 'vip',
    dstMac: bond?.mac,
  };
  const bed = {
    newestPacket: async () => 0,
    run: async () => '',
    packetsSince: async () => [reply],
  } as unknown as Testbed;
  expect((await askNeighbours(bed, client, ['10.0.0.100'])).get('10.0.0.100')?.macs).toEqual(['vip']);
});
