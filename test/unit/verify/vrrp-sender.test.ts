import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import {
  describeMacOwner,
  getNode,
  getNodeMacs,
  getVirtualMacs,
  requireDefined,
} from '../../../src/core/model/lookup.ts';
import { macToLinkLocal } from '../../../src/core/net/cidr.ts';
import type { Packet, VrrpPacket } from '../../../src/core/net/packet.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { ipvs } from '../../../src/programs/ipvs/driver.ts';
import { renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import {
  findAddressAnnouncements,
  findAdvertSenders,
  findMasterIntervals,
  isAdvertSentBy,
  isFrameFromMember,
  splitBrainDurationMs,
} from '../../../src/verify/analysis/vrrp-sender.ts';
import { buildVrrpAdvertsCheck, findForeignAdverts } from '../../../src/verify/checks/redundancy/adverts.ts';
import { collectLabErrors, fnatLab, labFromYaml } from '../../support/lab-fixtures.ts';
import { buildRecording } from '../../support/recording.ts';

const lab = fnatLab();
const vrrp = requireDefined(lab.vrrp[0], 'instance');
const lb1 = getNode(lab, 'lb1');
const lb2 = getNode(lab, 'lb2');
const [vmac4 = '', vmac6 = ''] = getVirtualMacs(vrrp);
const frameDefaults = { segment: vrrp.segment, dstMac: '01:00:5e:00:00:12' };

/** Builds an advert with the virtual source MAC. `from` is a director name or a source IP address. */
function advert(from: 'lb1' | 'lb2' | string, timeMs: number, mac = vmac4): VrrpPacket {
  const src = lab.nodes.find((n) => n.name === from)?.interfaces[0]?.addresses[0]?.address ?? from;
  return {
    kind: 'vrrp',
    timeUs: timeMs * 1000,
    ...frameDefaults,
    srcMac: mac,
    src,
    id: vrrp.id,
    priority: 100,
  } as never;
}

function garp(timeMs: number): Packet {
  const address = vrrp.addresses[0]?.address ?? '';
  const arpFields = { srcMac: vmac4, senderMac: vmac4, sender: address, target: address };
  return { kind: 'arp', op: 'request', timeUs: timeMs * 1000, ...frameDefaults, ...arpFields } as never;
}

describe('an advert from a virtual MAC address', () => {
  it('is attributed to a director by source IP address', () => {
    expect(isAdvertSentBy(lb1, advert('lb1', 0))).toBe(true);
    expect(isAdvertSentBy(lb2, advert('lb1', 0))).toBe(false);
    expect(isAdvertSentBy(lb1, advert('10.9.9.9', 0))).toBe(false);
  });
  it('is attributed by link-local address over IPv6', () => {
    const linkLocalAddress = macToLinkLocal(getNodeMacs(lb2)[0] ?? '');
    expect(isAdvertSentBy(lb2, advert(linkLocalAddress, 0, vmac6))).toBe(true);
    expect(isAdvertSentBy(lb1, advert(linkLocalAddress, 0, vmac6))).toBe(false);
  });
  it('reveals two masters that share the MAC address', () => {
    const packets = [advert('lb1', 0), advert('lb2', 300), advert('lb1', 1000), advert('lb2', 1300)];
    expect(findAdvertSenders(lab, vrrp, packets).map((s) => s.node.name)).toEqual(['lb2', 'lb1']);
    expect(splitBrainDurationMs(findMasterIntervals(lab, vrrp, packets))).toBe(700);
  });
  it('is foreign if it has the same VRID but does not come from a member', () => {
    const packets = [advert('lb1', 0), advert('10.9.9.9', 10), advert('10.9.9.9', 1010), advert('lb2', 1020)];
    expect(findForeignAdverts(lab, vrrp, packets).map((p) => [p.src, p.timeUs])).toEqual([['10.9.9.9', 1_010_000]]);
  });
  it('is ignored if the MAC address belongs to another instance', () => {
    const [other = ''] = getVirtualMacs({ id: vrrp.id + 1 });
    expect(isAdvertSentBy(lb1, advert('lb1', 0, other))).toBe(false);
  });
});

describe('advert check', () => {
  const group = { dst: '224.0.0.18', version: vrrp.version, intervalMs: vrrp.advertIntervalMs };
  const evaluate = (overrides: Partial<VrrpPacket>, instance = vrrp) =>
    buildVrrpAdvertsCheck(instance).evaluate(
      buildRecording(lab, { packets: [{ ...advert('lb1', 0), ...group, ...overrides }] }),
    );
  const address = requireDefined(lb2.interfaces[0]?.addresses[0], 'address').address;

  it('passes when adverts match the lab file', () => expect(evaluate({})).toMatchObject({ verdict: 'passed' }));
  it('fails on the wrong version or interval', () => {
    expect(evaluate({ version: 5 - vrrp.version })).toMatchObject({ verdict: 'failed' });
    expect(evaluate({ intervalMs: 7000 })).toMatchObject({
      verdict: 'failed',
      actual: expect.stringContaining('every 7.00 s'),
    });
  });
  it('requires the multicast group as destination, or a peer in unicast mode', () => {
    expect(evaluate({ dst: '224.0.0.99' })).toMatchObject({ verdict: 'failed' });
    expect(evaluate({ dst: address })).toMatchObject({ verdict: 'failed' });
    expect(evaluate({ dst: address }, { ...vrrp, unicast: true })).toMatchObject({ verdict: 'passed' });
    expect(evaluate({}, { ...vrrp, unicast: true })).toMatchObject({ verdict: 'failed' });
  });
});

it("counts link-local announcements only on the instance's segment, since others may reuse the address", () => {
  const instance = { ...vrrp, addresses: [{ address: 'fe80::1', prefix: 64 }] };
  const garpOn = (segment: string) => ({
    ...garp(1),
    segment,
    srcMac: getNodeMacs(lb1)[0],
    target: 'fe80::1',
    sender: 'fe80::1',
  });
  const packets = [garpOn('elsewhere'), garpOn(vrrp.segment)] as Packet[];
  expect(findAddressAnnouncements(instance, lb1, packets).map((a) => a.segment)).toEqual([vrrp.segment]);
});

describe('a frame from a virtual MAC address', () => {
  const packets = [advert('lb1', 0), garp(1), advert('lb2', 5000), garp(5001), garp(5002)];
  it('is attributed to the master at that time', () => {
    expect(findAddressAnnouncements(vrrp, lb1, packets).map((a) => a.timeUs)).toEqual([1000]);
    expect(findAddressAnnouncements(vrrp, lb2, packets).map((a) => a.timeUs)).toEqual([5_001_000, 5_002_000]);
  });
  it('is attributed to the first master if it precedes all adverts', () => {
    expect(isFrameFromMember(vrrp, lb2, garp(0), [garp(0), advert('lb2', 1)])).toBe(true);
    expect(isFrameFromMember(vrrp, lb1, garp(0), [garp(0)])).toBe(false);
  });
  it('is labeled with the VRRP instance', () =>
    expect(describeMacOwner(lab, vmac4)).toBe(`the master of ${vrrp.name} (${vmac4})`));
});

describe('linkLocalOf', () => {
  it('follows RFC 4291', () => expect(macToLinkLocal('02:00:0a:8c:10:30')).toBe('fe80::aff:fe8c:1030'));
});

describe('a lab with IPvlan devices', () => {
  const labYaml = (extraKeys: string) => `lab: v
segments: { lan: 10.20.0.0/24, wan: 10.21.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb1: { kind: director, lan: 10.20.0.11 }
  lb2: { kind: director, lan: 10.20.0.12 }
  rs1: { kind: realserver, lan: 10.20.0.2 }
services: { web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs1: 1 } } }
vrrp: { V: { on: lan, id: 1, priorities: { lb1: 9, lb2: 8 }, addresses: [web], ${extraKeys} } }
`;
  const validIpvlan = 'ipvlan: { lb1: 10.20.0.21, lb2: 10.20.0.22 }';
  it("assigns each director's address to its IPvlan device and puts the VIP on no other device", () => {
    const lab = labFromYaml(labYaml(validIpvlan));
    const conf = renderKeepalivedConf(lab, getNode(lab, 'lb2'), IPVS_DIALECT);
    expect(conf).toContain('use_ipvlan 10.20.0.22');
    expect(conf).not.toMatch(/10\.20\.0\.100 dev/);
    const { modules, sysctls } = ipvs.configureDirector(lab, getNode(lab, 'lb2'));
    expect(modules.map((m) => m.name)).toContain('ipvlan');
    expect(sysctls['net/ipv4/conf/eth0/arp_ignore']).toBe('1');
  });
  it.each([
    ['ipvlan: { lb1: 10.20.0.21 }', '"lb2" has no IPvlan address'],
    ['ipvlan: { lb1: 10.20.0.21, lb2: 10.21.0.22 }', '10.21.0.22 is outside segment "lan"'],
    ['ipvlan: { lb1: 10.20.0.21, lb2: 10.20.0.21 }', '10.20.0.21 is already in use'],
    ['ipvlan: { lb1: 10.20.0.21, lb2: "fd00::1" }', 'expected an IPv4 address'],
    [`${validIpvlan}, vmac: true`, 'remove vmac'],
    [
      `${validIpvlan} }, W: { on: lan, id: 2, priorities: { lb1: 9 }, addresses: [10.20.0.99], vmac: true`,
      'Linux does not allow both',
    ],
    [`${validIpvlan}, unicast: true`, 'remove unicast'],
    [`${validIpvlan}, promote: true`, 'keepalived already promotes'],
  ])('is rejected with %s', (extraKeys, expectedMessage) =>
    expect(collectLabErrors(labYaml(extraKeys)).join('\n')).toContain(expectedMessage),
  );
});

describe('a lab with virtual MAC addresses', () => {
  const parsed = readLab('labs/vrrp-vmac/lab.yaml');
  if (!parsed.ok) throw new Error('the lab file is invalid');
  const vmacLab = parsed.value;
  const conf = renderKeepalivedConf(vmacLab, getNode(vmacLab, 'lb1'), IPVS_DIALECT);
  it('enables them in keepalived.conf and puts the VIP on no other device', () => {
    expect(conf.match(/use_vmac/g)).toHaveLength(3);
    expect(conf.match(/vmac_xmit_base/g)).toHaveLength(1);
    expect(conf).not.toMatch(/10\.20\.0\.10[12] dev/);
  });
  it('sets the required sysctls, even if only a custom configuration has use_vmac', () => {
    const sysctls = (lab: typeof vmacLab) => ipvs.configureDirector(lab, getNode(lab, 'lb1')).sysctls;
    expect(sysctls(vmacLab)['net/ipv4/conf/eth0/arp_filter']).toBe('1');
    const plain = { ...vmacLab, vrrp: vmacLab.vrrp.map(({ vmac: _, ...v }) => v) };
    expect(sysctls(plain)['net/ipv4/conf/eth0/arp_filter']).toBeUndefined();
    const base64 = Buffer.from('vrrp_instance OWN {\n  use_vmac\n}').toString('base64');
    const keepalived = { path: './lb1.conf', base64, mode: 0o644 };
    const nodes = plain.nodes.map((n) => (n.name === 'lb1' ? { ...n, keepalived } : n));
    expect(sysctls({ ...plain, nodes })['net/ipv4/conf/eth0/arp_filter']).toBe('1');
  });
  it('is rejected with DPVS or an unknown vmac value', () => {
    const labYaml = (value: string, driver: string) => `lab: v
driver: ${driver}
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb1: { kind: director, lan: 10.20.0.11, lips: [10.20.0.21] }
  lb2: { kind: director, lan: 10.20.0.12, lips: [10.20.0.22] }
  rs1: { kind: realserver, lan: 10.20.0.2 }
services: { web: { vip: 10.20.0.100, port: 80, mode: fnat, reals: { rs1: 1 } } }
vrrp: { V: { on: lan, id: 1, priorities: { lb1: 9, lb2: 8 }, addresses: [web], vmac: ${value} } }
`;
    expect(collectLabErrors(labYaml('true', 'ipvs'))).toEqual([]);
    expect(collectLabErrors(labYaml('true', 'dpvs')).join()).toMatch(/DPVS holds the VIPs/);
    expect(collectLabErrors(labYaml('ipvlan', 'ipvs')).join()).toMatch(/expected true, false or xmit_base/);
  });
});
