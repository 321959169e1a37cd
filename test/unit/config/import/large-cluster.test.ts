import { expect, it } from 'vitest';
import { findNodeByAddress, listNodesOfKind, listServedServices } from '../../../../src/core/model/lookup.ts';
import { importFixture } from '../../../support/import-fixtures.ts';

const SERVICES = 300;
const SERVERS_PER_SERVICE = 4;

const getAddress = (index: number) => `10.0.${1 + Math.floor(index / 250)}.${1 + (index % 250)}`;

function renderService(_: unknown, index: number): string {
  const renderServer = (_: unknown, n: number) =>
    `real_server ${getAddress(index * SERVERS_PER_SERVICE + n)} 80 {\n}\n`;
  const servers = Array.from({ length: SERVERS_PER_SERVICE }, renderServer).join('');
  return `virtual_server 10.0.100.1 ${8000 + index} {\nlb_algo rr\nlb_kind NAT\nprotocol TCP\n${servers}}\n`;
}

it('imports a cluster with more than a thousand servers', () => {
  const { lab } = importFixture({ 'lb1.conf': Array.from({ length: SERVICES }, renderService).join('') });
  expect(lab.services).toHaveLength(SERVICES);
  expect(listNodesOfKind(lab, 'realserver')).toHaveLength(SERVICES * SERVERS_PER_SERVICE);
  expect(findNodeByAddress(lab, getAddress(1199))?.name).toBe('rs1200');
  expect(listServedServices(lab, 'rs1200').map(({ port }) => port)).toEqual([8299]);
});
