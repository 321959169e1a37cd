import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { findSubnetLink, getNode } from '../../../../src/core/model/lookup.ts';
import { type ImportedFixture, importFixture } from '../../../support/import-fixtures.ts';
import { arbitraryKeepalivedConf } from '../../../support/keepalived-arbitrary.ts';

const renderInstance = (id: number, device: string, vip: string, extra = '') =>
  `vrrp_instance V${id} {\ninterface ${device}\nvirtual_router_id ${id}\nvirtual_ipaddress {\n${vip}\n}\n${extra}\n}\n`;

const renderService = (vip: string, port: number, mode: string, server: string) =>
  `virtual_server ${vip} ${port} {\nlb_kind ${mode}\nprotocol TCP\nreal_server ${server} ${port} {\n}\n}\n`;

/** Imports a file of which the lab tests everything. The gateway of NAT servers in the VIP's subnet is not in that file. */
function importAll(...blocks: string[]): ImportedFixture {
  const imported = importFixture({ 'k.conf': blocks.join('') });
  expect(imported.lab.findings?.filter(({ subject }) => subject !== 'gateway of the servers')).toEqual([]);
  return imported;
}

function listSubnets({ lab }: ImportedFixture): readonly string[] {
  return lab.segments.filter(({ name }) => name !== 'outside').map(({ subnets }) => subnets.join(' '));
}

it('gives every sound file a lab that tests all of it', { timeout: 120_000 }, async () => {
  const seed = Number(process.env['LAB_SEED'] ?? 1);
  await fc.assert(
    fc.property(arbitraryKeepalivedConf, (text) => void importAll(text)),
    { numRuns: 80, seed, endOnFailure: true },
  );
});

it.each([
  ['a server that ends in 255', [renderService('10.8.0.100', 80, 'DR', '10.8.4.255')], ['10.8.0.0/24', '10.8.4.0/23']],
  ['a VIP that ends in 0', [renderInstance(1, 'eth0', '10.8.1.0/32')], ['10.8.0.0/23']],
  [
    'a /29 that is just large enough',
    [
      renderInstance(1, 'eth0', '10.8.0.1/29'),
      renderService('10.8.0.1', 80, 'DR', '10.8.0.2'),
      renderService('10.8.0.1', 81, 'DR', '10.8.0.3'),
    ],
    ['10.8.0.0/29'],
  ],
  ['a VIP in a /30', [renderInstance(1, 'eth0', '10.8.0.6/30')], ['10.8.0.0/29']],
  [
    'a wide prefix that includes another link',
    [renderInstance(1, 'eth0', '10.8.0.9/8'), renderInstance(2, 'eth1', '10.8.1.9/24')],
    ['10.8.0.0/24', '10.8.1.0/24'],
  ],
  [
    'servers between the addresses of one link',
    [
      renderInstance(1, 'eth0', '10.8.1.1'),
      renderInstance(2, 'eth0', '10.8.9.10'),
      renderService('10.8.9.10', 80, 'DR', '10.8.3.21'),
      renderService('10.8.9.10', 81, 'NAT', '10.8.4.22'),
    ],
    ['10.8.0.0/20'],
  ],
  [
    'a link-local VIP',
    [renderInstance(1, 'eth0', '10.7.0.100/24'), renderInstance(2, 'eth0', 'fe80::1/64')],
    ['10.7.0.0/24 fd00:fe::/64'],
  ],
])('fits the subnets to %s', (_, blocks, subnets) => expect(listSubnets(importAll(...blocks))).toEqual(subnets));

it('leaves room for the director among 254 VIPs', () => {
  const group = 'virtual_server_group g {\n10.0.0.1-254 80\n}\nvirtual_server group g { protocol TCP\nlb_kind NAT\n';
  expect(listSubnets(importAll(`${group}real_server 10.9.0.2 80 { }\n}\n`))[0]).toBe('10.0.0.0/23');
});

it('gives a director every device that its file names, except those that it has anyway', () => {
  const { lab } = importAll(
    'global_defs {\nlvs_sync_daemon sync0 V1\n}\nstatic_ipaddress {\n10.9.9.9/32 dev lo\n}\n',
    renderInstance(
      1,
      'lan',
      '10.7.0.100/24 dev vip0',
      'use_vmac vip0\nvirtual_routes {\n10.5.0.0/16 via 10.6.0.1 dev wan\n}',
    ),
  );
  expect(getNode(lab, 'lb1').interfaces.map(({ name }) => name)).toEqual(['lan', 'wan', 'sync0']);
});

it('lets each director reach a unicast peer in another subnet', () => {
  const { lab } = importAll(
    renderInstance(1, 'eth0', '10.7.0.100', 'unicast_src_ip 10.1.0.5\nunicast_peer {\n10.2.0.5\n}'),
  );
  expect(findSubnetLink(getNode(lab, 'lb1'), '10.2.0.5')).toBeDefined();
  expect(findSubnetLink(getNode(lab, 'lb2'), '10.1.0.5')).toBeDefined();
});
