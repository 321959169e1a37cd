import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { TimestampUs } from '../../nodes/faults/fault.ts';
import type { VipAnnouncement } from '../../nodes/frr/domain.ts';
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
