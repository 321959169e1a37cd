import type { Fault } from '../../core/model/fault.ts';
import type { VipAnnouncement } from '../../core/model/frr.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { TimestampUs } from '../../nodes/faults/fault.ts';
import { getAnnouncingDomains } from '../../nodes/faults/targets.ts';
import { getRoutingDaemon } from '../../nodes/frr/domain.ts';
import { getVipAnnouncements } from '../../nodes/frr/frr-conf.ts';
import type { LabExecutor } from '../executor.ts';

/** Applies configuration commands to a node's FRR with vtysh(1). */
export async function configureFrr(
  executor: LabExecutor,
  node: string,
  lines: readonly string[],
): Promise<TimestampUs> {
  const args = ['configure terminal', ...lines].flatMap((line) => ['-c', line]);
  return (await executor.runTimed(node, ['vtysh', ...args])).startedAtUs;
}

/** Returns why a director has no routes to withdraw or drain. */
export async function findRoutingObstacle(executor: LabExecutor, { node }: Fault, activeFaults: readonly Fault[]) {
  if (activeFaults.some((f) => f.kind === 'withdraw' && f.node === node)) return `${node} has withdrawn its VIPs`;
  const status = await executor.run(node, ['svc', 'status']);
  const daemons = getAnnouncingDomains(executor.lab, node).map(getRoutingDaemon);
  return daemons.some((daemon) => status.includes(`${daemon} running`))
    ? undefined
    : `no routing daemon is running on ${node}`;
}

function getNodeAnnouncements(lab: Lab, name: string): readonly VipAnnouncement[] {
  const node = getNode(lab, name);
  return getVipAnnouncements(lab, node, getDriver(node).announces);
}

/** Builds the FRR commands that announce a director's VIPs, or withdraw them if `prefix` is `no `. */
export function buildVipCommands(lab: Lab, node: string, prefix: string): string[] {
  return getNodeAnnouncements(lab, node).flatMap(({ parentBlocks, line }) => [...parentBlocks, `${prefix}${line}`]);
}

/** Builds the FRR commands that make a director's routes the least preferred, or restore their usual preference. */
export function buildPreferenceCommands(lab: Lab, node: string, level: 'last' | 'normal'): string[] {
  return getNodeAnnouncements(lab, node).flatMap((a) => (level === 'last' ? a.drainCommands : a.restoreCommands));
}
