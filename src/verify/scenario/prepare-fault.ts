import type { Fault } from '../../core/model/fault.ts';
import { getPreferredMasters, getRoutingDomains, getServiceVrrpInstances } from '../../core/model/lookup.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { healFault, injectFault } from '../../deploy/faults/active.ts';
import { faultDefinitions } from '../../nodes/faults/index.ts';
import { createStopFault } from '../../nodes/faults/program-effects.ts';
import { KEEPALIVED } from '../../nodes/keepalived/conf.ts';
import { getCurrentMasters, isSoleMaster, waitForSoleMaster } from '../checks/adverts.ts';
import { waitForRoutes } from '../checks/routes.ts';
import type { FaultRun } from './fault-run.ts';
import {
  waitForFirstHealthChecks,
  waitForServerInTable,
  waitForServersListening,
  waitForServiceResponse,
  waitForTables,
  waitForVrrpListener,
} from './readiness.ts';

/**
 * Puts the lab in a known state so that a fault has the same effect in every run: servers in service, the expected
 * master (on a priority tie, the fault's target), routes to all directors, and a responding service.
 */
export async function prepareForFault(run: FaultRun): Promise<void> {
  const { context, lab, step, service } = run;
  const { testbed } = context;
  await waitForServersListening(testbed, service);
  await waitForServerInTable(testbed, service, step.fault.node);
  const affected = lab.vrrp.filter((vrrp) => vrrp.members.some((m) => m.node === step.fault.node));
  const instances = [...new Set([...getServiceVrrpInstances(lab, service), ...affected])];
  await Promise.all(instances.map((vrrp) => waitForSoleMaster(testbed, vrrp)));
  const handovers = affected.flatMap((vrrp) => {
    const to = getRequiredMaster(vrrp, step.fault);
    return to !== undefined && !isSoleMaster(testbed, vrrp, to) ? [{ vrrp, to }] : [];
  });
  if (handovers.length > 0) await handOver(run, handovers);
  if (faultDefinitions[step.fault.kind].targetKind === 'links')
    await waitForFirstHealthChecks(testbed, service, step.fault.node);
  const domains = getRoutingDomains(lab).filter((o) => o.services.includes(service.name));
  await Promise.all(domains.map((domain) => waitForRoutes(testbed, domain)));
  // Held connections are not retried, so the service must be up first.
  await waitForServiceResponse(testbed, service);
}

/**
 * Returns the director that must be made master before a fault, if the election does not guarantee it: the fault's
 * target or peer on a priority tie, or the highest-priority director if preemption is off.
 */
export function getRequiredMaster(
  vrrp: VrrpInstance,
  { node, other }: Pick<Fault, 'node' | 'other'>,
): string | undefined {
  const best = getPreferredMasters(vrrp).map((m) => m.node);
  if (best.length > 1) return [node, other].find((name) => name !== undefined && best.includes(name));
  return vrrp.preempt ? undefined : best[0];
}

const MAX_HANDOVER_ATTEMPTS = 3;

/** An instance, and the director that is to become its master. */
interface Handover {
  readonly vrrp: VrrpInstance;
  readonly to: string;
}

/**
 * Forces a change of master by stopping keepalived on the current master and on equal-priority directors until the
 * target takes over.
 */
async function handOver(run: FaultRun, handovers: readonly Handover[]): Promise<void> {
  const { testbed } = run.context;
  const findPending = () => handovers.find(({ vrrp, to }) => !isSoleMaster(testbed, vrrp, to));
  // On a busy machine, a restarted peer can miss enough adverts to take over again.
  for (let tries = 0; tries < MAX_HANDOVER_ATTEMPTS && findPending(); tries++) await handOverOnce(run, handovers);
  const pending = findPending();
  // With the wrong master, the fault would not cause a failover.
  if (pending)
    throw new ObservationError(
      `could not make ${pending.to} master of ${pending.vrrp.name}: ${getCurrentMasters(testbed, pending.vrrp).join(' and ') || 'no director'} is master`,
    );
}

async function handOverOnce({ context, service }: FaultRun, handovers: readonly Handover[]): Promise<void> {
  const { testbed } = context;
  const description = handovers.map(({ vrrp, to }) => `${to} to become master of ${vrrp.name}`).join(' and ');
  context.reportWaiting(`${description} before injecting the fault`);
  const rivals = handovers.flatMap(({ vrrp, to }) => {
    const candidates = [...getCurrentMasters(testbed, vrrp), ...getPreferredMasters(vrrp).map((m) => m.node)];
    return candidates.filter((name) => name !== to);
  });
  const stops = [...new Set(rivals)].map((node) => createStopFault(node, KEEPALIVED));
  await Promise.all(stops.map((stop) => injectFault(testbed, stop)));
  await Promise.all(handovers.map(({ vrrp, to }) => waitForSoleMaster(testbed, vrrp, to)));
  await Promise.all(stops.map((stop) => healFault(testbed, stop, context.bootTimeoutMs)));
  await Promise.all([...stops.map(({ node }) => waitForVrrpListener(testbed, node)), waitForTables(testbed, service)]);
}
