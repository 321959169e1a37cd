import { describe, expect, it } from 'vitest';
import { formatInterface } from '../../../support/host-folders.ts';
import { importFixture } from '../../../support/import-fixtures.ts';
import { renderInstance, renderVirtualServer } from '../../../support/keepalived-configs.ts';
import { collectLabErrors, labFromYaml } from '../../../support/lab-fixtures.ts';

const REAL_SERVERS = 'lb_kind DR\nreal_server 10.0.0.2 { }\nreal_server 10.0.0.3 0 { }\n';
const CONF = `virtual_server fwmark 7 {\npersistence_timeout 60\n${REAL_SERVERS}}\n`;

/** Returns the services imported from a configuration and firewall rules. */
function importedServices(rules: string, conf = CONF): readonly string[] {
  const { lab } = importFixture({ 'k.conf': conf, rules });
  return lab.services.map((s) => `${s.protocol} ${s.vip}:${s.port} ${JSON.stringify(s.entry)}`);
}

const ENTRY = '{"kind":"mark","mark":7}';

describe('importing a fwmark service', () => {
  it.each([
    '*mangle\n-A PREROUTING -d 10.0.0.100/32 -p tcp -m multiport --dports 80,443 -j MARK --set-xmark 0x7/0xffffffff\n',
    'iptables -t mangle -A PREROUTING -p tcp -d 10.0.0.100 --dport 80 -j MARK --set-mark 7\n' +
      'iptables -t mangle -A PREROUTING -p tcp -d 10.0.0.100 --dport 443 -j MARK --set-mark 7\n',
    'table ip mangle {\n chain in {\n  ip daddr 10.0.0.100 tcp dport { 80, 443 } meta mark set 0x00000007\n }\n}\n',
  ])('reads addresses and ports from the rules %j', (rules) => {
    expect(importedServices(rules)).toEqual([`tcp 10.0.0.100:80 ${ENTRY}`, `tcp 10.0.0.100:443 ${ENTRY}`]);
  });
  it("reads rules and addresses from a host's folder", () => {
    const rule = '-A PREROUTING -d 10.0.0.100/32 -p tcp --dport 80 -j MARK --set-mark 7';
    const files = {
      'lb1/etc/keepalived/keepalived.conf': CONF,
      'lb1/etc/network/interfaces': formatInterface('eth0', '10.0.0.77/24'),
      'lb1/etc/iptables/rules.v4': `*mangle\n${rule}\nCOMMIT\n`,
    };
    const { lab } = importFixture(files, { confs: ['lb1'], hasHostFolders: true });
    expect(lab.services.map((s) => s.entry)).toEqual([{ kind: 'mark', mark: 7 }]);
    expect(lab.nodes.find((n) => n.kind === 'director')?.interfaces[0]?.addresses[0]?.address).toBe('10.0.0.77');
  });
  it('supports ipvsadm rules and a health check port shared by all services of the mark', () => {
    const rules = '-A PREROUTING -d 10.0.0.100/32 -p udp -m udp --dport 53:54 -j MARK --set-mark 7\n';
    expect(importedServices(rules, '-A -f 7 -s rr -p 60\n-a -f 7 -r 10.0.0.2:0 -g -w 1\n')).toEqual([
      `udp 10.0.0.100:53 ${ENTRY}`,
      `udp 10.0.0.100:54 ${ENTRY}`,
    ]);
    const { lab } = importFixture({
      'k.conf': CONF.replaceAll(
        /real_server (\S+)( 0)? \{ \}/g,
        'real_server $1 {\nTCP_CHECK {\nconnect_port 80\n}\n}',
      ),
      rules: rules.replace('udp -m udp --dport 53:54', 'tcp -m multiport --dports 80,443'),
    });
    expect(lab.services.map((s) => s.health?.port)).toEqual([80, 80]);
  });
  it.each([
    '-A PREROUTING ! -d 10.0.0.100/32 -p tcp --dport 80 -j MARK --set-mark 7\n',
    '-A PREROUTING -d 10.0.0.100/32 -p tcp ! --dport 22 -j MARK --set-mark 7\n',
    '-A PREROUTING -d 10.0.0.100/32 -p tcp --dport 80 -j MARK --set-mark 8\n',
    '-A PREROUTING -s 10.1.0.0/16 -d 10.0.0.100/32 -p tcp --dport 80 -j MARK --set-mark 7\n',
  ])('leaves it untested if %j gives no usable address and port', (rules) => {
    const otherService = 'virtual_server 10.0.0.101 80 {\nprotocol TCP\nlb_kind DR\nreal_server 10.0.0.2 80 { }\n}\n';
    const { lab, warnings } = importFixture({ 'k.conf': CONF + otherService, rules });
    expect([lab.services.map((s) => s.vip), lab.untestedServices]).toEqual([['10.0.0.101'], ['fwm 7']]);
    expect(warnings.join('\n')).toMatch(
      /^k\.conf:1 fwmark 7 was not imported: its address and port are defined only by firewall rules/m,
    );
  });
});

describe('a rule that the reader does not understand', () => {
  const conf = renderInstance(100, '', 'FRONT', '10.0.0.100/24\n10.0.0.101/24') + CONF;
  const toNft = (rule: string) => `table ip marks {\n chain in {\n  ${rule}\n }\n}\n`;

  it.each([
    [toNft('ip daddr 10.0.0.101 tcp dport 80 meta mark set tcp dport'), 'tcp 10.0.0.101:80'],
    [toNft('ip daddr @vips udp dport 5000 meta mark set 7'), 'udp 10.0.0.100:5000'],
    ['-A PREROUTING -d 10.0.0.101 -j mail\n-A mail -p tcp --dport 25 -j MARK --set-mark 7\n', 'tcp 10.0.0.101:25'],
    ['-A PREROUTING -d 10.0.0.0/24 -p tcp --dport 8080 -j MARK --set-mark 7\n', 'tcp 10.0.0.100:8080'],
    [
      '#!/bin/sh\nIP="10.0.0.101"\nFIRST=5000\nID=7\niptables -t mangle -A PREROUTING -d $IP -p udp --dport $FIRST:6000 -j MARK --set-mark $ID\n',
      'udp 10.0.0.101:5000',
    ],
  ])('is tried with the packets that %j suggests', (rules, endpoint) => {
    expect(importedServices(rules, conf)).toEqual([`${endpoint} ${ENTRY}`]);
  });
});

it('takes the marks of an ipvsadm script from its own rules', () => {
  const script = `#!/bin/sh
VIP=10.0.0.77
iptables -t mangle -A PREROUTING -d $VIP -p tcp -m multiport --dports 80,443 -j MARK --set-mark 3
ipvsadm -A -f 3 -s rr
ipvsadm -a -f 3 -r 10.0.0.21 -g
`;
  const { lab } = importFixture({ 'lvs.sh': script });
  expect(lab.services.map(({ vip, port }) => `${vip}:${port}`)).toEqual(['10.0.0.77:80', '10.0.0.77:443']);
});

describe('without rules, the firewall rule', () => {
  const renderMarked = (mark: number, lines = '') =>
    renderVirtualServer(lines).replace('10.40.0.100 80', `fwmark ${mark}`);
  const twoVips = renderInstance(100, '', 'FRONT', '10.40.0.1/24\n10.39.0.1/24');

  it.each([
    ['the VRRP address', renderInstance(100) + renderMarked(1), ['10.40.0.100']],
    ['the VRRP address beside DR servers', twoVips + renderMarked(1), ['10.40.0.1']],
    [
      'the VRRP address that is not the gateway of NAT servers',
      twoVips + renderMarked(1, 'lb_kind NAT'),
      ['10.39.0.1'],
    ],
    ['a free address for each mark', renderMarked(1) + renderMarked(2), ['10.40.0.100', '10.40.0.101']],
    ['an address outside the subnet of NAT servers', renderMarked(1, 'lb_kind NAT'), ['192.0.2.100']],
  ])('is assumed for %s', (_, conf, vips) => {
    const { lab } = importFixture({ 'k.conf': conf });
    expect(lab.services.map((s) => [s.vip, s.port, s.entry?.kind])).toEqual(vips.map((vip) => [vip, 80, 'mark']));
    expect(lab.caveats?.assumed?.join()).toContain(`a firewall rule marks the packets of service tcp ${vips[0]}:80`);
  });

  it('covers the data ports of FTP', () => {
    const { lab } = importFixture({ 'k.conf': renderMarked(1).replaceAll(' 80 ', ' 21 ') });
    expect(lab.services).toMatchObject([{ port: 21, ftp: { passivePorts: '10000-20000' } }]);
  });

  it('is not assumed for the address and port of another service', () => {
    const { lab } = importFixture({ 'k.conf': renderInstance(100) + renderVirtualServer() + renderMarked(1) });
    expect(lab.untestedServices).toEqual(['fwm 1']);
  });
});

describe('a firewall mark for all ports of an address', () => {
  const RULE = 'iptables -A PREROUTING -t mangle -d 10.0.0.100/32 -j MARK --set-mark 7\n';
  const importWarnings = (conf: string, rules = RULE) =>
    importFixture({
      'k.conf': `${conf}virtual_server 10.0.0.101 80 {\nprotocol TCP\n${REAL_SERVERS}}\n`,
      rules,
    }).warnings.join('\n');
  it.each([
    ['real server', CONF.replace('10.0.0.3 0', '10.0.0.3 443')],
    ['check', CONF.replace('10.0.0.2 { }', '10.0.0.2 {\nTCP_CHECK {\nconnect_port 443\n}\n}')],
  ])('uses and reports the port of a %s', (_, conf) => {
    expect(importedServices(RULE, conf)).toEqual([`tcp 10.0.0.100:443 ${ENTRY}`]);
    expect(importWarnings(conf)).toMatch(
      /^k\.conf:1 fwmark 7 covers all ports of 10\.0\.0\.100; the lab uses only port 443$/m,
    );
  });
  it('is tested on port 80 if no port is specified', () =>
    expect(importWarnings(CONF)).toMatch(/the lab uses only port 80/));
  it('is reported at its rule if the port range is too large', () =>
    expect(
      importWarnings(CONF, '-A PREROUTING -d 10.0.0.100/32 -p tcp --dport 10000:20000 -j MARK --set-mark 7\n'),
    ).toMatch(/^rules:1 ports 10000:20000 of mark 7 were not imported: more than 256 ports/m));
});

describe('a virtual_server without a protocol', () => {
  it('defaults to UDP like keepalived and is reported', () => {
    const { lab, warnings } = importFixture({ 'k.conf': `virtual_server 10.0.0.100 80 {\n${REAL_SERVERS}}\n` });
    expect(lab.services[0]?.protocol).toBe('udp');
    expect(warnings[0]).toMatch(/^k\.conf:1 .* keepalived defaults to UDP; add protocol TCP/);
  });
});

describe('untested services', () => {
  const labYaml = (untested: string) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs: { kind: realserver, lan: 10.0.0.2 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
untested: ${untested}
`;
  it('lists the services that the import omits', () => {
    const smtp =
      'virtual_server 10.0.0.100 25 {\nprotocol TCP\nreal_server 10.0.0.9 25 {\nUDP_CHECK {\nrequire_reply\n}\n}\n}\n';
    const web = `virtual_server 10.0.0.100 80 {\nprotocol TCP\n${REAL_SERVERS}}\n`;
    expect(importFixture({ 'k.conf': smtp + web }).lab.untestedServices).toEqual(['tcp 10.0.0.100:25']);
  });
  it('normalizes entries to the IPVS table format', () => {
    expect(labFromYaml(labYaml('[tcp 10.0.0.100:25, "udp [fd00:0::1]:53", fwm 7]')).untestedServices).toEqual([
      'tcp 10.0.0.100:25',
      'udp [fd00::1]:53',
      'fwm 7',
    ]);
  });
  it.each([
    ['[tcp 10.0.0.100:80]', /tcp 10\.0\.0\.100:80 is already tested as service "web"/],
    ['[10.0.0.100:25]', /expected a service such as tcp 10\.0\.0\.100:25/],
    ['[]', /expected at least one service/],
  ])('rejects %s', (untested, expected) => expect(collectLabErrors(labYaml(untested)).join('\n')).toMatch(expected));
});
