// A script can compute a rule or a route for one service of a large cluster. Only the running node shows that.

import type { LabNode, RunningRule } from '../../core/model/node.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import type { Action } from './action.ts';

export const RUNNING_RULES_ACTION_NAME = 'read rules and routes';

const COMMANDS = [
  `${scriptCommand('has-netfilter')[0]} && rules=$(nft --stateless list ruleset); echo "$rules"`,
  '[ -z "$rules" ] && [ ! -e /proc/net/ip_tables_names ] || { iptables-save; ip6tables-save; }',
  'case "$rules" in *\'xt match "set"\'*) ipset save;; *) [ ! -e /proc/net/ip_tables_names ] || ipset save;; esac',
  // The local table has a route for each VIP.
  'ip -o route show table all | grep -v "proto kernel"; ip -4 rule; ip -6 rule',
  `for dev in $(tc qdisc | grep -vE '^qdisc (noqueue|netem|pfifo_fast) ' | cut -d' ' -f5); do
    for hook in root ingress egress; do tc -pretty filter show dev "$dev" $hook; done; done`,
];

/** What differs between the rules of any two services: IDs of next hops and filters, counters and remaining times. */
const INCIDENTAL_PARTS = /\b(nhid|handle|fh|order|pref|expires|packets|bytes|ref|index) [\da-fx:]+\w*|^\d+:\s+/g;

/** Joins the lines of each statement. nft(8) wraps a list after a comma, and tc(8) indents the matches of a filter. */
function listStatements(output: string): readonly string[] {
  const joined = output
    .replaceAll(/,\n\s*/g, ', ')
    .replaceAll(/^filter .*(\n\s.*)*/gm, (filter) => filter.replaceAll('\n', ' '));
  return joined.split('\n').map((line) => line.trim());
}

/** Returns one line for each rule, route or member of a set. Those of nftables begin with the name of their chain or set. */
export function parseRunningRules(output: string): readonly string[] {
  let block = '';
  return listStatements(output).flatMap((statement) => {
    const header = /^((?:chain|set|map) \S+) \{$/.exec(statement)?.[1];
    if (header !== undefined || statement === '}') block = header === undefined ? '' : `${header}: `;
    if (header !== undefined || statement.startsWith('#') || !/\d/.test(statement)) return [];
    const elements = /^elements = \{ (.*) \}$/.exec(statement)?.[1]?.split(', ') ?? [statement];
    return elements.map((text) => block + text.replace(INCIDENTAL_PARTS, '').replaceAll(/\s+/g, ' ').trim());
  });
}

export function createRunningRulesAction(nodes: readonly LabNode[]): Action<readonly RunningRule[]> {
  // In a guest kernel, these processes would otherwise delay keepalived's adverts.
  const command = ['nice', ...shellCommand('for part; do eval "$part" || true; done', ...COMMANDS)];
  return {
    name: RUNNING_RULES_ACTION_NAME,
    async run(testbed) {
      const readRules = async ({ name }: LabNode) =>
        parseRunningRules(await testbed.run(name, command)).map((text) => ({ node: name, text }));
      return (await Promise.all(nodes.map(readRules))).flat();
    },
  };
}
