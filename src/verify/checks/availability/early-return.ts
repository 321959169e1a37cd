// A director that returns can get traffic before its health checks have restored a server. Whether it does in one run is chance,
// because keepalived starts each checker at a random moment (keepalived.conf(5), warmup). The verdict therefore follows from the timers.

import { noticesSilence } from '../../../cluster/faults/definitions.ts';
import { isOfStandby } from '../../../cluster/faults/failovers.ts';
import type { Budget } from '../../../core/model/budget.ts';
import { findSubnetLink, getNode, getServiceVrrpInstances } from '../../../core/model/lookup.ts';
import { isFabric } from '../../../core/model/routing-graph.ts';
import { getSchedulableServers } from '../../../core/model/scheduling.ts';
import { isVirtualService, type RealServer, type VirtualService } from '../../../core/model/service.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { findFailbackAdvert } from '../../actions/faults.ts';
import type { OutageObservation } from '../../actions/outage.ts';
import { readChange } from '../../actions/settle.ts';
import { getEgressSegment } from '../../analysis/directors.ts';
import { createFaultPathTest } from '../../analysis/fault-path.ts';
import { resolveNextHops } from '../../analysis/routes.ts';
import { listServersInService } from '../../analysis/tables.ts';
import { getAdjacencyBudget, maxHealthSettleMs } from '../../prediction/budget.ts';
import { type Damage, NEIGHBOUR_RETRY } from '../../prediction/damage.ts';
import type { Phase } from '../../prediction/phases.ts';
import { findPrematureRouting } from '../../prediction/phases.ts';
import type { ProbeSample } from '../../recording/entries.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation } from '../check.ts';
import { markUnprotected } from '../unprotected.ts';

interface Recovery extends Pick<OutageObservation, 'outage'> {
  readonly recording: Recording;
  readonly phase: Phase;
  readonly damage: Damage;
}

/** The probabilities of an early failback from which it is reported, and from which it fails the default scenario. */
const PROBABILITY = { possible: 0.001, usual: 0.5 };

const REASON = 'a director that returns can get traffic before its health checks have restored a server';
const PREMATURE_REASON = 'FRR can use a link that returns before the node behind it has learned its routes again';

/**
 * Evaluates a phase, and adds the risk of an early return if it is a recovery.
 * @param evaluate Compares what the series saw with the damage that is permitted.
 */
export function evaluateEarlyReturn(recovery: Recovery, evaluate: (damage: Damage) => Evaluation): Evaluation {
  const { phase, damage } = recovery;
  const result = evaluate(damage);
  if (!phase.heals || !damage.budget) return result;
  const failback = measureFailback(recovery, damage.budget.ms);
  const minProbability = phase.step.hazard ? PROBABILITY.usual : PROBABILITY.possible;
  if (failback && failback.probability >= minProbability) {
    const { text, emptyTableMs } = failback;
    return {
      verdict: 'failed',
      value: `outage up to ${formatMs(emptyTableMs)}`,
      actual: `${text}; this time: ${result.value ?? result.actual}`,
      metrics: { ...result.metrics, emptyTableMs },
    };
  }
  const outageMs = result.metrics?.['outageMs'] ?? Infinity;
  const fabric = findPrematureRouting(phase);
  if (fabric && result.verdict === 'passed' && !damage.budget.exact && outageMs > 0 && !mayAnnounceEarly(recovery)) {
    const failure = { ...result, verdict: 'failed' } as const;
    if (wasLinkUsedAtOnce(recovery)) return markUnprotected(failure, PREMATURE_REASON, phase);
    if (outageMs > damage.budget.ms - getAdjacencyBudget(fabric).ms)
      return { ...failure, actual: `${result.actual}, although zebra waited for the session` };
  }
  const { hazard, outage, flow, failback: statedFailback } = phase.step;
  // A written step that states nothing about a routed director gets the verdict of the default test, whatever its luck.
  const isUnstated = !failback && (outage ?? flow ?? statedFailback) === undefined;
  if (hazard === undefined && !isUnstated) return result;
  const hasOtherCause = result.verdict === 'failed' && evaluate(permitEarlyLosses(recovery)).verdict === 'failed';
  if (hasOtherCause || result.verdict === 'inconclusive') return result;
  const isAtRisk = failback
    ? failback.probability >= PROBABILITY.possible || result.verdict === 'failed'
    : mayAnnounceEarly(recovery);
  return isAtRisk ? markUnprotected({ ...result, verdict: 'failed' }, REASON, phase) : result;
}

/** Extends the budgets by the time in which a returning director is seen to lose requests for lack of a server. */
function permitEarlyLosses(recovery: Recovery): Damage {
  const { damage, outage } = recovery;
  const { service } = damage;
  const lost = isVirtualService(service)
    ? outage.lost.filter((request) => isLostWithoutServer(recovery, service, request))
    : listProxyRejections(recovery);
  const [first, last] = [lost.at(0), lost.at(-1)];
  if (!first || !last) return damage;
  const earlyMs = Math.min((last.at - first.at) / 1000 + outage.intervalMs, maxEmptyTableMs(recovery));
  const extend = (budget: Budget | undefined) => budget && { ...budget, ms: budget.ms + earlyMs };
  return { ...damage, budget: extend(damage.budget), streamBudget: extend(damage.streamBudget) };
}

/** A proxy has no table. Without a server, it accepts a connection and then sends an error or closes it, or it drops a datagram. */
function listProxyRejections({ recording, phase, damage, outage }: Recovery): readonly ProbeSample[] {
  if (damage.service.protocol !== 'udp')
    return outage.lost.filter(({ why = '' }) => /^(status 50[23]|closed|reset)/.test(why));
  const { startUs } = readChange(recording, phase);
  const isOnPath = createFaultPathTest(recording, damage, phase.fault, { startUs });
  return outage.lost.filter((request) => isOnPath([request]));
}

function isLostWithoutServer({ recording, phase }: Recovery, service: VirtualService, { at }: ProbeSample): boolean {
  // A hash can choose a server of weight 0, and then drops the request (ipvsadm(8), sh-fallback).
  const mayChooseFailed = service.health?.inhibit && ['sh', 'mh'].includes(service.scheduler);
  const minServers = mayChooseFailed ? getSchedulableServers(service).length : 1;
  return [phase.fault.node, ...listLostDirectors(phase.withdrawals)].some((director) => {
    // A table has changed at some time between two readings.
    const latest = recording
      .entries('table')
      .findLast(({ node, timeUs, sinceUs = timeUs }) => node === director && sinceUs <= at);
    const countServers = (timeUs: number) => listServersInService(recording, service, [director], timeUs).length;
    return Math.min(countServers(at), countServers(latest?.timeUs ?? at)) < minServers;
  });
}

function listLostDirectors(withdrawals: Phase['withdrawals']): readonly string[] {
  return withdrawals.flatMap(({ domain, remaining }) =>
    domain.members.filter((name) => !remaining.members.includes(name)),
  );
}

/** No session comes up and delivers a route in this time. */
const MIN_SESSION_US = 500_000;

function wasLinkUsedAtOnce({ recording, phase }: Recovery): boolean {
  const { startUs, endUs } = readChange(recording, phase);
  const routes = recording
    .entries('route')
    .filter(({ timeUs }) => timeUs >= startUs && timeUs <= endUs + MIN_SESSION_US);
  return routes
    .flatMap((route) => resolveNextHops(recording.lab, route))
    .some(({ segment }) => phase.fault.segments.includes(segment));
}

function maxEmptyTableMs({ phase, damage: { service } }: Recovery): number {
  const { timeoutMs = 0, recoveryMs = 0 } = phase.lab.proxyTimers ?? {};
  const health = isVirtualService(service) ? service.health : undefined;
  return NEIGHBOUR_RETRY.ms + (health ? maxHealthSettleMs(health) : timeoutMs + recoveryMs);
}

/** Returns whether a cut link has made a director remove all real servers of a service. */
function isEmptiedByCut({ lab, fault }: Phase, service: VirtualService): boolean {
  const director = getNode(lab, fault.node);
  const isCutOff = ({ node, address }: RealServer) =>
    node !== fault.node && fault.segments.includes(getEgressSegment(director, address));
  return noticesSilence(service) && getSchedulableServers(service).every(isCutOff);
}

/** Returns whether a director has lost its servers with the routes that it learns from a fabric. */
function isEmptiedByFabric({ lab, fault, withdrawals }: Phase, service: VirtualService): boolean {
  if (!noticesSilence(service) || ['drain', 'withdraw'].includes(fault.kind)) return false;
  const lost = listLostDirectors(withdrawals.filter(({ domain }) => isFabric(domain)));
  return lost.some((name) => service.realServers.every(({ address }) => !findSubnetLink(getNode(lab, name), address)));
}

/** Returns whether a director returns without servers, and announces the VIP regardless. */
function mayAnnounceEarly({ phase, damage: { service } }: Recovery): boolean {
  const { lab, step, fault, withdrawals } = phase;
  const returns = withdrawals.some((one) => one.domain.services.includes(service.name) && !isOfStandby(one));
  if (!returns) return false;
  if (!isVirtualService(service)) return fault.kind === 'cut' && lab.proxyTimers !== undefined;
  const isLost = withdrawals.some(
    ({ remaining }) => ![...remaining.members, ...remaining.routers].includes(fault.node),
  );
  const startsEmpty = step.hazard === 'lost director' && service.alpha === true;
  // The first service that has its quorum announces the VIP for all.
  const isAlone = lab.services.filter(({ vip }) => vip === service.vip).length === 1;
  const waitsForQuorum = service.quorum?.up !== undefined && isAlone;
  return (
    !waitsForQuorum && (startsEmpty || isEmptiedByFabric(phase, service) || (isLost && isEmptiedByCut(phase, service)))
  );
}

/** Returns how likely a failback after a cut link is to find an empty table for longer than `budgetMs`, if it can. */
function measureFailback({ recording, phase, damage }: Recovery, budgetMs: number) {
  const { lab, fault, failovers } = phase;
  const service = lab.services.find(({ name }) => name === damage.service.name);
  if (!service?.health || service.sorry || service.suspends || !isEmptiedByCut(phase, service)) return undefined;
  const failover = failovers.find((f) => f.failsBack && getServiceVrrpInstances(lab, service).includes(f.vrrp));
  // A script may hold the failback until the table is filled.
  if (!failover || failover.syncGroup.some(({ trackerDelayMs }) => trackerDelayMs)) return undefined;
  const advert = findFailbackAdvert(recording, fault, failover.vrrp);
  const change = readChange(recording, phase);
  const { intervalMs, probe } = service.health;
  // A script may not need the link.
  const remaining = listServersInService(recording, service, [fault.node], change.startUs);
  if (!advert || (['misc', 'custom'].includes(probe.kind) && remaining.length > 0)) return undefined;
  const failbackMs = (advert.timeUs - change.value.startUs) / 1000;
  const emptyTableMs = intervalMs - failbackMs;
  return {
    emptyTableMs,
    probability: Math.max(0, (emptyTableMs - budgetMs) / intervalMs) ** getSchedulableServers(service).length,
    text: `${fault.node} is master after ${formatMs(failbackMs)}, but its health checks can take ${formatMs(intervalMs)} to restore a real server`,
  };
}
