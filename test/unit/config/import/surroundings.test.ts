import { join } from 'node:path';
import { assert, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../../src/cluster/provision/build-node-config.ts';
import { readLab } from '../../../../src/config/read.ts';
import type { Lab } from '../../../../src/core/model/lab.ts';
import { getNode, listServices } from '../../../../src/core/model/lookup.ts';
import { findNetworkDifferences, planDpvsNetwork } from '../../../../src/programs/dpvs/network.ts';
import { importFixture, listImportedSteps, readNodeFile, traceScriptsAs } from '../../../support/import-fixtures.ts';
import { listExcuses } from '../../../support/invented-parts.ts';

const renderService = (vip: string, options = 'lb_kind DR') =>
  `virtual_server ${vip} 80 {\n lb_algo rr\n ${options}\n protocol TCP\n real_server 10.0.0.21 80 {\n TCP_CHECK {\n }\n }\n}\n`;
const renderInstance = (options = 'interface eth0') =>
  `vrrp_instance V {\n ${options}\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.100/24\n }\n}\n`;
const renderBgp = (lines: string) => `router bgp 64512\n neighbor 10.0.0.1 remote-as 64513\n ${lines}\n`;
const listCommands = (lab: Lab) => buildNodeConfig(lab, getNode(lab, 'lb1')).ip;

it('peers with the neighbour that a file names, and not with a range that it also admits', () => {
  const group =
    'neighbor others peer-group\n neighbor others remote-as 64513\n bgp listen range 10.0.0.0/8 peer-group others';
  const conf = `router bgp 64512\n ${group}\n neighbor 10.0.0.9 peer-group others\n redistribute kernel\n`;
  const { lab } = importFixture({ 'frr.conf': conf, 'k.conf': renderService('192.0.2.7') });
  expect(new Set(lab.bgp?.[0]?.sessions?.map(({ routerAddress }) => routerAddress))).toEqual(new Set(['10.0.0.9']));
});

it.each([
  ['network 192.0.2.0/24', '192.0.2.0/24'],
  ['redistribute kernel', '192.0.2.7/32'],
  ['network 192.0.2.0/24\n no bgp network import-check', undefined],
  ['network 192.0.2.0/24\nip route 192.0.2.0/24 blackhole', undefined],
])('names the route that it adds for %j', (lines, added) => {
  const { lab } = importFixture({ 'frr.conf': renderBgp(lines), 'k.conf': renderService('192.0.2.7') });
  expect(lab.inventedParts?.find((part) => part.kind === 'route')?.to).toBe(added);
});

it.each([
  renderService('192.0.2.7', 'lb_kind DR\n alpha\n quorum_up "/usr/sbin/ip addr add 192.0.2.8/32 dev lo"'),
  renderService('192.0.2.7', 'lb_kind DR\n alpha\n quorum_up "/opt/up.sh 192.0.2.7"'),
  `static_ipaddress {\n 192.0.2.7/32 dev lo\n}\n${renderService('192.0.2.7')}`,
])('leaves a VIP to the file that adds it (%#)', (conf) => {
  const files = {
    'frr.conf': renderBgp('network 192.0.2.7/32'),
    'k.conf': conf,
    'up.sh': '#!/bin/sh\nip a add $1 dev lo\n',
  };
  const { lab, guesses } = importFixture(files, { confs: ['frr.conf', 'k.conf'] });
  expect(listCommands(lab)).toEqual([]);
  expect(guesses.join()).not.toContain('has 192.0.2.7');
});

it('leaves a route of DPVS to keepalived, and names its line if it is missing', () => {
  const conf = [
    'static_routes {\n 10.0.0.0/24 dev dpdk0\n}\nlocal_address_group L {\n 10.0.0.200 dpdk0\n}\n',
    renderInstance('interface dpdk0.kni\n dpdk_interface dpdk0'),
    renderService('10.0.0.100', 'lb_kind FNAT\n laddr_group_name L'),
  ];
  const { lab } = importFixture({ 'k.conf': conf.join('') });
  const node = getNode(lab, 'lb1');
  const compare = (routes: string) => findNetworkDifferences(lab, node, ['', '', routes]).join();
  expect(planDpvsNetwork(lab, node).routes.map(({ to }) => to)).toEqual(['default']);
  expect(compare('')).toMatch(/lacks the route to 10.0.0.0\/24 of \S*k.conf:2/);
  expect(compare('inet 10.0.0.0/24 via 0.0.0.0 dev dpdk0 scope link')).not.toContain('lacks');
});

it("does not vouch for a backup that lacks the route of its master's file", () => {
  const service = renderService('10.0.0.100', 'lb_kind NAT');
  const master = renderInstance('interface eth0\n virtual_routes {\n 0.0.0.0/0 via 10.0.0.1\n }');
  const { lab, guesses } = importFixture({ 'a.conf': master + service, 'b.conf': renderInstance() + service });
  expect(lab.findings).toMatchObject([
    { subject: 'route default', verdict: 'inconclusive' },
    { subject: 'gateway of the servers' },
  ]);
  expect(guesses.join()).toContain('IP forwarding');
});

it.each([
  ['main', '254 main', false],
  ['anycast', '171 anycast', true],
])('defines the routing table %s for BIRD', (name, line, isAssumed) => {
  const fixture = importFixture({
    'bird.conf': `protocol direct { ipv4; }\nprotocol kernel { ipv4; kernel table ipt_${name}; }\nprotocol bgp { local as 1; neighbor 10.0.0.1 as 2; ipv4 { export where net = 192.0.2.7/32; }; }\n`,
  });
  expect(readNodeFile(fixture, 'lb1', '/etc/iproute2/rt_tables')).toContain(line);
  expect(fixture.guesses.join().includes('rt_tables')).toBe(isAssumed);
});

it.each([[['a/k.conf', 'b/k.conf']], [['a/k.conf']]])('loads ipvsadm rules on both directors of %j', (confs) => {
  const { lab, roles } = importFixture({
    ...Object.fromEntries(confs.map((path) => [path, renderInstance()])),
    'rules.sh': '#!/bin/sh\nipvsadm -At 10.0.0.100:80 -s rr\nipvsadm -at 10.0.0.100:80 -r 10.0.0.21 -g\n',
  });
  expect(roles.at(-1)).toMatch(/^rules.sh: \S+ on lb1 and lb2$/);
  expect(getNode(lab, 'lb2').preparation?.join()).toContain('--real-server=10.0.0.21');
  expect(lab.findings).toEqual([]);
});

it('probes a VIP without a service from a client behind a router', () => {
  const edit = () => `lab: routed
segments: { far: 10.9.0.0/24, lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, far: 10.9.0.2, routes: { default: 10.9.0.1 } }
  gw: { kind: switch, far: 10.9.0.1, lan: 10.0.0.1 }
  lb1: { kind: director, lan: 10.0.0.11, routes: { default: 10.0.0.1 }, keepalived: ./k.conf }
`;
  const { lab } = importFixture({ 'k.conf': renderInstance() }, { edit });
  expect(listServices(lab)).toMatchObject([{ vip: '10.0.0.100', port: 80 }]);
});

it.each([
  [['8080 -m', '8080 -m', '8080'], /rules:4: DR cannot translate to port 8080/],
  [['80 -i', '81 -i'], /rules:3: TUN cannot translate to port 81/],
  [['80', '80 -m', '80 -m'], /rules:2: .* 10.0.1.20 is set up for DR, unlike the servers in NAT mode/],
])('does not vouch for servers that it has adapted to %j', (servers, text) => {
  const lines = servers.map((server, i) => `-a -t 10.0.0.100:80 -r 10.0.1.2${i}:${server}\n`);
  const { lab } = importFixture({ rules: `-A -t 10.0.0.100:80 -s rr\n${lines.join('')}` });
  expect(lab.findings).toMatchObject([{ verdict: 'inconclusive', actual: expect.stringMatching(text) }]);
});

it('does not vouch for the port of a DR server in keepalived.conf, unless its group has that port', () => {
  const service = renderService('10.0.0.100').replace('.21 80', '.21 81');
  const group = 'virtual_server_group G {\n 10.0.0.100 80\n 10.0.0.100 81\n}\n';
  expect(importFixture({ 'k.conf': service }).lab.findings).toMatchObject([{ verdict: 'inconclusive' }]);
  expect(importFixture({ 'k.conf': group + service.replace('10.0.0.100 80', 'group G') }).lab.findings).toEqual([]);
});

const MARKED = renderService('fwmark').replace('fwmark 80', 'fwmark 7');
const MARK_SCRIPT =
  '#!/bin/sh\niptables -t mangle -A PREROUTING -d 10.0.0.100 -p tcp --dport 80 -j MARK --set-mark 7\n';

it('leaves a mark to the firewall, and does not vouch for a director without one', () => {
  const conf = renderInstance() + MARKED;
  const { lab } = importFixture({ 'a/k.conf': conf, 'a/mark.sh': MARK_SCRIPT, 'b/k.conf': conf });
  expect(buildNodeConfig(lab, getNode(lab, 'lb1')).tc).toEqual([]);
  expect(lab.findings).toMatchObject([{ verdict: 'inconclusive', actual: expect.stringContaining('lb2 sets mark 7') }]);
});

it('leaves a mark to the notify script that was seen to set it', () => {
  const conf = renderInstance('interface eth0\n notify_master /opt/mark.sh') + MARKED;
  const imported = importFixture({ 'k.conf': conf, 'mark.sh': MARK_SCRIPT }, { confs: ['k.conf'] });
  const traced = readLab(join(imported.folder, 'lab.yaml'), {
    scriptTraces: traceScriptsAs(imported.lab, MARK_SCRIPT),
  });
  assert(traced.ok);
  const lab = traced.value;
  expect(buildNodeConfig(lab, getNode(lab, 'lb1')).tc).toEqual([]);
  expect(listExcuses(lab)).toHaveLength(1);
});

it('reloads the routing daemon of each director, although their files differ only in numbers', () => {
  const renderDirector = (host: number) => renderBgp(`bgp router-id 10.0.0.${host}\n network 192.0.2.7/32`);
  const steps = listImportedSteps(
    importFixture({ 'lb1/frr.conf': renderDirector(11), 'lb2/frr.conf': renderDirector(12) }),
  );
  expect(steps.filter((step) => step.startsWith('reload:'))).toEqual(['reload:lb1/zebra', 'reload:lb2/zebra']);
});

it('assumes no VIP on a director whose file gives it another one', () => {
  const renderDirector = (host: number, vip: string) =>
    `interface lo\n ip address ${vip}/32\n${renderBgp(`bgp router-id 10.0.0.${host}\n network ${vip}/32`)}`;
  const files = { 'lb1/frr.conf': renderDirector(11, '192.0.2.7'), 'lb2/frr.conf': renderDirector(12, '192.0.2.8') };
  expect(importFixture(files).guesses.join()).not.toContain('each director has');
});
