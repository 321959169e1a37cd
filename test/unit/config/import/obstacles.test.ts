import { describe, expect, it } from 'vitest';
import { getNode, getNodeAddresses, listServices } from '../../../../src/core/model/lookup.ts';
import { importFixture, tryImportFixture } from '../../../support/import-fixtures.ts';
import { listExcuses } from '../../../support/invented-parts.ts';

const renderInstance = (vips = '10.0.0.100', extra = '') =>
  `vrrp_instance V {\ninterface eth0\nvirtual_router_id 1\npriority 100\nvirtual_ipaddress {\n${vips}\n}\n${extra}\n}\n`;

const renderService = ({ head = '10.0.0.100 80', server = '10.0.0.21 80', check = '', extra = '' } = {}) =>
  `virtual_server ${head} {\nlb_kind DR\nprotocol TCP\n${extra}\nreal_server ${server} {\n${check}\n}\n}\n`;

const importConf = (...blocks: string[]) => importFixture({ 'k.conf': blocks.join('') }).lab;

it.each([
  [
    'the digest of "OK"',
    renderService({ check: 'HTTP_GET {\nurl {\npath /\ndigest d36f8f9425c4a8000ad9c4a97185aca5\n}\n}' }),
  ],
  ['no delay before a retry', renderService({ check: 'TCP_CHECK {\ndelay_before_retry 0\n}' })],
  ['a mark without any port', renderService({ head: 'fwmark 1', server: '10.0.0.21 0' })],
  ['timeouts of 0', `global_defs {\nlvs_timeouts tcp 7200 tcpfin 0 udp 0\n}\n${renderService()}`],
])('tests a service with %s', (_, service) => {
  const { findings, services } = importConf(renderInstance(), service);
  expect([findings, services.length]).toEqual([[], 1]);
});

it('puts a name server on port 53', () =>
  expect(importConf(renderService({ head: '10.0.0.100 53', server: '10.0.0.21 53' })).services[0]?.app).toBe('dns'));

it.each([
  ['include web.conf\n', 'include web.conf'],
  [renderService({ extra: 'sorry_server 10.0.0.100 80' }), 'tcp 10.0.0.100:80'],
])('names %j as untested', (text, subject) =>
  expect(importConf(renderInstance(), text).findings).toMatchObject([{ subject, verdict: 'inconclusive' }]),
);

it('starts keepalived with a file of which it can test nothing', () => {
  const { scenario, findings } = importConf(renderInstance(''));
  expect(scenario).toMatchObject([{ kind: 'check' }]);
  expect(findings).toMatchObject([{ verdict: 'inconclusive' }]);
});

it.each([
  ['interface eth0', 'interface lo', 'k.conf:2:1 .* loopback interface'],
  ['eth0', 'a-very-long-name0', 'k.conf:2:1 .* at most 15 characters'],
  ['10.0.0.100', '127.0.0.5', 'k.conf:6:1 .* loopback address'],
])('names the line if %s is changed to %s', (from, to, message) =>
  expect(tryImportFixture({ 'k.conf': renderInstance().replace(from, to) })).toMatch(new RegExp(message)),
);

it('probes the VIP if the model takes none of the services', () => {
  const conf = renderInstance() + renderService({ head: '172.20.0.2 80', server: '172.20.0.21 80' });
  const { lab } = importFixture({ 'a.conf': conf, 'b.conf': conf.replace('priority 100', 'priority 90') });
  expect(lab.findings).toMatchObject([{ subject: 'tcp 172.20.0.2:80', verdict: 'inconclusive' }]);
  expect(listServices(lab)).toMatchObject([{ vip: '10.0.0.100', port: 81 }]);
});

it('gives a link that has only adverts an address of their family', () => {
  const service = renderService({ head: '2001:db8::1 80', server: 'fd00::21 80' });
  const { vrrp, findings } = importConf(renderInstance('10.0.0.100/24 dev eth1'), service);
  expect([vrrp.length, findings]).toEqual([1, []]);
});

it('derives a backup although one of the VIPs does not fail over', () => {
  const lab = importConf(renderInstance(), renderService(), renderService({ head: '172.20.0.2 80' }));
  expect(lab.vrrp).toMatchObject([{ members: [{}, {}], services: ['tcp80'] }]);
  expect(lab.findings).toMatchObject([{ subject: 'tcp 172.20.0.2:80', verdict: 'inconclusive' }]);
});

it('does not blame a cluster for the gateway of an instance that it cannot test', () => {
  const gateway = renderInstance('10.1.0.1/24', 'mcast_dst_ip 10.1.0.2').replace('eth0', 'eth1');
  const service = renderService({ server: '10.1.0.21 80', extra: 'lb_kind NAT' });
  const lab = importConf(gateway.replace('vrrp_instance V', 'vrrp_instance G'), renderInstance(), service);
  expect(listExcuses(lab).join()).toContain('instance G, which has 10.1.0.1');
});

it('takes a single server with notify_down for the director, also if a script checks it', () => {
  const check = 'notify_down "/usr/bin/pkill keepalived"\nMISC_CHECK {\nmisc_path /opt/ask.sh\n}';
  const lab = importConf(renderInstance(), renderService({ check }));
  expect(getNodeAddresses(getNode(lab, 'lb1'))).toEqual(['10.0.0.21']);
});

it('does not compare a derived backup with its original', () => {
  const { warnings } = importFixture({ 'k.conf': renderInstance('10.0.0.100', 'state MASTER\nnopreempt') });
  expect(warnings.join()).not.toContain('differs');
});

describe('a VIP on lo', () => {
  const service = renderService({ head: '198.51.100.1 80' });

  it.each([
    ['of the master', renderInstance('10.0.0.1/24\n198.51.100.1/32 dev lo')],
    ['of every director', `static_ipaddress {\n198.51.100.1/32 dev lo\n}\n${renderInstance('10.0.0.1/24')}`],
  ])('%s is routed to the VRRP address', (_, text) => {
    const lab = importConf(text, service);
    expect(getNode(lab, 'gw').routes).toEqual([{ to: '198.51.100.1/32', via: '10.0.0.1' }]);
    expect(lab.vrrp).toMatchObject([{ services: ['tcp80'], routedAddresses: ['198.51.100.1'], members: [{}, {}] }]);
    expect([lab.findings, listExcuses(lab)]).toEqual([[], []]);
  });

  it('makes a failure inconclusive if nothing shows how clients reach it', () =>
    expect(listExcuses(importConf(renderInstance('198.51.100.1/32 dev lo'), service))[0]).toContain('than lo'));

  it('is named if its prefix covers a real server', () => {
    const lab = importConf(renderInstance('10.0.0.100/22 dev lo'), renderService());
    expect(listExcuses(lab)[0]).toMatch(/takes every address of 10.0.0.0\/22 for its own; write 10.0.0.100\/32/);
  });
});

it.each(['DR', 'TUN'])('takes a real server at the VIP for a single director itself, with %s', (mode) => {
  const service = renderService({ extra: `lb_kind ${mode}\nreal_server 10.0.0.100 80 {\n}` });
  const lab = importConf(service);
  expect(lab.findings).toEqual([]);
  expect(lab.services[0]?.realServers).toMatchObject([
    { node: 'lb1', address: '10.0.0.100' },
    { node: 'rs1', address: '10.0.0.21' },
  ]);
  expect(getNodeAddresses(getNode(lab, 'lb1'))).toEqual(['10.0.0.254', '10.0.0.100']);
});

it('does not cut a director off from its servers if persistence may keep the client on the director', () => {
  const formatScenario = (option: string) =>
    JSON.stringify(importConf(renderService({ extra: `${option}\nreal_server 10.0.0.100 80 {\n}` })).scenario);
  expect(formatScenario('')).toContain('isolate');
  expect(formatScenario('persistence_timeout 60')).not.toContain('isolate');
});

it('blames an untested instance, and no missing one, for the service on its VIP', () => {
  const peers = 'virtual_router_id 2\nunicast_src_ip 10.0.0.11\nunicast_peer {\n10.0.0.13\n}';
  const lone = renderInstance('10.0.0.101', peers).replace(' V ', ' LONE ');
  const service = 'virtual_server 10.0.0.101 80 {\nprotocol TCP\nlb_kind DR\nreal_server 10.0.0.21 80 {\n}\n}\n';
  const files = { 'a.conf': renderInstance() + lone + service, 'b.conf': renderInstance('10.0.0.100', 'priority 90') };
  const { warnings } = importFixture(files);
  expect(warnings).toContainEqual(expect.stringContaining('no director has the address of its peer 10.0.0.13'));
  expect(warnings).toContainEqual(expect.stringContaining('its address belongs to instance "LONE"'));
  expect(warnings.join()).not.toContain('no director announces');
});
