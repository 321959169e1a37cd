import type { Lab } from '../../core/model/lab.ts';
import { getNode, getNodeVrrpInstances, listServices } from '../../core/model/lookup.ts';
import type { RebootStep } from '../../core/model/step.ts';
import { formatList } from '../../core/text/format.ts';
import { listRebootObstacles, type RebootResult, readBootState, rebootMachine } from '../../deploy/machines/reboot.ts';
import { parseLinks, type Sections } from '../../deploy/machines/state.ts';
import type { Testbed } from '../collect/testbed.ts';
import { maxStartupElectionMs } from '../prediction/budget.ts';
import type { Action } from './action.ts';
import { maxFirstResultMs } from './readiness.ts';

/** Time allowed for a program to set itself up once systemd has started it. */
const PROGRAM_SETUP_MS = 10_000;

export interface RebootOutcome {
  /** Absent if no node could be rebooted. */
  readonly reboot?: RebootResult & { readonly node: string };
  /** Why the nodes before it were left alone. */
  readonly reasons: readonly string[];
}

/** Returns how long after a boot a node's programs can take to get their addresses and servers back. */
function maxSettleMs(lab: Lab, name: string): number {
  const node = getNode(lab, name);
  const timesMs = [
    ...getNodeVrrpInstances(lab, node).map((vrrp) => maxStartupElectionMs(vrrp) + (vrrp.trackerDelayMs ?? 0)),
    ...lab.services.flatMap(({ health }) => (health && node.kind === 'director' ? maxFirstResultMs(health) : [])),
    ...listServices(lab).flatMap(({ unknownTimers }) =>
      unknownTimers?.balancers.includes(name) ? unknownTimers.recoveryMs : [],
    ),
  ];
  return PROGRAM_SETUP_MS + Math.max(0, ...timesMs);
}

/** Lists the addresses that a node answers ARP for, unlike a VIP on lo or on a tunnel. */
function listVisibleAddresses(state: Sections): readonly string[] {
  return parseLinks(state)
    .filter(({ flags }) => !flags.includes('LOOPBACK') && !flags.includes('NOARP'))
    .flatMap((link) => link.addr_info.map(({ local }) => local));
}

/** Reboots the first of a step's nodes that can be restored afterwards. */
export function createRebootAction({ nodes, stickyAddresses }: RebootStep): Action<RebootOutcome> {
  const run = async (testbed: Testbed): Promise<RebootOutcome> => {
    // A reboot would forget that the node has asked for a feature that its kernel lacks.
    await testbed.confirmKernelFeatures();
    const reasons: string[] = [];
    for (const node of nodes) {
      const before = await readBootState(testbed, node);
      const obstacles = [
        ...listVisibleAddresses(before.state).filter((address) => stickyAddresses.includes(address)),
        ...(await listRebootObstacles(testbed, node, before)),
      ];
      if (obstacles.length > 0) {
        reasons.push(`${node} would not get back ${formatList(obstacles)}`);
        continue;
      }
      testbed.unwatchNode(node);
      const result = await rebootMachine(testbed, node, before, maxSettleMs(testbed.lab, node));
      await testbed.watchNodes();
      return { reboot: { node, ...result }, reasons };
    }
    return { reasons };
  };
  return { name: 'reboot', run };
}
