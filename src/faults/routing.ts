import { driverOf } from '../drivers/index.ts';
import type { Lab } from '../model/lab.ts';
import { nodeOf } from '../model/lookup.ts';
import type { VipAnnouncement } from '../nodes/domain.ts';
import { announcements } from '../nodes/frr-conf.ts';
import type { LabExecutor } from '../plan/hand.ts';
import type { TimestampUs } from './fault.ts';

/** Applies configuration commands to a node's FRR with vtysh(1). */
export async function configure(hand: LabExecutor, node: string, lines: readonly string[]): Promise<TimestampUs> {
  const words = ['configure terminal', ...lines].flatMap((line) => ['-c', line]);
  return (await hand.timed(node, ['vtysh', ...words])).at;
}

function announcedAt(lab: Lab, name: string): readonly VipAnnouncement[] {
  const node = nodeOf(lab, name);
  return announcements(lab, node, driverOf(node).announces);
}

/** Builds the FRR commands that announce a director's VIPs, or withdraw them if `prefix` is `no `. */
export function vips(lab: Lab, node: string, before: string): string[] {
  return announcedAt(lab, node).flatMap(({ within, line }) => [...within, `${before}${line}`]);
}

/** Builds the FRR commands that make a director's routes the least preferred, or restore their usual preference. */
export function preference(lab: Lab, node: string, whether: 'last' | 'usual'): string[] {
  return announcedAt(lab, node).flatMap((a) => a[whether]);
}
