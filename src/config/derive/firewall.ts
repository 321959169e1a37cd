// The user's firewall rules. A node loads them before its programs start.

import { posix, resolve } from 'node:path';
import { extendNode, SAFE_PATH } from '../../cluster/stand-ins.ts';
import type { InventedPart } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findSubnetLink,
  getDirectors,
  getLinks,
  getNode,
  getNodeAddresses,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { FIREWALL_FOLDER, type FileFinding } from '../../core/model/user-files.ts';
import { modes } from '../../core/modes/index.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { createFile } from '../../nodes/base/node-config.ts';
import { type ConfigFolder, type LocalFile, toUserFile } from '../../programs/common/config-folder.ts';
import { hasWildcard } from '../../programs/common/files.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import { selectFiles } from '../../programs/common/syntax.ts';
import { type InputFilter, readForwardFilter, readInputFilter } from '../../programs/netfilter/input-filter.ts';
import {
  buildLoadCommand,
  buildTolerantLoadCommand,
  listPortNameCommands,
  SCRIPT_RUNNER,
  SCRIPT_RUNNER_PATH,
} from '../../programs/netfilter/load.ts';
import {
  detectFirewallFormat,
  listIncludes,
  listRuleHints,
  listSourcedFiles,
  type RuleHint,
} from '../../programs/netfilter/read.ts';
import { hasGuesses } from '../guesses.ts';
import type { Host } from '../hosts/host.ts';
import { type DeriveContext, isGuessedLink } from './context.ts';

/**
 * Finds the files that nft includes or a script sources, by their paths in the node. nft would not complain of a wildcard
 * without matches. A script may create a named file or do without it, and fails otherwise.
 */
function findIncludes(text: string, folder: ConfigFolder, host: Host | undefined) {
  const hostFiles = Object.fromEntries((host?.folder.files ?? []).map((file) => [file.target, file]));
  const included = new Map<string, LocalFile>();
  const missing: string[] = [];
  const isScript = detectFirewallFormat(text)?.endsWith('script') === true;
  const patterns = new Map<string, { readonly isRequired: boolean }>();
  const addPatterns = (content: string) => {
    const sourced = isScript ? listSourcedFiles(content) : [];
    for (const path of sourced) if (!patterns.has(path)) patterns.set(path, { isRequired: false });
    for (const pattern of listIncludes(content))
      patterns.set(pattern, { isRequired: !isScript || hasWildcard(pattern) });
  };
  addPatterns(text);
  // Iterating over a map also visits what is added meanwhile.
  for (const [pattern, { isRequired }] of patterns) {
    const mirrored = pattern.startsWith('/') ? selectFiles(hostFiles, pattern) : [];
    const matches = mirrored.length > 0 ? mirrored : [...folder.findIncludes(pattern)];
    if (matches.length === 0 && isRequired) missing.push(pattern);
    for (const [name, file] of matches) {
      const path = posix.resolve(FIREWALL_FOLDER, name);
      if (SAFE_PATH.test(path)) included.set(path, file);
      else missing.push(name);
      addPatterns(file.bytes.toString());
    }
  }
  return { included, missing };
}

/** Lists a node's files of rules, apart from those that another one includes. */
function listMainFiles(node: string, { firewalls, accepted, openFolder, hosts }: DeriveContext) {
  if (accepted.includes('firewall')) return [];
  const files = (firewalls.get(node) ?? []).map(({ file, text }) => ({
    file,
    text,
    format: detectFirewallFormat(text),
    ...findIncludes(text, openFolder(file), hosts.get(node)),
  }));
  // A script may look for a file elsewhere and do without it, so a file of rules that it sources is also loaded by itself.
  const includedPaths = files
    .filter(({ format }) => !format?.endsWith('script'))
    .flatMap(({ included }) => [...included.values()].map(({ path }) => path));
  const mains = files.filter(({ file }) => !includedPaths.includes(resolve(file)));
  // Files that include each other are for nft to refuse.
  return mains.length > 0 ? mains : files;
}

/** nft(8): `iif` and `oif` take the index of an interface, so the rules load only if it exists. `iifname` needs none. */
const INDEXED_INTERFACES = /\b[io]if\s+(?:!=\s*)?(\{[^}]*\}|"[^"]*"|\S+)/g;
const INTERFACE_NAME = /^[a-z][\w.-]{0,14}$/i;

/** Lists the interfaces that a node's rules need and its other files do not name. */
function listMissingInterfaces(node: LabNode, context: DeriveContext): readonly string[] {
  if (context.hosts.has(node.name)) return [];
  const rules = listLoadedRules(node.name, context).map(({ text }) => text.replaceAll(/#.*/g, ''));
  const values = [...rules.join('\n').matchAll(INDEXED_INTERFACES)].flatMap(([, value = '']) =>
    value.split(/[{}",\s]+/),
  );
  const created = context.cluster.directors.find(({ name }) => name === node.name)?.config.ownDevices ?? [];
  const known = ['lo', ...created, ...getLinks(node).map(({ name }) => name)];
  return [...new Set(values)].filter((name) => INTERFACE_NAME.test(name) && !known.includes(name));
}

/** If such a name is misspelt, the real machine loads none of its rules, so the lab must not pass. */
export function findMissingInterfaces({ nodes }: Lab, context: DeriveContext): readonly FileFinding[] {
  const names = new Set(nodes.flatMap((node) => listMissingInterfaces(node, context)));
  return [...names].flatMap((name): FileFinding | [] => {
    const subject = `interface ${name}`;
    if (context.accepted.includes(subject)) return [];
    const advice = `correct the name, or add \`untested: ["${subject}"]\` to the lab file`;
    const actual = `only the firewall names it, and nft loads no rules on a machine that lacks it; ${advice}`;
    return { id: 'files.tested', subject, verdict: 'inconclusive', actual };
  });
}

/** Returns a node with an idle stand-in for each missing interface. */
function withRuleInterfaces(node: LabNode, context: DeriveContext): LabNode {
  const missing = listMissingInterfaces(node, context);
  if (missing.length === 0) return node;
  for (const name of missing) {
    const description = `the interface ${name} that the firewall names, by one without traffic`;
    context.notes.invent(undefined, { kind: 'device', name, description });
  }
  // Not every kernel has dummy devices.
  const preparation = missing.map(
    (name, i) => `ip link show ${name} > /dev/null 2>&1 || ip link add ${name} type veth peer name idle-peer${i}`,
  );
  return extendNode(node, { preparation });
}

export function withFirewall(node: LabNode, context: DeriveContext): LabNode {
  // Other rules refer to the sets.
  const files = listMainFiles(node.name, context).toSorted(
    (a, b) => Number(b.format === 'ipset') - Number(a.format === 'ipset'),
  );
  return files.reduce(
    (extended, { file, text, format, included, missing }, i): LabNode => {
      // nft would refuse the whole file, but it skips a wildcard without matches.
      const lacksNamedFile = missing.some((pattern) => !hasWildcard(pattern));
      if (format === undefined || lacksNamedFile) return extended;
      const path = `${FIREWALL_FOLDER}${i + 1}.rules`;
      const isScript = format.endsWith('script');
      const texts = [text, ...[...included.values()].map(({ bytes }) => bytes.toString())];
      const portNames = file.includes('/sysconfig/') ? listPortNameCommands(texts.join('\n')) : [];
      const load = context.hosts.has(node.name)
        ? buildTolerantLoadCommand(format, path, toDisplayPath(file), node)
        : buildLoadCommand(format, path);
      const extension = {
        files: {
          ...Object.fromEntries([...included].map(([place, one]) => [place, toUserFile(one)])),
          ...(isScript && { [SCRIPT_RUNNER_PATH]: createFile(SCRIPT_RUNNER) }),
          [path]: { ...createFile(text), path: toDisplayPath(file) },
        },
        packages: format === 'ipset' || (isScript && /\bipset\b/.test(text)) ? ['ipset'] : [],
        preparation: [...portNames, load],
      };
      return { ...extendNode(extended, extension), hasFirewall: true };
    },
    withRuleInterfaces(node, context),
  );
}

/** Lists the files that the rules of any node include, and the user has not given. */
export function listMissingRuleFiles(context: DeriveContext): readonly string[] {
  return [...context.firewalls.keys()]
    .flatMap((node) => listMainFiles(node, context))
    .flatMap(({ missing }) => missing);
}

export function findUnloadableRules(context: DeriveContext): readonly FileFinding[] {
  const files = [...context.firewalls.keys()].flatMap((node) => listMainFiles(node, context));
  return files.flatMap(({ file, format, missing }): FileFinding | [] => {
    if (format !== undefined && missing.length === 0) return [];
    const problem =
      format === undefined
        ? 'no program can load this file as it is; give the output of iptables-save, ip6tables-save or nft list ruleset, each in a file of its own'
        : `it includes ${missing.join(', ')}; give those files too`;
    const actual = `${toDisplayPath(file)}: ${problem}, or add \`untested: [firewall]\` to the lab file`;
    return { id: 'files.tested', subject: 'firewall', verdict: 'inconclusive', actual };
  });
}

/** Lists the files that a node loads, including those that they include. */
function listLoadedRules(node: string, context: DeriveContext) {
  return listMainFiles(node, context)
    .filter(({ format }) => format !== undefined)
    .flatMap(({ file, text, included }) => [
      { file, text },
      ...[...included.values()].map(({ path, bytes }) => ({ file: path, text: bytes.toString() })),
    ]);
}

function listFilterTexts(node: string, context: DeriveContext): readonly string[] {
  const texts = listLoadedRules(node, context).map(({ text }) => text);
  const bootCode = context.hosts.get(node)?.bootCode ?? '';
  return [...texts, /\b(ip6?tables|nft)\b/.test(bootCode) ? bootCode : ''];
}

/** Returns what a node's rules and boot scripts say about the packets that it accepts. */
export function getInputFilter(node: string, context: DeriveContext): InputFilter {
  return readInputFilter(listFilterTexts(node, context));
}

/** Returns a test for the packets that they let it forward. */
export function getForwardFilter(node: string, context: DeriveContext): ReturnType<typeof readForwardFilter> {
  return readForwardFilter(listFilterTexts(node, context));
}

/** Describes a rule that may treat the lab's packets otherwise than the real ones, because it tests something that the lab has guessed. */
export function findGuessesInRules(lab: Lab, context: DeriveContext): readonly InventedPart[] {
  const ports = [...listServices(lab), ...lab.services.flatMap((s) => s.realServers)].map(({ port }) => port);
  const isGuessed = ({ name, interfaces }: LabNode) =>
    interfaces.some(({ segment }) => isGuessedLink(context.source, name, segment));
  const isDerived = ({ name }: LabNode) => context.cluster.directors.some((d) => d.name === name && d.derived);
  // An import always names its source. In another lab file, the user has chosen the clients.
  const isImported = context.file.source !== undefined || hasGuesses(context.source);
  const covers = (source: string, address: string) => source === address || isInNetwork(address, source);
  const serverAddresses = lab.nodes.filter(({ kind }) => kind === 'realserver').flatMap(getNodeAddresses);
  const isServerNetwork = (source: string) =>
    serverAddresses.some((address) => covers(source, address)) &&
    !listServices(lab).some(({ vip }) => covers(source, vip));
  const explain = (rule: RuleHint, node: LabNode) => {
    const { action, sources, devices, protocol } = rule;
    const hasPort = rule.ports.some(([first, last]) => ports.some((port) => first <= port && port <= last));
    if (protocol === 'icmp' || (rule.ports[0] && !hasPort)) return undefined;
    // Such a rule translates the packets of one machine, and admits or drops none.
    const isOfOneHost =
      sources.length > 0 && sources.every((source) => !source.includes('/') || /\/(32|128)$/.test(source));
    if (isOfOneHost && /-j (MASQUERADE|SNAT)\b/.test(rule.text)) return undefined;
    const created = context.cluster.directors.find(({ name }) => name === node.name)?.config.ownDevices ?? [];
    const links = ['lo', ...created, ...getLinks(node).map(({ name }) => name)];
    const device = devices.find((name) => !links.some((link) => link.startsWith(name.replace(/[+*]$/, ''))));
    if (device && action === 'pass' && isGuessed(node)) return `${node.name} has no ${device}`;
    const peers = getDirectors(lab).filter((peer) => peer !== node && (isGuessed(peer) || isDerived(node)));
    const senders = protocol === 'vrrp' ? peers : lab.nodes.filter(({ kind }) => kind === 'client' && isImported);
    const isListed = (sender: LabNode) =>
      getNodeAddresses(sender).some((address) => sources.some((source) => covers(source, address)));
    // The clients are not on a network that only the real servers have.
    if (protocol !== 'vrrp' && sources.every(isServerNetwork)) return undefined;
    const isNegated = /! -(s|-source) |saddr != /.test(rule.text);
    const sender = senders.find((one) => sources[0] && (isListed(one) !== isNegated) === (action === 'drop'));
    return sender && `the address of ${sender.name} is the lab's choice`;
  };
  // Only a failover shows whether the directors can exchange their connections.
  const syncsConnections =
    lab.vrrp.some(({ syncDaemon }) => syncDaemon) || lab.nodes.some(({ packages }) => packages?.includes('conntrackd'));
  // Such a rule treats the packets in the same way before and after a failover.
  const isSharedRule = (node: LabNode, { text, protocol }: RuleHint, reason: string) =>
    node.kind === 'director' &&
    protocol !== 'vrrp' &&
    (reason.endsWith("the lab's choice") || !syncsConnections) &&
    getDirectors(lab).every(({ name }) => listLoadedRules(name, context).some((rules) => rules.text.includes(text)));
  const unloaded = findUnloadableRules(context);
  const toParts = (description: string) => [{ kind: 'setting', description, mayFail: 'cluster' }] as const;
  if (unloaded.length > 0) return toParts('the firewall rules that the lab has not loaded');
  const parts: InventedPart[] = [];
  let remaining = listServices(lab).map(({ name }) => name);
  for (const name of context.firewalls.keys())
    for (const rules of listLoadedRules(name, context))
      for (const rule of listRuleHints(rules.text)) {
        const node = getNode(lab, name);
        const reason = explain(rule, node);
        if (!reason) continue;
        const [part] = toParts(
          `lvslab's guess: ${reason}, and ${toDisplayPath(rules.file)} has the rule "${rule.text}"`,
        );
        const unaffectedServices = listUnaffectedServices(lab, node, rule);
        if (unaffectedServices.length === 0 && isSharedRule(node, rule, reason)) {
          if (!parts.some(({ sparesOutages }) => sparesOutages)) parts.push({ ...part, sparesOutages: true });
          continue;
        }
        if (unaffectedServices.length === 0) return [...parts, part];
        // One rule is enough to explain the failure of a service.
        if (
          parts.every(({ sparesOutages }) => sparesOutages) ||
          remaining.some((service) => !unaffectedServices.includes(service))
        )
          parts.push({ ...part, unaffectedServices });
        remaining = remaining.filter((service) => unaffectedServices.includes(service));
      }
  return parts;
}

/** Lists the services whose requests a director's rule cannot match, because they have another port or arrive on another link. */
function listUnaffectedServices(lab: Lab, node: LabNode, { text, protocol, ports }: RuleHint): readonly string[] {
  if (node.kind !== 'director' || protocol === 'vrrp' || !/\bINPUT\b/.test(text)) return [];
  const device = /(?<!!) -i (\S+)/.exec(text)?.[1];
  const ruleLink = getLinks(node).find(({ name }) => name === device);
  const hasOtherPort = (port: number) =>
    port !== 0 &&
    /(?<!!) --dports? /.test(text) &&
    ports.length > 0 &&
    ports.every(([first, last]) => port < first || last < port);
  const hasOtherLink = (vip: string) => {
    const link = findSubnetLink(node, vip);
    return ruleLink !== undefined && link !== undefined && link.name !== ruleLink.name;
  };
  // In the other modes, the responses come back through the director, perhaps on that link.
  return lab.services
    .filter(
      ({ vip, port, mode }) =>
        modes[mode].forwardingPath.replySender === 'real-server' && (hasOtherPort(port) || hasOtherLink(vip)),
    )
    .map(({ name }) => name);
}
