import type { Lab } from '../../core/model/lab.ts';
import { findSubnetLink, getAddressFamily } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { OspfDomain, VipAnnouncement } from '../../core/model/routing-protocols.ts';
import { toNetworkCidr } from '../../core/net/cidr.ts';
import { renderLines } from '../base/node-config.ts';
import {
  type AnnouncementSource,
  getDomainVips,
  getRouterId,
  getStandbyMetric,
  ospfRetransmitIntervalMs,
} from './domain.ts';

/** Reference bandwidth of link costs in Mbit/s, as in the DPVS tutorial. */
const REFERENCE_BANDWIDTH_MBPS = 1000;

/** How FRR's commands name OSPFv2 and OSPFv3 (RFC 5340): in the router's block, and in that of an interface. */
const SYNTAX = {
  4: { protocol: 'ospf', router: 'router ospf', prefix: 'ip ospf' },
  6: { protocol: 'ospf6', router: 'router ospf6', prefix: 'ipv6 ospf6' },
} as const;

/**
 * Renders ospfd.conf or ospf6d.conf, for domains of that family. OSPFv2 has network statements for the links and VIPs.
 * In OSPFv3, each interface joins its area, and those that hold VIPs are passive.
 */
export function renderOspfConf(
  lab: Lab,
  node: LabNode,
  family: 4 | 6,
  domains: readonly OspfDomain[],
  announcements: readonly VipAnnouncement[],
): string {
  const { protocol, router, prefix } = SYNTAX[family];
  const links = domains.flatMap((domain) =>
    node.interfaces.filter((i) => domain.segments.includes(i.segment)).map((iface) => ({ domain, iface })),
  );
  const networks = links.flatMap(({ domain, iface }) =>
    iface.addresses
      .filter((a) => family === 4 && getAddressFamily(a.address) === 4)
      .map((a) => ` network ${toNetworkCidr(a.address, a.prefix)} area ${domain.area}`),
  );
  const renderAnnouncements = (block: string) =>
    announcements.filter((a) => a.parentBlocks[0] === block).map((a) => ` ${a.line}`);
  const vipBlocks = new Set(announcements.flatMap((a) => (a.line.startsWith(`${prefix} `) ? a.parentBlocks : [])));
  return renderLines([
    ...links.flatMap(({ domain, iface }) => [
      `interface ${iface.name}`,
      ...(family === 6 ? [` ${prefix} area ${domain.area}`] : []),
      ` ${prefix} hello-interval ${domain.helloIntervalMs / 1000}`,
      ` ${prefix} dead-interval ${domain.deadIntervalMs / 1000}`,
      ` ${prefix} retransmit-interval ${ospfRetransmitIntervalMs(domain) / 1000}`,
      // A link with only two routers needs no designated router.
      ` ${prefix} network ${domain.multiAccessSegments.includes(iface.segment) ? 'broadcast' : 'point-to-point'}`,
      ...(domain.bfd && family === 4 ? [` ${prefix} bfd`] : []),
      ...(domain.bfd ? [` ${prefix} bfd profile ${domain.name}`] : []),
    ]),
    ...[...vipBlocks].flatMap((block) => [block, ...renderAnnouncements(block), ` ${prefix} passive`]),
    // The costs of a standby's VIP interfaces are the ones to restore after draining it.
    ...announcements.flatMap(({ restoreCommands: [block = '', line = ''] }) =>
      line.startsWith(`${prefix} cost`) ? [block, ` ${line}`] : [],
    ),
    router,
    ` ${protocol} router-id ${getRouterId(lab, node)}`,
    ' log-adjacency-changes',
    ` auto-cost reference-bandwidth ${REFERENCE_BANDWIDTH_MBPS}`,
    ...renderThrottleTimers(family, Math.min(...domains.map((o) => o.throttleMs))),
    ...networks,
    ...renderAnnouncements(router),
  ]);
}

export function keepsDefaultOspfTimers(throttleMs: number): boolean {
  return throttleMs >= 5000;
}

/**
 * Renders the LSA and SPF throttle timers, unless FRR's default of five seconds applies. MinLSArrival is 0 because FRR
 * was observed to send two updates 9 ms apart. The receiver would drop the second and wait for its retransmission.
 */
function renderThrottleTimers(family: 4 | 6, throttleMs: number): string[] {
  const arrival = ' timers lsa min-arrival 0';
  if (keepsDefaultOspfTimers(throttleMs)) return family === 6 ? [arrival] : [];
  const lsa = family === 4 ? [` timers throttle lsa all ${throttleMs}`] : [];
  return [...lsa, arrival, ` timers throttle spf 0 ${throttleMs} ${throttleMs}`];
}

/** The highest metric of a redistributed route (ospfd and ospf6d of FRR). */
const MAX_METRIC = 'metric 16777214';
/** The highest cost of a link. */
const MAX_COST = 'cost 65535';

/** Returns the announcements for a domain's VIPs. OSPFv3 is enabled per interface and announces its addresses. */
export function getOspfAnnouncements(
  lab: Lab,
  domain: OspfDomain,
  node: LabNode,
  source: AnnouncementSource,
): readonly VipAnnouncement[] {
  const { router, prefix } = SYNTAX[domain.family];
  const cost = getStandbyMetric(domain, node);
  if (source === 'routes') return [redistributeKernelRoutes(router, cost)];
  const links = node.interfaces.filter((i) => domain.segments.includes(i.segment)).map((i) => i.name);
  return getDomainVips(lab, domain).flatMap((vip) => {
    const device = (domain.family === 6 && findSubnetLink(node, vip)?.name) || 'lo';
    const block = `interface ${device}`;
    const commands = {
      drainCommands: [block, `${prefix} ${MAX_COST}`],
      restoreCommands: [block, cost > 0 ? `${prefix} cost ${cost}` : `no ${prefix} ${MAX_COST}`],
    };
    if (domain.family === 4)
      return { ...commands, parentBlocks: [router], line: `network ${vip}/32 area ${domain.area}` };
    return links.includes(device) ? [] : { ...commands, parentBlocks: [block], line: `${prefix} area ${domain.area}` };
  });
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
