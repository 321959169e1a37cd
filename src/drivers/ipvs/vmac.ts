import type { Lab } from '../../model/lab.ts';
import { instancesOf, memberOf, virtualMacs } from '../../model/lookup.ts';
import type { LabNode } from '../../model/node.ts';
import type { VrrpInstance } from '../../model/vrrp.ts';
import { IPVLAN, MACVLAN } from '../../nodes/modules.ts';
import { type NodeConfig, nothing } from '../../nodes/part.ts';

/** Matches the keepalived.conf statement that enables a virtual MAC device. */
const USES_VMAC = /(^|[{}])[ \t]*use_vmac\b/m;

const USES_IPVLAN = /(^|[{}])[ \t]*use_ipvlan\b/m;

/** Tests a director's custom keepalived.conf, if it has one. */
function says({ keepalived }: LabNode, line: RegExp): boolean {
  return keepalived !== undefined && line.test(Buffer.from(keepalived.base64, 'base64').toString());
}

/** Destinations of IGMP and MLD membership reports (RFC 3376 §4.2.14, RFC 3810 §5.2.14). */
const REPORTS = [
  { protocol: 'ip', prio: 21, to: '224.0.0.22' },
  { protocol: 'ipv6', prio: 22, to: 'ff02::16' },
] as const;

/** Builds filters that drop membership reports sent from an instance's virtual MAC addresses. */
function silenceGroups(vrrp: VrrpInstance, device: string): readonly string[] {
  return [
    `qdisc replace dev ${device} clsact`,
    ...virtualMacs(vrrp).flatMap((mac) =>
      REPORTS.map(
        ({ protocol, prio, to }) =>
          `filter add dev ${device} egress prio ${prio} protocol ${protocol} flower src_mac ${mac} dst_ip ${to} action drop`,
      ),
    ),
  ];
}

/**
 * Prepares a director for virtual MAC devices:
 * - Each device, and its parent interface, answers ARP only for its own addresses.
 * - The device accepts adverts from a director with the same MAC address.
 * - Membership reports are dropped, or switches would learn the MAC address on the backup's port.
 * keepalived normally does this itself (vrrp_if_config.c, vrrp_nftables.c), but the lab kernel has no nftables and
 * rejects the request ("Unable to set parameters for vrrp.1" with keepalived 2.3.3).
 */
export function vmacPart(lab: Lab, node: LabNode): NodeConfig {
  const own = instancesOf(lab, node);
  const instances = says(node, USES_VMAC) ? own : own.filter((v) => v.vmac !== undefined);
  if (instances.length === 0) return nothing;
  const below = [...new Set(instances.map((v) => memberOf(v, node.name).device))];
  return {
    ...nothing,
    modules: [MACVLAN],
    sysctls: {
      // Set the defaults, because keepalived creates the devices later.
      'net.ipv4.conf.default.arp_ignore': '1',
      'net.ipv4.conf.default.accept_local': '1',
      'net.ipv4.conf.default.rp_filter': '0',
      ...Object.fromEntries(
        below.flatMap((device) => [
          [`net/ipv4/conf/${device}/arp_ignore`, '1'],
          [`net/ipv4/conf/${device}/arp_filter`, '1'],
        ]),
      ),
    },
    tc: instances.flatMap((v) => silenceGroups(v, memberOf(v, node.name).device)),
  };
}

/** Prepares a director for IPvlan devices. The parent interface must not also answer ARP for their addresses. */
export function ipvlanPart(lab: Lab, node: LabNode): NodeConfig {
  const own = instancesOf(lab, node).map((v) => memberOf(v, node.name));
  const members = says(node, USES_IPVLAN) ? own : own.filter((m) => m.ipvlan !== undefined);
  if (members.length === 0) return nothing;
  return {
    ...nothing,
    modules: [IPVLAN],
    sysctls: Object.fromEntries(members.map(({ device }) => [`net/ipv4/conf/${device}/arp_ignore`, '1'])),
  };
}
