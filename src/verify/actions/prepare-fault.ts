import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Fault } from '../../core/model/fault.ts';
import { getPreferredMasters, getVrrpMemberNames } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { formatList } from '../../core/text/list.ts';
import { healFault, injectFault } from '../../deploy/faults/active.ts';
import { predictWithdrawals } from '../../nodes/faults/failovers.ts';
import { createStopFault } from '../../nodes/faults/targets.ts';
import { KEEPALIVED } from '../../nodes/keepalived/conf.ts';
import { getCurrentMasters } from '../analysis/directors.ts';
import { findKeepalivedReadyUs } from '../analysis/keepalived-startup.ts';
import { readAdverts } from '../analysis/vrrp-sender.ts';
import type { FaultCase } from '../checks/fault-case.ts';
import type { Testbed } from '../collect/testbed.ts';
import { maxStartupElectionMs } from '../prediction/budget.ts';
import type { Action } from './action.ts';
import { waitForConnectionSync } from './connection-sync.ts';
import { waitForHealthResults } from './health-checkers.ts';
import {
  waitForConvergence,
  waitForKeepalivedStartup,
  waitForRoutes,
  waitForServersListening,
  waitForServiceResponse,
  waitForSoleMaster,
  waitForTables,
} from './readiness.ts';

/**
 * Puts the lab in a known state so that a fault has the same effect in every run: servers in service, the expected
 * master (on a priority tie, the fault's target), routes to all directors, and a responding service.
 */
export function createPrepareAction({ lab, step: { fault }, service }: FaultCase): Action {
  const affected = lab.vrrp.filter((vrrp) => getVrrpMemberNames(vrrp).includes(fault.node));
  return {
    name: `prepare ${fault.text}`,
    run: async (testbed) => {
      await waitForServersListening(testbed, service);
      await Promise.all([waitForConvergence(testbed, service), ...affected.map((v) => waitForSoleMaster(testbed, v))]);
      for (const { domain } of predictWithdrawals(lab, fault))
        if (!domain.services.includes(service.name)) await waitForRoutes(testbed, domain);
      await handOver(testbed, service, affected, fault);
      for (const vrrp of affected) await waitForBackups(testbed, vrrp);
      // A first health check can still add or remove a server on any director, and keepalived does not retry it.
      await waitForHealthResults(testbed, service);
      // Held connections are not retried, so the service must be up first.
      await waitForServiceResponse(testbed, service);
    },
  };
}

/** Waits until the backups know the held connections, and confirms that the fault will hit the master. */
export function createSyncAction({ step, failovers }: FaultCase): Action {
  return {
    name: 'synchronize the directors',
    run: async (testbed) => {
      if (step.flow === 'survives') await waitForConnectionSync(testbed, failovers);
      await Promise.all(failovers.map(({ vrrp, from }) => waitForSoleMaster(testbed, vrrp, from.name)));
    },
  };
}

/** Waits for an advert that every member is ready to receive, so that their timers all run from the last advert. */
async function waitForBackups(testbed: Testbed, vrrp: VrrpInstance): Promise<void> {
  await testbed.waitUntil((recording) => {
    const startedUs = Math.max(...vrrp.members.map((m) => findKeepalivedReadyUs(recording, m.node)));
    return readAdverts(recording, vrrp, startedUs + 1000 * vrrp.startupDelayMs).length > 0;
  }, maxStartupElectionMs(vrrp));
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

/**
 * Makes the required directors master by stopping keepalived on their rivals until they take over.
 * @throws ObservationError if that fails, because the fault would then not cause a failover.
 */
async function handOver(testbed: Testbed, service: VirtualService, instances: readonly VrrpInstance[], fault: Fault) {
  const findPending = () =>
    instances.flatMap((vrrp) => {
      const to = getRequiredMaster(vrrp, fault);
      const masters = getCurrentMasters(testbed.recording, vrrp);
      return to === undefined || masters.join() === to ? [] : { vrrp, to, masters };
    });
  const handovers = findPending();
  if (handovers.length === 0) return;
  const rivals = handovers.flatMap(({ vrrp, to, masters }) =>
    [...masters, ...getPreferredMasters(vrrp).map((m) => m.node)].filter((name) => name !== to),
  );
  const stops = [...new Set(rivals)].map((node) => createStopFault(node, KEEPALIVED));
  await Promise.all(stops.map((stop) => injectFault(testbed, stop)));
  await Promise.all(handovers.map(({ vrrp, to }) => waitForSoleMaster(testbed, vrrp, to)));
  await Promise.all(stops.map((stop) => healFault(testbed, stop, testbed.bootTimeoutMs)));
  await waitForKeepalivedStartup(testbed, rivals);
  await waitForTables(testbed, service);
  const [failed] = findPending();
  if (failed)
    throw new ObservationError(
      `could not make ${failed.to} master of ${failed.vrrp.name}: adverts come from ${formatList(failed.masters) || 'no director'}`,
    );
}
