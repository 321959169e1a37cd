import { expect, it } from 'vitest';
import { addLipPorts } from '../../../../src/config/derive/lip-ports.ts';
import { findNodeByAddress, findSubnetLink, getDirectors, getNode } from '../../../../src/core/model/lookup.ts';
import { readFileText } from '../../../../src/nodes/base/node-config.ts';
import { getDpvsPort } from '../../../../src/programs/dpvs/scope.ts';
import { importFixture } from '../../../support/import-fixtures.ts';

it.each([
  ['  10.40.0.9', '  10.40.0.9 dpdk0'],
  ['10.40.0.9-12 # inside', '10.40.0.9-12 dpdk0 # inside'],
  ['\tfd00::9\r\n', '\tfd00::9 dpdk0\r\n'],
  ['10.40.0.9 dpdk1', '10.40.0.9 dpdk1'],
  ['# 10.40.0.9', '# 10.40.0.9'],
])('adapts the line %j for DPVS', (line, adapted) => expect(addLipPorts(line)).toBe(adapted));

const renderConfig = (lip: string, server: string) => `local_address_group inside {
  ${lip}
}
vrrp_instance VI_1 {
  interface eth0
  virtual_router_id 51
  virtual_ipaddress {
    10.30.0.100
  }
}
virtual_server 10.30.0.100 80 {
  lb_kind FNAT
  protocol TCP
  laddr_group_name inside
  real_server ${server} 80 {
  }
}
`;

it('gives the link of the VIP another port if the LIPs have the first one', () => {
  const { lab } = importFixture({ 'keepalived.conf': renderConfig('10.40.0.9', '10.40.0.21') });
  const director = getNode(lab, 'lb1');
  const ports = director.interfaces.map(({ name }) => [name, getDpvsPort(director, name)]);
  expect(Object.fromEntries(ports)).toEqual({ eth0: 'dpdk1', 'dpdk0.kni': 'dpdk0' });
});

it.each([
  ['10.30.0.21', []],
  ['10.40.0.21', ['gw']],
])('keeps LIPs near the VIP on its link, and reaches the server %s through %j', (server, routers) => {
  const { lab, guesses } = importFixture({ 'keepalived.conf': renderConfig('10.30.0.9', server) });
  const directors = getDirectors(lab);
  expect(directors.map(({ interfaces }) => interfaces.map(({ name }) => name))).toEqual([['eth0'], ['eth0']]);
  expect(directors.flatMap(({ lips }) => lips).every(({ address }) => address.startsWith('10.30.0.'))).toBe(true);
  const gateways = getNode(lab, 'rs1').routes.map(({ via = '' }) => findNodeByAddress(lab, via)?.name);
  expect(gateways).toEqual(routers);
  expect(guesses.join()).not.toContain('past the directors');
  expect(guesses.join().includes(`${server} is behind the router`)).toBe(routers.length > 0);
});

it('gives all LIPs the port that its copy of the file names, if one is in another subnet', () => {
  const { lab } = importFixture({ 'keepalived.conf': renderConfig('10.30.0.9\n  10.30.1.9', '10.30.0.21') });
  const director = getNode(lab, 'lb1');
  const ports = director.lips.map(({ address }) =>
    getDpvsPort(director, findSubnetLink(director, address)?.name ?? ''),
  );
  expect(new Set(ports)).toEqual(new Set(['dpdk0']));
});

it.each([' ', '\n', ' # front\n'])('gives a VRRP instance its port, on the line of a brace after %j', (separator) => {
  const config = renderConfig('10.40.0.9', '10.40.0.21').replace('VI_1 {', `VI_1${separator}{`);
  const { lab } = importFixture({ 'keepalived.conf': config });
  const edited = readFileText(getNode(lab, 'lb1').keepalived);
  expect(edited).toContain(`VI_1${separator}{ dpdk_interface dpdk1 \n`);
  expect(edited.split('\n')).toHaveLength(config.split('\n').length);
});

it.each([
  ['10.30.0.100/16', '10.30.1.9', ['eth0']],
  ['10.30.0.100/26', '10.30.0.9', ['eth0', 'dpdk0.kni']],
])('uses the prefix of the VIP %s to find the link of the LIP %s', (vip, lip, devices) => {
  const config = renderConfig(lip, '10.30.0.21').replace('    10.30.0.100\n', `    ${vip}\n`);
  const { lab } = importFixture({ 'keepalived.conf': config });
  expect(getNode(lab, 'lb1').interfaces.map(({ name }) => name)).toEqual(devices);
});
