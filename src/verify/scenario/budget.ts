import type { Budget } from '../../core/model/check-summary.ts';
import type { Fault } from '../../core/model/fault.ts';
import type { HealthCheck } from '../../core/model/health.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  getDirectors,
  getPreferredMasters,
  getServiceVrrpInstances,
  getVrrpMember,
} from '../../core/model/lookup.ts';
import { dropsClientsWhenDrained } from '../../core/model/scheduling.ts';
import type { Service } from '../../core/model/service.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import {
  describeMasterDownInterval,
  describeSkewTime,
  masterDownIntervalMs,
  skewTimeMs,
} from '../../core/model/vrrp-timers.ts';
import { formatMs } from '../../core/net/duration.ts';
import { findSeparateHealthProgram } from '../../nodes/apps/health-check-program.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import {
  findMasterlessInstances,
  predictWithdrawals,
  restartsKeepalived,
  type VrrpFailover,
  type Withdrawal,
} from '../../nodes/faults/failovers.ts';
import {
  getRefusingServerBudget,
  getSilentServerBudget,
  pinsClientsToDeadServers,
} from '../../nodes/faults/health-budget.ts';
import { faultDefinitions } from '../../nodes/faults/index.ts';
import { leavesServerUnaffected } from '../../nodes/faults/server-effects.ts';
import { extraWarmupMs, maxRecoveryAfterPartitionMs, maxServerRecoveryMs } from '../checks/health.ts';
import { getAdjacencyBudget, getNeighbourTimeoutBudget, getPropagationBudget } from '../checks/routes.ts';

/**
 * Returns how long real servers stay down in `alpha` mode until their first health check. Undefined without `alpha`.
 */
export function getFirstHealthCheckBudget({ alpha, health }: Service): Budget | undefined {
  if (!alpha || !health) return undefined;
  const ms = extraWarmupMs(health) + maxServerRecoveryMs(health);
  return { ms, description: `first health check (alpha) ${formatMs(ms)}` };
}

/**
 * Returns how long a backup may take to become master: the master down interval, or just the skew time after a
 * resignation (RFC 3768 §6.4.2, RFC 5798 §6.4.2).
 */
export function getTakeoverBudget({ vrrp, to, resigned, dataPlane }: VrrpFailover): Budget {
  const { priority } = getVrrpMember(vrrp, to.name);
  const backupWait = resigned
    ? { ms: skewTimeMs(vrrp, priority), description: `resigned: ${describeSkewTime(vrrp, priority)}` }
    : { ms: masterDownIntervalMs(vrrp, priority), description: describeMasterDownInterval(vrrp, priority) };
  return addBudgets(dataPlane?.detection, backupWait);
}

/** Adds two consecutive budgets, the first of which is optional. */
export function addBudgets(first: Budget | undefined, second: Budget): Budget {
  return first ? { ms: first.ms + second.ms, description: `${first.description} + ${second.description}` } : second;
}

/** Returns how long routers may keep sending to a failed director. */
export function getWithdrawalBudget(routeWithdrawal: Withdrawal): Budget {
  return addBudgets(
    routeWithdrawal.dataPlane?.detection ?? getSlowestBudget(routeWithdrawal.quorum, getQuorumLossBudget),
    getRouteRemovalBudget(routeWithdrawal),
  );
}

/** Returns the longest of the budgets of several services; undefined if there is none. */
function getSlowestBudget(
  services: readonly Service[] = [],
  getBudget: (health: HealthCheck) => Budget,
): Budget | undefined {
  return services.flatMap(({ health }) => (health ? [getBudget(health)] : [])).sort((a, b) => b.ms - a.ms)[0];
}

/** Returns how long a director may take to detect that all its real servers are unreachable. */
function getQuorumLossBudget(health: HealthCheck): Budget {
  const removal = getSilentServerBudget(health);
  return { ms: removal.ms, description: `quorum lost: ${removal.description}` };
}

/** Returns how long a director may take to detect that its real servers are reachable again. */
function getQuorumRecoveryBudget(health: HealthCheck): Budget {
  return {
    ms: maxRecoveryAfterPartitionMs(health),
    description: `quorum gained: health check ${formatMs(maxRecoveryAfterPartitionMs(health))}`,
  };
}

/**
 * Returns the shortest silence after which a peer or router declares a director dead. Infinity if nothing monitors it.
 */
export function minFailureDetectionMs(lab: Lab, service: Service): number {
  const domain = findRoutingDomain(lab, service.name);
  return Math.min(
    ...getServiceVrrpInstances(lab, service).flatMap((v) => v.members.map((m) => masterDownIntervalMs(v, m.priority))),
    ...(domain
      ? [getNeighbourTimeoutBudget(domain).ms, ...(domain.bfd ? [domain.bfd.multiplier * domain.bfd.intervalMs] : [])]
      : []),
  );
}

function getRouteRemovalBudget({ domain, notified, detectedByBfd }: Withdrawal): Budget {
  const { bfd } = domain;
  const propagation = getPropagationBudget(domain);
  if (notified) return propagation;
  if (bfd && detectedByBfd)
    return addBudgets(
      { ms: bfd.multiplier * bfd.intervalMs, description: `BFD ${bfd.multiplier} × ${formatMs(bfd.intervalMs)}` },
      propagation,
    );
  return addBudgets(getNeighbourTimeoutBudget(domain), propagation);
}

/** Returns how long routers may take to use a recovered director again. */
export function getRouteRecoveryBudget({ domain, dataPlane, quorum }: Withdrawal): Budget {
  return addBudgets(
    dataPlane?.recovery ?? getSlowestBudget(quorum, getQuorumRecoveryBudget),
    addBudgets(getAdjacencyBudget(domain), getPropagationBudget(domain)),
  );
}

/** Returns how long a director waits before becoming master, including the startup delay if keepalived restarts. */
function getElectionBudget(vrrp: VrrpInstance, priority: number, restarts: boolean): Budget {
  const masterDown = {
    ms: masterDownIntervalMs(vrrp, priority),
    description: describeMasterDownInterval(vrrp, priority),
  };
  const { startupDelayMs: ms } = vrrp;
  return restarts && ms > 0
    ? addBudgets(masterDown, { ms, description: `vrrp_startup_delay ${formatMs(ms)}` })
    : masterDown;
}

/** Returns how long the higher-priority director may take to become master again after it recovers. */
export function getPreemptionBudget({ vrrp, from, restarts, dataPlane, linkUpDetection }: VrrpFailover): Budget {
  const elected = getElectionBudget(vrrp, getVrrpMember(vrrp, from.name).priority, restarts);
  const { preemptDelayMs: ms } = vrrp;
  const preempts = ms > 0 ? addBudgets(elected, { ms, description: `preempt_delay ${formatMs(ms)}` }) : elected;
  return addBudgets(dataPlane?.recovery ?? linkUpDetection, preempts);
}

/**
 * How long a client that gets no announcement can keep sending to the old master. Its neighbour entry is reachable for
 * up to 45 s, delayed for 5 s, then probed three times (arp(7): base_reachable_time, delay_first_probe_time,
 * ucast_solicit).
 */
const NEIGHBOUR_LIFETIME_MS = 53_000;

/**
 * Returns the allowed outage during failback: the current master yields on the next advert, then clients must learn the
 * new MAC address.
 */
export function getHandoverBudget(lab: Lab, fault: Fault, instances: readonly VrrpInstance[]): Budget {
  const [slowest] = [...instances].sort(
    (a, b) => b.advertIntervalMs + b.garpRefreshMs - a.advertIntervalMs - a.garpRefreshMs,
  );
  if (!slowest) return { ms: 0, description: 'recovery should not interrupt traffic' };
  const advert = { ms: slowest.advertIntervalMs, description: `advert interval ${formatMs(slowest.advertIntervalMs)}` };
  if (!faultDefinitions[fault.kind].maySkipGarpOnRecovery(fault, lab)) return advert;
  const refreshed = instances.every((v) => v.garpRefreshMs > 0)
    ? { ms: slowest.garpRefreshMs, description: `garp_master_refresh ${formatMs(slowest.garpRefreshMs)}` }
    : { ms: NEIGHBOUR_LIFETIME_MS, description: `neighbour entry lifetime ${formatMs(NEIGHBOUR_LIFETIME_MS)}` };
  return { ms: advert.ms + refreshed.ms, description: `${advert.description} + ${refreshed.description}` };
}

/** Returns how long an instance that the fault left without a master may take to elect one. */
function getReelectionBudget(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const serviceInstances = getServiceVrrpInstances(lab, service);
  const [budget] = findMasterlessInstances(lab, fault)
    .filter((v) => serviceInstances.includes(v))
    .flatMap((v) =>
      getPreferredMasters(v).map(({ priority }) => getElectionBudget(v, priority, restartsKeepalived(lab, fault, v))),
    )
    .sort((a, b) => b.ms - a.ms);
  return budget && { ...budget, description: `master election: ${budget.description}` };
}

/**
 * Returns how long a service may take to recover from a fault that may have taken it down: master election, health
 * checks and routing adjacencies.
 */
export function getServiceRecoveryBudget(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const { name, health } = service;
  const domain = findRoutingDomain(lab, name);
  const needsAdjacency =
    domain !== undefined && !lab.nodes.some((n) => n.name === fault.node && n.kind === 'realserver');
  const routes = needsAdjacency ? addBudgets(getAdjacencyBudget(domain), getPropagationBudget(domain)) : undefined;
  const healthRecovery = health && {
    ms: maxRecoveryAfterPartitionMs(health),
    description: `real server recovery ${formatMs(maxRecoveryAfterPartitionMs(health))}`,
  };
  const budgets = [getReelectionBudget(lab, service, fault), healthRecovery, routes].flatMap((budget) => budget ?? []);
  return budgets.length === 0 ? undefined : budgets.reduce((sum: Budget, next) => addBudgets(sum, next));
}

/** Time after which a master announces its addresses again (keepalived.conf(5), garp_master_delay). */
const GARP_DELAY_MS = 5000;

/**
 * Extends a budget for the case where the yielding director announced the addresses last. Clients then send to it until
 * the new master repeats its announcement.
 */
export function extendForAnnouncementRace(budget: Budget, yielding: string): Budget {
  return {
    ms: budget.ms + GARP_DELAY_MS,
    description: `${budget.description} + garp_master_delay ${formatMs(GARP_DELAY_MS)}, because ${yielding} announced the addresses after the new master did`,
  };
}

/** Returns how long a split brain takes to develop after a partition, or to resolve after it heals. */
export function getSplitBrainBudget(vrrp: VrrpInstance): Budget {
  const lowestPriority = Math.min(...vrrp.members.map((m) => m.priority));
  return {
    ms: masterDownIntervalMs(vrrp, lowestPriority),
    description: describeMasterDownInterval(vrrp, lowestPriority),
  };
}

/** Returns a zero-loss budget if neither the fault nor its recovery may lose a request. */
export function getLosslessBudget({ kind }: Fault): Budget | undefined {
  const description = faultDefinitions[kind].losslessReason;
  return description === undefined ? undefined : { ms: 0, description, lossless: true };
}

/**
 * Returns the allowed outage while a fault is active. Undefined if the configuration implies no limit (packet loss, CPU
 * starvation); the outage is then only measured.
 */
export function getOutageBudget(
  lab: Lab,
  service: Service,
  fault: Fault,
  moves: readonly VrrpFailover[],
): Budget | undefined {
  const lossless = getLosslessBudget(fault);
  if (lossless) return lossless;
  const withdrawals = predictWithdrawals(lab, fault)
    .filter((w) => w.domain.services.includes(service.name))
    .map(getWithdrawalBudget);
  const serviceInstances = getServiceVrrpInstances(lab, service);
  const initialCheck = service.suspends ? getFirstHealthCheckBudget(service) : undefined;
  const takeovers = moves
    .filter((m) => serviceInstances.includes(m.vrrp))
    .map((m) => (initialCheck ? addBudgets(getTakeoverBudget(m), initialCheck) : getTakeoverBudget(m)));
  const [slowest] = [...takeovers, ...withdrawals].sort((a, b) => b.ms - a.ms);
  const isRealServer = service.realServers.some((r) => r.node === fault.node);
  if (slowest && isRealServer && !leavesServerUnaffected(service, fault)) {
    // The director is also a real server, so both failures must be detected.
    const removal = getServerOutageBudget(lab, service, fault);
    return removal && (removal.ms > slowest.ms ? removal : slowest);
  }
  if (slowest) return slowest;
  if (isRealServer) return getServerOutageBudget(lab, service, fault);
  const isBackup =
    lab.vrrp.length > 0 && lab.vrrp.every((v) => getPreferredMasters(v).every((m) => m.node !== fault.node));
  if (
    isBackup &&
    findMasterlessInstances(lab, fault).length === 0 &&
    faultDefinitions[fault.kind].isHarmlessOnBackup &&
    lab.vrrp.some((v) => v.members.some((m) => m.node === fault.node))
  )
    return { ms: 0, description: 'a backup carries no traffic' };
  return undefined;
}

/**
 * Returns how long health checks may take to remove the affected real server, or undefined if they will not remove it.
 */
export function getServerRemovalBudget(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const isAffected = service.realServers.some((r) => r.node === fault.node) && !leavesServerUnaffected(service, fault);
  const budget = isAffected ? getFailureDetectionBudget(lab, service, fault) : undefined;
  return budget && budget.ms > 0 ? budget : undefined;
}

/** Returns the allowed outage for clients of the affected real server, or undefined if there is no limit. */
function getServerOutageBudget(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const removal = getFailureDetectionBudget(lab, service, fault);
  return removal && removal.ms > 0 && pinsClientsToDeadServers(lab, service) ? undefined : removal;
}

function getFailureDetectionBudget(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const serving = faultDefinitions[fault.kind].serverEffect(fault);
  // Whether the test client is among those affected is random.
  if (serving === 'draining' && dropsClientsWhenDrained(service)) return undefined;
  if (serving === 'draining') return { ms: 0, description: 'a drained server keeps its connections' };
  const { health } = service;
  if (!health || (fault.program !== undefined && fault.program !== getServiceApp(service).program)) return undefined;
  // The health check targets a different program, which keeps running.
  if (fault.program !== undefined && findSeparateHealthProgram(lab, service, fault.node) !== undefined)
    return undefined;
  // The kernel replies to pings as long as the node and its link are up.
  if (health.probe.kind === 'ping' && serving !== 'silent') return undefined;
  // UDP_CHECK treats silence as success (udp_check_thread in keepalived's check/check_udp.c).
  if (health.probe.kind === 'udp' && serving !== 'refusing') return undefined;
  if (serving === 'refusing') return getRefusingServerBudget(health);
  // TCP_CHECK passes as long as the kernel accepts connections, and a custom check may do the same.
  const undetected = serving === 'unresponsive' && ['tcp', 'custom'].includes(health.probe.kind);
  if (serving === 'unbounded' || undetected) return undefined;
  return getSilentServerBudget(health);
}

/**
 * Returns the allowed outage for a single UDP flow. It exceeds `budget` if the director drops the flow's packets until
 * its connection entry expires. With inhibit, flows stay on the failed server indefinitely.
 */
export function getUdpFlowBudget(lab: Lab, service: Service, fault: Fault, budget: Budget): Budget {
  const { health, protocol } = service;
  const serverIsRemoved =
    health !== undefined && service.realServers.some((r) => r.node === fault.node) && budget.ms > 0;
  if (protocol !== 'udp' || !serverIsRemoved) return budget;
  const balancers = getDirectors(lab);
  if (balancers.every((d) => getDriver(d).reschedulesFlows(d)) && !health.inhibit) return budget;
  if (health.inhibit)
    return {
      ms: Number.POSITIVE_INFINITY,
      description: 'with inhibit, the server stays in the table and keeps its flows',
    };
  const expiryMs = Math.max(
    ...balancers.map((d) => {
      const timeoutMs = lab.timeouts?.udpMs ?? getDriver(d).defaultTimeouts.udp * 1000;
      return timeoutMs + getDriver(d).maxExpiryDelayMs(timeoutMs);
    }),
  );
  return {
    ms: budget.ms + expiryMs,
    description: `${budget.description} + connection entry expiry ${formatMs(expiryMs)} (expire_nodest_conn is 0)`,
  };
}
