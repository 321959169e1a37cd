import type { Lab } from '../model/lab.ts';
import { domainOf, instancesUnder } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { advertsCheck, idCheck, masterCheck } from './adverts.ts';
import type { CheckSpec } from './check.ts';
import { clientsChecks } from './clients.ts';
import { configurationChecks } from './configuration.ts';
import { entryTrials } from './entry.ts';
import { fullTrials } from './full.ts';
import { healthTrafficChecks, settleBudget } from './health.ts';
import { modeChecks, modeHeldChecks, modeTrials } from './mode.ts';
import { canAskForVip, vipCheck } from './neighbour.ts';
import { nodesCheck } from './nodes.ts';
import { opsTrials } from './ops.ts';
import { quietChecks } from './quiet.ts';
import { reachCheck } from './reach.ts';
import { bfdChecks, joining, nextHopsCheck, paceChecks, protocolOf, spreadCheck } from './routes.ts';
import { schedulerChecks, schedulerTrials } from './scheduler.ts';
import { tableChecks } from './table.ts';
import type { Traffic } from './traffic.ts';

/** Builds the checks that need no traffic, such as those of configurations and tables. */
export function standingChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const domain = domainOf(lab, service.name);
  return [
    ...configurationChecks(lab, service.name),
    nodesCheck(lab, service.name),
    ...(domain
      ? [
          nextHopsCheck(`${protocolOf(domain)}.nexthops`, lab, domain, domain.members, joining(domain)),
          ...bfdChecks(lab, domain),
          ...paceChecks(lab, domain),
        ]
      : []),
    ...tableChecks(lab, service, service.health ? settleBudget(service.health) : 2000),
  ];
}

/** Builds the ARP and NDP checks. They flush neighbour caches, so they must not run concurrently with traffic. */
export function neighbourChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  return [...modeHeldChecks(lab, service), ...(canAskForVip(lab, service) ? [vipCheck(lab, service)] : [])];
}

/** Sends batches of requests to a service. */
export interface TrafficSender {
  /** Sends a batch that reaches every real server. */
  readonly toEvery: () => Promise<Traffic>;
  /** Sends another default batch. */
  readonly again: () => Promise<Traffic>;
  /** Sends `count` more requests. */
  readonly more: (count: number) => Promise<Traffic>;
  /** Timestamp of the last packet captured before the first request. */
  readonly from: number;
}

/** Builds the checks that share one batch of requests and the packets captured during it. */
export function trafficChecks(lab: Lab, service: Service, send: TrafficSender): readonly CheckSpec[] {
  let driven: Promise<Traffic> | undefined;
  const traffic = () => {
    driven ??= send.toEvery();
    return driven;
  };
  const domain = domainOf(lab, service.name);
  return [
    ...modeChecks(lab, service, traffic),
    reachCheck(lab, service, traffic),
    ...quietChecks(lab, service.name, { traffic, again: send.again, from: send.from }),
    ...instancesUnder(lab, service).flatMap((vrrp) => [masterCheck(vrrp), idCheck(lab, vrrp), advertsCheck(vrrp)]),
    ...(domain ? [spreadCheck(lab, domain, service.name, traffic, send.more)] : []),
    ...schedulerChecks(lab, service, traffic),
    ...healthTrafficChecks(lab, service),
  ];
}

/**
 * Builds the checks that send their own traffic. They run one at a time so that they do not count each other's
 * requests.
 */
export function trials(lab: Lab, service: Service): readonly CheckSpec[] {
  return [
    ...entryTrials(lab, service),
    ...modeTrials(lab, service),
    ...schedulerTrials(lab, service),
    ...fullTrials(lab, service),
    ...opsTrials(service),
    ...clientsChecks(lab, service),
  ];
}
