// The outage that a fault may cause for a service, from the timers of its directors and health checks.

import type { Budget } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  getDirectors,
  getPreferredMasters,
  getServiceVrrpInstances,
} from '../../core/model/lookup.ts';
import { dropsClientsWhenDrained } from '../../core/model/scheduling.ts';
import type { Service, VirtualService } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import type { Fault } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { findSeparateHealthProgram } from '../../nodes/apps/index.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import { findMasterlessInstances, restartsKeepalived } from '../../nodes/faults/failovers.ts';
import {
  getRefusingServerBudget,
  getSilentServerBudget,
  leavesServerUnaffected,
  pinsClientsToDeadServers,
} from '../../nodes/faults/server-effects.ts';
import {
  addBudgets,
  createBudget,
  getAdjacencyBudget,
  getElectionBudget,
  getPropagationBudget,
  maxRecoveryAfterPartitionMs,
  mayRunUntilTimeout,
} from './budget.ts';

/** Returns how long an instance that the fault left without a master may take to elect one. */
function getMasterlessBudget(lab: Lab, service: Service, fault: Fault): Budget | undefined {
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
  const domain = findRoutingDomain(lab, service.name);
  const needsAdjacency =
    domain !== undefined && !lab.nodes.some((n) => n.name === fault.node && n.kind === 'realserver');
  const routes = needsAdjacency ? addBudgets(getAdjacencyBudget(domain), getPropagationBudget(domain)) : undefined;
  const budgets = [getMasterlessBudget(lab, service, fault), getHealthRecoveryBudget(service), routes].flatMap(
    (budget) => budget ?? [],
  );
  return budgets.length === 0 ? undefined : budgets.reduce((sum: Budget, next) => addBudgets(sum, next));
}

/** Returns the allowed outage for clients of the affected real server, or undefined if there is no limit. */
export function getServerOutageBudget(lab: Lab, service: VirtualService, fault: Fault): Budget | undefined {
  const removal = getFailureDetectionBudget(lab, service, fault);
  return removal && removal.ms > 0 && pinsClientsToDeadServers(lab, service) ? undefined : removal;
}

/** Returns how long the health check may take to remove a real server that a fault affects. Undefined if it never does. */
export function getFailureDetectionBudget(lab: Lab, service: VirtualService, fault: Fault): Budget | undefined {
  const serving = faultDefinitions[fault.kind].getServerEffect(fault);
  // Whether the test client is among those affected is random.
  // DPVS rebuilds its table without a server of weight 0 (dp_vs_mh_permutate in src/ipvs/ip_vs_mh.c).
  const usesKernel = getDirectors(lab).some((node) => !getDriver(node).dataPlane);
  if (serving === 'draining' && usesKernel && dropsClientsWhenDrained(service)) return undefined;
  if (serving === 'draining') return { ms: 0, description: 'a drained server keeps its connections' };
  const { health } = service;
  if (!health || leavesServerUnaffected(lab, service, fault)) return undefined;
  // The health check targets a different program, which keeps running.
  if (fault.program !== undefined && findSeparateHealthProgram(lab, service, fault.node) !== undefined)
    return undefined;
  // The kernel replies to pings as long as the node and its link are up.
  if (health.probe.kind === 'ping' && serving !== 'silent') return undefined;
  // UDP_CHECK treats silence as success (udp_check_thread in keepalived's check/check_udp.c).
  if (health.probe.kind === 'udp' && serving !== 'refusing') return undefined;
  if (serving === 'refusing')
    return (mayRunUntilTimeout(health) ? getSilentServerBudget : getRefusingServerBudget)(health);
  // TCP_CHECK passes as long as the kernel accepts connections, and a custom check may do the same.
  const undetected = serving === 'unresponsive' && ['tcp', 'custom'].includes(health.probe.kind);
  if (serving === 'unbounded' || undetected) return undefined;
  return getSilentServerBudget(health);
}

/**
 * Returns the allowed outage for a single UDP flow. There is one, which exceeds `budget`, if the director drops the flow's packets until
 * its connection entry expires. With inhibit, flows stay on the failed server indefinitely.
 */
export function getUdpFlowBudget(lab: Lab, service: Service, fault: Fault, budget: Budget): Budget | undefined {
  if (!isVirtualService(service)) return undefined;
  const { health, protocol } = service;
  const serverIsRemoved =
    health !== undefined && service.realServers.some((r) => r.node === fault.node) && budget.ms > 0;
  if (protocol !== 'udp' || !serverIsRemoved) return undefined;
  const balancers = getDirectors(lab);
  if (balancers.every((d) => getDriver(d).reschedulesFlows(d)) && !health.inhibit) return undefined;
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

/** Returns how long a director that could not reach its real servers may take to use them again. */
export function getHealthRecoveryBudget(service: Service): Budget | undefined {
  const { health } = isVirtualService(service) ? service : {};
  return health && createBudget('real server recovery', maxRecoveryAfterPartitionMs(health));
}
