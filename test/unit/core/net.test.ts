import { describe, expect, it } from 'vitest';
import {
  formatAddress,
  parseAddress,
  parseSubnet,
  subnetContains,
  subnetsOverlap,
  toAddressRanges,
  toNetwork,
} from '../../../src/core/net/cidr.ts';
import { formatMs, parseDuration } from '../../../src/core/net/duration.ts';
import { parsePacket } from '../../../src/core/net/parse-packet.ts';
import { PcapReader } from '../../../src/core/net/pcap.ts';
import { findClosestMatch } from '../../../src/core/text/suggest.ts';

const subnet = (text: string) => parseSubnet(text) ?? expect.fail(text);
const address = (text: string) => parseAddress(text) ?? expect.fail(text);

describe('addresses', () => {
  it.each([
    ['192.168.100.254', '192.168.100.254'],
    ['2001:0:0:0:0:0:0:201', '2001::201'],
    ['::', '::'],
    ['::1', '::1'],
    ['::192.0.2.1', '::c000:201'],
    ['1:0:0:2:0:0:0:3', '1:0:0:2::3'],
    ['::ffff:1.2.3.4', '::ffff:102:304'],
  ])('normalizes %s to %s', (text, canonical) => expect(address(text).text).toBe(canonical));
  it.each(['1.2.3', '1.2.3.256', 'x', '', 'fe80::1%eth0', '1:2', '10.0.0.1/8'])('rejects %s', (text) =>
    expect(parseAddress(text)).toBeUndefined(),
  );
  it('computes subnet membership, overlap and network address', () => {
    expect(subnetContains(subnet('192.168.229.0/23'), address('192.168.228.1'))).toBe(true);
    expect(subnetContains(subnet('10.0.0.0/8'), address('11.0.0.1'))).toBe(false);
    expect(subnetsOverlap(subnet('10.0.0.0/8'), subnet('10.9.0.0/16'))).toBe(true);
    expect(subnetsOverlap(subnet('10.0.0.0/9'), subnet('10.128.0.0/9'))).toBe(false);
    expect(formatAddress(toNetwork(subnet('10.140.18.33/20')).address.value, 4)).toBe('10.140.16.0');
  });
  it('merges consecutive addresses into ranges', () => {
    expect(toAddressRanges(['10.0.0.3', '10.0.0.1', '10.0.0.2', '10.0.0.9'])).toEqual([
      { first: '10.0.0.1', last: '10.0.0.3' },
      { first: '10.0.0.9', last: '10.0.0.9' },
    ]);
  });
});

describe('durations', () => {
  it.each([
    ['500ms', 500],
    ['3s', 3000],
    ['1.5s', 1500],
    ['2m', 120_000],
    ['3', undefined],
    ['-1s', undefined],
    ['3 s', undefined],
  ])('%s', (text, ms) => expect(parseDuration(text)).toBe(ms));
  it('formats with a suitable unit', () => expect([formatMs(3.2), formatMs(3687.5)]).toEqual(['3 ms', '3.69 s']));
});

describe('packet parsing', () => {
  const hex = (text: string) => Buffer.from(text.replaceAll(/\s/g, ''), 'hex');
  const pcapHeader = hex('d4c3b2a1 0200 0400 00000000 00000000 00000400 01000000');
  const record = (bytes: Buffer) => {
    const header = Buffer.alloc(16);
    header.writeUInt32LE(7, 0);
    header.writeUInt32LE(500_000, 4);
    header.writeUInt32LE(bytes.length, 8);
    header.writeUInt32LE(bytes.length, 12);
    return Buffer.concat([header, bytes]);
  };
  const eth = 'ffffffffffff 0200c0a8640c';
  const arp = hex(`${eth} 0806 0001 0800 06 04 0001 0200c0a8640c c0a864fe 000000000000 c0a864fe`);
  const vrrp = hex(
    `01005e000012 0200c0a8640c 0800 45c0002800010000ff700000 c0a8640c e0000012 217b500101010000 c0a864fe 6c76736c61620000`,
  );
  const syn = hex(
    `0200c0a864fe 0200c0a86492 0800 450000280001000040060000 c0a86492 c0a864fe a5b60050 00000001 00000000 50020000 00000000`,
  );

  it('reads pcap data in chunks of any size', () => {
    const bytes = Buffer.concat([pcapHeader, record(arp), record(syn)]);
    for (const size of [1, 7, 40, bytes.length]) {
      const reader = new PcapReader();
      const frames = [];
      for (let offset = 0; offset < bytes.length; offset += size)
        frames.push(...reader.push(bytes.subarray(offset, offset + size)));
      expect(frames.map((f) => [f.timeUs, f.bytes.length])).toEqual([
        [7_500_000, arp.length],
        [7_500_000, syn.length],
      ]);
    }
  });
  it('rejects data that is not pcap', () =>
    expect(() => new PcapReader().push(Buffer.alloc(24, 1))).toThrow('not a pcap stream'));
  it('parses a gratuitous ARP', () => {
    expect(parsePacket({ timeUs: 1, bytes: arp }, 'lan')).toMatchObject({
      kind: 'arp',
      op: 'request',
      sender: '192.168.100.254',
      target: '192.168.100.254',
      senderMac: '02:00:c0:a8:64:0c',
    });
  });
  it('parses a VRRP advert', () => {
    expect(parsePacket({ timeUs: 1, bytes: vrrp }, 'lan')).toMatchObject({
      kind: 'vrrp',
      version: 2,
      id: 123,
      priority: 80,
      src: '192.168.100.12',
      addresses: ['192.168.100.254'],
      intervalMs: 1000,
    });
    // Version 3 encodes the interval as 12 bits of centiseconds.
    const version3 = Buffer.from(vrrp);
    version3.writeUInt8(0x31, 34);
    version3.writeUInt16BE(0x0032, 38);
    expect(parsePacket({ timeUs: 1, bytes: version3 }, 'lan')).toMatchObject({ version: 3, intervalMs: 500 });
  });
  it('parses a VRRP advert behind an authentication header', () => {
    const header = Buffer.concat([Buffer.from([112, 4]), Buffer.alloc(22)]);
    const bytes = Buffer.concat([vrrp.subarray(0, 34), header, vrrp.subarray(34)]);
    bytes.writeUInt16BE(vrrp.readUInt16BE(16) + header.length, 16);
    bytes.writeUInt8(51, 23);
    expect(parsePacket({ timeUs: 1, bytes }, 'lan')).toMatchObject({ id: 123, addresses: ['192.168.100.254'] });
  });
  it('parses a TCP SYN', () => {
    expect(parsePacket({ timeUs: 1, bytes: syn }, 'lan')).toMatchObject({
      kind: 'tcp',
      src: '192.168.100.146',
      dst: '192.168.100.254',
      srcPort: 42422,
      dstPort: 80,
      syn: true,
      ack: false,
    });
  });
  const ip4 = (protocol: string, length: string, rest: string, src = 'c0a86401', dst = 'c0a86402') =>
    `45 00 ${length} 0001 4000 40 ${protocol} 0000 ${src} ${dst} ${rest}`;
  const inner = ip4('06', '0028', 'a5b60050 00000001 00000000 50020000 00000000', 'c0a86492', 'c0a864fe');
  it('parses the inner and outer headers of IPIP', () => {
    const frame = hex(`${eth} 0800 ${ip4('04', '003c', inner)}`);
    expect(parsePacket({ timeUs: 1, bytes: frame }, 'lan')).toMatchObject({
      kind: 'tcp',
      src: '192.168.100.146',
      dst: '192.168.100.254',
      outer: { kind: 'ipip', src: '192.168.100.1', dst: '192.168.100.2', ttl: 64, length: 60 },
    });
  });
  it.each([
    ['00', 'data'],
    ['01', 'init'],
    ['06', 'abort'],
    ['03', 'other'],
  ])('parses an SCTP packet starting with chunk type %s', (type, chunk) => {
    const bytes = hex(`${eth} 0800 ${ip4('84', '0024', `27100f1c 00000001 deadbeef ${type}000004`)}`);
    expect(parsePacket({ timeUs: 1, bytes }, 'lan')).toMatchObject({
      kind: 'sctp',
      srcPort: 10000,
      dstPort: 3868,
      chunk,
    });
  });
  it.each([
    ['DATA behind a padded COOKIE ECHO', '0a000005 ff000000 00030004', 'data'],
    ['a COOKIE ECHO whose cookie resembles DATA', '0a00000c 00030004 00030004', 'other'],
    ['chunks with a length of 0', '03000000 03000000 03000000', 'other'],
  ])('parses an SCTP packet with %s', (_, chunks, chunk) => {
    const bytes = hex(`${eth} 0800 ${ip4('84', '002c', `27100f1c 00000001 deadbeef ${chunks}`)}`);
    expect(parsePacket({ timeUs: 1, bytes }, 'lan')).toMatchObject({ kind: 'sctp', chunk });
  });
  it('reads the TSN of an SCTP DATA chunk', () => {
    const bytes = hex(`${eth} 0800 ${ip4('84', '002c', '27100f1c 00000001 deadbeef 03000004 00030010 fffffffe')}`);
    expect(parsePacket({ timeUs: 1, bytes }, 'lan')).toMatchObject({ chunk: 'data', tsn: 2 ** 32 - 2 });
  });
  it('parses GRE with and without a key', () => {
    const plain = hex(`${eth} 0800 ${ip4('2f', '0040', `0000 0800 ${inner}`)}`);
    const keyed = hex(`${eth} 0800 ${ip4('2f', '0044', `2000 0800 00000007 ${inner}`)}`);
    for (const bytes of [plain, keyed])
      expect(parsePacket({ timeUs: 1, bytes }, 'lan')).toMatchObject({ kind: 'tcp', outer: { kind: 'gre' } });
  });
  it('parses a VLAN tag', () => {
    const frame = hex(`${eth} 8100 6064 0800 ${inner}`);
    expect(parsePacket({ timeUs: 1, bytes: frame }, 'lan')).toMatchObject({ kind: 'tcp', vlan: 100 });
  });
  it('parses UDP', () => {
    const frame = hex(`${eth} 0800 ${ip4('11', '001f', 'a5b60035 000b0000 61736b')}`);
    expect(parsePacket({ timeUs: 1, bytes: frame }, 'lan')).toMatchObject({
      kind: 'udp',
      srcPort: 42422,
      dstPort: 53,
      ttl: 64,
    });
  });
  it('parses UDP behind the UOA header of DPVS', () => {
    const frame = hex(`${eth} 0800 ${ip4('f8', '002b', '1011000c 1f08a5b6 0a000009 27100035 000b0000 61736b')}`);
    expect(parsePacket({ timeUs: 1, bytes: frame }, 'lan')).toMatchObject({
      kind: 'udp',
      srcPort: 10000,
      opp: { address: '10.0.0.9', port: 42422 },
    });
  });
  it('parses the MTU in ICMP fragmentation needed', () => {
    const frame = hex(`${eth} 0800 ${ip4('01', '001c', '0304 0000 0000 05c8')}`);
    expect(parsePacket({ timeUs: 1, bytes: frame }, 'lan')).toMatchObject({
      kind: 'icmp',
      type: 3,
      code: 4,
      mtu: 1480,
    });
  });
  it('parses the packet quoted in an ICMP error if enough of it is present', () => {
    const quotedPacket = '4500 05dc 0000 4000 40 06 0000 0a000064 0a150030 0050 a5b6 00000001';
    const error = (data: string) => {
      const bytes = hex(`${eth} 0800 ${ip4('01', '00ff', `0304 0000 0000 0514 ${data}`)}`);
      return parsePacket({ timeUs: 1, bytes }, 'lan');
    };
    const about = { src: '10.0.0.100', dst: '10.21.0.48', srcPort: 80, dstPort: 42422, length: 1500 };
    expect(error(quotedPacket)).toMatchObject({ kind: 'icmp', mtu: 1300, quotedPacket: about });
    for (const part of ['', quotedPacket.slice(0, 40), quotedPacket.replace('40 06', '40 01')]) {
      const parsed = error(part);
      expect(parsed).toMatchObject({ kind: 'icmp', mtu: 1300 });
      expect(parsed).not.toHaveProperty('about');
    }
  });
  it('parses neighbour discovery and skips IPv6 extension headers', () => {
    const ipv6Frame = (next: string, length: string, rest: string) =>
      hex(
        `${eth} 86dd 60000000 ${length} ${next} ff 24070000000000000000000000000001 24070000000000000000000000000002 ${rest}`,
      );
    const advert = ipv6Frame('3a', '0018', '8800 0000 60000000 24070000000000000000000000000201');
    expect(parsePacket({ timeUs: 1, bytes: advert }, 'lan')).toMatchObject({
      kind: 'neighbour',
      op: 'advertisement',
      target: '2407::201',
    });
    const withExtensionHeader = ipv6Frame('3c', '0013', '11 00 04 01 04 01 01 00 a5b60035 000b0000 61736b');
    expect(parsePacket({ timeUs: 1, bytes: withExtensionHeader }, 'lan')).toMatchObject({
      kind: 'udp',
      dstPort: 53,
      src: '2407::1',
    });
  });
  describe('client address options', () => {
    // Captured from DPVS: the handshake ACK and the start of the first data segment.
    const handshakeAck = hex(
      '2247c58a1a1f a2376e29ab1a 0800 4500 0030 308d 4000 4006 c01f c0a864c8 c0a86402 0401 0050 f4d1fb66 cc3359be 7010 003f 8fc8 0000 fe08 92f4 0a000030',
    );
    const data = hex(
      '2247c58a1a1f a2376e29ab1a 0800 4500 0037 308e 4000 4006 bfd4 c0a864c8 c0a86402 0401 0050 f4d1fb66 cc3359be 7018 003f 8d80 0000 fe08 92f4 0a000030 474554202f2048',
    );
    const ipv6ClientHex = '24080000000000000000000000000001';
    const tcp4 = (options: string) => {
      const bytes = hex(options);
      const offset = (0x50 + bytes.length * 4).toString(16);
      const rest = `04010050 f4d1fb66 cc3359be ${offset} 10 003f 0000 0000 ${options} 474554`;
      return hex(`${eth} 0800 ${ip4('06', (43 + bytes.length).toString(16).padStart(4, '0'), rest)}`);
    };
    const udp4 = (options: string) => {
      const bytes = hex(options);
      const versionAndIhl = (0x45 + bytes.length / 4).toString(16);
      const length = (31 + bytes.length).toString(16).padStart(4, '0');
      return hex(
        `${eth} 0800 ${versionAndIhl} 00 ${length} 0001 4000 40 11 0000 c0a86401 c0a86402 ${options} a5b60035 000b0000 61736b`,
      );
    };
    const toa = (bytes: Buffer) => {
      const packet = parsePacket({ timeUs: 1, bytes }, 'lan');
      return packet.kind === 'tcp' ? [packet.toa, packet.payload.toString()] : packet.kind;
    };
    const uoa = (bytes: Buffer) => {
      const packet = parsePacket({ timeUs: 1, bytes }, 'lan');
      return packet.kind === 'udp' ? [packet.uoa, packet.payload.toString()] : packet.kind;
    };

    it('parses TOA in the handshake ACK and the first data segment', () => {
      expect(toa(handshakeAck)).toEqual([{ address: '10.0.0.48', port: 37_620 }, '']);
      expect(toa(data)).toEqual([{ address: '10.0.0.48', port: 37_620 }, 'GET / H']);
    });
    it('parses an IPv6 client address in IPv4 and IPv6 packets', () => {
      const client = [{ address: '2408::1', port: 37_620 }, 'GET'];
      expect(toa(tcp4(`fe14 92f4 ${ipv6ClientHex}`))).toEqual(client);
      const segment = `04010050 f4d1fb66 cc3359be a010 003f 0000 0000 fe14 92f4 ${ipv6ClientHex} 474554`;
      const ip6 = `86dd 60000000 002b 06 40 24070000000000000000000000000201 24070000000000000000000000000002`;
      expect(toa(hex(`${eth} ${ip6} ${segment}`))).toEqual(client);
    });
    it('parses UOA', () => {
      expect(uoa(udp4('1f08 92f4 0a000030'))).toEqual([{ address: '10.0.0.48', port: 37_620 }, 'ask']);
      expect(uoa(udp4(`1f14 92f4 ${ipv6ClientHex}`))).toEqual([{ address: '2408::1', port: 37_620 }, 'ask']);
      expect(uoa(udp4('07 04 04 00 1f08 92f4 0a000030'))).toEqual([{ address: '10.0.0.48', port: 37_620 }, 'ask']);
    });
    it('finds TOA after other options', () => {
      const client = [{ address: '10.0.0.48', port: 37_620 }, 'GET'];
      expect(toa(tcp4('0101 080a 00000001 00000002 fe08 92f4 0a000030'))).toEqual(client);
      // An unrelated option that uses the same experimental kind.
      expect(toa(tcp4('0101 fe06 e2d4 c3d9 fe08 92f4 0a000030'))).toEqual(client);
    });
    it.each([
      ['has no payload', 'fe02 0101'],
      ['has a length of 0', 'fe00 92f4 0a000030'],
      ['has a length of 1', 'fe01 92f4 0a000030'],
      ['has a length that fits no address family', 'fe06 92f4 0a00 0101'],
      ['extends past the header', 'fe14 92f4 0a000030'],
      ['begins at the end of the header', '010101fe'],
      ['follows the end of the option list', '0000 0000 fe08 92f4 0a000030'],
      ['follows a zero-length option', '0800 0101 fe08 92f4 0a000030'],
    ])('ignores an option that %s', (_label, options) => {
      expect(toa(tcp4(options))).toEqual([undefined, 'GET']);
      expect(uoa(udp4(options.replaceAll('fe', '1f')))).toEqual([undefined, 'ask']);
    });
    it('tolerates packets truncated at any offset', () => {
      for (const frame of [data, udp4('1f08 92f4 0a000030')])
        for (let n = 0; n < frame.length; n++)
          expect(parsePacket({ timeUs: 1, bytes: frame.subarray(0, n) }, 'lan').kind).toMatch(/other|tcp|udp/);
    });
  });
  it('tolerates truncated frames', () => {
    for (let n = 0; n < vrrp.length; n++)
      expect(parsePacket({ timeUs: 1, bytes: vrrp.subarray(0, n) }, 'lan').kind).toMatch(/other|vrrp/);
  });
});

describe('spelling suggestions', () => {
  it.each([
    ['fnat-keepalivd', 'fnat-keepalived'],
    ['lb3', 'lb1'],
    ['clnet', 'client'],
    ['fnat', undefined],
    ['fnat-keep', 'fnat-keepalived'],
    ['zzz', undefined],
  ])('corrects %s to %s', (word, expected) => {
    expect(findClosestMatch(word, ['fnat-keepalived', 'fnat-ospf', 'lb1', 'client'])).toBe(expected);
  });
});
