import type { Lab } from '../../../core/model/lab.ts';
import { getPrimaryClient } from '../../../core/model/lookup.ts';
import { areUnequal, formatShare } from '../../../core/model/route-walk.ts';
import { walkDomain } from '../../../core/model/routing-graph.ts';
import type { RoutingDomain } from '../../../core/model/routing-protocols.ts';
import type { Service } from '../../../core/model/service.ts';
import { formatList } from '../../../core/text/format.ts';
import { uniqueBy } from '../../../core/util/lists.ts';
import type { Action } from '../../actions/action.ts';
import { findArrivals, type SpreadBatch, sendOverEveryRoute } from '../../actions/spread.ts';
import { countAvailableClients, hasCustomEcmpHash } from '../../analysis/client-addresses.ts';
import { describeResponses, explainFailedRequests, formatTally, isBatchSuccessful } from '../../analysis/requests.ts';
import { readRouteWalk } from '../../analysis/routes.ts';
import { citeHops } from '../../analysis/traffic.ts';
import { passIf, planCheck, type Stage } from '../check.ts';
import { binomialUpperBound, minSamplesToReachAll } from '../scheduling/probability.ts';
import { getRoutingProtocol } from './routes.ts';

/** Returns whether chance can explain that `count` of `total` samples had an outcome with this probability. */
function isPlausible(count: number, total: number, share: number): boolean {
  if (share >= 1) return count === total;
  return count <= binomialUpperBound(total, share) && total - count <= binomialUpperBound(total, 1 - share);
}

/**
 * Checks that each director gets the share of the connections that the kernels' routes give it. Routers may hash addresses
 * only, so the connections come from many addresses.
 * @param mayWithdraw Whether the user's scripts may have taken a director out, which the checks of transitions judge.
 */
export function planEcmpCheck(lab: Lab, domain: RoutingDomain, service: Service, mayWithdraw = false): Stage {
  const { vip } = service;
  const from = getPrimaryClient(lab, service).name;
  const send: Action<SpreadBatch> = {
    name: 'send requests over every route',
    run: (testbed) => sendOverEveryRoute(testbed, domain, service, minSamplesToReachAll),
  };
  const id = `${getRoutingProtocol(domain)}.spread` as const;
  const nearest = mayWithdraw ? [] : [...walkDomain(lab, domain, { from, vip }).shares.keys()];
  const expected = `connections are spread over ${formatList(nearest.sort()) || 'the next hops'} by the weights of the routes, and all succeed`;
  return planCheck(send, { id, subject: service.name, expected }, ({ value: batch }, recording) => {
    const { shares, hops } = readRouteWalk(recording, domain, from, vip, batch.startUs);
    const arrivals = findArrivals(recording, service, batch);
    const mayIgnorePorts = hasCustomEcmpHash(lab, service) || hops.filter(({ depth }) => depth === 0).length > 1;
    const samples = mayIgnorePorts ? uniqueBy(arrivals, ({ frame }) => frame.src) : arrivals;
    const isMissed = (name: string) => !arrivals.some(({ to }) => to === name);
    const isSkewed = [...shares].some(
      ([name, share]) => !isPlausible(samples.filter(({ to }) => to === name).length, samples.length, share),
    );
    const isSpread = shares.size > 0 && !isSkewed && ![...nearest, ...shares.keys()].some(isMissed);
    const routed = [...shares].sort().map(([name, share]) => `${name} ${formatShare(share)}`);
    const tally = formatTally(
      arrivals.map(({ to }) => to),
      'no connection reached a director',
    );
    const actual = areUnequal(shares) || isSkewed ? `${tally}; the routes give ${formatList(routed)}` : tally;
    const minCount = minSamplesToReachAll([...shares.values()]);
    const lacksAddresses = mayIgnorePorts && countAvailableClients(lab, service, minCount) < minCount;
    const obstacle =
      (lacksAddresses && "the client's subnet has too few free addresses to reach every route") ||
      (batch.sharesHashSeed && 'before Linux 6.11, all switches hash alike; use `--clock virtual`');
    if (!isSpread && obstacle && isBatchSuccessful(batch))
      return { verdict: 'inconclusive', actual: `${actual}; ${obstacle}` };
    return {
      verdict: passIf(isSpread && isBatchSuccessful(batch)),
      actual: isBatchSuccessful(batch) ? actual : `${actual}; ${describeResponses(batch.requests)}`,
      value: actual,
      ...citeHops(arrivals),
      ...explainFailedRequests(lab, [batch]),
    };
  });
}
