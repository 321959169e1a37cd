// A script can compute a rule or a route for one service of a large cluster. Only the running node shows that.

import type { LabNode, RunningRule } from '../../core/model/node.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import type { Action } from './action.ts';

export const RUNNING_RULES_ACTION_NAME = 'read rules and routes';

/** Fails if a tool cannot list what the kernel has. A kernel without nftables or iptables has no such rules. */
const SCRIPT = `rules=
if "$1"; then
  rules=$(nft --stateless list ruleset 2>&1) || { echo "$rules" | grep -q 'not supported'; rules=; }
fi
echo "$rules"
if [ -n "$rules" ] || [ -e /proc/net/ip_tables_names ]; then
  iptables-save
  ip6tables-save
  if command -v ipset > /dev/null; then ipset save; fi
fi
routes=$(ip -o route show table all)
# The local table has a route for each VIP.
echo "$routes" | sed '/proto kernel/d'
ip -4 rule
[ ! -e /proc/net/if_inet6 ] || ip -6 rule
qdiscs=$(tc qdisc)
for device in $(echo "$qdiscs" | sed -nE '/^qdisc (noqueue|netem|pfifo_fast) /d; s/.* dev ([^ ]+).*/\\1/p'); do
  for hook in root ingress egress; do tc -pretty filter show dev "$device" $hook; done
done`;

/** What differs between the rules of any two services: IDs of next hops and filters, counters and remaining times. */
const INCIDENTAL_PARTS = /\b(nhid|handle|order|pref|expires|packets|bytes|ref|index) \d\w*|\bfh [\da-f:]+|^\d+:\s+/g;

/** Joins the lines of each statement. nft(8) wraps a list after a comma, and tc(8) indents the matches of a filter. */
function listStatements(output: string): readonly string[] {
  const joined = output
    .replaceAll(/,\n\s*/g, ', ')
    .replaceAll(/^filter .*(\n\s.*)*/gm, (filter) => filter.replaceAll('\n', ' '));
  return joined.split('\n').map((line) => line.trim());
}

/** Returns one line for each rule, route or member of a set. Those of nftables begin with the name of their chain or set. */
function listRules(output: string): readonly string[] {
  let block = '';
  let isDynamic = false;
  return listStatements(output).flatMap((statement) => {
    const header = /^((?:chain|set|map) \S+) \{$/.exec(statement)?.[1];
    if (header !== undefined || statement === '}') {
      block = header === undefined ? '' : `${header}: `;
      isDynamic = false;
      return [];
    }
    // The traffic itself fills such a set.
    isDynamic ||= /^flags .*\bdynamic\b/.test(statement);
    if (isDynamic || statement === '' || statement.startsWith('#')) return [];
    const elements = /^elements = \{ (.*) \}$/.exec(statement)?.[1]?.split(', ') ?? [statement];
    return elements.map((text) => block + text.replace(INCIDENTAL_PARTS, '').replaceAll(/\s+/g, ' ').trim());
  });
}

/** Returns the rules in the output of `SCRIPT`. */
export function parseRunningRules(node: string, output: string): readonly RunningRule[] {
  const rules = listRules(output);
  const toKind = (text: string) => text.replaceAll(/\b(0x)?[\da-f.:]*\d[\da-f.:]*\b/g, '0');
  const rulesByKind = Map.groupBy(rules, toKind);
  const sectionsByChain = new Map<string, number>();
  return rules.map((text) => {
    const chain = /^(-A|chain) \S+/.exec(text)?.[0];
    if (chain === undefined) return { node, text, section: 0 };
    const section = sectionsByChain.get(chain) ?? 0;
    if (rulesByKind.get(toKind(text))?.length === 1) sectionsByChain.set(chain, section + 1);
    return { node, text, section };
  });
}

export function createRunningRulesAction(nodes: readonly LabNode[]): Action<readonly RunningRule[]> {
  // In a guest kernel, these processes would otherwise delay keepalived's adverts.
  const command = ['nice', ...shellCommand(SCRIPT, ...scriptCommand('has-netfilter'))];
  return {
    name: RUNNING_RULES_ACTION_NAME,
    async run(testbed) {
      const readRules = async ({ name }: LabNode) => parseRunningRules(name, await testbed.run(name, command));
      return (await Promise.all(nodes.map(readRules))).flat();
    },
  };
}
