import type { Lab } from '../../core/model/lab.ts';
import { findSubnetLink, getAddressFamily } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { OspfDomain, VipAnnouncement } from '../../core/model/routing-protocols.ts';
import { parseSubnet, toNetwork } from '../../core/net/cidr.ts';
import {
  type AnnouncementSource,
  getDomainVips,
  getOspfNetworkType,
  getRouterId,
  getStandbyMetric,
  ospfRetransmitIntervalMs,
} from './domain.ts';

/** Reference bandwidth of link costs in Mbit/s, as in the DPVS tutorial. */
const REFERENCE_BANDWIDTH_MBPS = 1000;

const ROUTER_BLOCK = 'router ospf';

/** Renders ospfd.conf (OSPFv2) with per-interface timers and network statements for the links and VIPs. */
export function renderOspfConf(
  lab: Lab,
  node: LabNode,
  domains: readonly OspfDomain[],
  announcements: readonly VipAnnouncement[],
): string {
  const links = domains.flatMap((o) =>
    node.interfaces.filter((i) => o.segments.includes(i.segment)).map((iface) => ({ domain: o, iface })),
  );
  const networks = links.flatMap(({ domain, iface }) =>
    iface.addresses
      .filter((a) => getAddressFamily(a.address) === 4)
      .flatMap((a) => {
        const subnet = parseSubnet(`${a.address}/${a.prefix}`);
        const network = subnet && toNetwork(subnet);
        return network ? [` network ${network.address.text}/${network.prefix} area ${domain.area}`] : [];
      }),
  );
  return `${[
    ...links.flatMap(({ domain, iface }) => [
      `interface ${iface.name}`,
      ` ip ospf hello-interval ${domain.helloIntervalMs / 1000}`,
      ` ip ospf dead-interval ${domain.deadIntervalMs / 1000}`,
      ` ip ospf retransmit-interval ${ospfRetransmitIntervalMs(domain) / 1000}`,
      ` ip ospf network ${getOspfNetworkType(domain, iface.segment)}`,
      ...(domain.bfd ? [' ip ospf bfd', ` ip ospf bfd profile ${domain.name}`] : []),
    ]),
    ...renderStandbyCosts(announcements, 'ip ospf'),
    ROUTER_BLOCK,
    ` ospf router-id ${getRouterId(lab, node)}`,
    ' log-adjacency-changes',
    ` auto-cost reference-bandwidth ${REFERENCE_BANDWIDTH_MBPS}`,
    ...renderThrottleTimers(Math.min(...domains.map((o) => o.throttleMs))),
    ...networks,
    ...announcements.filter((a) => a.parentBlocks[0] === ROUTER_BLOCK).map((a) => ` ${a.line}`),
  ].join('\n')}\n`;
}

/** Renders the costs of a standby's VIP interfaces, which are the ones to restore after draining it. */
function renderStandbyCosts(announcements: readonly VipAnnouncement[], keyword: string): readonly string[] {
  return announcements.flatMap(({ restoreCommands: [block = '', line = ''] }) =>
    line.startsWith(`${keyword} cost`) ? [block, ` ${line}`] : [],
  );
}

export function keepsDefaultOspfTimers(throttleMs: number): boolean {
  return throttleMs >= 5000;
}

/**
 * Renders the LSA and SPF throttle timers, unless FRR's default of five seconds applies. MinLSArrival is 0 because FRR
 * was observed to send two updates 9 ms apart. The receiver would drop the second and wait for its retransmission.
 */
function renderThrottleTimers(throttleMs: number): string[] {
  if (keepsDefaultOspfTimers(throttleMs)) return [];
  return [
    ` timers throttle lsa all ${throttleMs}`,
    ' timers lsa min-arrival 0',
    ` timers throttle spf 0 ${throttleMs} ${throttleMs}`,
  ];
}

/** The highest metric of a redistributed route (ospfd and ospf6d of FRR). */
const MAX_METRIC = 'metric 16777214';
/** The interface that holds the VIPs, and the maximum link cost. */
const VIP_INTERFACE_BLOCK = 'interface lo';
const MAX_COST = 'ip ospf cost 65535';

/** Returns the announcements for a domain's IPv4 VIPs. */
export function getOspfAnnouncements(
  lab: Lab,
  domain: OspfDomain,
  node: LabNode,
  source: AnnouncementSource,
): readonly VipAnnouncement[] {
  const cost = getStandbyMetric(domain, node);
  if (source === 'routes') return [redistributeKernelRoutes(ROUTER_BLOCK, cost)];
  return getDomainVips(lab, domain).map((vip) => ({
    parentBlocks: [ROUTER_BLOCK],
    line: `network ${vip}/32 area ${domain.area}`,
    drainCommands: [VIP_INTERFACE_BLOCK, MAX_COST],
    restoreCommands: [VIP_INTERFACE_BLOCK, cost > 0 ? `ip ospf cost ${cost}` : `no ${MAX_COST}`],
  }));
}

/** Returns an announcement that redistributes kernel routes. */
function redistributeKernelRoutes(router: string, standbyMetric: number): VipAnnouncement {
  // Metric type 1 includes the path cost, so routers prefer the nearest directors.
  const statement = 'redistribute kernel metric-type 1';
  const line = standbyMetric > 0 ? `${statement} metric ${standbyMetric}` : statement;
  return {
    parentBlocks: [router],
    line,
    drainCommands: [router, `${statement} ${MAX_METRIC}`],
    restoreCommands: [router, line],
  };
}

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
