// The outage that a fault may cause for a service, from the timers of its directors and health checks.
import type { Budget } from '../../core/model/check-summary.ts';
import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  getDirectors,
  getPreferredMasters,
  getServiceVrrpInstances,
} from '../../core/model/lookup.ts';
import { dropsClientsWhenDrained } from '../../core/model/scheduling.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { formatMs } from '../../core/net/duration.ts';
import { findSeparateHealthProgram } from '../../nodes/apps/health-check-program.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import {
  findMasterlessInstances,
  predictWithdrawals,
  restartsKeepalived,
  type VrrpFailover,
} from '../../nodes/faults/failovers.ts';
import {
  getRefusingServerBudget,
  getSilentServerBudget,
  pinsClientsToDeadServers,
} from '../../nodes/faults/health-budget.ts';
import { leavesServerUnaffected } from '../../nodes/faults/server-effects.ts';
import {
  addBudgets,
  createBudget,
  getAdjacencyBudget,
  getElectionBudget,
  getFirstHealthCheckBudget,
  getLongerBudget,
  getPropagationBudget,
  getTakeoverBudget,
  getWithdrawalBudget,
} from './budget.ts';
import { maxRecoveryAfterPartitionMs } from './health-budget.ts';

/** Returns how long an instance that the fault left without a master may take to elect one. */
function getReelectionBudget(lab: Lab, service: VirtualService, fault: Fault): Budget | undefined {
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
export function getServiceRecoveryBudget(lab: Lab, service: VirtualService, fault: Fault): Budget | undefined {
  const { name, health } = service;
  const domain = findRoutingDomain(lab, name);
  const needsAdjacency =
    domain !== undefined && !lab.nodes.some((n) => n.name === fault.node && n.kind === 'realserver');
  const routes = needsAdjacency ? addBudgets(getAdjacencyBudget(domain), getPropagationBudget(domain)) : undefined;
  const healthRecovery = health && createBudget('real server recovery', maxRecoveryAfterPartitionMs(health));
  const budgets = [getReelectionBudget(lab, service, fault), healthRecovery, routes].flatMap((budget) => budget ?? []);
  return budgets.length === 0 ? undefined : budgets.reduce((sum: Budget, next) => addBudgets(sum, next));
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
  service: VirtualService,
  fault: Fault,
  failovers: readonly VrrpFailover[],
): Budget | undefined {
  const lossless = getLosslessBudget(fault);
  if (lossless) return lossless;
  const repair = faultDefinitions[fault.kind].getRepairBudget?.(fault, service, lab);
  if (repair) return repair;
  const withdrawals = predictWithdrawals(lab, fault)
    .filter((w) => w.domain.services.includes(service.name))
    .map(getWithdrawalBudget);
  const serviceInstances = getServiceVrrpInstances(lab, service);
  const initialCheck = service.suspends ? getFirstHealthCheckBudget(service) : undefined;
  const takeovers = failovers
    .filter((m) => serviceInstances.includes(m.vrrp))
    .map((m) => (initialCheck ? addBudgets(getTakeoverBudget(m), initialCheck) : getTakeoverBudget(m)));
  const [slowest] = [...takeovers, ...withdrawals].sort((a, b) => b.ms - a.ms);
  const isRealServer = service.realServers.some((r) => r.node === fault.node);
  if (slowest && isRealServer && !leavesServerUnaffected(service, fault)) {
    // The director is also a real server, so both failures must be detected.
    const removal = getServerOutageBudget(lab, service, fault);
    return removal && getLongerBudget(slowest, removal);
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

/** Returns the allowed outage for clients of the affected real server, or undefined if there is no limit. */
function getServerOutageBudget(lab: Lab, service: VirtualService, fault: Fault): Budget | undefined {
  const removal = getFailureDetectionBudget(lab, service, fault);
  return removal && removal.ms > 0 && pinsClientsToDeadServers(lab, service) ? undefined : removal;
}

function getFailureDetectionBudget(lab: Lab, service: VirtualService, fault: Fault): Budget | undefined {
  const serving = faultDefinitions[fault.kind].getServerEffect(fault);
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
export function getUdpFlowBudget(lab: Lab, service: VirtualService, fault: Fault, budget: Budget): Budget {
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
  const description = `connection entry expiry ${formatMs(expiryMs)} (expire_nodest_conn is 0)`;
  return addBudgets(budget, { ms: expiryMs, description });
}
