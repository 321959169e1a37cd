import { z } from 'zod';
import { getAddressFamily } from '../../core/model/lookup.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import type { OspfInterfaceState, RoutingQuery, SessionState } from '../common/routing-state.ts';

const text = z.string().optional();
const number = z.number().optional();
const ADDRESS_FAMILY = z.object({
  acceptedPrefixCounter: number,
  sentPrefixCounter: number,
  inboundEbgpRequiresPolicy: text,
  outboundEbgpRequiresPolicy: text,
  incomingUpdatePrefixFilterList: text,
  outgoingUpdatePrefixFilterList: text,
  routeMapForIncomingAdvertisements: text,
  routeMapForOutgoingAdvertisements: text,
});
const NEIGHBOUR = z.object({
  localAs: number,
  remoteAs: number,
  bgpState: text,
  bgpTimerHoldTimeMsecs: number,
  lastNotificationReason: text,
  lastResetDueTo: text,
  prefixStats: z.object({ inboundFiltered: number, aspathLoop: number, invalidNextHop: number }).optional(),
  addressFamilyInfo: z.record(z.string(), ADDRESS_FAMILY).optional(),
});
const ROUTE = z.object({ prefix: text, paths: z.array(z.object({ valid: z.boolean().optional() })) });
const OSPF_INTERFACE = z.object({
  area: text,
  routerId: text,
  timerMsecs: number,
  timerDeadSecs: number,
  timerPassiveIface: z.boolean().optional(),
  networkType: text,
  nbrAdjacentCount: number,
});
const OSPF_INTERFACES = z.object({ interfaces: z.record(z.string(), OSPF_INTERFACE) });

function toSession(peer: string, neighbour: z.infer<typeof NEIGHBOUR>, address: string): SessionState {
  const { localAs, remoteAs, bgpState, lastNotificationReason, lastResetDueTo } = neighbour;
  const family = neighbour.addressFamilyInfo?.[`ipv${getAddressFamily(address)}Unicast`] ?? {};
  const { inboundFiltered, aspathLoop, invalidNextHop } = neighbour.prefixStats ?? {};
  const invalidAttribute = aspathLoop ? 'as-path' : 'next-hop';
  return {
    peer,
    invalidRoutes: aspathLoop || invalidNextHop ? invalidAttribute : undefined,
    localAs,
    remoteAs,
    isEstablished: bgpState === 'Established',
    holdTimeMs: neighbour.bgpTimerHoldTimeMsecs,
    status: [bgpState, lastNotificationReason ?? lastResetDueTo].filter(Boolean).join(', '),
    inbound: {
      count: family.acceptedPrefixCounter ?? 0,
      filteredCount: inboundFiltered,
      filter: family.incomingUpdatePrefixFilterList ?? family.routeMapForIncomingAdvertisements,
      refusal: family.inboundEbgpRequiresPolicy,
    },
    outbound: {
      count: family.sentPrefixCounter ?? 0,
      filter: family.outgoingUpdatePrefixFilterList ?? family.routeMapForOutgoingAdvertisements,
      refusal: family.outboundEbgpRequiresPolicy,
    },
  };
}

function toOspfInterface(name: string, link: z.infer<typeof OSPF_INTERFACE>): OspfInterfaceState {
  const { area, routerId, timerMsecs, timerDeadSecs, timerPassiveIface = false, nbrAdjacentCount = 0 } = link;
  // A hello packet has its interval in whole seconds.
  const hello = timerMsecs && Math.floor(timerMsecs / 1000);
  const network = link.networkType === 'POINTOPOINT' ? 'point-to-point' : link.networkType?.toLowerCase();
  const settings = { area: area?.split(' ')[0], hello, dead: timerDeadSecs, network };
  return { name, routerId, isPassive: timerPassiveIface, isAdjacent: nbrAdjacentCount > 0, settings };
}

export const FRR_QUERY: RoutingQuery = {
  listCommands(address) {
    const topics = ['bgp neighbors', `bgp ipv${getAddressFamily(address)} unicast ${address}`, 'ip ospf interface'];
    return topics.map((topic) => `timeout 2 vtysh -c 'show ${topic} json'`);
  },
  parse([neighbours = '', route = '', ospf = ''], address) {
    const peers = Object.entries(parseJsonWithSchema(z.record(z.string(), NEIGHBOUR), neighbours) ?? {});
    const interfaces = Object.entries(parseJsonWithSchema(OSPF_INTERFACES, ospf)?.interfaces ?? {});
    // FRR shows the longest match, which may be the default route.
    const { prefix = '', paths = [] } = parseJsonWithSchema(ROUTE, route) ?? {};
    const hasRoute = !prefix.endsWith('/0') && paths.some(({ valid }) => valid);
    return {
      sessions: peers.map(([peer, neighbour]) => toSession(peer, neighbour, address)),
      ospfInterfaces: interfaces.map(([name, link]) => toOspfInterface(name, link)),
      hasRoute,
      ...(hasRoute && { route: prefix }),
    };
  },
};
