import { describe, expect, it } from 'vitest';
import { importFixture } from '../../../support/import-fixtures.ts';
import { renderInstance, renderVirtualServer } from '../../../support/keepalived-configs.ts';

function importConf(text: string) {
  const { lab, warnings } = importFixture({ 'k.conf': text });
  return { lab, warnings: warnings.join('\n') };
}

describe('the model has what keepalived makes of', () => {
  it.each([
    ['10.40.0.100/24;', 24, 'remove the semicolon'],
    ['10.40.0.100/255.255.255.0', 32, 'write the prefix length as a number'],
  ])('the address %s', (address, prefix, advice) => {
    const { lab, warnings } = importConf(renderInstance(100, '', 'FRONT', address));
    expect(lab.vrrp[0]?.addresses).toEqual([{ address: '10.40.0.100', prefix }]);
    expect(warnings).toContain(`k.conf:6 keepalived reads "${address}" as 10.40.0.100/${prefix}; ${advice}`);
  });

  it.each([
    ['preempt_delay 1800', { preemptDelayMs: 0 }],
    ['preempt_delay 60\npreempt_delay 1000', { preemptDelayMs: 1_000_000 }],
    ['advert_int 300', { advertIntervalMs: 1000 }],
    ['version 3\nadvert_int 50', { advertIntervalMs: 40_950 }],
    ['version 3;', { version: 3 }],
  ])('%j', (lines, expected) => {
    expect(importConf(renderInstance(100, lines)).lab.vrrp).toMatchObject([expected]);
  });

  it('a timer with a unit', () => {
    const { warnings } = importConf(renderVirtualServer('delay_loop 6s'));
    expect(warnings).toContain('keepalived reads "6s" in "delay_loop 6s" as 0.000006');
  });

  it('a port and a weight with a semicolon', () => {
    const text = renderVirtualServer().replace('10.40.0.21 80 {', '10.40.0.21 80; {\nweight 3;');
    expect(importConf(text).lab.services[0]?.realServers[0]).toMatchObject({ port: 80, weight: 3 });
  });

  it('an unknown protocol', () => {
    expect(importConf(renderVirtualServer('protocol HTTP')).lab.services).toMatchObject([{ protocol: 'tcp' }]);
  });

  it('a last block that is not closed', () => {
    const { lab, warnings } = importConf(renderVirtualServer().replace(/\}\n$/, ''));
    expect(lab.services).toHaveLength(1);
    expect(warnings).toContain('k.conf:1 the block "virtual_server 10.40.0.100 80" is not closed');
  });
});

it('tests a NAT service without a port, and says that it does not reach the ports of its servers', () => {
  const text = renderVirtualServer('lb_kind NAT').replace('10.40.0.100 80', '10.40.0.100');
  const { services, findings } = importConf(text).lab;
  expect(services).toMatchObject([{ entry: { kind: 'ports' } }]);
  expect(findings?.[0]?.actual).toContain('does not translate to port 80');
});

it('tests the rest beside a virtual server on the unspecified address', () => {
  const { lab } = importConf(renderInstance(100) + renderVirtualServer() + renderVirtualServer('', '0.0.0.0'));
  expect([lab.services.length, lab.untestedServices]).toEqual([1, ['tcp 0.0.0.0:80']]);
});
