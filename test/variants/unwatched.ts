import { expect } from 'vitest';
import { type LabFile, writeLab } from '../support/cli.ts';
import type { Variant } from '../support/variant.ts';

const web = { vip: '10.30.0.100', port: 80, mode: 'dr', reals: { rs1: 1, rs2: 1 } };
const api = { ...web, vip: '10.30.0.101' };
const DROP_API = `ip rule add pref 1 to ${api.vip} blackhole; ip rule add pref 2 lookup local; ip rule del pref 0\n`;
const renderVirtualServer = (vip: string) => `virtual_server ${vip} 80 {
  protocol TCP
  lb_algo rr
  lb_kind DR
  real_server 10.30.0.2 80 {
  }
  real_server 10.30.0.3 80 {
  }
}
`;
// These faults use tc, because nft would require an emulated kernel, which takes over a minute to boot on a busy machine.
const renderDrop = (direction: string, filter: string) =>
  `modprobe -a sch_ingress cls_u32 act_gact; tc qdisc add dev eth0 clsact
tc filter add dev eth0 ${direction} ${filter} action drop\n`;
/** Matches IPv4 packets of 1024 to 2047 bytes. */
const DROP_LARGE = renderDrop('ingress', 'protocol ip u32 match u16 0x0400 0xfc00 at 2');
// A second master that announces the VIP resets any connection in progress, and that failure would come first.
// The sender address, 10.30.0.100, is at offset 14 of an ARP packet.
const DROP_VIP_ARP = renderDrop(
  'egress',
  'protocol arp u32 match u16 0x0a1e 0xffff at 14 match u16 0x0064 0xffff at 16',
);
const renderConfig = (id: number, vips: readonly string[]) => `vrrp_instance VI {
  interface eth0
  virtual_router_id ${id}
  version 3
  advert_int 0.5
  priority 150
  virtual_ipaddress {
    ${web.vip}/32
  }
}
${vips.map(renderVirtualServer).join('')}`;
const failover = { fault: 'stop:lb1/keepalived' };

const CASES = [
  {
    name: 'never-responds',
    services: { web, api },
    broken: [1, 2],
    step: { check: { master: 'lb1' } },
    failure: 'vip.arp api',
  },
  { name: 'second-service', services: { web, api }, broken: [2], step: failover, failure: 'failover.outage api' },
  {
    name: 'backup-health',
    services: { web: { ...web, health: { misc: 'ip addr | grep -q 10.30.0.11/', interval: '20s' } } },
    step: failover,
    failure: 'health.result web',
  },
  {
    name: 'server-already-out',
    services: { web: { ...web, health: { misc: 'test {address} != 10.30.0.2', interval: '1s' } } },
    step: { fault: 'kill:rs1' },
    failure: 'health.result web',
  },
  {
    name: 'delayed-damage',
    services: { web: { ...web, health: { misc: 'test ! -e /run/broken', interval: '3s' } } },
    step: { run: { on: 'lb1', command: 'sleep 3; touch /run/broken' } },
    failure: 'health.result web',
  },
  {
    name: 'reload-drops-vip',
    services: { web, api },
    step: { fault: { inject: 'reload:lb1/keepalived', service: 'web', with: './one-vip.conf' } },
    failure: 'vip.arp api',
  },
  {
    name: 'reload-ignores-statement',
    services: { web },
    step: { fault: { inject: 'reload:lb1/keepalived', with: './typo.conf' } },
    extraFiles: { 'typo.conf': renderConfig(7, [web.vip]).replace('priority 150', '$&\n  nopremept') },
    failure: 'configuration.clean ./typo.conf',
  },
  {
    name: 'reload-splits-vrrp',
    services: { web },
    broken: [2],
    setup: DROP_VIP_ARP,
    step: { fault: { inject: 'reload:lb2/keepalived', with: './other-id.conf' } },
    failure: 'vrrp.standby VI',
  },
  {
    name: 'backup-drops-large',
    services: { dns: { ...api, port: 53, protocol: 'udp' }, web },
    broken: [2],
    setup: DROP_LARGE,
    step: failover,
    failure: 'service.integrity dns',
  },
  {
    name: 'cut-to-bad-backup',
    services: { web },
    broken: [2],
    setup: DROP_LARGE,
    step: { fault: { inject: 'cut:lb1@lan', service: 'web' } },
    failure: 'service.integrity web',
  },
  {
    name: 'minority-server',
    services: { web: { ...web, scheduler: 'wrr', reals: { rs1: 1, rs2: 19 } } },
    step: { fault: 'loss:rs1=99%' },
    failure: 'fault.impact web',
  },
];

function writePair(
  folder: string,
  { extraFiles, services, broken, setup = DROP_API, step }: (typeof CASES)[number],
): string {
  const buildDirector = (n: number) => ({
    kind: 'director',
    lan: `10.30.0.1${n}`,
    ...(broken?.includes(n) && { setup: './setup.sh' }),
  });
  const instance = { on: 'lan', id: 7, version: 3, advert: '500ms', priorities: { lb1: 150, lb2: 100 } };
  const lab = {
    lab: 'pair',
    segments: { lan: '10.30.0.0/24' },
    nodes: {
      client: { kind: 'client', lan: '10.30.0.48' },
      lb1: buildDirector(1),
      lb2: buildDirector(2),
      rs1: { kind: 'realserver', lan: '10.30.0.2' },
      rs2: { kind: 'realserver', lan: '10.30.0.3' },
    },
    services,
    vrrp: { VI: { ...instance, addresses: Object.keys(services) } },
    scenario: [step],
  };
  const files = {
    'setup.sh': setup,
    'one-vip.conf': renderConfig(7, [web.vip, api.vip]),
    'other-id.conf': renderConfig(8, [web.vip]),
    ...extraFiles,
  };
  return writeLab(folder, lab as LabFile, files);
}

export const UNWATCHED_VARIANTS = CASES.map(
  (testCase): Variant => ({
    title: testCase.name,
    write: (folder) => [writePair(folder, testCase)],
    verify({ results, output }) {
      const first = results.find((r) => r.verdict === 'failed');
      expect(`${first?.id} ${first?.subject}`, output).toBe(testCase.failure);
    },
  }),
);
