import { isAsMade } from '../model/customization.ts';
import type { LabNode } from '../model/node.ts';
import { CannotObserve } from '../plan/hand.ts';
import type { Bed } from './bed.ts';

/** The programs that print the rules of a firewall, for each family. */
const SAVERS = ['iptables-save', 'ip6tables-save'];

/**
 * Returns why a node has dropped packets, in words: by reverse path filtering (ip-sysctl, rp_filter), by the rules of a firewall
 * that the user has made, or because it takes the client's address for one of its own, as an address on lo has the prefix of a
 * whole network. The kernel counts from the node's start on.
 */
export async function droppedBy(bed: Bed, node: LabNode, client?: string): Promise<readonly string[]> {
  const forged = forgedCount(await read(bed, node, ['cat', '/proc/net/netstat']));
  // A node whose addresses the lab alone has set takes no other for its own.
  const free = !isAsMade(node, bed.lab.scenario);
  const way =
    free && client !== undefined && node.kind !== 'client' ? await read(bed, node, ['ip', 'route', 'get', client]) : '';
  const saved = free ? await Promise.all(SAVERS.map((saver) => read(bed, node, [saver, '-c']))) : [];
  return [
    ...(forged > 0
      ? [
          `${node.name} has dropped ${forged} packets that came in by another device than answers to them would leave by (rp_filter)`,
        ]
      : []),
    ...(way.startsWith('local ') ? [`${node.name} takes ${client} for an address of its own (ip route get)`] : []),
    ...saved
      .flatMap(droppingRules)
      .map(({ packets, rule }) => `the firewall of ${node.name} has dropped ${packets} packets: ${rule}`),
  ];
}

/** Returns the output of a command in a node; nothing if it fails, or if the node is gone. */
async function read(bed: Bed, node: LabNode, command: readonly string[]): Promise<string> {
  try {
    const { code, stdout } = await bed.tryRun(node.name, command);
    return code === 0 ? stdout : '';
  } catch (error) {
    if (error instanceof CannotObserve) return '';
    throw error;
  }
}

/** Returns how many packets reverse path filtering has dropped, from /proc/net/netstat: a line of names, a line of values. */
function forgedCount(netstat: string): number {
  const [names = [], values = []] = netstat
    .split('\n')
    .filter((line) => line.startsWith('TcpExt:'))
    .map((line) => line.split(' '));
  return Number(values[names.indexOf('IPReversePathFilter')] ?? 0);
}

/** A rule of a firewall that has dropped packets, or the policy of a chain. */
interface Dropping {
  readonly packets: number;
  readonly rule: string;
}

/** Returns the rules that have dropped or rejected packets, from the output of `iptables-save -c`. */
function droppingRules(saved: string): readonly Dropping[] {
  return saved.split('\n').flatMap((line) => {
    const [, chain, byPolicy] = /^:(\S+) DROP \[(\d+):/.exec(line) ?? [];
    const [, byRule, rule] = /^\[(\d+):\d+\] (-A .* -j (?:DROP|REJECT)\b.*)$/.exec(line) ?? [];
    const packets = Number(byPolicy ?? byRule ?? 0);
    return packets > 0 ? [{ packets, rule: rule ?? `-P ${chain} DROP` }] : [];
  });
}
