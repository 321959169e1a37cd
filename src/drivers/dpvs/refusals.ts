import { GIVING, kernels } from '../../kernels/index.ts';
import { addressesOf, familyOf, ownServices, realName } from '../../model/lookup.ts';
import { hasMtus } from '../../model/mtu.ts';
import type { LabNode } from '../../model/node.ts';
import type { Service } from '../../model/service.ts';
import { snatOn } from '../../model/snat.ts';
import type { VrrpInstance } from '../../model/vrrp.ts';
import { modes } from '../../modes/index.ts';
import type { Misplaced, Parts, Refused } from '../driver.ts';
import { kernelHasAddresses } from './commands.ts';
import { workersOf } from './conf.ts';
import { isVirtio } from './ports.ts';
import { clashingRules } from './snat.ts';

/** Reports combinations of address families that DPVS cannot translate. */
function families({ mode, vip, reals }: Service): readonly Refused[] {
  const [outside, inside] = [familyOf(vip), ...reals.map((r) => familyOf(r.address))];
  if (inside === undefined || outside === inside) return [];
  if (outside === 4) return [{ key: 'vip', why: 'DPVS translates from IPv6 to IPv4 (NAT64), not from IPv4 to IPv6' }];
  return modes[mode].wire.source === 'lip'
    ? []
    : [{ key: 'mode', why: `DPVS translates from IPv6 to IPv4 in Full-NAT only, not in ${mode}` }];
}

/** Reports service features that only kernel LVS supports. */
function entries({ entry, ops, reals, mode, tunnel }: Service): readonly Refused[] {
  return [
    ...(entry?.kind === 'ports'
      ? [{ key: 'port' as const, why: 'a director with DPVS takes no port 0 here; name the port, or use driver ipvs' }]
      : []),
    ...(entry?.kind === 'mark'
      ? [{ key: 'mark' as const, why: 'packets reach DPVS without a firewall mark; use driver ipvs' }]
      : []),
    ...(tunnel
      ? [{ key: 'tunnel' as const, why: 'DPVS wraps packets in IP only; leave it out, or use driver ipvs' }]
      : []),
    ...(ops ? [{ key: 'ops' as const, why: 'a director with DPVS has no one-packet scheduling here' }] : []),
    ...reals
      .filter((r) => r.mode !== undefined)
      .map((r) => ({
        key: 'mode' as const,
        real: realName(r),
        why: `with DPVS a service has one mode here, and this one is ${mode}; leave it out, or use driver ipvs`,
      })),
  ];
}

/** Returns the features of a service that DPVS does not support. */
export function refuses(service: Service): readonly Refused[] {
  return [
    ...families(service),
    ...entries(service),
    // tools/keepalived/keepalived/check of DPVS 1.10.2
    ...(service.health?.probe.kind === 'ping'
      ? [{ key: 'health' as const, why: 'the keepalived of DPVS has no PING_CHECK; use another health check' }]
      : []),
    ...service.reals
      .filter((r) => r.limit !== undefined)
      .map((r) => ({
        key: 'limit' as const,
        real: realName(r),
        why: 'a director with DPVS has no connection limits here; leave it out, or use driver ipvs',
      })),
    ...(service.suspends === 'checks'
      ? [{ key: 'suspend' as const, why: 'keepalived does not see the addresses that DPVS holds; leave it out' }]
      : []),
    ...(service.fallsBack
      ? [{ key: 'fallback' as const, why: 'a director with DPVS has no fallback here; leave it out' }]
      : []),
    ...(service.hashesPort ? [{ key: 'scheduler' as const, why: 'DPVS does not hash the client’s port here' }] : []),
  ];
}

/** Reports settings that conflict with running DPVS on the host kernel's packet sockets. */
function refusesSockets({ name, kernel, needs }: LabNode): readonly Misplaced[] {
  const at = (key: string, why: string) => ({ path: ['nodes', name, key], why });
  return [
    ...(kernel !== 'auto' && kernels[kernel].own
      ? [
          at(
            'kernel',
            'DPVS runs on the engine’s kernel, with packet sockets; leave the kernel out, or use ports: virtio',
          ),
        ]
      : []),
    ...(needs.length > 0
      ? [at('needs', 'DPVS runs on the engine’s kernel, and a need would choose another one; leave it out')]
      : []),
  ];
}

/** Reports settings that conflict with DPVS owning the NICs of a virtual machine. */
function refusesVirtio(lab: Parts, node: LabNode): readonly Misplaced[] {
  const at = (key: string, why: string) => ({ path: ['nodes', node.name, key], why });
  const watches = lab.vrrp.filter((v) => v.members.some((m) => m.node === node.name));
  return [
    ...(node.kernel !== 'auto' && !kernels[node.kernel].givesCards
      ? [at('kernel', `kernel ${node.kernel} gives no cards to DPVS; leave it out: ports: virtio has ${GIVING}`)]
      : []),
    ...(kernelHasAddresses(lab, node) && addressesOf(node).some((a) => familyOf(a) === 6)
      ? [
          at(
            'ports',
            'beside keepalived or OSPF, ports: virtio needs IPv4 addresses: DPVS gives only these to the kernel',
          ),
        ]
      : []),
    ...watches.flatMap((v) => [
      ...(v.sync === undefined ? [] : [{ path: ['vrrp', v.name, 'sync'], why: DARK }]),
      ...(v.track.some((t) => 'segment' in t) ? [{ path: ['vrrp', v.name, 'track'], why: DARK }] : []),
    ]),
  ];
}

/** The reason VRRP cannot track an interface that DPVS owns. */
const DARK = 'the kernel of a director with ports: virtio does not notice that a wire is dead; use ports: af_packet';

/**
 * DPVS has memory for the port pools of about 60 LIPs, or 43 with virtio. Beyond that, ipvsadm reports no error but the
 * workers ignore the LIP.
 */
const MOST_LIPS = 40;

/** Returns the lab settings that DPVS does not support on this director. */
export function refusesOf(lab: Parts, node: LabNode): readonly Misplaced[] {
  const at = (key: string, why: string) => ({ path: ['nodes', node.name, key], why });
  const beside = kernelHasAddresses(lab, node);
  const isMember = (v: VrrpInstance) => v.members.some((m) => m.node === node.name);
  const onDevice = (v: VrrpInstance) =>
    v.members.some((m) => m.node === node.name && !node.interfaces.some((card) => card.name === m.device));
  return [
    ...(node.manual || node.setup
      ? [
          at(
            node.manual ? 'manual' : 'setup',
            'a script of a director runs before DPVS starts, and cannot configure it',
          ),
        ]
      : []),
    ...(isVirtio(node) ? refusesVirtio(lab, node) : refusesSockets(node)),
    ...(node.lips.length > MOST_LIPS
      ? [at('lips', `a director with DPVS has memory for ${MOST_LIPS} LIPs here, not for ${node.lips.length}`)]
      : []),
    ...(hasMtus({ segments: [], nodes: [node] })
      ? [at('driver', 'DPVS is given no MTU here: its ports carry packets of 1500 bytes')]
      : []),
    ...(node.kni && beside
      ? [at('kni', 'beside keepalived or OSPF the kernel has the cards’ own addresses; a KNI device has none to add')]
      : []),
    ...node.devices.flatMap((device) => {
      const why = beside
        ? 'beside keepalived or OSPF, DPVS shares cards with the kernel; it cannot share a bond, a VLAN or a tunnel'
        : device.kind === 'bridge'
          ? 'DPVS has no bridges'
          : undefined;
      return why === undefined ? [] : [{ path: ['nodes', node.name, 'devices', device.name], why }];
    }),
    ...lab.services
      .filter((s) => beside && modes[s.mode].wire.source === 'client')
      .map(({ name, mode }) => ({
        path: ['services', name, 'mode'],
        why: `beside keepalived or OSPF the kernel has the addresses of a director with DPVS, and ${mode} needs them in DPVS; use fnat`,
      })),
    ...lab.services
      .filter(
        (s) => workersOf(node) > 1 && modes[s.mode].wire.reply === 'director' && modes[s.mode].wire.source === 'client',
      )
      .map(({ name, mode }) => ({
        path: ['services', name, 'mode'],
        why: `in ${mode} DPVS works with one worker only (DPVS tutorial): replies may arrive at another one`,
      })),
    ...ownServices(lab, node).map(({ name }) => ({
      path: ['services', name, 'reals', node.name],
      why: 'DPVS has the cards of its director and gives no packet to a program there; take another node as real server',
    })),
    ...lab.vrrp
      .filter((v) => v.vmac !== undefined && isMember(v))
      .map((v) => ({
        path: ['vrrp', v.name, 'vmac'],
        why: 'a director with DPVS has its VIPs in DPVS, which sends from its ports’ own MAC addresses; leave vmac out',
      })),
    ...lab.vrrp
      .filter((v) => v.members.some((m) => m.node === node.name && m.ipvlan !== undefined))
      .map((v) => ({
        path: ['vrrp', v.name, 'ipvlan'],
        why: 'a director with DPVS has its VIPs in DPVS, not on a device of the kernel; leave ipvlan out',
      })),
    ...snatOn(beside ? lab.snat : [], node.name).map(({ name }) => ({
      path: ['snat', name],
      why: 'beside keepalived or OSPF the kernel has the addresses of a director with DPVS, and SNAT needs them in DPVS',
    })),
    ...clashingRules(lab.snat, node),
    ...lab.vrrp
      .filter((v) => isMember(v) && v.syncDaemon)
      .map(({ name }) => ({
        path: ['vrrp', name, 'syncdaemon'],
        why: 'DPVS has no sync daemon: it does not synchronise connections',
      })),
    ...lab.vrrp
      .filter((v) => isMember(v) && onDevice(v))
      .map(({ name }) => ({
        path: ['vrrp', name, 'on'],
        why: 'VRRP beside DPVS runs on a card; DPVS has the bonds and VLANs for itself',
      })),
  ];
}
