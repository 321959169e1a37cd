import type { Settings } from '../../core/model/change.ts';
import type { FirewallProgram } from '../program.ts';
import { readRulesets } from './read.ts';

/** A rule, or a policy that does not accept. */
const EFFECTIVE_LINE = /^-A |^:\w+ DROP|^\t\t(?!type .*policy accept)/;

function parseSettings(output: string): Settings {
  const lines = readRulesets(output).flatMap(({ text }) => text.replaceAll(/ \[\d+:\d+\]/g, '').split('\n'));
  const rules = lines.filter((line) => EFFECTIVE_LINE.test(line));
  return Object.fromEntries(rules.map((rule) => [`firewall rule "${rule.trim()}"`, '']));
}

export const netfilter: FirewallProgram = {
  name: 'firewall',
  title: 'the firewall',
  role: 'firewall',
  fileName: 'iptables-save or nft list ruleset',
  recognizes: (text) => readRulesets(text).length > 0,
  settings: { command: 'set +e; iptables-save; ip6tables-save; nft --stateless list ruleset', parse: parseSettings },
};
