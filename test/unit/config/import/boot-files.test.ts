import { describe, expect, it } from 'vitest';
import { getNode } from '../../../../src/core/model/lookup.ts';
import { readFileText } from '../../../../src/nodes/base/node-config.ts';
import { callsOwnFunction } from '../../../../src/programs/ipvs/script-functions.ts';
import { buildTraceCommand } from '../../../../src/programs/ipvs/trace.ts';
import { explainReplacedAlias } from '../../../../src/verify/diagnosis/aliases.ts';
import { findSuspectedPart } from '../../../../src/verify/diagnosis/invented-cause.ts';
import { importFixture } from '../../../support/import-fixtures.ts';

const renderService = (vip: string, servers: readonly string[], mode = 'DR') =>
  `virtual_server ${vip} 80 {\nlb_kind ${mode}\nprotocol TCP\n${servers.map((server) => `real_server ${server} 80 {\n}\n`).join('')}}\n`;

const renderScript = (vip: string, device = 'all') => `#!/bin/bash
. /etc/rc.d/init.d/functions
case "$1" in
  start)
    ifconfig lo:0 ${vip} netmask 255.255.255.255
    echo 1 > /proc/sys/net/ipv4/conf/${device}/arp_ignore ;;
esac
`;

const SERVICE = renderService('10.0.0.100', ['10.0.0.21', '10.0.0.22']);

describe('a loose script for the real servers', () => {
  const { lab, roles } = importFixture({ 'k.conf': SERVICE, 'rs.sh': renderScript('10.0.0.101') });

  it("takes the place of the lab's settings, even with a wrong VIP", () => {
    expect(roles).toContain('rs.sh: /usr/local/sbin/rs.sh on rs1 and rs2');
    expect(getNode(lab, 'rs1').manual).toBe(true);
    expect(readFileText(getNode(lab, 'rs1').setup)).toContain('/usr/local/sbin/rs.sh start');
    expect(lab.findings).toEqual([]);
  });

  it('answers for the ARP settings of a server, but not for its routes', () => {
    expect(findSuspectedPart(lab, { cause: 'arp-ignore', node: 'rs1', text: '' })).toBeUndefined();
    expect(findSuspectedPart(lab, { cause: 'route', node: 'rs1', text: '' })).toBeDefined();
  });

  it('runs only on the servers of the VIP that it names', () => {
    const services = SERVICE + renderService('10.0.0.101', ['10.0.0.23']);
    const fixture = importFixture({ 'k.conf': services, 'rs.sh': renderScript('10.0.0.101') });
    expect(fixture.roles).toContain('rs.sh: /usr/local/sbin/rs.sh on rs3');
  });

  it('runs beside one of the same name for another VIP', () => {
    const services = SERVICE + renderService('10.0.0.101', ['10.0.0.21', '10.0.0.22']);
    const scripts = { 'a/rs.sh': renderScript('10.0.0.100'), 'b/rs.sh': renderScript('10.0.0.101') };
    const fixture = importFixture({ 'k.conf': services, ...scripts });
    expect(fixture.roles).toContain('b/rs.sh: /usr/local/sbin/2-rs.sh on rs1 and rs2');
  });

  it('gets a server of its own beside another one for the same VIP', () => {
    const scripts = { 'a.sh': renderScript('10.0.0.100'), 'b.sh': renderScript('10.0.0.100', 'lo') };
    expect(importFixture({ 'k.conf': SERVICE, ...scripts }).roles).toContain('b.sh: /usr/local/sbin/b.sh on rs2');
  });

  it("names the servers' interface", () => {
    const fixture = importFixture({ 'k.conf': SERVICE, 'rs.sh': renderScript('10.0.0.100', 'ens33') });
    expect(getNode(fixture.lab, 'rs1').interfaces).toMatchObject([{ name: 'ens33' }]);
  });

  it('runs on directors that are the real servers', () => {
    const renderConf = (own: string) =>
      `vrrp_instance A {\ninterface eth0\nvirtual_router_id 1\nmcast_src_ip ${own}\nvirtual_ipaddress {\n10.0.0.100\n}\n}\n${SERVICE}`;
    const directors = { 'a.conf': renderConf('10.0.0.21'), 'b.conf': renderConf('10.0.0.22') };
    const fixture = importFixture({ ...directors, 'rs.sh': renderScript('10.0.0.100') });
    expect(fixture.roles).toContain('rs.sh: /usr/local/sbin/rs.sh on lb1 and lb2');
    expect(getNode(fixture.lab, 'lb1').manual).toBe(false);
  });

  it('may lack a suffix, and take the VIP as an argument', () => {
    const script = 'VIP=$1\nip addr add $VIP dev lo\necho 1 > /proc/sys/net/ipv4/conf/all/arp_ignore\n';
    const fixture = importFixture({ 'k.conf': SERVICE, realserver: script });
    expect(readFileText(getNode(fixture.lab, 'rs1').setup)).toContain('/usr/local/sbin/realserver 10.0.0.100 ');
  });

  it('may leave ARP to a sysctl.conf that was not given', () => {
    const fixture = importFixture({ 'k.conf': SERVICE, 'rs.sh': 'ip addr add 10.0.0.100 dev lo\nsysctl -p\n' });
    const ownSettings = /^\}\nsysctl .*arp_ignore=1/m;
    expect(readFileText(getNode(fixture.lab, 'rs1').setup)).toMatch(ownSettings);
    expect(readFileText(getNode(lab, 'rs1').setup)).not.toMatch(ownSettings);
  });

  it('is inconclusive if it adds the VIP and no file has a setting for ARP', () => {
    const files = { 'k.conf': SERVICE, 'rs.sh': '#!/bin/sh\nip addr add 10.0.0.100 dev lo\n' };
    const actual = expect.stringMatching(/rs\.sh:2: .*arp_ignore=1.*untested: \["arp settings"\]/);
    expect(importFixture(files).lab.findings).toMatchObject([
      { subject: 'arp settings', verdict: 'inconclusive', actual },
    ]);
    expect(importFixture({ ...files, 'sysctl.conf': 'net.ipv4.conf.all.arp_ignore = 1\n' }).lab.findings).toEqual([]);
  });

  it('has no role with NAT', () => {
    const service = renderService('10.0.0.100', ['10.0.1.21'], 'NAT');
    const { warnings } = importFixture({ 'k.conf': service, 'rs.sh': renderScript('10.0.0.100') });
    expect(warnings.join()).toContain('this script sets up a real server');
  });
});

describe('a loose sysctl file', () => {
  it('is for the real servers if it restricts ARP', () => {
    const { roles } = importFixture({ 'k.conf': SERVICE, 'sysctl.conf': 'net.ipv4.conf.all.arp_ignore = 1\n' });
    expect(roles).toContain('sysctl.conf: /etc/sysctl.conf on rs1 and rs2');
  });

  it('is otherwise for the directors', () => {
    const { lab } = importFixture({ 'k.conf': SERVICE, 'sysctl.conf': 'kernel.sysrq = 0\nnet.ipv4.ip_forward = 0\n' });
    const director = getNode(lab, 'lb1');
    expect(director.sysctls).toEqual({ 'net.ipv4.ip_forward': '0' });
    expect(readFileText(director.files['/etc/sysctl.conf'])).not.toContain('sysrq');
  });
});

it('does not end the trace of a script with `set -e` at a write to /proc/sys', () => {
  const script = 'set -e\necho 1 > /proc/sys/net/ipv4/ip_forward\n';
  expect(buildTraceCommand(script, [])).toContain('set -e\necho 1 > /dev/null\n');
});

it.each([
  ['set_up start', true],
  ['add', true],
  ['ifconfig eth0:0 down', false],
])('knows whether `%s` calls a function of its script', (command, expected) => {
  expect(callsOwnFunction(command, 'set_up() {\n:\n}\nfunction add {\n:\n}\n')).toBe(expected);
});

describe('two VIPs on one alias', () => {
  const services = SERVICE + renderService('10.0.0.101', ['10.0.0.21', '10.0.0.22']);
  const explain = (alias: string) => {
    const second = `#!/bin/sh\nDEV="${alias}"\nVIP=10.0.0.101\nifconfig $DEV \${VIP} netmask 255.255.255.255\n`;
    const { lab } = importFixture({ 'k.conf': services, 'a.sh': renderScript('10.0.0.100'), 'b.sh': second });
    return explainReplacedAlias(lab, getNode(lab, 'rs1'), '10.0.0.100', ['10.0.0.101']);
  };

  it('explain why the first is missing', () => {
    expect(explain('lo:0')).toEqual({
      text: expect.stringContaining('b.sh:2 uses the alias lo:0 again, so 10.0.0.101 has replaced 10.0.0.100'),
      advice: expect.stringMatching(/^give 10.0.0.100 an alias of its own in \S*a.sh:5, such as lo:1$/),
      source: expect.stringContaining('b.sh:2  DEV="lo:0"'),
    });
  });

  it('are not blamed if each has its own', () => {
    expect(explain('lo:1')).toBeUndefined();
  });
});

describe('a loose network file with a VIP on lo', () => {
  const ALIAS = 'auto lo:0\niface lo:0 inet static\n  address 10.0.0.100\n  netmask 255.255.255.255\n';
  const ARP_HOOK = '  pre-up sysctl -w net.ipv4.conf.all.arp_ignore=1\n';
  const renderLink = (address: string) => `auto eth0\niface eth0 inet static\n  address ${address}/24\n`;
  const load = (interfaces: string) => importFixture({ 'k.conf': SERVICE, interfaces }).lab;

  it.each(['', renderLink('10.0.0.21')])('sets up the real servers, after %j', (start) => {
    const lab = load(start + ALIAS + ARP_HOOK);
    const script = readFileText(getNode(lab, 'rs2').files['/usr/local/sbin/interfaces']);
    expect(script).toContain('arp_ignore=1\nip address add 10.0.0.100/32 dev lo\n');
    expect(lab.findings).toEqual([]);
  });

  it('needs the ARP settings too', () => {
    const actual = expect.stringContaining('interfaces:3');
    expect(load(ALIAS).findings).toMatchObject([{ subject: 'arp settings', actual }]);
  });

  it.each([
    renderLink('10.0.0.9') + ALIAS,
    `${renderLink('10.0.0.21')}  mtu 1400\n${ALIAS}`,
    ALIAS.replace('auto', '#'),
  ])('is not applied in part: %j', (text) =>
    expect(load(text + ARP_HOOK).findings).toMatchObject([{ subject: expect.stringContaining('interfaces') }]),
  );
});
