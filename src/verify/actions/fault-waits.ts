import { findVrrpInstanceByAddress, getNode } from '../../core/model/lookup.ts';
import { restartsKeepalived } from '../../nodes/faults/failovers.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import { readAdverts } from '../analysis/vrrp-sender.ts';
import type { FaultCase } from '../checks/fault-case.ts';
import type { Action } from './action.ts';
import { waitForHealthResults } from './health-checkers.ts';
import { waitForKeepalivedStartup, waitForServersListening, waitForTables } from './readiness.ts';

/**
 * Waits for the master's next advert before a backup restarts. This is the worst moment: the backup hears no advert for
 * longest, so one whose timers are too short takes the VIP in every run rather than by chance.
 */
export function createAdvertWaitAction({ lab, step: { fault }, service, failovers }: FaultCase): Action {
  const vrrp = findVrrpInstanceByAddress(lab, service.vip);
  return {
    name: 'wait for an advert',
    run: async (testbed) => {
      if (!vrrp?.members.some((m) => m.node === fault.node) || failovers[0] || !restartsKeepalived(lab, fault, vrrp))
        return;
      const startUs = testbed.recording.nowUs;
      await testbed.waitUntil((recording) => readAdverts(recording, vrrp, startUs).length > 0, vrrp.advertIntervalMs);
    },
  };
}

/** Waits until the programs of a healed node have started. */
export function createRestartWaitAction({ lab, step: { fault }, service }: FaultCase): Action {
  return {
    name: 'wait for programs',
    run: async (testbed) => {
      await waitForServersListening(testbed, service);
      const runsVrrp = lab.vrrp.some((vrrp) => vrrp.members.some((m) => m.node === fault.node));
      if (runsVrrp) await waitForKeepalivedStartup(testbed, [fault.node]);
      else if (getNode(lab, fault.node).kind === 'director') await waitForTables(testbed, service);
    },
  };
}

/** Waits for the health checks that can still change where traffic goes after a reload, restart or takeover. */
export function createHealthWaitAction(
  { step: { fault }, service, failovers }: FaultCase,
  phase: 'fault' | 'heal',
): Action {
  return {
    name: `wait for health checks (${phase})`,
    run: async (testbed) => {
      const isActive = getActiveDirectors(testbed.recording, service).some(({ name }) => name === fault.node);
      const hasRestarted = fault.kind === 'reload' || (isActive && phase === 'heal');
      const isServerBack = phase === 'heal' && service.realServers.some((r) => r.node === fault.node);
      if (hasRestarted || isServerBack || (service.suspends && failovers.length > 0))
        await waitForHealthResults(testbed, service);
    },
  };
}
