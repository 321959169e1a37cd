// The allowance of each client and service in a phase. Everything else that the probes record is a failure.

import { faultDefinitions, reloadsProxy } from '../../cluster/faults/definitions.ts';
import {
  findMasterlessInstances,
  findSplitBrainInstances,
  isOfStandby,
  listStrandedServers,
  type Withdrawal,
} from '../../cluster/faults/failovers.ts';
import { getProxyServerPort } from '../../cluster/faults/fault.ts';
import {
  affectsOnlyRealServer,
  getSilentServerBudget,
  isNodeResponsive,
  leavesServerUnaffected,
  listDisabledServers,
} from '../../cluster/faults/server-effects.ts';
import { getShortFaultMs, isShortFault, toLastingFault } from '../../cluster/faults/short-faults.ts';
import type { Allowance } from '../../core/model/allowance.ts';
import { getRedirectionBudget } from '../../core/model/announcements.ts';
import { addBudgets, type Budget, createBudget, findLongestBudget, getLongerBudget } from '../../core/model/budget.ts';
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
  listStepFaults,
  waives,
} from '../../core/model/step.ts';
import { type ProtectionGap, WARNINGS } from '../../core/model/warnings.ts';
import { modes } from '../../core/modes/index.ts';
import { schedulesBySource } from '../analysis/client-addresses.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import {
  getFailureDetectionBudget,
  getFirstHealthCheckBudget,
  getHandoverBudget,
  getHealthRecoveryBudget,
  getInitialUpdateBudget,
  getPropagationBudget,
  getServiceRecoveryBudget,
  getTakeoverBudget,
  getTrackerBudget,
  getUdpFlowBudget,
  getUnknownTimersBudget,
  getWithdrawalBudget,
} from './budget.ts';
import {
  isBackup,
  listFaultNodes,
  listPhases,
  listTrackedInstances,
  mayForgetHealth,
  type Phase,
  reconnectsDirector,
  reroutesHealthChecks,
} from './phases.ts';
import { listProbeSeries } from './probe-series.ts';
import { listExpectedTransitions, predictServerRemovals, withQueuedChecks } from './transitions.ts';

/** What a fault may do to a series for as long as it is active. */
interface LastingAllowance extends Pick<Allowance, 'afterwards'> {
  /** The requests that may fail once the outage is over: any, or those that are open as the VIP moves between two masters. */
  readonly laterLosses?: 'any' | 'while moving' | undefined;
}

export interface SeriesAllowance extends Allowance, LastingAllowance, ProbeSeries {
  /** Set if nothing promises to keep the allowance while the fault is active. */
  readonly gap?: ProtectionGap | undefined;
  /** Whether losses were allowed until this phase, so that the outage began before it. */
  readonly continues: boolean;
  /** Whether the step selects the series, so that it holds connections and its outage is always reported. */
  readonly isSelected: boolean;
}

/** Of overlapping faults, the first of these that any has applies. */
const LASTING = {
  down: { afterwards: 'none', laterLosses: 'any' },
  /** The client may be tied to the failed server. */
  pinned: { afterwards: 'any', laterLosses: 'any' },
  partial: { afterwards: 'some', laterLosses: 'any' },
  lossy: { afterwards: 'most', laterLosses: 'any' },
  /** The service recovers, but can lose requests again. */
  erratic: { afterwards: 'all', laterLosses: 'any' },
  splitBrain: { afterwards: 'all', laterLosses: 'while moving' },
} as const satisfies Record<string, LastingAllowance>;

/** A neighbour that stopped responding is asked for again once a second (arp(7), retrans_time_ms). */
export const NEIGHBOUR_RETRY = createBudget('neighbour discovery', 1000);
/** A bond stops using a dead link after three missed LACP messages, sent once a second. */
const BOND_FAILOVER: Budget = { ms: 3000, description: 'LACP timeout 3 × 1.00 s' };
/** Time allowed for a restored link of a bond to get carrier, negotiate with its peer and carry traffic. */
export const BOND_RECOVERY: Budget = { ms: 6000, description: 'carrier and link negotiation' };

/** Returns the allowance of every series in a phase, except those of a client that cannot run its probe. */
export function planAllowances(phase: Phase): readonly SeriesAllowance[] {
  const stopped = [phase, ...phase.active].flatMap(({ fault }) => (isNodeResponsive(fault) ? [] : fault.node));
  const running = listProbeSeries(phase.lab, phase.step).filter(({ client }) => !stopped.includes(client));
  return running.map((series) => planAllowance(phase, series));
}

/** Lists the injections that are active when a phase begins. A recovery, interrupted or not, begins with its own. */
function listEarlierPhases(phase: Phase): readonly Phase[] {
  const { heals, active, interrupted } = phase;
  const healing = heals ? phase : interrupted;
  const remaining = heals ? active : active.slice(0, -1);
  return healing ? [...remaining, { ...healing, heals: false, active: [...remaining, healing] }] : remaining;
}

/** Returns what these injections may do to a series for as long as they are active. Undefined if it must work. */
export function findLastingAllowance(phases: readonly Phase[], series: ProbeSeries): LastingAllowance | undefined {
  const all = phases.map((phase) => predictLastingAllowance(phase, series));
  return Object.values(LASTING).find((lasting) => all.includes(lasting));
}

function planAllowance(phase: Phase, series: ProbeSeries): SeriesAllowance {
  const { lab, step, fault, heals, active } = phase;
  const { service } = series;
  const isSelected = selectsSeries(step, series);
  const continues = findLastingAllowance(listEarlierPhases(phase), series) !== undefined;
  const lasting = findLastingAllowance(active, series);
  const base = { ...series, afterwards: 'all', ...lasting, continues, isSelected } as const;
  const gap = step.gaps?.[service.name];
  if (gap?.id === 'split-brain' && heals) return { ...base, limit: getReunionBudget(phase, service) };
  if (gap && heals) return base;
  if (gap) return { ...base, gap, limit: gap.permitsNoLoss && createZeroBudget('the server is off') };

  const limit = planLimit(phase, series, continues);
  const isHarmless = limit?.ms === 0 && !lasting && !continues && !mayBreakConnections(phase, service);
  const mustSurvive = !step.flow && (isHarmless || isSynchronized(phase, service));
  return {
    ...base,
    // Nothing ends a split brain.
    ...(lasting === LASTING.splitBrain && !limit && { afterwards: 'any' }),
    limit,
    udpLimit: limit && !limit.exact && !heals ? getUdpFlowBudget(lab, service, fault, limit) : undefined,
    connections: (isSelected ? getStatedFlow(phase) : undefined) ?? (mustSurvive ? 'survives' : undefined),
  };
}

/** Returns the limit that the step states, or else the one that follows from the timers. */
function planLimit(phase: Phase, series: ProbeSeries, continues: boolean): Budget | undefined {
  const { step, heals } = phase;
  const predicted = predictBudget(phase, series, continues);
  // The step's limit is for the fault and a failback. It does not loosen a recovery that has neither.
  if (heals && predicted?.ms === 0 && step.failback?.outage === undefined) return predicted;
  const failbackOutage = heals ? getOutageLimit({ ...step, ...step.failback }, series) : undefined;
  const stated = failbackOutage ?? getOutageLimit(step, series);
  const description = step.isOutageDerived ? "takeover + the proxy's health checks" : 'set in the lab file';
  return typeof stated === 'number' ? { ms: stated, description, exact: true } : predicted;
}

/** Returns what the step says must happen to connections. A failback need not break anything, unless the step says so. */
export function getStatedFlow({ step, heals }: Phase): FlowOutcome | undefined {
  if (!heals) return step.flow;
  return step.failback?.flow ?? (step.flow === 'survives' ? step.flow : undefined);
}

/** Returns whether a sync daemon or conntrackd promises that a service's connections survive a single failover. */
export function isSynchronized({ lab, step, heals, failovers }: Phase, service: Service): boolean {
  const moves = failovers.some(({ vrrp }) => getServiceVrrpInstances(lab, service).includes(vrrp));
  if (step.flow || listStepFaults(step).length > 1 || heals || !moves || service.protocol !== 'tcp') return false;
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
 * Returns whether a connection that breaks can make a later one fail at a random time. A restarted
 * DPVS 1.10.2 uses the same LIP ports again, and its synproxy ignores the challenge ACK (RFC 5961 §4) of a server that still has one open.
 */
export function mayBlockLipPorts({ lab, step, fault }: Phase, service: Service): boolean {
  const usesSynproxy = isVirtualService(service) && modes[service.mode].needsLips && service.synproxy === true;
  return usesSynproxy && waives(step, 'synproxy connections') && isDirector(lab, fault.node);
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
    getRealServers(service).some((r) => r.node === fault.node) &&
    getNode(lab, fault.node).kind !== 'director' &&
    getProxyServerPort(fault) === undefined;
  return (
    withdrawals.some((w) => w.domain.services.includes(service.name) && !isOfStandby(w)) || (isServer && !isDrained)
  );
}

/** `phase` is one that injects a fault. `until-healed` applies once all faults of the step are active. */
function predictLastingAllowance(phase: Phase, series: ProbeSeries): LastingAllowance | undefined {
  const { lab, step, fault } = phase;
  const service = getAnyService(lab, series.service.name);
  if (step.gaps?.[service.name] || isShortFault(fault)) return LASTING.erratic;
  const outage = getOutageLimit(step, series);
  const isInterruption = fault === step.interruption?.fault;
  const isDeepest = phase.active.length === step.faults.length && !isInterruption;
  const expectsDown = step.during.some((e) => e.kind === 'unreachable' && e.service === service.name);
  if (isDeepest && (outage === 'until-healed' || expectsDown)) return LASTING.down;
  // Of overlapping faults, those that the cluster is configured to survive do not explain lasting losses.
  const { isErratic } = faultDefinitions[fault.kind];
  const isSurvivable = !isDeepest && !isInterruption && !!getOutageBudget(phase, service) && !isErratic;
  if (outage === 'partial' && !(isSurvivable && getNode(lab, fault.node).kind === 'director'))
    return isVirtualService(service) && schedulesBySource(service) && affectsOnlyRealServer(lab, service, fault)
      ? LASTING.pinned
      : LASTING.partial;
  if (!isOnPath(lab, fault, { ...series, service })) return undefined;
  const hasLimit = typeof outage === 'number';
  if (!hasLimit && selectsSeries(step, series) && disablesLastServer(lab, service, fault)) return LASTING.down;
  if (getServiceVrrpInstances(lab, service).some((vrrp) => findSplitBrainInstances(lab, fault).includes(vrrp)))
    return LASTING.splitBrain;
  if (!isErratic || getOutageBudget(phase, service)?.ms === 0) return undefined;
  return fault.kind === 'loss' && !hasLimit ? LASTING.lossy : LASTING.erratic;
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
  if (isShortFault(fault)) return getShortFaultBudget(phase, service);
  const isRelated = continues || isOnPath(lab, fault, { ...series, service });
  let budget: Budget | undefined = createZeroBudget('the fault is not on its path');
  if (isRelated) budget = heals ? getRecoveryBudget(phase, service, continues) : getOutageBudget(phase, service);
  if (!interrupted) return budget ?? getUnknownTimersBudget(service);
  // The two outages can follow each other, with a time between them that neither bounds.
  const recovery = predictBudget(interrupted, series, continues);
  return budget?.ms === 0 && recovery?.ms === 0 && !interrupted.failovers[0] ? budget : undefined;
}

/** Returns how long a service may take to recover when a director is back that its peer may have replaced. */
function getReunionBudget({ lab, fault }: Phase, service: Service): Budget {
  const instances = getServiceVrrpInstances(lab, service);
  const trackers = instances.filter(({ trackerDelayMs }) => trackerDelayMs !== undefined);
  return addBudgets(
    NEIGHBOUR_RETRY,
    instances.length > 0 && getHandoverBudget(lab, fault, instances),
    getRedirectionBudget(lab, service.vip),
    findLongestBudget(trackers.map(getTrackerBudget)),
    getHealthRecoveryBudget(service),
    lab.proxyTimers && createBudget('server recovery', lab.proxyTimers.recoveryMs),
  );
}

/** A short fault may cost as much as a lasting one and its repair, if the timers notice it. */
function getShortFaultBudget(phase: Phase, service: Service): Budget | undefined {
  const { lab, step, fault } = phase;
  if (service.unknownTimers) return getUnknownTimersBudget(service);
  const [lasting] = listPhases(lab, { ...step, faults: [toLastingFault(fault)] });
  return addBudgets(
    createBudget('the fault', getShortFaultMs(fault)),
    lasting && getOutageBudget(lasting, service),
    findBonds(getNode(lab, fault.node), fault.segments).length > 0 && BOND_RECOVERY,
    getServiceRecoveryBudget(lab, service, toLastingFault(fault)),
    getReunionBudget(phase, service),
  );
}

/** Returns whether a fault cuts a member of a bond that has another. */
function isBondMember(lab: Lab, { kind, node: name, segments }: Fault): boolean {
  if (kind !== 'cut') return false;
  const node = getNode(lab, name);
  const isCut = (member: string) => node.interfaces.some((i) => i.name === member && segments.includes(i.segment));
  return findBonds(node, segments).some(({ over }) => !over.every(isCut));
}

/** Returns the allowed outage when a fault is injected. Undefined if no configured timer bounds it. */
export function getOutageBudget(phase: Phase, service: Service): Budget | undefined {
  const { lab, fault, failovers, withdrawals } = phase;
  const { losslessReason, getRepairBudget, isHarmlessOnBackup, isErratic, netem } = faultDefinitions[fault.kind];
  if (losslessReason) return createZeroBudget(losslessReason);
  const repair = getRepairBudget?.(fault, service, lab);
  const move = getRedirectionBudget(lab, service.vip);
  if (repair) return repair.ms > 0 ? addBudgets(repair, move) : repair;
  const instances = getServiceVrrpInstances(lab, service);
  const firstCheck = isVirtualService(service) && service.suspends ? getFirstHealthCheckBudget(service) : undefined;
  // A proxy's own health checks may be what ends the outage of a server on its node, however fast the trackers are.
  const failsProxiedServer = phase.step.targetsServers === true && !isVirtualService(service);
  const tracked = listTrackedInstances(phase).filter(
    (v) => !failsProxiedServer && instances.includes(v) && getVrrpMemberNames(v).includes(fault.node),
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
    const removal = getFailureDetectionBudget(lab, withQueuedChecks(service, phase), fault);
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
  const restartsSessions = !['drain', 'withdraw'].includes(fault.kind);
  const parts = [
    isBounded
      ? changing[0] && reconnectsDirector(phase) && getHealthRecoveryBudget(service)
      : getServiceRecoveryBudget(lab, service, fault),
    ...(continues ? [NEIGHBOUR_RETRY, ...trackers.map(getTrackerBudget)] : []),
    // The way back is a move too, which loses the frames that are under way.
    fault.kind === 'change-mac' && !continues && NEIGHBOUR_RETRY,
    // A bond takes that long to use a link again, whether or not it has had another.
    fault.kind === 'cut' && findBonds(getNode(lab, fault.node), fault.segments).length > 0 && BOND_RECOVERY,
    // A node that returns to a fabric can attract traffic before it has learned every route (RFC 3277 §1).
    ...phase.withdrawals.map(({ domain }) => isFabric(domain) && restartsSessions && getInitialUpdateBudget(domain)),
    ...(changing[0] ? [handover, getRedirectionBudget(lab, service.vip), getFirstHealthCheckBudget(service)] : []),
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

/** Returns whether the cluster must recover from a phase by itself, whether or not its timers are known. */
export function isPromised({ afterwards, gap, continues }: SeriesAllowance): boolean {
  return afterwards === 'all' && !continues && (!gap || WARNINGS[gap.id].breaksPromise === true);
}
