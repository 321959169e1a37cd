import type { VipAnnouncement } from '../../core/model/frr.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findSubnetLink } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { OspfDomain } from '../../core/model/ospf.ts';
import {
  type AnnouncementSource,
  getDomainVips,
  getOspfNetworkType,
  getStandbyMetric,
  ospfRetransmitIntervalMs,
} from './domain.ts';
import { REFERENCE_BANDWIDTH_MBPS, redistributeKernelRoutes, renderStandbyCosts } from './ospf-conf.ts';
import { getRouterId } from './router-id.ts';

const OSPF6_ROUTER_BLOCK = 'router ospf6';

/**
 * Renders ospf6d.conf (OSPFv3, RFC 5340) with per-interface timers. Interfaces that hold VIPs join the area as passive.
 */
export function renderOspf6Conf(
  lab: Lab,
  node: LabNode,
  domains: readonly OspfDomain[],
  announcements: readonly VipAnnouncement[],
): string {
  const throttleMs = Math.min(...domains.map((o) => o.throttleMs));
  const vipInterfaceBlocks = [
    ...new Set(announcements.filter((a) => a.line.startsWith('ipv6 ospf6 ')).map((a) => a.parentBlocks[0])),
  ];
  return `${[
    ...domains.flatMap((domain) =>
      node.interfaces
        .filter((i) => domain.segments.includes(i.segment))
        .flatMap((iface) => [
          `interface ${iface.name}`,
          ` ipv6 ospf6 area ${domain.area}`,
          ` ipv6 ospf6 hello-interval ${domain.helloIntervalMs / 1000}`,
          ` ipv6 ospf6 dead-interval ${domain.deadIntervalMs / 1000}`,
          ` ipv6 ospf6 retransmit-interval ${ospfRetransmitIntervalMs(domain) / 1000}`,
          ` ipv6 ospf6 network ${getOspfNetworkType(domain, iface.segment)}`,
          ...(domain.bfd ? [` ipv6 ospf6 bfd profile ${domain.name}`] : []),
        ]),
    ),
    ...vipInterfaceBlocks.flatMap((block) => [
      block ?? '',
      ...announcements.filter((a) => a.parentBlocks[0] === block).map((a) => ` ${a.line}`),
      ' ipv6 ospf6 passive',
    ]),
    ...renderStandbyCosts(announcements, 'ipv6 ospf6'),
    OSPF6_ROUTER_BLOCK,
    ` ospf6 router-id ${getRouterId(lab, node)}`,
    ' log-adjacency-changes',
    ` auto-cost reference-bandwidth ${REFERENCE_BANDWIDTH_MBPS}`,
    ' timers lsa min-arrival 0',
    ...(throttleMs >= 5000 ? [] : [` timers throttle spf 0 ${throttleMs} ${throttleMs}`]),
    ...announcements.filter((a) => a.parentBlocks[0] === OSPF6_ROUTER_BLOCK).map((a) => ` ${a.line}`),
  ].join('\n')}\n`;
}

/** The highest cost of a link (ospf6d of FRR). */
const OSPF6_MAX_COST = 'ipv6 ospf6 cost 65535';

/** Returns the announcements for a domain's IPv6 VIPs. OSPFv3 is enabled per interface and announces its addresses. */
export function getOspf6Announcements(
  lab: Lab,
  domain: OspfDomain,
  node: LabNode,
  source: AnnouncementSource,
): readonly VipAnnouncement[] {
  const cost = getStandbyMetric(domain, node);
  if (source === 'routes') return [redistributeKernelRoutes(OSPF6_ROUTER_BLOCK, cost)];
  const links = node.interfaces.filter((i) => domain.segments.includes(i.segment)).map((i) => i.name);
  return getDomainVips(lab, domain)
    .map((vip) => findSubnetLink(node, vip)?.name ?? 'lo')
    .filter((name) => !links.includes(name))
    .map((name) => `interface ${name}`)
    .map((block) => ({
      parentBlocks: [block],
      line: `ipv6 ospf6 area ${domain.area}`,
      drainCommands: [block, OSPF6_MAX_COST],
      restoreCommands: [block, cost > 0 ? `ipv6 ospf6 cost ${cost}` : `no ${OSPF6_MAX_COST}`],
    }));
}
