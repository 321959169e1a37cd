import { expect } from 'vitest';
import { readFnatLabFile, writeLab } from '../support/cli.ts';
import { type ExpectedFailure, expectFailure } from '../support/negative.ts';
import type { Variant } from '../support/variant.ts';

/** A command that breaks a running DPVS director, and the check that must detect the problem. */
interface DpvsNegativeTest extends ExpectedFailure {
  readonly breakCommand: string;
}

const SERVICE = '-t 10.0.0.100:80';
const NEGATIVE_TESTS: readonly DpvsNegativeTest[] = [
  {
    broken: 'the VIP is missing on the WAN port',
    diagnosis: { setting: /dpdk0 is missing 10\.0\.0\.100/ },
    breakCommand: 'dpip addr del 10.0.0.100/32 dev dpdk0',
    caughtBy: 'vip.arp',
    actual: /^no node replied/,
  },
  {
    broken: 'the VIP is on the LAN port',
    diagnosis: { setting: /dpdk0 is missing 10\.0\.0\.100/ },
    breakCommand: 'dpip addr del 10.0.0.100/32 dev dpdk0 && dpip addr add 10.0.0.100/32 dev dpdk1',
    caughtBy: 'nodes.config',
    actual: /dpdk0 is missing 10\.0\.0\.100\/32/,
  },
  {
    broken: 'the service has no LIP',
    diagnosis: { setting: /are none, not 192\.168\.100\.200/ },
    breakCommand: `ipvsadm --del-laddr -z 192.168.100.200 ${SERVICE} -F dpdk1`,
    caughtBy: 'fnat.lip',
    actual: /192\.168\.100\.200: no reply/,
    alsoFails: ['nodes.config'],
  },
  {
    broken: 'the LIP is on the wrong port',
    diagnosis: { setting: /LIP 192\.168\.100\.200 is on dpdk0/ },
    breakCommand: `ipvsadm --del-laddr -z 192.168.100.200 ${SERVICE} -F dpdk1 && ipvsadm --add-laddr -z 192.168.100.200 ${SERVICE} -F dpdk0`,
    caughtBy: 'fnat.lip',
    actual: /192\.168\.100\.200: no reply/,
  },
  {
    broken: 'the service also has the LIP of another service',
    diagnosis: { setting: /192\.168\.100\.201/ },
    breakCommand: `ipvsadm --add-laddr -z 192.168.100.201 ${SERVICE} -F dpdk1`,
    caughtBy: 'fnat.source',
    actual: /192\.168\.100\.201 to 192\.168\.100/,
  },
  {
    broken: 'DPVS has no route to the real servers',
    diagnosis: { setting: /no route/ },
    breakCommand: 'dpip route del 192.168.100.0/24 dev dpdk1',
    caughtBy: 'service.responds',
    actual: /^0 of 3 requests succeeded/,
  },
  {
    broken: 'a real server is added without its port',
    diagnosis: { setting: /192\.168\.100\.2\b/ },
    breakCommand: `ipvsadm -d ${SERVICE} -r 192.168.100.2:80 && ipvsadm -a ${SERVICE} -r 192.168.100.2 -b -w 1`,
    caughtBy: 'table.servers',
    actual: /192\.168\.100\.2:0/,
  },
  {
    broken: 'a real server uses NAT forwarding',
    diagnosis: { setting: /lb_kind/ },
    breakCommand: `ipvsadm -d ${SERVICE} -r 192.168.100.2:80 && ipvsadm -a ${SERVICE} -r 192.168.100.2:80 -m -w 1`,
    caughtBy: 'table.forward',
    actual: /192\.168\.100\.2:80 Masq/,
    alsoFails: ['fnat.toa'],
  },
  {
    broken: 'the client is on the deny list',
    diagnosis: { setting: /deny list/ },
    breakCommand: `ipvsadm -U ${SERVICE} -k 10.0.0.48`,
    caughtBy: 'service.responds',
    actual: /^0 of 3 requests succeeded/,
  },
  {
    broken: 'DPVS also has the address of a real server',
    diagnosis: { setting: /dpdk1 has 192\.168\.100\.2\b/ },
    breakCommand: 'dpip addr add 192.168.100.2/32 dev dpdk1',
    caughtBy: 'nodes.config',
    actual: /dpdk1 has 192\.168\.100\.2\/32, which belongs to another node/,
  },
  {
    broken: 'the kernel also responds on the VIP',
    diagnosis: { setting: /10\.0\.0\.100.*eth0/ },
    breakCommand: 'ip addr add 10.0.0.100/16 dev eth0 && ip link set eth0 arp on',
    caughtBy: 'traffic.errors',
    actual: /reset from lb/,
  },
];

/** Takes about 1 s on a busy machine, but 13 s or more if frames are dropped and TCP has to retransmit. */
const DOWNLOADS = `timeout 6 curl -s ${'-o /dev/null http://10.0.0.100/big '.repeat(5).trim()}`;

/** Builds a lab whose VIP is managed by keepalived. */
function buildOneArmLab() {
  return {
    driver: 'dpvs',
    segments: { lan: '192.168.100.0/24' },
    nodes: {
      client: { kind: 'client', lan: '192.168.100.146' },
      lb: { kind: 'director', lan: '192.168.100.11', lips: ['192.168.100.200'] },
      rs1: { kind: 'realserver', lan: '192.168.100.2' },
    },
    services: { web: { vip: '192.168.100.254', port: 80, mode: 'fnat', reals: { rs1: 1 } } },
    vrrp: { VI_1: { on: 'lan', id: 5, advert: '1s', priorities: { lb: 100 }, addresses: ['web'] } },
    scenario: [{ contract: 'web' }],
  };
}

/** Builds a reduced version of the DPVS tutorial lab: WAN on eth0 (dpdk0) and LAN on eth1. */
export function buildTwoArmLab() {
  return {
    ...readFnatLabFile(),
    driver: 'dpvs',
    segments: { wan: '10.0.0.0/16', lan: '192.168.100.0/24' },
    nodes: {
      client: { kind: 'client', wan: '10.0.0.48' },
      lb: { kind: 'director', wan: '10.0.0.1', lan: '192.168.100.1', lips: ['192.168.100.200', '192.168.100.201'] },
      rs1: { kind: 'realserver', lan: '192.168.100.2' },
      rs2: { kind: 'realserver', lan: '192.168.100.3' },
    },
    services: {
      web: {
        vip: '10.0.0.100',
        port: 80,
        mode: 'fnat',
        scheduler: 'rr',
        reals: { rs1: 1, rs2: 1 },
        lips: ['192.168.100.200'],
      },
      other: { vip: '10.0.0.100', port: 8080, mode: 'fnat', reals: { rs1: 1 }, lips: ['192.168.100.201'] },
      dgram: {
        vip: '10.0.0.100',
        port: 80,
        protocol: 'udp',
        mode: 'fnat',
        reals: { rs1: 1 },
        lips: ['192.168.100.200'],
      },
    },
    vrrp: {},
    scenario: [
      { contract: 'web' },
      { run: { on: 'client', command: DOWNLOADS, title: 'five 60,000-byte downloads complete' } },
    ],
  };
}

const REMOVE_DPDK_INTERFACE =
  "sed -i '/dpdk_interface/d' /etc/keepalived/keepalived.conf; svc stop keepalived; svc start keepalived";

export const DPVS_DIRECTOR_VARIANTS: readonly Variant[] = [
  ...NEGATIVE_TESTS.map(
    (testCase): Variant => ({
      ...expectFailure({ ...testCase, node: 'lb' }),
      needsDpvs: true,
      write: (folder) => [writeLab(folder, buildTwoArmLab())],
      changes: [['lb', 'sh', '-ec', testCase.breakCommand]],
    }),
  ),
  {
    title: 'vip.arp fails when the VRRP instance has no dpdk_interface',
    needsDpvs: true,
    write: (folder) => [writeLab(folder, { ...buildOneArmLab(), lab: 'broken' })],
    changes: [['lb', 'sh', '-ec', REMOVE_DPDK_INTERFACE]],
    verify: ({ output }) => expect(output).toMatch(/^failed vip\.arp [^:]*: no node replied/m),
  },
];
