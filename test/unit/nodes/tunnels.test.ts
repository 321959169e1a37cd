import { describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { getNode, getService } from '../../../src/core/model/lookup.ts';
import { parsePacket } from '../../../src/core/net/parse-packet.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { ipvs } from '../../../src/programs/ipvs/driver.ts';
import { renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';

const labYaml = (serviceKeys: string, mode = 'tun', header = 'lab: x') => `${header}
segments: { lan: [10.0.0.0/24, "fd00::/64"] }
nodes:
  client: { kind: client, lan: [10.0.0.9, "fd00::9"] }
  lb: { kind: director, lan: [10.0.0.1, "fd00::1"] }
  rs: { kind: realserver, lan: [10.0.0.2, "fd00::2"] }
services:
  web: { vip: 10.0.0.100, port: 80, mode: ${mode}, reals: { rs: 1 }${serviceKeys} }
  six: { vip: "fd00::100", port: 80, mode: ${mode}, reals: { rs: 1 }${serviceKeys} }
`;

describe('tunnel options', () => {
  it.each([
    ['', 'TUN', '-i', 'Tunnel', ['tunl0', 'ip6tnl0']],
    [', tunnel: ipip', 'TUN', '-i', 'Tunnel', ['tunl0', 'ip6tnl0']],
    [', tunnel: gre', 'TUN type gre', '-i --tun-type gre', 'Tunnel (gre:-c)', ['gre0', 'ip6gre0']],
    [
      ', tunnel: { kind: gue, checksum: true }',
      'TUN type gue port 6080 csum',
      '-i --tun-type gue --tun-port 6080 --tun-csum',
      'Tunnel (gue:6080:+c)',
      ['tunl0', 'ip6tnl0'],
    ],
  ])(
    '%j is consistent across keepalived.conf, ipvsadm, the service table and the real server',
    (serviceKeys, kind, options, column, devices) => {
      const lab = labFromYaml(labYaml(serviceKeys));
      const web = getService(lab, 'web');
      const lb = getNode(lab, 'lb');
      expect(renderKeepalivedConf(lab, lb, IPVS_DIALECT)).toContain(`lb_kind ${kind}\n`);
      const [rs] = web.realServers;
      const command =
        rs &&
        ipvs
          .createAdmin(async () => '', lb)
          .setWeight(web, rs, 1)
          .join(' ');
      expect(command).toBe(`ipvsadm -e -t 10.0.0.100:80 -r 10.0.0.2:80 ${options} -w 1`);
      expect(ipvs.getExpectedEntry(web).forward).toBe(column);
      const { ip } = buildNodeConfig(lab, getNode(lab, 'rs'));
      for (const device of devices) expect(ip).toContain(`link set ${device} up`);
      expect(ip.filter((line) => line.startsWith('fou'))).toHaveLength(column.includes('gue') ? 2 : 0);
    },
  );

  it.each([
    [labYaml(', tunnel: gre', 'dr'), /dr mode does not encapsulate packets; use tun/],
    [labYaml(', tunnel: { kind: ipip, checksum: true }'), /ipip does not support a payload checksum/],
    [labYaml(', tunnel: vxlan'), /expected one of ipip, gre, gue/],
    [labYaml(', tunnel: gre', 'tun', 'lab: x\ndriver: dpvs'), /DPVS only supports IP-in-IP encapsulation/],
    [
      labYaml(', tunnel: gre')
        .replace('fd00::100", port: 80', '10.0.0.100", port: 81')
        .replace(/gre }\n$/, '{ kind: gre, checksum: true } }\n'),
      /rs receives GRE without a checksum for service "web" and drops packets that do not match/,
    ],
  ])('rejects an invalid tunnel', (lab, expectedMessage) =>
    expect(collectLabErrors(lab).join('\n')).toMatch(expectedMessage),
  );
});

describe('parsing encapsulated packets', () => {
  const parseEncapsulated = (protocol: string, tunnelHeader: string) => {
    const inner = '450000280001000040060000 c0a86492 c0a864fe a5b60050 00000001 00000000 50020000 00000000';
    const size = (20 + tunnelHeader.replaceAll(' ', '').length / 2 + 40).toString(16).padStart(4, '0');
    const outer = `4500 ${size} 0001000040 ${protocol} 0000 0a000001 0a000002`;
    const bytes = Buffer.from(`ffffffffffff0200c0a8640c0800${outer}${tunnelHeader}${inner}`.replaceAll(' ', ''), 'hex');
    const packet = parsePacket({ timeUs: 1, bytes }, 'lan');
    return 'outer' in packet ? [packet.kind, packet.dst, packet.outer] : [packet.kind];
  };
  const outer = { src: '10.0.0.1', dst: '10.0.0.2', ttl: 64 };
  const expectedPacket = (outerFields: object) => ['tcp', '192.168.100.254', { ...outer, ...outerFields }];
  it.each([
    ['04', '', expectedPacket({ kind: 'ipip', length: 60 })],
    ['2f', '0000 0800', expectedPacket({ kind: 'gre', length: 64 })],
    ['2f', '8000 0800 1234 0000', expectedPacket({ kind: 'gre', checksum: true, length: 68 })],
    ['11', '9999 17c0 0034 0000 0004 0000', expectedPacket({ kind: 'gue', length: 72 })],
    ['11', '9999 17c0 0034 1234 0004 0000', expectedPacket({ kind: 'gue', checksum: true, length: 72 })],
    ['11', '9999 17c0 0038 0000 0104 0000 00000000', expectedPacket({ kind: 'gue', length: 76 })],
    // Not GUE data: a control message, a newer version, a different port.
    ['11', '9999 17c0 0034 0000 2004 0000', ['udp']],
    ['11', '9999 17c0 0034 0000 4004 0000', ['udp']],
    ['11', '9999 17c1 0034 0000 0004 0000', ['udp']],
  ])('%s %s', (protocol, tunnelHeader, expected) =>
    expect(parseEncapsulated(protocol, tunnelHeader)).toEqual(expected),
  );
});

describe('importing tunnels', () => {
  const conf = (kind: string, realServer = '') =>
    `virtual_server 10.0.0.100 80 { protocol TCP\nlb_kind ${kind}\nreal_server 10.1.0.2 80 { }\nreal_server 10.1.0.3 80 {\n${realServer}\n}\n}\n`;
  const importTunnel = (files: Readonly<Record<string, string>>) => {
    const { lab, warnings } = importFixture(files);
    return [lab.services[0]?.tunnel, warnings.filter((t) => t.includes('tunnel'))];
  };
  it('carries the tunnel options over to the lab', () => {
    const gre = { kind: 'gre', checksum: true };
    expect(importTunnel({ 'k.conf': conf('TUN type gre csum') })).toEqual([gre, []]);
    expect(importTunnel({ 'k.conf': conf('TUN type gue port 6080') })).toEqual([{ kind: 'gue', checksum: false }, []]);
    expect(importTunnel({ 'k.conf': conf('TUN') })).toEqual([undefined, []]);
    expect(
      importTunnel({
        rules: '-A -t 10.0.0.100:80 -s rr\n-a -t 10.0.0.100:80 -r 10.1.0.2:80 -i -w 1 --tun-type gre --tun-csum\n',
      }),
    ).toEqual([gre, []]);
  });
  it.each([conf('TUN type gue port 5555'), conf('TUN type gre', 'lvs_method TUN'), conf('TUN type gre remcsum')])(
    'reports a tunnel that a lab file cannot express: %j',
    (text) => {
      const other = 'virtual_server 10.0.0.100 81 { protocol TCP\nlb_kind DR\nreal_server 10.0.0.2 81 { }\n}\n';
      expect(importFixture({ 'k.conf': text + other }).warnings.join()).toMatch(
        /k\.conf:1: a lab supports one tunnel type per service/,
      );
    },
  );
});
