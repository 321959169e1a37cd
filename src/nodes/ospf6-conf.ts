import type { Lab } from '../model/lab.ts';
import { linkTo } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { OspfDomain } from '../model/ospf.ts';
import { type AnnouncementSource, networkType, retransmission, type VipAnnouncement, vipsOf } from './domain.ts';
import { REFERENCE_BANDWIDTH, redistribution } from './ospf-conf.ts';
import { routerId } from './router-id.ts';

const ROUTER = 'router ospf6';

/**
 * Renders ospf6d.conf (OSPFv3, RFC 5340) with per-interface timers. Interfaces that hold VIPs join the area as passive.
 */
export function ospf6Conf(
  lab: Lab,
  node: LabNode,
  domains: readonly OspfDomain[],
  announced: readonly VipAnnouncement[],
): string {
  const throttle = Math.min(...domains.map((o) => o.throttle));
  const holders = [...new Set(announced.filter((a) => a.line.startsWith('ipv6 ospf6 ')).map((a) => a.within[0]))];
  return `${[
    ...domains.flatMap((domain) =>
      node.interfaces
        .filter((i) => domain.segments.includes(i.segment))
        .flatMap((card) => [
          `interface ${card.name}`,
          ` ipv6 ospf6 area ${domain.area}`,
          ` ipv6 ospf6 hello-interval ${domain.hello / 1000}`,
          ` ipv6 ospf6 dead-interval ${domain.dead / 1000}`,
          ` ipv6 ospf6 retransmit-interval ${retransmission(domain) / 1000}`,
          ` ipv6 ospf6 network ${networkType(domain, card.segment)}`,
          ...(domain.bfd ? [` ipv6 ospf6 bfd profile ${domain.name}`] : []),
        ]),
    ),
    ...holders.flatMap((within) => [
      within ?? '',
      ...announced.filter((a) => a.within[0] === within).map((a) => ` ${a.line}`),
      ' ipv6 ospf6 passive',
    ]),
    ROUTER,
    ` ospf6 router-id ${routerId(lab, node)}`,
    ' log-adjacency-changes',
    ` auto-cost reference-bandwidth ${REFERENCE_BANDWIDTH}`,
    ' timers lsa min-arrival 0',
    ...(throttle >= 5000 ? [] : [` timers throttle spf 0 ${throttle} ${throttle}`]),
    ...announced.filter((a) => a.within[0] === ROUTER).map((a) => ` ${a.line}`),
  ].join('\n')}\n`;
}

/** The highest cost of a link (ospf6d of FRR). */
const WORST_COST = 'ipv6 ospf6 cost 65535';

/** Returns the announcements for a domain's IPv6 VIPs. OSPFv3 is enabled per interface and announces its addresses. */
export function ospf6Vips(
  lab: Lab,
  domain: OspfDomain,
  node: LabNode,
  announced: AnnouncementSource,
): readonly VipAnnouncement[] {
  if (announced === 'routes') return [redistribution(ROUTER)];
  const links = node.interfaces.filter((i) => domain.segments.includes(i.segment)).map((i) => i.name);
  return vipsOf(lab, domain)
    .map((vip) => linkTo(node, vip)?.name ?? 'lo')
    .filter((name) => !links.includes(name))
    .map((name) => `interface ${name}`)
    .map((holder) => ({
      within: [holder],
      line: `ipv6 ospf6 area ${domain.area}`,
      last: [holder, WORST_COST],
      usual: [holder, `no ${WORST_COST}`],
    }));
}
