import { isAsMade } from '../model/customization.ts';
import type { LabNode } from '../model/node.ts';
import { ObservationError } from '../plan/hand.ts';
import type { Testbed } from './bed.ts';

const SAVERS = ['iptables-save', 'ip6tables-save'];

/**
 * Describes why a node has dropped packets since it started: reverse path filtering (rp_filter in ip-sysctl), custom
 * firewall rules, or a network prefix on lo that makes the client's address local.
 */
export async function droppedBy(bed: Testbed, node: LabNode, client?: string): Promise<readonly string[]> {
  const forged = forgedCount(await read(bed, node, ['cat', '/proc/net/netstat']));
  // Only a customized node can have unexpected local addresses.
  const free = !isAsMade(node, bed.lab.scenario);
  const way =
    free && client !== undefined && node.kind !== 'client' ? await read(bed, node, ['ip', 'route', 'get', client]) : '';
  const saved = free ? await Promise.all(SAVERS.map((saver) => read(bed, node, [saver, '-c']))) : [];
  return [
    ...(forged > 0
      ? [
          `${node.name} dropped ${forged} packets that arrived on a different interface than the route back to their source (rp_filter)`,
        ]
      : []),
    ...(way.startsWith('local ') ? [`${node.name} treats ${client} as a local address (ip route get)`] : []),
    ...saved
      .flatMap(droppingRules)
      .map(({ packets, rule }) => `the firewall on ${node.name} dropped ${packets} packets: ${rule}`),
  ];
}

/** Returns a command's output, or an empty string if it fails or the node is not running. */
async function read(bed: Testbed, node: LabNode, command: readonly string[]): Promise<string> {
  try {
    const { code, stdout } = await bed.tryRun(node.name, command);
    return code === 0 ? stdout : '';
  } catch (error) {
    if (error instanceof ObservationError) return '';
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

/** A firewall rule or chain policy that has dropped packets. */
interface DropCounter {
  readonly packets: number;
  readonly rule: string;
}

/** Returns the rules that have dropped or rejected packets, from the output of `iptables-save -c`. */
function droppingRules(saved: string): readonly DropCounter[] {
  return saved.split('\n').flatMap((line) => {
    const [, chain, byPolicy] = /^:(\S+) DROP \[(\d+):/.exec(line) ?? [];
    const [, byRule, rule] = /^\[(\d+):\d+\] (-A .* -j (?:DROP|REJECT)\b.*)$/.exec(line) ?? [];
    const packets = Number(byPolicy ?? byRule ?? 0);
    return packets > 0 ? [{ packets, rule: rule ?? `-P ${chain} DROP` }] : [];
  });
}
