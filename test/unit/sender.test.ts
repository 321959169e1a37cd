import { describe, expect, it } from 'vitest';
import { advertsCheck, reigns, strangers, twoMasters } from '../../src/checks/adverts.ts';
import type { Testbed } from '../../src/checks/bed.ts';
import { isFrom, senders, sends } from '../../src/checks/sender.ts';
import { announcements, misled } from '../../src/checks/takeover.ts';
import { DIALECT } from '../../src/drivers/ipvs/dialect.ts';
import { ipvs } from '../../src/drivers/ipvs/driver.ts';
import { keepalivedConf } from '../../src/drivers/keepalived-conf.ts';
import { readLab } from '../../src/lab/read.ts';
import { found, macsOf, nameOfMac, nodeOf, virtualMacs } from '../../src/model/lookup.ts';
import { linkLocalOf } from '../../src/net/cidr.ts';
import type { Packet, VrrpPacket } from '../../src/net/packet.ts';
import { fnatLab, labOf, mistakesOf } from './lab.ts';

const lab = fnatLab();
const vrrp = found(lab.vrrp[0], 'instance');
const [lb1, lb2] = [nodeOf(lab, 'lb1'), nodeOf(lab, 'lb2')];
const [virtual = '', virtual6 = ''] = virtualMacs(vrrp);
const ends = { segment: vrrp.segment, dstMac: '01:00:5e:00:00:12' };

/** Builds an advert with the virtual source MAC. `from` is a director name or a source IP address. */
function advert(from: 'lb1' | 'lb2' | string, ms: number, mac = virtual): VrrpPacket {
  const src = lab.nodes.find((n) => n.name === from)?.interfaces[0]?.addresses[0]?.address ?? from;
  return { kind: 'vrrp', at: ms * 1000, ...ends, srcMac: mac, src, id: vrrp.id, priority: 100 } as never;
}

function garp(ms: number): Packet {
  const address = vrrp.addresses[0]?.address ?? '';
  const own = { srcMac: virtual, senderMac: virtual, sender: address, target: address };
  return { kind: 'arp', op: 'request', at: ms * 1000, ...ends, ...own } as never;
}

describe('an advert from a virtual MAC address', () => {
  it('is attributed to a director by source IP address', () => {
    expect(sends(vrrp, lb1, advert('lb1', 0))).toBe(true);
    expect(sends(vrrp, lb2, advert('lb1', 0))).toBe(false);
    expect(sends(vrrp, lb1, advert('10.9.9.9', 0))).toBe(false);
  });
  it('is attributed by link-local address over IPv6', () => {
    const own = linkLocalOf(macsOf(lb2)[0] ?? '');
    expect(sends(vrrp, lb2, advert(own, 0, virtual6))).toBe(true);
    expect(sends(vrrp, lb1, advert(own, 0, virtual6))).toBe(false);
  });
  it('reveals two masters that share the MAC address', () => {
    const packets = [advert('lb1', 0), advert('lb2', 300), advert('lb1', 1000), advert('lb2', 1300)];
    expect(senders(lab, vrrp, packets).map((s) => s.node.name)).toEqual(['lb2', 'lb1']);
    expect(twoMasters(reigns(lab, vrrp, packets))).toBe(700);
  });
  it('is foreign if it has the same VRID but does not come from a member', () => {
    const packets = [advert('lb1', 0), advert('10.9.9.9', 10), advert('10.9.9.9', 1010), advert('lb2', 1020)];
    expect(strangers(lab, vrrp, packets).map((p) => [p.src, p.at])).toEqual([['10.9.9.9', 1_010_000]]);
  });
  it('is ignored if the MAC address belongs to another instance', () => {
    const [other = ''] = virtualMacs({ id: vrrp.id + 1 });
    expect(sends(vrrp, lb1, advert('lb1', 0, other))).toBe(false);
  });
});

describe('advert check', () => {
  const group = { dst: '224.0.0.18', version: vrrp.version, interval: vrrp.advert };
  const look = (sent: Partial<VrrpPacket>, of = vrrp) =>
    advertsCheck(of).look({
      lab,
      wire: { newest: 0, since: () => [{ ...advert('lb1', 0), ...group, ...sent }] },
    } as unknown as Testbed);
  const address = found(lb2.interfaces[0]?.addresses[0], 'address').address;

  it('passes when adverts match the lab file', async () => expect(await look({})).toMatchObject({ ok: true }));
  it('fails on the wrong version or interval', async () => {
    expect(await look({ version: 5 - vrrp.version })).toMatchObject({ ok: false });
    expect(await look({ interval: 7000 })).toMatchObject({ ok: false, seen: expect.stringContaining('every 7.00 s') });
  });
  it('requires the multicast group as destination, or a peer in unicast mode', async () => {
    expect(await look({ dst: '224.0.0.99' })).toMatchObject({ ok: false });
    expect(await look({ dst: address })).toMatchObject({ ok: false });
    expect(await look({ dst: address }, { ...vrrp, unicast: true })).toMatchObject({ ok: true });
    expect(await look({}, { ...vrrp, unicast: true })).toMatchObject({ ok: false });
  });
});

describe('a client that missed the gratuitous ARP', () => {
  const to = (node: typeof lb1) =>
    ({
      kind: 'tcp',
      at: 2_000_000,
      segment: vrrp.segment,
      srcMac: macsOf(nodeOf(lab, 'client'))[0],
      dstMac: macsOf(node)[0],
      dst: vrrp.addresses[0]?.address,
    }) as unknown as Packet;
  it('is reported along with the director it still sends to', () => {
    expect(misled(lab, vrrp, [advert('lb2', 1000), to(lb1)])).toBe('client still sends to lb1');
    expect(misled(lab, vrrp, [advert('lb2', 1000), to(lb1), to(lb2)])).toBeUndefined();
    expect(misled(lab, vrrp, [to(lb1)])).toBeUndefined();
  });
});

it("counts link-local announcements only on the instance's segment, since others may reuse the address", () => {
  const own = { ...vrrp, addresses: [{ address: 'fe80::1', prefix: 64 }] };
  const on = (segment: string) => ({
    ...garp(1),
    segment,
    srcMac: macsOf(lb1)[0],
    target: 'fe80::1',
    sender: 'fe80::1',
  });
  const packets = [on('elsewhere'), on(vrrp.segment)] as Packet[];
  expect(announcements(own, lb1, packets).map((a) => a.segment)).toEqual([vrrp.segment]);
});

describe('a frame from a virtual MAC address', () => {
  const packets = [advert('lb1', 0), garp(1), advert('lb2', 5000), garp(5001), garp(5002)];
  it('is attributed to the master at that time', () => {
    expect(announcements(vrrp, lb1, packets).map((a) => a.at)).toEqual([1000]);
    expect(announcements(vrrp, lb2, packets).map((a) => a.at)).toEqual([5_001_000, 5_002_000]);
  });
  it('is attributed to the first master if it precedes all adverts', () => {
    expect(isFrom(vrrp, lb2, garp(0), [garp(0), advert('lb2', 1)])).toBe(true);
    expect(isFrom(vrrp, lb1, garp(0), [garp(0)])).toBe(false);
  });
  it('is labeled with the VRRP instance', () =>
    expect(nameOfMac(lab, virtual)).toBe(`the master of ${vrrp.name} (${virtual})`));
});

describe('linkLocalOf', () => {
  it('follows RFC 4291', () => expect(linkLocalOf('02:00:0a:8c:10:30')).toBe('fe80::aff:fe8c:1030'));
});

describe('a lab with IPvlan devices', () => {
  const text = (more: string) => `lab: v
segments: { lan: 10.20.0.0/24, wan: 10.21.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb1: { kind: director, lan: 10.20.0.11 }
  lb2: { kind: director, lan: 10.20.0.12 }
  rs1: { kind: realserver, lan: 10.20.0.2 }
services: { web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs1: 1 } } }
vrrp: { V: { on: lan, id: 1, priorities: { lb1: 9, lb2: 8 }, addresses: [web], ${more} } }
`;
  const both = 'ipvlan: { lb1: 10.20.0.21, lb2: 10.20.0.22 }';
  it("assigns each director's address to its IPvlan device and puts the VIP on no other device", () => {
    const lab = labOf(text(both));
    const conf = keepalivedConf(lab, nodeOf(lab, 'lb2'), DIALECT);
    expect(conf).toContain('use_ipvlan 10.20.0.22');
    expect(conf).not.toMatch(/10\.20\.0\.100 dev/);
    const { modules, sysctls } = ipvs.director(lab, nodeOf(lab, 'lb2'));
    expect(modules.map((m) => m.name)).toContain('ipvlan');
    expect(sysctls['net/ipv4/conf/eth0/arp_ignore']).toBe('1');
  });
  it.each([
    ['ipvlan: { lb1: 10.20.0.21 }', '"lb2" has no address here'],
    ['ipvlan: { lb1: 10.20.0.21, lb2: 10.21.0.22 }', '10.21.0.22 is outside segment "lan"'],
    ['ipvlan: { lb1: 10.20.0.21, lb2: 10.20.0.21 }', '10.20.0.21 is taken already'],
    ['ipvlan: { lb1: 10.20.0.21, lb2: "fd00::1" }', 'expected an IPv4 address'],
    [`${both}, vmac: true`, 'leave out vmac'],
    [`${both} }, W: { on: lan, id: 2, priorities: { lb1: 9 }, addresses: [10.20.0.99], vmac: true`, 'Linux allows one'],
    [`${both}, unicast: true`, 'leave out unicast'],
    [`${both}, promote: true`, 'keepalived does so by itself'],
  ])('is rejected with %s', (more, why) => expect(mistakesOf(text(more)).join('\n')).toContain(why));
});

describe('a lab with virtual MAC addresses', () => {
  const made = readLab('labs/vrrp-vmac/lab.yaml');
  if (!made.ok) throw new Error('the lab file is invalid');
  const vmac = made.value;
  const conf = keepalivedConf(vmac, nodeOf(vmac, 'lb1'), DIALECT);
  it('enables them in keepalived.conf and puts the VIP on no other device', () => {
    expect(conf.match(/use_vmac/g)).toHaveLength(3);
    expect(conf.match(/vmac_xmit_base/g)).toHaveLength(1);
    expect(conf).not.toMatch(/10\.20\.0\.10[12] dev/);
  });
  it('sets the required sysctls, even if only a custom configuration has use_vmac', () => {
    const sysctls = (lab: typeof vmac) => ipvs.director(lab, nodeOf(lab, 'lb1')).sysctls;
    expect(sysctls(vmac)['net/ipv4/conf/eth0/arp_filter']).toBe('1');
    const plain = { ...vmac, vrrp: vmac.vrrp.map(({ vmac: _, ...v }) => v) };
    expect(sysctls(plain)['net/ipv4/conf/eth0/arp_filter']).toBeUndefined();
    const base64 = Buffer.from('vrrp_instance OWN {\n  use_vmac\n}').toString('base64');
    const keepalived = { path: './lb1.conf', base64, mode: 0o644 };
    const nodes = plain.nodes.map((n) => (n.name === 'lb1' ? { ...n, keepalived } : n));
    expect(sysctls({ ...plain, nodes })['net/ipv4/conf/eth0/arp_filter']).toBe('1');
  });
  it('is rejected with DPVS or an unknown vmac value', () => {
    const text = (word: string, driver: string) => `lab: v
driver: ${driver}
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb1: { kind: director, lan: 10.20.0.11, lips: [10.20.0.21] }
  lb2: { kind: director, lan: 10.20.0.12, lips: [10.20.0.22] }
  rs1: { kind: realserver, lan: 10.20.0.2 }
services: { web: { vip: 10.20.0.100, port: 80, mode: fnat, reals: { rs1: 1 } } }
vrrp: { V: { on: lan, id: 1, priorities: { lb1: 9, lb2: 8 }, addresses: [web], vmac: ${word} } }
`;
    expect(mistakesOf(text('true', 'ipvs'))).toEqual([]);
    expect(mistakesOf(text('true', 'dpvs')).join()).toMatch(/has its VIPs in DPVS/);
    expect(mistakesOf(text('ipvlan', 'ipvs')).join()).toMatch(/expected true, false or xmit_base/);
  });
});
