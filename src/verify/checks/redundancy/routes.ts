import { faultDefinitions, listSilentSegments } from '../../../cluster/faults/definitions.ts';
import { isOfStandby, type Withdrawal } from '../../../cluster/faults/failovers.ts';
import { targetsEntireNode } from '../../../cluster/faults/fault.ts';
import type { Budget } from '../../../core/model/budget.ts';
import { isUnmodifiedNode } from '../../../core/model/customization.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getDomainVips, getNode, isDirector, isPointToPoint } from '../../../core/model/lookup.ts';
import type { Interface } from '../../../core/model/node.ts';
import {
  type Bfd,
  isBgp,
  isOspf,
  isStatic,
  listBfdMembers,
  listNextHops,
  listStandbys,
  type RoutingDomain,
  withMemberTimers,
} from '../../../core/model/routing-protocols.ts';
import type { Service } from '../../../core/model/service.ts';
import { isVirtualService } from '../../../core/model/service.ts';
import type { Fault } from '../../../core/model/step.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList } from '../../../core/text/format.ts';
import { noticesCarrier } from '../../../nodes/kernels/guest.ts';
import type { Action } from '../../actions/action.ts';
import { createHealAction, createInjectAction } from '../../actions/faults.ts';
import { sendFromClients } from '../../actions/requests.ts';
import {
  createBfdAction,
  createStandbyAction,
  createUpdateDelayAction,
  listSessionActions,
} from '../../actions/routing.ts';
import { countAvailableClients, hasCustomEcmpHash } from '../../analysis/client-addresses.ts';
import { getVipRoutes, hasNextHops } from '../../analysis/directors.ts';
import { toHops } from '../../analysis/hops.ts';
import {
  describeResponses,
  explainFailedRequests,
  formatTally,
  isBatchSuccessful,
  type RequestBatch,
} from '../../analysis/requests.ts';
import { citeHops, isServiceRequest, readBatchPackets, readTraffic } from '../../analysis/traffic.ts';
import { getRouteRecoveryBudget, getWithdrawalBudget, SCHEDULING_MARGIN_MS } from '../../prediction/budget.ts';
import type { Recording, TimeRange } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf, planCheck, type Stage } from '../check.ts';
import { minSamplesToReachAll } from '../scheduling/probability.ts';
import { evaluateTimer } from '../verdict.ts';

/** Returns the protocol name that prefixes check IDs. */
function getRoutingProtocol(domain: RoutingDomain): 'ospf' | 'bgp' | 'static' {
  if (isStatic(domain)) return 'static';
  return isBgp(domain) ? 'bgp' : 'ospf';
}

function describeExpectedRoutes(lab: Lab, domain: RoutingDomain, directors: readonly string[]): string {
  return `${formatList(domain.routers)} ${domain.routers.length > 1 ? 'route' : 'routes'} ${formatList(getDomainVips(lab, domain))} to ${formatList(directors) || 'no director'}`;
}

/** @throws ObservationError if the routes are not being recorded. */
function describeRoutes(recording: Recording, domain: RoutingDomain): string {
  for (const router of domain.routers) recording.requireCollector('route', router);
  return getVipRoutes(recording, domain)
    .map((r) => `${r.router}: ${r.vip} to ${r.directors.join(', ') || 'no director'}`)
    .join('; ');
}

/** Adds the conditions that the next hops do not show: BFD sessions are up, and standbys announce the VIPs. */
function requireSessions(recording: Recording, domain: RoutingDomain, routes: Evaluation): Evaluation {
  const sessions = domain.bfd ? recording.result(createBfdAction(domain)).value : [];
  const peers = sessions.map((ofRouter) => ofRouter.map((s) => s.director).sort());
  const silent = listStandbys(domain)[0] ? recording.result(createStandbyAction(domain)).value : [];
  const isUp = !silent[0] && peers.every((up) => listBfdMembers(domain).every((name) => up.includes(name)));
  const bfd = peers.map((up) => `, BFD with ${up.join(', ') || 'no director'}`).join('');
  const standby = silent[0] ? `; no route from the standby ${formatList(silent)}` : '';
  return { ...routes, verdict: isUp ? routes.verdict : 'failed', actual: `${routes.actual}${bfd}${standby}` };
}

function buildNextHopsCheck(lab: Lab, domain: RoutingDomain, id: Check['id']): Check {
  const standbys = listStandbys(domain);
  const nextHops = listNextHops(domain);
  const evaluate = (recording: Recording) => {
    const verdict = passIf(hasNextHops(recording, domain, nextHops));
    return requireSessions(recording, domain, { verdict, actual: describeRoutes(recording, domain) });
  };
  const expected = `${describeExpectedRoutes(lab, domain, nextHops)}${standbys[0] ? `, with ${formatList(standbys)} on standby` : ''}`;
  return { id, subject: domain.name, expected, evaluate };
}

/** Checks how long after a change the routers have exactly these directors as next hops. */
function buildConvergenceCheck(
  lab: Lab,
  { domain, from }: Withdrawal,
  directors: readonly string[],
  change: Action<TimeRange>,
  budget: Budget & { readonly minMs?: number },
): Omit<Check, 'id'> {
  const evaluate = (recording: Recording): Evaluation => {
    const { startUs, endUs } = recording.result(change).value;
    const routes = getVipRoutes(recording, domain);
    const timer = {
      startUs,
      errorMs: (endUs - startUs + Math.max(...routes.map((route) => route.errorUs))) / 1000,
      budgetMs: budget.ms,
      minDelay: { ms: budget.minMs ?? 0, sinceUs: startUs },
      metric: 'convergenceMs',
      nodes: [...domain.routers, from],
    };
    const changedUs = Math.max(...routes.map((route) => route.changedUs));
    const convergedUs = hasNextHops(recording, domain, directors) ? changedUs : undefined;
    return evaluateTimer(recording, timer, convergedUs, describeRoutes(recording, domain));
  };
  const expected = `${describeExpectedRoutes(lab, domain, directors)} within ${formatMs(budget.ms)} (${budget.description})`;
  const waitMs = budget.ms + 2 * SCHEDULING_MARGIN_MS;
  return { subject: domain.name, expected, waitMs, evaluate };
}

/** Checks that the routers stop using a failed director on time. */
export function buildWithdrawalCheck(lab: Lab, fault: Fault, withdrawal: Withdrawal): Check {
  const { domain, from } = withdrawal;
  const inject = createInjectAction(fault);
  const budget = { ...getWithdrawalBudget(withdrawal), minMs: minWithdrawalMs(lab, fault, withdrawal) };
  const check = buildConvergenceCheck(lab, withdrawal, listNextHops(domain, from), inject, budget);
  const evaluate = (recording: Recording): Evaluation =>
    getVipRoutes(recording, domain, recording.result(inject).startUs).some((route) => route.directors.includes(from))
      ? withLackingSettings(check.evaluate(recording), withdrawal)
      : { verdict: 'inconclusive', final: true, actual: `${from} was not a next hop before the fault` };
  return { ...check, id: 'failover.nexthops', evaluate };
}

function withLackingSettings(evaluation: Evaluation, { domain, from }: Withdrawal): Evaluation {
  const { lacks = [] } = domain.memberTimers?.[from] ?? {};
  if (evaluation.verdict !== 'failed' || lacks.length === 0) return evaluation;
  const difference = `the routing file of ${from} lacks the ${formatList(lacks)} that another director has`;
  return { ...evaluation, actual: `${evaluation.actual}; ${difference}` };
}

/** Returns whether nothing but a timer can tell the routers of a fault. */
function isSilentToRouters(lab: Lab, fault: Fault, { domain, notified, dataPlane }: Withdrawal): boolean {
  if (notified || dataPlane) return false;
  // If only the daemon is killed, bfdd ends its session.
  if (!targetsEntireNode(fault)) return fault.kind === 'hang' || (fault.kind === 'kill' && !domain.bfd);
  const silentSegments = listSilentSegments(lab, fault);
  const uplinks = getNode(lab, fault.node).interfaces.filter(({ segment }) => domain.segments.includes(segment));
  const dropsCarrier = ({ segment }: Interface) =>
    faultDefinitions[fault.kind].dropsPeerCarrier &&
    domain.routers.some(
      (name) => noticesCarrier(getNode(lab, name)) && isPointToPoint(lab, segment, [fault.node, name]),
    );
  return uplinks.every((uplink) => silentSegments.includes(uplink.segment) && !dropsCarrier(uplink));
}

/** Returns how long the routers must keep a director that falls silent just before its next hello is due. */
function minWithdrawalMs(lab: Lab, fault: Fault, withdrawal: Withdrawal): number {
  const { domain, restartTimeMs = 0, keepsForwarding } = withdrawal;
  const { bfd } = domain;
  if (keepsForwarding) return restartTimeMs;
  if (!isSilentToRouters(lab, fault, withdrawal)) return 0;
  if (isStatic(domain)) return bfd ? (bfd.multiplier - 1) * bfd.intervalMs : 0;
  const timeoutMs = isBgp(domain)
    ? domain.holdTimeMs - domain.keepaliveMs
    : domain.deadIntervalMs - domain.helloIntervalMs;
  return bfd ? Math.min(timeoutMs, (bfd.multiplier - 1) * bfd.intervalMs) : timeoutMs;
}

/** Checks that the routers use a recovered director again on time. */
export function buildRouteRecoveryCheck(lab: Lab, fault: Fault, withdrawal: Withdrawal): Check {
  const { domain } = withdrawal;
  if (isOfStandby(withdrawal)) return buildNextHopsCheck(lab, domain, 'return.nexthops');
  const budget = getRouteRecoveryBudget(withdrawal);
  const check = buildConvergenceCheck(lab, withdrawal, listNextHops(domain), createHealAction(fault), budget);
  return { ...check, id: 'return.nexthops', evaluate: (r) => requireSessions(r, domain, check.evaluate(r)) };
}

/** Checks a converged domain: its next hops, and the timers that failover budgets depend on. */
export function planRoutingChecks(lab: Lab, domain: RoutingDomain): Stage {
  const { bfd, members, routers } = domain;
  const speakers = domain.program ? routers : [...members, ...routers];
  const nodes = isStatic(domain) ? [] : filterNodesWithLabTimers(lab, speakers);
  const directors = filterNodesWithLabTimers(lab, listBfdMembers(domain));
  return {
    actions: [...nodes.map((node) => createUpdateDelayAction(node, domain)), ...listSessionActions(domain)],
    checks: [
      buildNextHopsCheck(lab, domain, `${getRoutingProtocol(domain)}.nexthops`),
      ...(bfd && directors.length > 0 ? [buildBfdCheck(domain, bfd, directors)] : []),
      ...(nodes.length > 0 ? [buildUpdateDelayCheck(domain, nodes)] : []),
    ],
  };
}

/** Returns the nodes whose FRR timers cannot have been changed by custom files or scripts. */
function filterNodesWithLabTimers(lab: Lab, names: readonly string[]): readonly string[] {
  const hasFrrFiles = (name: string) => Object.keys(getNode(lab, name).files).some((p) => p.startsWith('/etc/frr/'));
  return names.filter((name) => isUnmodifiedNode(getNode(lab, name), lab.scenario) && !hasFrrFiles(name));
}

function buildUpdateDelayCheck(domain: RoutingDomain, nodes: readonly string[]): Check {
  const maxDelayMs = isOspf(domain) ? domain.throttleMs : (isBgp(domain) && domain.advertisementIntervalMs) || 0;
  const evaluate = (recording: Recording): Evaluation => {
    const delayMs = (node: string) => recording.result(createUpdateDelayAction(node, domain)).value;
    return {
      verdict: passIf(nodes.every((node) => delayMs(node) <= maxDelayMs)),
      actual: nodes.map((node) => `${node}: ${formatMs(delayMs(node))}`).join('; '),
    };
  };
  const expected = `${formatList(nodes)} ${isBgp(domain) && maxDelayMs === 0 ? 'send BGP updates immediately' : `announce changes and recalculate routes within ${formatMs(maxDelayMs)}`}`;
  return { id: `${getRoutingProtocol(domain)}.pace`, subject: domain.name, expected, evaluate };
}

function buildBfdCheck(domain: RoutingDomain, bfd: Bfd, directors: readonly string[]): Check {
  const describe = ({ intervalMs, multiplier }: Bfd) => `interval ${formatMs(intervalMs)}, multiplier ${multiplier}`;
  const describeOwn = (director: string) => describe(withMemberTimers(domain, director).bfd ?? bfd);
  const evaluate = (recording: Recording): Evaluation => {
    const routers = recording.result(createBfdAction(domain)).value;
    const isMonitored = (name: string) =>
      routers.every((sessions) => sessions.some((s) => s.director === name && describe(s) === describeOwn(name)));
    const descriptions = routers.flat().map((s) => `${s.director}: ${describe(s)}`);
    return { verdict: passIf(directors.every(isMonitored)), actual: descriptions.join('; ') || 'no session' };
  };
  const expected = `BFD on ${formatList(domain.routers)} monitors ${formatList(directors)} with the configured timers: ${[...new Set(directors.map(describeOwn))].join('; ')}`;
  return { id: `${getRoutingProtocol(domain)}.bfd`, subject: domain.name, expected, evaluate };
}

/**
 * Checks that every director announcing a VIP forwards connections. Routers may hash addresses only, so the connections
 * come from many addresses, and there are enough of them to rule out chance.
 */
export function planEcmpCheck(lab: Lab, domain: RoutingDomain, service: Service): Stage {
  const count = minSamplesToReachAll(listNextHops(domain).map(() => 1));
  const clients = countAvailableClients(lab, service, count);
  const send: Action<RequestBatch> = {
    name: 'send requests over every route',
    run: (testbed) => sendFromClients(testbed, service, clients, Math.ceil(count / clients)),
  };
  const id = `${getRoutingProtocol(domain)}.spread`;
  const expected = `connections are spread over ${formatList(listNextHops(domain))}, and all succeed`;
  return planCheck(send, { id, subject: service.name, expected }, ({ value: batch }, recording) => {
    const { hops: arrivals, forwarders } = findForwarders(recording, service, batch);
    const actual = formatTally(forwarders, 'no connections were forwarded');
    const reachedAll = batch.directors.every((name) => forwarders.includes(name));
    if (!reachedAll && hasCustomEcmpHash(lab, service) && clients < count && isBatchSuccessful(batch))
      return {
        verdict: 'inconclusive',
        actual: `${actual}; the client's subnet has too few free addresses to reach every route`,
      };
    return {
      verdict: passIf(reachedAll && isBatchSuccessful(batch)),
      actual: isBatchSuccessful(batch) ? actual : `${actual}; ${describeResponses(batch.requests)}`,
      value: actual,
      ...citeHops(arrivals),
      ...explainFailedRequests(lab, [batch]),
    };
  });
}

/** Returns the director of each connection: the one that forwarded it, or for a black-box service the one that got it. */
function findForwarders(recording: Recording, service: Service, batch: RequestBatch) {
  if (isVirtualService(service)) {
    const { arrivals, local } = readTraffic(recording, service, [batch]);
    return { hops: arrivals, forwarders: [...arrivals.map(({ from }) => from), ...local.map(({ to }) => to)] };
  }
  const requests = readBatchPackets(recording, batch).filter((p) => isServiceRequest(service, p));
  const hops = toHops(recording, requests).filter(({ to }) => isDirector(recording.lab, to));
  return { hops, forwarders: hops.map(({ to }) => to) };
}
