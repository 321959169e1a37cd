// The damage that a phase permits for each client and service. Everything else that the probes record is a failure.

import { faultDefinitions, reloadsProxy } from '../../cluster/faults/definitions.ts';
import {
  findMasterlessInstances,
  findSplitBrainInstances,
  isOfStandby,
  listStrandedServers,
  type Withdrawal,
} from '../../cluster/faults/failovers.ts';
import {
  affectsOnlyRealServer,
  getSilentServerBudget,
  isNodeResponsive,
  leavesServerUnaffected,
  listDisabledServers,
} from '../../cluster/faults/server-effects.ts';
import { addBudgets, type Budget, createBudget, getLongerBudget, withReason } from '../../core/model/budget.ts';
import { getAddressMoveBudget } from '../../core/model/cloud.ts';
import type { FlowOutcome } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findBonds,
  getAnyService,
  getDirectors,
  getNode,
  getServiceVrrpInstances,
  getVrrpMemberNames,
  isDirector,
  isVipManaged,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isFabric } from '../../core/model/routing-graph.ts';
import {
  type BlackBoxService,
  getRealServers,
  isVirtualService,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import {
  type AllowedOutage,
  type Fault,
  type FaultStep,
  getServiceOutage,
  isSelected,
  KEEPALIVED,
} from '../../core/model/step.ts';
import { modes } from '../../core/modes/index.ts';
import { schedulesBySource } from '../analysis/client-addresses.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import {
  getAdjacencyBudget,
  getFirstHealthCheckBudget,
  getHandoverBudget,
  getHealthRecoveryBudget,
  getInitialUpdateBudget,
  getPropagationBudget,
  getServerOutageBudget,
  getServiceRecoveryBudget,
  getTakeoverBudget,
  getTrackerBudget,
  getUdpFlowBudget,
  getUnknownTimersBudget,
  getWithdrawalBudget,
} from './budget.ts';
import {
  findPrematureRouting,
  isBackup,
  listFaultNodes,
  listTrackedInstances,
  mayForgetHealth,
  type Phase,
  reconnectsDirector,
  reroutesHealthChecks,
} from './phases.ts';
import { listProbeSeries } from './probe-series.ts';
import { listExpectedTransitions, predictServerRemovals, withQueuedChecks } from './transitions.ts';

/**
 * Damage that continues while a fault is active:
 * - `down`: no request succeeds.
 * - `most`, `some`: at least that many do. `pinned`: none may, because the client may be tied to the failed server.
 * - `erratic`: the service recovers, but can lose requests again.
 * - `moving`: two masters take the VIP from each other, and the requests that are open at that moment are lost.
 * - `unprotected`: any, because nothing promises to prevent it. The service may also recover.
 */
type LastingDamage = 'unprotected' | 'down' | 'most' | 'some' | 'pinned' | 'erratic' | 'moving';

export interface Damage extends ProbeSeries {
  /** The longest outage. Without it, the service must recover but the duration is only measured. */
  readonly budget?: Budget | undefined;
  /** The budget for a single UDP flow, if it is longer. */
  readonly streamBudget?: Budget | undefined;
  readonly lasting?: LastingDamage | undefined;
  /** Whether damage lasted until this phase, so that the outage began before it. */
  readonly continues: boolean;
  /** What must happen to held connections. Without it, they may break. */
  readonly flow?: FlowOutcome | undefined;
  /** Whether the step selects the series, so that it holds connections and its outage is always reported. */
  readonly isSelected: boolean;
}

/** A neighbour that stopped responding is asked for again once a second (arp(7), retrans_time_ms). */
export const NEIGHBOUR_RETRY = createBudget('neighbour discovery', 1000);
/** A bond stops using a dead link after three missed LACP messages, sent once a second. */
const BOND_FAILOVER: Budget = { ms: 3000, description: 'LACP timeout 3 × 1.00 s' };
/** Time allowed for a restored link of a bond to get carrier, negotiate with its peer and carry traffic. */
export const BOND_RECOVERY: Budget = { ms: 6000, description: 'carrier and link negotiation' };

/** Returns the damage that a phase permits for every series, except those of a client that cannot run its probe. */
export function predictDamage(phase: Phase): readonly Damage[] {
  const { lab, step, heals, active, interrupted } = phase;
  const stopped = [phase, ...active].flatMap(({ fault }) => (isNodeResponsive(fault) ? [] : fault.node));
  // A recovery, interrupted or not, follows the state in which its fault was still active.
  const healing = heals ? phase : interrupted;
  const remaining = heals ? active : active.slice(0, -1);
  const earlier = healing ? [...remaining, { ...healing, heals: false, active: [...remaining, healing] }] : remaining;
  const findLasting = (phases: readonly Phase[], series: ProbeSeries) => {
    const all = phases.map((p) => predictLastingDamage(p, series));
    return (['unprotected', 'down', 'pinned', 'some', 'most', 'erratic', 'moving'] as const).find((kind) =>
      all.includes(kind),
    );
  };
  return listProbeSeries(lab, step)
    .filter(({ client }) => !stopped.includes(client))
    .map((series): Damage => {
      const isSelected = selectsSeries(step, series);
      const outage =
        (heals ? getOutageLimit({ ...step, ...step.failback }, series) : undefined) ?? getOutageLimit(step, series);
      const continues = findLasting(earlier, series) !== undefined;
      const lasting = findLasting(active, series);
      if (step.gaps?.[series.service.name]) return { ...series, lasting, continues, isSelected };
      const predicted = predictBudget(phase, series, continues);
      // The step's limit is for the fault and a failback. It does not loosen a recovery that has neither.
      const isLosslessRecovery = heals && predicted?.ms === 0 && step.failback?.outage === undefined;
      const budget =
        typeof outage === 'number' && !isLosslessRecovery
          ? { ms: outage, description: 'set in the lab file', exact: true as const }
          : predicted;
      const stated = getStatedFlow(phase);
      const isHarmless = budget?.ms === 0 && !lasting && !continues && !mayBreakConnections(phase, series.service);
      const mustSurvive = isHarmless || isSynchronized(phase, series.service);
      return {
        ...series,
        budget,
        streamBudget:
          budget && !budget.exact && !heals ? getUdpFlowBudget(lab, series.service, phase.fault, budget) : undefined,
        lasting,
        continues,
        flow: (isSelected ? stated : undefined) ?? (mustSurvive && !step.flow ? 'survives' : undefined),
        isSelected,
      };
    });
}

/** Returns what the step says must happen to connections. A failback need not break anything, unless the step says so. */
export function getStatedFlow({ step, heals }: Phase): FlowOutcome | undefined {
  if (!heals) return step.flow;
  return step.failback?.flow ?? (step.flow === 'survives' ? step.flow : undefined);
}

/** Returns whether a sync daemon or conntrackd promises that a service's connections survive a failover of the default scenario. */
export function isSynchronized({ lab, step, heals, failovers }: Phase, service: Service): boolean {
  const moves = failovers.some(({ vrrp }) => getServiceVrrpInstances(lab, service).includes(vrrp));
  if (!step.hazard || heals || !moves || service.protocol !== 'tcp') return false;
  // Nothing copies the sockets of a proxy, or of a server on the director.
  if (!isVirtualService(service))
    return failovers.some(({ from }) => runsConntrackd(from) && !mayListen(from, service));
  return canChangeDirector(lab, service) && failovers.some(({ vrrp }) => vrrp.syncDaemon);
}

/** Returns whether a connection's entry in the IPVS table is all that another director needs to continue it. */
export function canChangeDirector(lab: Lab, service: VirtualService): boolean {
  if (service.realServers.some(({ node }) => isDirector(lab, node))) return false;
  // The sync daemon does not copy the state of a masquerading rule.
  return !service.masquerades && !modes[service.mode].needsLips;
}

function runsConntrackd({ programs = [] }: LabNode): boolean {
  return programs.some(({ command }) => /\bconntrackd\b/.test(command));
}

function mayListen({ serve, programs = [] }: LabNode, { port }: Service): boolean {
  const hasProgram = programs.some(({ ready, configPaths }) => configPaths ?? ready.includes(`tcp:${port}`));
  return hasProgram || serve.some((listener) => listener.port === port);
}

/**
 * Returns whether a connection that breaks in a step of the default scenario can make a later one fail at a random time. A restarted
 * DPVS 1.10.2 uses the same LIP ports again, and its synproxy ignores the challenge ACK (RFC 5961 §4) of a server that still has one open.
 */
export function mayBlockLipPorts({ lab, step, fault }: Phase, service: Service): boolean {
  const usesSynproxy = isVirtualService(service) && modes[service.mode].needsLips && service.synproxy === true;
  return usesSynproxy && step.hazard !== undefined && isDirector(lab, fault.node);
}

export function selectsSeries(step: FaultStep, { service, client }: ProbeSeries): boolean {
  return isSelected(step, service) && (step.clients?.includes(client) ?? true);
}

function getOutageLimit(step: FaultStep, series: ProbeSeries): AllowedOutage | undefined {
  return selectsSeries(step, series) ? getServiceOutage(step, series.service) : undefined;
}

/** A connection also ends without an outage if it moves to another director, or its real server leaves the table. */
function mayBreakConnections({ lab, fault, withdrawals }: Phase, service: Service): boolean {
  // The old workers of HAProxy and nginx close the connections that wait for another request.
  if (reloadsProxy(fault)) return true;
  const isDrained =
    faultDefinitions[fault.kind].getServerEffect(fault) === 'draining' &&
    !(isVirtualService(service) && service.expiresQuiescent);
  const isServer =
    getRealServers(service).some((r) => r.node === fault.node) && getNode(lab, fault.node).kind !== 'director';
  return (
    withdrawals.some((w) => w.domain.services.includes(service.name) && !isOfStandby(w)) || (isServer && !isDrained)
  );
}

/** `phase` is one that injects a fault. `until-healed` applies once all faults of the step are active. */
export function predictLastingDamage(phase: Phase, series: ProbeSeries): LastingDamage | undefined {
  const { lab, step, fault } = phase;
  const service = getAnyService(lab, series.service.name);
  if (step.gaps?.[service.name]) return 'unprotected';
  const outage = getOutageLimit(step, series);
  const isInterruption = fault === step.interruption?.fault;
  const isDeepest = phase.active.length === step.faults.length && !isInterruption;
  const expectsDown = step.during.some((e) => e.kind === 'unreachable' && e.service === service.name);
  if (isDeepest && (outage === 'until-healed' || expectsDown)) return 'down';
  // Of overlapping faults, those that the cluster is configured to survive do not explain lasting losses.
  const { isErratic } = faultDefinitions[fault.kind];
  const isSurvivable = !isDeepest && !isInterruption && !!getOutageBudget(phase, service) && !isErratic;
  if (outage === 'partial' && !(isSurvivable && getNode(lab, fault.node).kind === 'director'))
    return isVirtualService(service) && schedulesBySource(service) && affectsOnlyRealServer(lab, service, fault)
      ? 'pinned'
      : 'some';
  if (!isOnPath(lab, fault, { ...series, service })) return undefined;
  const hasLimit = typeof outage === 'number';
  if (!hasLimit && selectsSeries(step, series) && disablesLastServer(lab, service, fault)) return 'down';
  if (getServiceVrrpInstances(lab, service).some((vrrp) => findSplitBrainInstances(lab, fault).includes(vrrp)))
    return 'moving';
  if (!isErratic || getOutageBudget(phase, service)?.ms === 0) return undefined;
  return fault.kind === 'loss' && !hasLimit ? 'most' : 'erratic';
}

/** Returns whether a client's requests may depend on what a fault acts on. */
function isOnPath(lab: Lab, fault: Fault, { service, client }: ProbeSeries): boolean {
  return listFaultNodes(fault).some((name) => {
    const { kind } = getNode(lab, name);
    if (fault.kind === 'arp-spoof' || kind === 'client') return fault.kind === 'arp-spoof' || name === client;
    if (kind !== 'realserver' || !isVirtualService(service)) return true;
    // A custom server may depend on other programs.
    const servesIt = service.hasCustomServers || !leavesServerUnaffected(lab, service, fault);
    return servesIt && [...service.realServers, service.sorry].some((r) => r?.node === name);
  });
}

function predictBudget(phase: Phase, series: ProbeSeries, continues: boolean): Budget | undefined {
  const { lab, fault, heals, interrupted } = phase;
  const service = getAnyService(lab, series.service.name);
  if (mayForgetHealth(phase)) return undefined;
  const isRelated = continues || isOnPath(lab, fault, { ...series, service });
  let budget: Budget | undefined = createZeroBudget('the fault is not on its path');
  if (isRelated) budget = heals ? getRecoveryBudget(phase, service, continues) : getOutageBudget(phase, service);
  if (!interrupted) return budget ?? getUnknownTimersBudget(service);
  // The two outages can follow each other, with a time between them that neither bounds.
  const recovery = predictBudget(interrupted, series, continues);
  return budget?.ms === 0 && recovery?.ms === 0 && !interrupted.failovers[0] ? budget : undefined;
}

function isBondMember(lab: Lab, { kind, node, segments }: Fault): boolean {
  return kind === 'cut' && findBonds(getNode(lab, node), segments).length > 0;
}

/** Returns the allowed outage when a fault is injected. Undefined if no configured timer bounds it. */
export function getOutageBudget(phase: Phase, service: Service): Budget | undefined {
  const { lab, fault, failovers, withdrawals } = phase;
  const { losslessReason, getRepairBudget, isHarmlessOnBackup, isErratic, netem } = faultDefinitions[fault.kind];
  if (losslessReason) return createZeroBudget(losslessReason);
  const repair = getRepairBudget?.(fault, service, lab);
  const move = getAddressMoveBudget(lab, [service.vip]);
  if (repair) return repair.ms > 0 ? addBudgets(repair, move) : repair;
  const instances = getServiceVrrpInstances(lab, service);
  const firstCheck = isVirtualService(service) && service.suspends ? getFirstHealthCheckBudget(service) : undefined;
  const tracked = listTrackedInstances(phase).filter(
    (v) => instances.includes(v) && getVrrpMemberNames(v).includes(fault.node),
  );
  const takeovers = [
    ...failovers.filter(({ vrrp }) => instances.includes(vrrp)).map(getTakeoverBudget),
    ...(isErratic || netem ? [] : tracked.map(getTrackerBudget)),
  ];
  const budgets = [
    ...takeovers.map((takeover) => addBudgets(takeover, move, firstCheck)),
    ...withdrawals
      .filter(({ domain }) => domain.services.includes(service.name))
      .map((one) => getRoutingOutageBudget(phase, one, service)),
    ...(isBondMember(lab, fault) ? [BOND_FAILOVER] : []),
  ];
  const isServer = getRealServers(service).some((r) => r.node === fault.node);
  if (isVirtualService(service) && isServer && !isBondMember(lab, fault)) {
    // If a director is also a real server, both failures must be detected.
    const removal = getServerOutageBudget(lab, withQueuedChecks(service, phase), fault);
    if (!leavesServerUnaffected(lab, service, fault)) return removal && [...budgets, removal].reduce(getLongerBudget);
  }
  if (budgets[0]) return budgets.reduce(getLongerBudget);
  if (fault.kind === 'drain' && !isDirector(lab, fault.node))
    return createZeroBudget('a drained server keeps its connections');
  const isMasterless = instances.some((vrrp) => findMasterlessInstances(lab, fault).includes(vrrp));
  const isBackend = fault.program !== KEEPALIVED && (service as BlackBoxService).backends?.includes(fault.node);
  const isIdle = !isBackend && instances.length > 0 && instances.every((vrrp) => isBackup(vrrp, fault.node));
  return isIdle && isHarmlessOnBackup && !isMasterless ? createZeroBudget('a backup carries no traffic') : undefined;
}

function getRoutingOutageBudget(phase: Phase, withdrawal: Withdrawal, service: Service): Budget {
  if (isOfStandby(withdrawal)) return createZeroBudget('a standby carries no traffic');
  if (withdrawal.keepsForwarding) return getPropagationBudget(withdrawal.domain);
  const health = isVirtualService(service) ? service.health : undefined;
  const losesServers = listStrandedServers(phase.lab, withdrawal, service).length > 0;
  // Health checks fail with the requests until the routes have changed.
  const rerouting = addBudgets(
    getWithdrawalBudget(withdrawal),
    reroutesHealthChecks(phase) && getHealthRecoveryBudget(service),
  );
  return health && losesServers ? getLongerBudget(rerouting, getSilentServerBudget(health)) : rerouting;
}

/** Returns the allowed outage when a fault is healed. Undefined if it depends on the timers of the user's programs. */
function getRecoveryBudget(phase: Phase, service: Service, continues: boolean): Budget | undefined {
  const { lab, fault, failovers, step, active } = phase;
  const { losslessReason, maySkipGarpOnRecovery, healsByRestart } = faultDefinitions[fault.kind];
  if (losslessReason && !continues) return createZeroBudget(losslessReason);
  if (service.unknownTimers) return undefined;
  const instances = getServiceVrrpInstances(lab, service);
  const isBounded = !continues && getOutageBudget(phase, service) !== undefined;
  if (!isBounded && dependsOnUserPrograms(lab, service) && (continues || !instances[0])) return undefined;
  // A director that received no adverts may have become a second master, and now yields.
  const maySplit = !isBounded && maySkipGarpOnRecovery(fault, lab);
  const masters = step.during.filter((e) => e.kind === 'master');
  const expected = listExpectedTransitions(lab, masters);
  const trackers = listTrackedInstances(phase).filter((vrrp) => instances.includes(vrrp));
  const changing = instances.filter(
    (vrrp) =>
      failovers.some((f) => f.failsBack && f.vrrp === vrrp) ||
      findSplitBrainInstances(lab, fault).includes(vrrp) ||
      trackers.includes(vrrp) ||
      (!failovers[0] && expected.some(({ subject }) => subject === vrrp.name)) ||
      (healsByRestart?.(fault, lab) && !isBackup(vrrp, fault.node)) ||
      (maySplit && getVrrpMemberNames(vrrp).includes(fault.node)),
  );
  const handover = getHandoverBudget(lab, fault, changing);
  // A restarted director uses the real servers that other faults have disabled until its first health check.
  const staleServers = getNode(lab, fault.node).kind === 'director' ? active.flatMap(predictServerRemovals) : [];
  const premature = findPrematureRouting(phase);
  const restartsSessions = !['drain', 'withdraw'].includes(fault.kind);
  const parts = [
    isBounded
      ? changing[0] && reconnectsDirector(phase) && getHealthRecoveryBudget(service)
      : getServiceRecoveryBudget(lab, service, fault),
    ...(continues ? [NEIGHBOUR_RETRY, ...trackers.map(getTrackerBudget)] : []),
    // The way back is a move too, which loses the frames that are under way.
    fault.kind === 'change-mac' && !continues && NEIGHBOUR_RETRY,
    isBondMember(lab, fault) && BOND_RECOVERY,
    premature && withReason('zebra does not wait for the session', getAdjacencyBudget(premature)),
    // A node that returns to a fabric can attract traffic before it has learned every route (RFC 3277 §1).
    ...phase.withdrawals.map(({ domain }) => isFabric(domain) && restartsSessions && getInitialUpdateBudget(domain)),
    ...(changing[0] ? [handover, getAddressMoveBudget(lab, [service.vip]), getFirstHealthCheckBudget(service)] : []),
    ...staleServers.filter((r) => r.service.name === service.name).map((r) => r.budget),
  ];
  return parts.some(Boolean) ? addBudgets(...parts) : handover;
}

/** Returns whether programs with unknown timers decide where a service's requests go: a proxy, or whatever moves its VIP. */
export function dependsOnUserPrograms(lab: Lab, service: Service): boolean {
  return !isVirtualService(service) || (!isVipManaged(lab, service) && getDirectors(lab).length > 1);
}

function createZeroBudget(description: string): Budget {
  return { ms: 0, description };
}

/** No configuration can keep such a service up. */
function disablesLastServer(lab: Lab, service: Service, fault: Fault): boolean {
  if (!isVirtualService(service) || service.sorry) return false;
  const disabled = listDisabledServers(lab, service, fault);
  return disabled.length > 0 && service.realServers.every((r) => r.weight === 0 || disabled.includes(r));
}
