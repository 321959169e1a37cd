import { describe, expect, it } from 'vitest';
import { getNode } from '../../../../src/core/model/lookup.ts';
import { importFixture } from '../../../support/import-fixtures.ts';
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
  ['a host block', renderService({ check: 'SMTP_CHECK {\nhost {\nconnect_ip 10.0.0.21\nconnect_port 25\n}\n}' })],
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
  const { scenario, findings } = importConf(renderInstance('10.0.0.100', 'use_vmac v 02:00:00:00:00:01'));
  expect(scenario).toMatchObject([{ kind: 'check' }]);
  expect(findings).toMatchObject([{ verdict: 'inconclusive' }]);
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
});
