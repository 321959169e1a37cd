import { isUnmodifiedNode } from '../../core/model/customization.ts';
import type { LabNode } from '../../core/model/node.ts';
import { ObservationError } from '../../deploy/executor.ts';
import type { Testbed } from './testbed.ts';

const FIREWALL_SAVE_COMMANDS = ['iptables-save', 'ip6tables-save'];

/**
 * Describes why a node has dropped packets since it started: reverse path filtering (rp_filter in ip-sysctl), custom
 * firewall rules, or a network prefix on lo that makes the client's address local.
 */
export async function diagnosePacketDrops(
  testbed: Testbed,
  node: LabNode,
  client?: string,
): Promise<readonly string[]> {
  const rpFilterDrops = parseRpFilterDrops(await readOutput(testbed, node, ['cat', '/proc/net/netstat']));
  // Only a customized node can have unexpected local addresses.
  const isCustomized = !isUnmodifiedNode(node, testbed.lab.scenario);
  const route =
    isCustomized && client !== undefined && node.kind !== 'client'
      ? await readOutput(testbed, node, ['ip', 'route', 'get', client])
      : '';
  const rulesets = isCustomized
    ? await Promise.all(FIREWALL_SAVE_COMMANDS.map((program) => readOutput(testbed, node, [program, '-c'])))
    : [];
  return [
    ...(rpFilterDrops > 0
      ? [
          `${node.name} dropped ${rpFilterDrops} packets that arrived on a different interface than the route back to their source (rp_filter)`,
        ]
      : []),
    ...(route.startsWith('local ') ? [`${node.name} treats ${client} as a local address (ip route get)`] : []),
    ...rulesets
      .flatMap(parseDropCounters)
      .map(({ packets, rule }) => `the firewall on ${node.name} dropped ${packets} packets: ${rule}`),
  ];
}

/** Returns a command's output, or an empty string if it fails or the node is not running. */
async function readOutput(testbed: Testbed, node: LabNode, command: readonly string[]): Promise<string> {
  try {
    const { code, stdout } = await testbed.tryRun(node.name, command);
    return code === 0 ? stdout : '';
  } catch (error) {
    if (error instanceof ObservationError) return '';
    throw error;
  }
}

/** Returns how many packets reverse path filtering has dropped, from /proc/net/netstat: a line of names, a line of values. */
function parseRpFilterDrops(netstat: string): number {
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
function parseDropCounters(ruleset: string): readonly DropCounter[] {
  return ruleset.split('\n').flatMap((line) => {
    const [, chain, byPolicy] = /^:(\S+) DROP \[(\d+):/.exec(line) ?? [];
    const [, byRule, rule] = /^\[(\d+):\d+\] (-A .* -j (?:DROP|REJECT)\b.*)$/.exec(line) ?? [];
    const packets = Number(byPolicy ?? byRule ?? 0);
    return packets > 0 ? [{ packets, rule: rule ?? `-P ${chain} DROP` }] : [];
  });
}
