import type { Lab } from '../model/lab.ts';
import { familyOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { OspfDomain } from '../model/ospf.ts';
import { networkOf, parseSubnet } from '../net/cidr.ts';
import { type AnnouncementSource, networkType, retransmission, type VipAnnouncement, vipsOf } from './domain.ts';
import { routerId } from './router-id.ts';

/** Reference bandwidth of link costs in Mbit/s, as in the DPVS tutorial. */
export const REFERENCE_BANDWIDTH = 1000;

const ROUTER = 'router ospf';

/** Renders ospfd.conf (OSPFv2) with per-interface timers and network statements for the links and VIPs. */
export function ospfConf(
  lab: Lab,
  node: LabNode,
  domains: readonly OspfDomain[],
  announced: readonly VipAnnouncement[],
): string {
  const links = domains.flatMap((o) =>
    node.interfaces.filter((i) => o.segments.includes(i.segment)).map((card) => ({ domain: o, card })),
  );
  const networks = links.flatMap(({ domain, card }) =>
    card.addresses
      .filter((a) => familyOf(a.address) === 4)
      .flatMap((a) => {
        const subnet = parseSubnet(`${a.address}/${a.prefix}`);
        const network = subnet && networkOf(subnet);
        return network ? [` network ${network.address.text}/${network.prefix} area ${domain.area}`] : [];
      }),
  );
  return `${[
    ...links.flatMap(({ domain, card }) => [
      `interface ${card.name}`,
      ` ip ospf hello-interval ${domain.hello / 1000}`,
      ` ip ospf dead-interval ${domain.dead / 1000}`,
      ` ip ospf retransmit-interval ${retransmission(domain) / 1000}`,
      ` ip ospf network ${networkType(domain, card.segment)}`,
      ...(domain.bfd ? [' ip ospf bfd', ` ip ospf bfd profile ${domain.name}`] : []),
    ]),
    ROUTER,
    ` ospf router-id ${routerId(lab, node)}`,
    ' log-adjacency-changes',
    ` auto-cost reference-bandwidth ${REFERENCE_BANDWIDTH}`,
    ...throttling(Math.min(...domains.map((o) => o.throttle))),
    ...networks,
    ...announced.filter((a) => a.within[0] === ROUTER).map((a) => ` ${a.line}`),
  ].join('\n')}\n`;
}

/**
 * Renders the LSA and SPF throttle timers, unless FRR's default of five seconds applies. MinLSArrival is 0 because FRR
 * was observed to send two updates 9 ms apart. The receiver would drop the second and wait for its retransmission.
 */
function throttling(ms: number): string[] {
  if (ms >= 5000) return [];
  return [` timers throttle lsa all ${ms}`, ' timers lsa min-arrival 0', ` timers throttle spf 0 ${ms} ${ms}`];
}

/** The highest metric of a redistributed route (ospfd and ospf6d of FRR). */
const WORST_METRIC = 'metric 16777214';
/** The interface that holds the VIPs, and the maximum link cost. */
const [HOLDER, WORST_COST] = ['interface lo', 'ip ospf cost 65535'];

/** Returns the announcements for a domain's IPv4 VIPs. */
export function ospfVips(lab: Lab, domain: OspfDomain, announced: AnnouncementSource): readonly VipAnnouncement[] {
  if (announced === 'routes') return [redistribution(ROUTER)];
  return vipsOf(lab, domain).map((vip) => ({
    within: [ROUTER],
    line: `network ${vip}/32 area ${domain.area}`,
    last: [HOLDER, WORST_COST],
    usual: [HOLDER, `no ${WORST_COST}`],
  }));
}

/** Returns an announcement that redistributes kernel routes. */
export function redistribution(router: string): VipAnnouncement {
  // Metric type 1 includes the path cost, so routers prefer the nearest directors.
  const line = 'redistribute kernel metric-type 1';
  return { within: [router], line, last: [router, `${line} ${WORST_METRIC}`], usual: [router, line] };
}
