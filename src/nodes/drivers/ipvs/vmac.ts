import type { Lab } from '../../../core/model/lab.ts';
import { getNodeVrrpInstances, getVirtualMacs, getVrrpMember } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { IPVLAN, MACVLAN } from '../../base/modules.ts';
import { EMPTY_NODE_CONFIG, type NodeConfig } from '../../base/node-config.ts';

/** Matches the keepalived.conf statement that enables a virtual MAC device. */
const USES_VMAC = /(^|[{}])[ \t]*use_vmac\b/m;

const USES_IPVLAN = /(^|[{}])[ \t]*use_ipvlan\b/m;

/** Tests a director's custom keepalived.conf, if it has one. */
function customConfigMatches({ keepalived }: LabNode, pattern: RegExp): boolean {
  return keepalived !== undefined && pattern.test(Buffer.from(keepalived.base64, 'base64').toString());
}

/** Destinations of IGMP and MLD membership reports (RFC 3376 §4.2.14, RFC 3810 §5.2.14). */
const MEMBERSHIP_REPORTS = [
  { protocol: 'ip', prio: 21, to: '224.0.0.22' },
  { protocol: 'ipv6', prio: 22, to: 'ff02::16' },
] as const;

/** Builds filters that drop membership reports sent from an instance's virtual MAC addresses. */
function buildReportDropFilters(vrrp: VrrpInstance, device: string): readonly string[] {
  return [
    `qdisc replace dev ${device} clsact`,
    ...getVirtualMacs(vrrp).flatMap((mac) =>
      MEMBERSHIP_REPORTS.map(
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
export function configureVmac(lab: Lab, node: LabNode): NodeConfig {
  const allInstances = getNodeVrrpInstances(lab, node);
  const instances = customConfigMatches(node, USES_VMAC)
    ? allInstances
    : allInstances.filter((v) => v.vmac !== undefined);
  if (instances.length === 0) return EMPTY_NODE_CONFIG;
  const parentDevices = [...new Set(instances.map((v) => getVrrpMember(v, node.name).device))];
  return {
    ...EMPTY_NODE_CONFIG,
    modules: [MACVLAN],
    sysctls: {
      // Set the defaults, because keepalived creates the devices later.
      'net.ipv4.conf.default.arp_ignore': '1',
      'net.ipv4.conf.default.accept_local': '1',
      'net.ipv4.conf.default.rp_filter': '0',
      ...Object.fromEntries(
        parentDevices.flatMap((device) => [
          [`net/ipv4/conf/${device}/arp_ignore`, '1'],
          [`net/ipv4/conf/${device}/arp_filter`, '1'],
        ]),
      ),
    },
    tc: instances.flatMap((v) => buildReportDropFilters(v, getVrrpMember(v, node.name).device)),
  };
}

/** Prepares a director for IPvlan devices. The parent interface must not also answer ARP for their addresses. */
export function configureIpvlan(lab: Lab, node: LabNode): NodeConfig {
  const allMembers = getNodeVrrpInstances(lab, node).map((v) => getVrrpMember(v, node.name));
  const members = customConfigMatches(node, USES_IPVLAN)
    ? allMembers
    : allMembers.filter((m) => m.ipvlan !== undefined);
  if (members.length === 0) return EMPTY_NODE_CONFIG;
  return {
    ...EMPTY_NODE_CONFIG,
    modules: [IPVLAN],
    sysctls: Object.fromEntries(members.map(({ device }) => [`net/ipv4/conf/${device}/arp_ignore`, '1'])),
  };
}
