import type { Lab } from '../../core/model/lab.ts';
import { findRoutingDomain, getServiceVrrpInstances } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { buildVrrpAdvertsCheck, buildVrrpIdCheck, buildVrrpMasterCheck } from './adverts.ts';
import type { CheckSpec } from './check.ts';
import { buildClientsChecks } from './clients.ts';
import { buildConfigurationChecks } from './configuration.ts';
import { buildHealthTrafficChecks, maxHealthSettleMs } from './health.ts';
import { buildIsolatedModeChecks, buildModeChecks, buildModeNeighbourChecks } from './mode.ts';
import { buildVipOwnerCheck, canResolveVip } from './neighbour.ts';
import { buildNetworkErrorChecks } from './network-errors.ts';
import { buildNodeStateCheck } from './node-state.ts';
import { buildOnePacketChecks } from './one-packet-scheduling.ts';
import { buildOverloadChecks } from './overload.ts';
import { buildReachabilityCheck } from './reachability.ts';
import {
  buildBfdChecks,
  buildEcmpCheck,
  buildNextHopsCheck,
  buildRoutingTimerChecks,
  getAdjacencyBudget,
  getRoutingProtocol,
} from './routes.ts';
import { buildIsolatedSchedulerChecks, buildRoundRobinChecks } from './scheduler.ts';
import { buildTableChecks } from './table.ts';
import { buildTableEntryChecks } from './table-entry.ts';
import type { Traffic } from './traffic.ts';

/** Builds the checks that need no traffic, such as those of configurations and tables. */
export function buildStaticChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const domain = findRoutingDomain(lab, service.name);
  return [
    ...buildConfigurationChecks(lab, service.name),
    buildNodeStateCheck(lab, service.name),
    ...(domain
      ? [
          buildNextHopsCheck(
            `${getRoutingProtocol(domain)}.nexthops`,
            lab,
            domain,
            domain.members,
            getAdjacencyBudget(domain),
          ),
          ...buildBfdChecks(lab, domain),
          ...buildRoutingTimerChecks(lab, domain),
        ]
      : []),
    ...buildTableChecks(lab, service, service.health ? maxHealthSettleMs(service.health) : 2000),
  ];
}

/** Builds the ARP and NDP checks. They flush neighbour caches, so they must not run concurrently with traffic. */
export function buildNeighbourChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  return [
    ...buildModeNeighbourChecks(lab, service),
    ...(canResolveVip(lab, service) ? [buildVipOwnerCheck(lab, service)] : []),
  ];
}

/** Sends batches of requests to a service. */
export interface TrafficSender {
  /** Sends a batch that reaches every real server. */
  readonly sendToAllServers: () => Promise<Traffic>;
  /** Sends another default batch. */
  readonly sendAgain: () => Promise<Traffic>;
  /** Sends `count` more requests. */
  readonly sendMore: (count: number) => Promise<Traffic>;
  /** Timestamp of the last packet captured before the first request. */
  readonly startUs: number;
}

/** Builds the checks that share one batch of requests and the packets captured during it. */
export function buildTrafficChecks(lab: Lab, service: Service, sender: TrafficSender): readonly CheckSpec[] {
  let cachedTraffic: Promise<Traffic> | undefined;
  const traffic = () => {
    cachedTraffic ??= sender.sendToAllServers();
    return cachedTraffic;
  };
  const domain = findRoutingDomain(lab, service.name);
  return [
    ...buildModeChecks(lab, service, traffic),
    buildReachabilityCheck(lab, service, traffic),
    ...buildNetworkErrorChecks(lab, service.name, { traffic, sendAgain: sender.sendAgain, startUs: sender.startUs }),
    ...getServiceVrrpInstances(lab, service).flatMap((vrrp) => [
      buildVrrpMasterCheck(vrrp),
      buildVrrpIdCheck(lab, vrrp),
      buildVrrpAdvertsCheck(vrrp),
    ]),
    ...(domain ? [buildEcmpCheck(lab, domain, service.name, traffic, sender.sendMore)] : []),
    ...buildRoundRobinChecks(lab, service, traffic),
    ...buildHealthTrafficChecks(lab, service),
  ];
}

/**
 * Builds the checks that send their own traffic. They run one at a time so that they do not count each other's
 * requests.
 */
export function buildIsolatedChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  return [
    ...buildTableEntryChecks(lab, service),
    ...buildIsolatedModeChecks(lab, service),
    ...buildIsolatedSchedulerChecks(lab, service),
    ...buildOverloadChecks(lab, service),
    ...buildOnePacketChecks(service),
    ...buildClientsChecks(lab, service),
  ];
}
