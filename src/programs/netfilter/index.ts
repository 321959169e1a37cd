import type { FirewallProgram } from '../program.ts';
import { readRulesets } from './read.ts';

export const netfilter: FirewallProgram = {
  name: 'firewall',
  title: 'the firewall',
  role: 'firewall',
  fileName: 'iptables-save or nft list ruleset',
  recognizes: (text) => readRulesets(text).length > 0,
};
