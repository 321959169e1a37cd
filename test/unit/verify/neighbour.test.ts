import { expect, it } from 'vitest';
import { getLinks, getNode } from '../../../src/core/model/lookup.ts';
import { queryNeighbours } from '../../../src/verify/checks/neighbour.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

it('recognizes an ARP reply sent to the bond MAC address of a client', async () => {
  const lab = labFromYaml(`lab: x
segments: { left: none, right: none }
nodes:
  client: { kind: client, left: none, right: none, devices: { bond0: { bond: 1, over: [left, right], address: 10.0.0.9/24 } } }
`);
  const client = getNode(lab, 'client');
  const bond = getLinks(client).find((l) => l.name === 'bond0');
  const reply = {
    kind: 'arp',
    op: 'reply',
    segment: 'left',
    sender: '10.0.0.100',
    senderMac: 'vip',
    dstMac: bond?.mac,
  };
  const testbed = {
    flushCapture: async () => 0,
    run: async () => '',
    packetsSince: async () => [reply],
  } as unknown as Testbed;
  expect((await queryNeighbours(testbed, client, ['10.0.0.100'])).get('10.0.0.100')?.macs).toEqual(['vip']);
});
