import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import {
  findMasterlessInstances,
  findSplitBrainInstances,
  findStrandedInstances,
  getPossibleSuccessors,
  isOfStandby,
  type Withdrawal,
} from '../../cluster/faults/failovers.ts';
import { getProxyServerPort } from '../../cluster/faults/fault.ts';
import { getSilentServerBudget, listDisabledServers, losesQuorum } from '../../cluster/faults/server-effects.ts';
import { isShortFault } from '../../cluster/faults/short-faults.ts';
import type { Budget } from '../../core/model/budget.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getDirectors,
  getNode,
  getPreferredMasters,
  getRoutingDomains,
  getVrrpMemberNames,
  isDirector,
  listServices,
  parseRealServerKey,
} from '../../core/model/lookup.ts';
import { findRestartDelayMs } from '../../core/model/machine.ts';
import { isFabric, listDirectorsWithBackupUplink } from '../../core/model/routing-graph.ts';
import { listNextHops, listStandbys, type RoutingDomain } from '../../core/model/routing-protocols.ts';
import {
  type HealthTimers,
  isVirtualService,
  type RealServer,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import { type Expectation, type Fault, getServiceOutage, listStepFaults } from '../../core/model/step.ts';
import { JITTER_MS, masterDownIntervalMs } from '../../core/model/vrrp.ts';
import { WARNINGS } from '../../core/model/warnings.ts';
import { parseDuration } from '../../core/net/duration.ts';
import { ANY_NEXT_HOP, type TransitionPattern } from '../analysis/transitions.ts';
import {
  countCheckedPages,
  getFailureDetectionBudget,
  getPropagationBudget,
  getTakeoverBudget,
  getTrackerBudget,
  getWithdrawalBudget,
  maxStartupElectionMs,
  maxStartupMs,
} from './budget.ts';
import { interruptsHealthChecks, listFaultNodes, listTrackedInstances, type Phase } from './phases.ts';

/** How long to observe a lab if no timer says when a fault takes effect. */
export const WATCH_MS = 3000;

/** A real server that its health check must remove because of a fault, and restore afterwards. */
export interface ServerRemoval {
  readonly service: VirtualService;
  readonly server: RealServer;
  readonly budget: Budget;
}

/** Returns a service whose checks, if they run in turn, also wait for the servers that the step's other faults silence. */
export function withQueuedChecks(service: VirtualService, { lab, step, fault }: Phase): VirtualService {
  const { health } = service;
  if (!health?.roundMs) return service;
  const delaysMs = step.faults
    .filter((other) => other !== fault && faultDefinitions[other.kind].getServerEffect(other) !== 'refusing')
    .map((other) => lab.services.filter((one) => listDisabledServers(lab, one, other).length > 0))
    .map((affected) => Math.max(0, ...affected.map((one) => one.health?.roundMs ?? 0)));
  const intervalMs = delaysMs.reduce((sum, ms) => sum + ms, health.intervalMs);
  return { ...service, health: { ...health, intervalMs, retryDelayMs: intervalMs } };
}

export function predictServerRemovals(phase: Phase): readonly ServerRemoval[] {
  const { lab, step, fault } = phase;
  return lab.services.flatMap((service) => {
    // The user accepts that the server stays in service.
    if (getServiceOutage(step, service) === 'partial') return [];
    const gap = step.gaps?.[service.name];
    if (gap && !WARNINGS[gap.id].removesServer) return [];
    const budget = getFailureDetectionBudget(lab, withQueuedChecks(service, phase), fault);
    const servers = listDisabledServers(lab, service, fault).filter(({ weight }) => weight > 0);
    return budget && budget.ms > 0 ? servers.map((server) => ({ service, server, budget })) : [];
  });
}

/** Nothing predicts the weights of a service that has never worked, because its health checks may fail too. The same goes for its masters and routes. */
export function listOmittedTransitions({
  omittedServices = [],
  omittedGroups = [],
}: Lab): readonly TransitionPattern[] {
  return [
    ...omittedServices.map((subject) => ({ signal: 'weight', subject }) as const),
    ...omittedGroups.flatMap((subject) => (['master', 'nexthop'] as const).map((signal) => ({ signal, subject }))),
  ];
}

/** Returns the standbys that become next hops in place of a director. */
function listSuccessors(domains: readonly RoutingDomain[], node: string): readonly string[] {
  return domains.flatMap((domain) => listNextHops(domain, node).filter((name) => listStandbys(domain).includes(name)));
}

/** Lists the next hops that the routers of a fabric may take up and give up, also late if no request passes them. */
function listDetours({ domain, from }: Withdrawal): readonly string[] {
  const detours = isFabric(domain) ? [from, ANY_NEXT_HOP, ...domain.routers, ...listStandbys(domain)] : [];
  return [...detours, ...listDirectorsWithBackupUplink(domain)];
}

/** Returns the transitions of everything that depends on one of the failed nodes, for a fault whose course nothing promises. */
function listDependentTransitions(lab: Lab, node: string, failed: readonly string[]): readonly TransitionPattern[] {
  // A router may be on any path.
  if (getNode(lab, node).kind === 'switch') return [{}];
  const used = lab.services.filter(({ realServers }) => realServers.some((server) => server.node === node));
  // The lab does not know what a tracker watches, or what a quorum command does.
  const runsCommands = used.some(({ quorum }) => quorum);
  const instances = lab.vrrp.filter(
    (vrrp) => runsCommands || vrrp.trackerDelayMs !== undefined || getVrrpMemberNames(vrrp).includes(node),
  );
  const losesAllServers = ({ realServers }: VirtualService) => realServers.every((s) => failed.includes(s.node));
  const services = lab.services.filter(
    (service) =>
      service.unknownTimers !== undefined ||
      (service.suspends && instances.length > 0) ||
      (used.includes(service) && (losesAllServers(service) || service.quorum)),
  );
  return [
    { director: node },
    { server: node },
    ...instances.map(({ name }) => ({ signal: 'master', subject: name }) as const),
    ...services.map(permitAnyWeight),
    ...(runsCommands || isDirector(lab, node) ? [{ signal: 'nexthop' } as const] : []),
  ];
}

/** Returns the transitions that can occur for as long as a fault is active, or until the lab has settled without it. */
export function listLastingTransitions(phase: Phase): readonly TransitionPattern[] {
  const { lab, fault, step } = phase;
  const failed = listStepFaults(step).map(({ node }) => node);
  if (step.gaps || isShortFault(fault)) return failed.flatMap((node) => listDependentTransitions(lab, node, failed));
  const removals = predictServerRemovals(phase);
  const isErratic = faultDefinitions[fault.kind].isErratic === true;
  return listFaultNodes(fault).flatMap((node): readonly TransitionPattern[] => {
    // A router or another host may be on any path, and a stolen address may be anyone's.
    const isOnAnyPath = ['switch', 'host'].includes(getNode(lab, node).kind) || fault.kind === 'arp-spoof';
    const unstable = lab.vrrp.filter(
      (vrrp) =>
        findSplitBrainInstances(lab, fault).includes(vrrp) || (isErratic && getVrrpMemberNames(vrrp).includes(node)),
    );
    const flapping = lab.services.filter((service) => !removals.some((r) => r.service === service));
    return [
      ...phase.withdrawals.flatMap(listDetours).map((director) => ({ signal: 'nexthop', director }) as const),
      ...(isOnAnyPath ? ([{ signal: 'weight' }, { signal: 'nexthop' }] as const) : []),
      { signal: 'weight', director: node },
      { signal: 'setting', director: node },
      ...(phase.withdrawals[0] ? [] : [node, ...listSuccessors(getRoutingDomains(lab), node)]).map(
        (director) => ({ signal: 'nexthop', director }) as const,
      ),
      ...flapping.map((s) => ({ ...permitAnyWeight(s), ...(!losesQuorum(s, node) && { server: node }) })),
      // The adverts of a stranded instance vanish from the capture, and return with its link.
      ...[...unstable, ...findStrandedInstances(lab, fault)].map(
        ({ name }) => ({ signal: 'master', subject: name }) as const,
      ),
    ];
  });
}

/** Returns the transitions that a phase permits until the lab has settled. Those that it requires have checks of their own. */
export function listPermittedTransitions(phase: Phase): readonly TransitionPattern[] {
  const { lab, fault, heals, withdrawals, interrupted, step } = phase;
  const masters = listMasterTransitions(phase);
  const strikesRealServer = getProxyServerPort(fault) === undefined;
  const affected = lab.services.filter(
    (s) => s.unknownTimers || (s.suspends && masters.length > 0) || (strikesRealServer && losesQuorum(s, fault.node)),
  );
  const domains = withdrawals.map((w) => w.domain);
  const unpredicted = [...step.during, ...step.healed].filter((e) => !isPredicted(phase, e));
  const permitNextHop = (director: string, isUp: boolean) =>
    ({ signal: 'nexthop', director, ...(!heals && { isUp }) }) as const;
  const patterns: readonly TransitionPattern[] = [
    ...listLastingTransitions(phase),
    ...masters,
    ...(strikesRealServer ? [{ signal: 'weight', server: fault.node, isUp: heals } as const] : []),
    ...affected.map(permitAnyWeight),
    // Quorum commands can withdraw a VIP on every director.
    ...(affected.some((s) => s.quorum) ? [{ signal: 'nexthop' } as const] : []),
    // A route can return on the LSA from before a restart, and vanish once more.
    ...listSuccessors(domains, fault.node).map((director) => permitNextHop(director, true)),
    ...withdrawals.filter((w) => !isOfStandby(w)).map(({ from }) => permitNextHop(from, false)),
    ...withdrawals.map(() => permitNextHop(ANY_NEXT_HOP, true)),
    ...listExpectedTransitions(lab, unpredicted),
  ];
  if (!interrupted) return patterns;
  return [...patterns, ...listPermittedTransitions(interrupted)].map(({ isUp: _, ...pattern }) => pattern);
}

/** An expectation that only repeats a prediction must not permit more than it. */
function isPredicted(phase: Phase, expectation: Expectation): boolean {
  if (expectation.kind === 'weight') return expectation.node === phase.fault.node;
  if (expectation.kind !== 'master') return true;
  return phase.lab.vrrp.every((vrrp) => {
    const isNamed = (expectation.instance ?? vrrp.name) === vrrp.name;
    const failover = phase.failovers.find((f) => f.vrrp === vrrp);
    const masters = [...getPreferredMasters(vrrp).map((m) => m.node), ...(failover ? [failover.to.name] : [])];
    return !isNamed || (expectation.nodes.length === 1 && masters.includes(expectation.nodes.join()));
  });
}

function listMasterTransitions(phase: Phase): readonly TransitionPattern[] {
  const { lab, fault, heals, failovers } = phase;
  const definition = faultDefinitions[fault.kind];
  const tracked = listTrackedInstances(phase);
  return lab.vrrp.flatMap((vrrp): readonly TransitionPattern[] => {
    const all = { signal: 'master', subject: vrrp.name } as const;
    const failover = failovers.find((f) => f.vrrp === vrrp);
    if (failover && heals && !failover.failsBack) return failover.yields ? [{ ...all, director: fault.node }] : [];
    if (failover) {
      const direction = failover.alternatives[0] ? {} : { isUp: !heals };
      const successors = getPossibleSuccessors(failover).map(({ name }) => ({ ...all, director: name, ...direction }));
      return [{ ...all, director: fault.node, isUp: heals }, ...successors];
    }
    if (tracked.includes(vrrp) || findMasterlessInstances(lab, fault).includes(vrrp)) return [all];
    if (!getVrrpMemberNames(vrrp).includes(fault.node)) return [];
    if (!definition.isHarmlessOnBackup || fault.configFile || (heals && definition.healsByRestart?.(fault, lab)))
      return [all];
    // A backup that heard no adverts has become a second master, and yields once it hears one.
    const wasIsolated =
      definition.staysMaster(fault, lab) && definition.getAdvertEffect(fault, vrrp, lab) !== 'continue';
    return wasIsolated ? [{ ...all, director: fault.node }] : [];
  });
}

/** Returns the transitions that the user has announced by expecting their outcome. */
export function listExpectedTransitions(lab: Lab, expectations: readonly Expectation[]): readonly TransitionPattern[] {
  return expectations.flatMap((e): readonly TransitionPattern[] => {
    if (e.kind === 'unreachable') return [{}];
    if (e.kind === 'weight') {
      const withoutQuorum = lab.services.filter((s) => losesQuorum(s, e.node));
      return [{ signal: 'weight', server: parseRealServerKey(e.node).node }, ...withoutQuorum.map(permitAnyWeight)];
    }
    if (e.kind !== 'master') return [];
    const sync = lab.vrrp.find(({ name }) => name === e.instance)?.sync;
    return [
      ...lab.vrrp
        .filter((v) => (e.instance ?? v.name) === v.name || (sync !== undefined && v.sync === sync))
        .map(({ name }) => ({ signal: 'master', subject: name }) as const),
      ...lab.services.filter((s) => s.suspends).map(permitAnyWeight),
    ];
  });
}

function permitAnyWeight({ name }: VirtualService): TransitionPattern {
  return { signal: 'weight', subject: name };
}

/** Returns how long after a phase's change a transition can occur that no check waits for, trackers aside. */
export function getObservationMs(phase: Phase): number {
  const { lab, fault, heals, failovers, withdrawals, interrupted } = phase;
  const { isHarmlessOnBackup, isErratic, losslessReason } = faultDefinitions[fault.kind];
  const removals = predictServerRemovals(phase);
  if (interrupted) {
    const budgets = [
      ...failovers.map(getTakeoverBudget),
      ...withdrawals.map(getWithdrawalBudget),
      ...removals.map((r) => r.budget),
      ...lab.vrrp.map((v) => ({ ms: maxStartupElectionMs(v) })),
    ];
    return Math.max(WATCH_MS, ...budgets.map(({ ms }) => ms));
  }
  if (losslessReason) return heals ? 0 : WATCH_MS;
  if (fault.kind === 'crash') return heals ? 0 : maxRestartMs(lab, fault);
  const elections = lab.vrrp
    .filter((v) => (!isHarmlessOnBackup || isErratic) && getVrrpMemberNames(v).includes(fault.node))
    .filter((v) => !failovers.some((f) => f.vrrp === v))
    .map((v) => masterDownIntervalMs(v, 1));
  const isPredicted = failovers.length + withdrawals.length + removals.length > 0;
  // Without retries, the check that is under way can still remove its server.
  const lastChecks = lab.services.flatMap(({ health }) =>
    interruptsHealthChecks(phase) && health?.retry === 0 ? health.timeoutMs : [],
  );
  const timeouts = lab.services.flatMap(({ health }) =>
    health && !isPredicted && !heals && canFailHealthCheck(lab, fault, health) ? getSilentServerBudget(health).ms : [],
  );
  // No route changes when the routers notice that a standby has failed.
  const unseen = withdrawals
    .filter((w) => !heals && isOfStandby(w))
    .map((w) => Math.max(WATCH_MS, getWithdrawalBudget(w).ms));
  // The master of a stranded instance is seen again with its next advert.
  const adverts = heals ? findStrandedInstances(lab, fault).map((v) => v.advertIntervalMs + JITTER_MS) : [];
  return Math.max(isPredicted || heals ? 0 : WATCH_MS, ...unseen, ...adverts, ...elections, ...lastChecks, ...timeouts);
}

/** Returns how long a program that systemd restarts can take to have its addresses, routes and servers again. */
function maxRestartMs(lab: Lab, { node, program }: Fault): number {
  const startupsMs = listServices(lab).map((service) => maxStartupMs(lab, service));
  const electionsMs = lab.vrrp.map(maxStartupElectionMs);
  return (findRestartDelayMs(getNode(lab, node), program) ?? 0) + Math.max(0, ...startupsMs, ...electionsMs);
}

/** Returns how long after its fault something can still end the harm to an unprotected service. The result is certain then. */
export function maxReactionMs({ lab, step, fault }: Phase, service: Service): number {
  const { health } = isVirtualService(service) ? service : {};
  const proxyMs = lab.proxyTimers?.timeoutMs ?? (isVirtualService(service) ? 0 : PROXY_CYCLE_MS.withFailedServer);
  const detectionMs = health ? getSilentServerBudget(health).ms : proxyMs;
  if (fault.kind === 'crash') return maxRestartMs(lab, fault);
  const isUnknown = service.unknownTimers?.checksServers || Number(service.unknownTimers?.balancers.length) > 1;
  if (isUnknown) return service.unknownTimers?.recoveryMs ?? 0;
  // The kernel of a hung server still accepts connections.
  if (step.targetsServers) return fault.kind === 'hang' && health?.probe.kind === 'tcp' ? 0 : detectionMs;
  // The lab has waited for the trackers. Only a director that has lost its servers can take longer to find that out.
  if (fault.kind !== 'isolate' && fault.kind !== 'cut') return 0;
  const tracked = lab.vrrp.filter(({ members, trackerDelayMs }) => members.length > 1 && trackerDelayMs !== undefined);
  const routed = getRoutingDomains(lab).filter(({ members }) => members.length > 1);
  const handovers = [...tracked.map(getTrackerBudget), ...routed.map(getPropagationBudget)];
  return Math.max(0, ...handovers.map(({ ms }) => detectionMs + ms));
}

/** Enough for neighbour discovery, the TCP and TLS handshakes, a login and a request. */
const MAX_CHECK_ROUND_TRIPS = 10;

/** Returns whether a fault can degrade a link enough for a health check to time out. */
function canFailHealthCheck(lab: Lab, { kind, node, amount = '' }: Fault, { timeoutMs }: HealthTimers): boolean {
  if (kind === 'isolate') return true;
  if (faultDefinitions[kind].targetKind !== 'links' || getNode(lab, node).kind === 'client') return false;
  return kind === 'delay' ? MAX_CHECK_ROUND_TRIPS * (parseDuration(amount) ?? 0) >= timeoutMs : kind !== 'duplicate';
}

/**
 * For a proxy whose files lvslab has not read. By default, HAProxy notices a failed server after 6 s (inter 2s,
 * fall 3), and nginx tries it again within 11 s (fail_timeout 10s, in whole seconds).
 */
const PROXY_CYCLE_MS = { healthy: 6000, withFailedServer: 12_000 };

/** For a program whose files lvslab cannot read. Pacemaker's agents are usually set up to check this often. */
const UNKNOWN_CYCLE_MS = 10_000;

/**
 * Returns how long a state must last until every health check and tracker has run once in it. A health check that has
 * then begun to fail extends the wait by its retries.
 */
export function getTimerCycleMs(
  lab: Lab,
  checks: readonly (HealthTimers & { readonly pages: number })[] = [],
  faults: readonly Fault[] = [],
): number {
  const hasFailedServer = faults.some(({ node }) => getNode(lab, node).kind !== 'director');
  const declared = lab.services.flatMap(({ health }) =>
    health ? { ...health, pages: countCheckedPages(health) } : [],
  );
  const hasProxy = lab.blackBoxServices?.length && getDirectors(lab).some((d) => d.programs);
  const defaultProxyMs = PROXY_CYCLE_MS[hasFailedServer ? 'withFailedServer' : 'healthy'];
  // Without health checks, a proxy tries a failed server again with a client's request.
  const retryMs = hasFailedServer && lab.proxyTimers?.removalMs === 0 ? lab.proxyTimers.recoveryMs + WATCH_MS : 0;
  return Math.max(
    retryMs,
    hasProxy ? (lab.proxyTimers?.firstFailureMs ?? lab.proxyTimers?.removalMs ?? defaultProxyMs) : 0,
    listServices(lab).some(({ unknownTimers }) => unknownTimers) ? UNKNOWN_CYCLE_MS : 0,
    ...[...declared, ...checks].map(({ intervalMs, timeoutMs, pages }) => Math.max(1, pages) * intervalMs + timeoutMs),
    ...lab.vrrp.map(({ trackerDelayMs = 0 }) => trackerDelayMs),
  );
}
