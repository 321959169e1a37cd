// The user's firewall rules. A node loads them before its programs start.

import { extendNode } from '../../cluster/stand-ins.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getLinks, getNode, getNodeAddresses, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type Confounder, FIREWALL_FOLDER, type FileFinding } from '../../core/model/user-files.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { createFile } from '../../nodes/base/node-config.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import { changesTraffic, IPSET_COMMAND, listRuleHints, type RuleHint } from '../../programs/netfilter/read.ts';
import { type DeriveContext, type Firewall, isGuessedLink } from './context.ts';

/** Lists the rulesets that a node loads. Those that only accept packets would needlessly rule out virtual time. */
function listLoadedRules(node: string, { firewalls, accepted }: DeriveContext): readonly Firewall[] {
  const own = (firewalls.get(node) ?? []).filter(({ command }) => command && !accepted.includes('firewall'));
  return own.some(changesTraffic) ? own : [];
}

export function withFirewall(node: LabNode, context: DeriveContext): LabNode {
  const rules = listLoadedRules(node.name, context).map((one, i) => ({
    ...one,
    path: `${FIREWALL_FOLDER}${i + 1}.rules`,
  }));
  if (!rules[0]) return node;
  // Other rules refer to the sets.
  const ordered = rules.toSorted((a, b) => Number(b.command === IPSET_COMMAND) - Number(a.command === IPSET_COMMAND));
  const hint =
    'the lab cannot load these firewall rules; to test without them, add \\`untested: [firewall]\\` to the lab file';
  const extension = {
    files: Object.fromEntries(
      rules.map(({ path, text, file }) => [path, { ...createFile(text), path: toDisplayPath(file) }]),
    ),
    packages: ordered[0]?.command === IPSET_COMMAND ? ['ipset'] : [],
    preparation: ordered.map(({ command, path }) => `${command} < ${path} || { echo "${hint}"; exit 1; }`),
  };
  return { ...extendNode(node, extension), hasFirewall: true };
}

export function findUnloadableRules({ firewalls, accepted }: DeriveContext): readonly FileFinding[] {
  return [...firewalls.values()].flat().flatMap((rules): FileFinding | [] => {
    if (rules.command || !changesTraffic(rules) || accepted.includes('firewall')) return [];
    const actual = `${toDisplayPath(rules.file)}: no program can load the rules in this form; give the output of iptables-save, or add \`untested: [firewall]\` to the lab file`;
    return { id: 'files.tested', subject: 'firewall', verdict: 'inconclusive', actual };
  });
}

/** Describes a rule that may treat the lab's packets otherwise than the real ones, because it tests something that the lab has guessed. */
export function findFirewallConfounders(lab: Lab, context: DeriveContext): readonly Confounder[] {
  const ports = [...listServices(lab), ...lab.services.flatMap((s) => s.realServers)].map(({ port }) => port);
  const isGuessed = ({ name, interfaces }: LabNode) =>
    interfaces.some(({ segment }) => isGuessedLink(context.source, name, segment));
  const isDerived = ({ name }: LabNode) => context.cluster.directors.some((d) => d.name === name && d.derived);
  // An import always names its source. In another lab file, the user has chosen the clients.
  const isImported = context.source.lines.some((line) => /^source:|# guess:/.test(line));
  const explain = (rule: RuleHint, node: LabNode) => {
    const { action, sources, devices, protocol } = rule;
    const hasPort = rule.ports.some(([first, last]) => ports.some((port) => first <= port && port <= last));
    if (protocol === 'icmp' || (rule.ports[0] && !hasPort)) return undefined;
    const links = ['lo', ...getLinks(node).map(({ name }) => name)];
    const device = devices.find((name) => !links.some((link) => link.startsWith(name.replace(/[+*]$/, ''))));
    if (device && action === 'pass' && isGuessed(node)) return `${node.name} has no ${device}`;
    const peers = getDirectors(lab).filter((peer) => peer !== node && (isGuessed(peer) || isDerived(node)));
    const senders = protocol === 'vrrp' ? peers : lab.nodes.filter(({ kind }) => kind === 'client' && isImported);
    const isListed = (sender: LabNode) =>
      getNodeAddresses(sender).some((address) => sources.some((one) => one === address || isInNetwork(address, one)));
    const isNegated = /! -(s|-source) |saddr != /.test(rule.text);
    const sender = senders.find((one) => sources[0] && (isListed(one) !== isNegated) === (action === 'drop'));
    return sender && `the address of ${sender.name} is the lab's choice`;
  };
  for (const name of context.firewalls.keys())
    for (const rules of listLoadedRules(name, context))
      for (const rule of listRuleHints(rules)) {
        const reason = explain(rule, getNode(lab, name));
        if (reason)
          return [{ text: `lvslab's guess: ${reason}, and ${toDisplayPath(rules.file)} has the rule "${rule.text}"` }];
      }
  return [];
}
