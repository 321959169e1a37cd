import type { Lab } from '../model/lab.ts';
import type { LabNode } from '../model/node.ts';
import { NEEDS, type OptionalKernelFeature } from '../model/words.ts';
import { needsModules } from './files.ts';

/** A kernel feature that a node needs in addition to its modules, and the reason. */
export interface KernelRequirement {
  readonly need: OptionalKernelFeature;
  readonly why: string;
}

/** Matches a netfilter command that must succeed. Commands guarded by `||`, `&&` or `if` are optional. */
const NETFILTER = /^\s*(?:sudo\s+)?(?:\/\S*\/)?(ip6?tables(?:-[a-z-]+)?|nft)\s(?!.*(?:\|\||&&))/;

/** Returns whether a node needs modules or features that not every kernel has. */
export function needsKernel(lab: Lab, node: LabNode): boolean {
  return needsModules(lab, node) || kernelNeeds(lab, node).length > 0;
}

/**
 * Collects a node's kernel requirements from its services, its `needs` list, its keepalived configuration and its setup
 * script.
 */
export function kernelNeeds(lab: Lab, node: LabNode): readonly KernelRequirement[] {
  const all: readonly KernelRequirement[] = [
    ...byService(lab, node),
    ...node.needs.map((need) => ({ need, why: 'the lab file requires it' })),
    ...byKeepalived(node),
    // A node without modules runs on the host kernel, and its script has to cope with that kernel's features.
    ...(needsModules(lab, node) ? byScript(node) : []),
  ];
  return all.filter((n, i) => all.findIndex((other) => other.need === n.need) === i);
}

/** Errors from ip, tc and nft about a missing kernel feature. */
const LACKING = /Unknown device type|Operation not supported|Protocol not supported/;

/** Suggests another kernel if a node's log reports a missing kernel feature. */
export function lackingHint(words: string, { own }: { readonly own: boolean }): string | undefined {
  const [said] = LACKING.exec(words) ?? [];
  if (said === undefined) return undefined;
  const other = own ? '' : '`kernel: uml` for a guest kernel, or ';
  return `"${said}": the node's kernel is missing a feature that its script needs. Set ${other}\`kernel: qemu\` for a kernel with all of Debian's modules`;
}

/** An SCTP service requires SCTP on its clients, directors and real servers. */
function byService(lab: Lab, node: LabNode): readonly KernelRequirement[] {
  const over = lab.services.find((s) => s.protocol === 'sctp');
  const speaks = node.kind === 'client' || node.kind === 'director' || over?.reals.some((r) => r.node === node.name);
  const serves = node.serve.some(({ protocol }) => protocol === 'sctp');
  if (over && speaks) return [{ need: 'sctp', why: `service ${over.name} uses SCTP` }];
  return serves ? [{ need: 'sctp', why: 'it serves a port over SCTP' }] : [];
}

/**
 * keepalived.conf(5) keywords that have no effect without a kernel feature: netfilter to drop packets to the VIPs, or
 * process events to track processes.
 */
const OF_KEEPALIVED: Readonly<Partial<Record<OptionalKernelFeature, RegExp>>> = {
  netfilter: /^[ \t]*(vrrp_strict|no_accept|strict_mode[ \t]+(?:on|yes|true))\b/m,
  processes: /^[ \t]*(vrrp_track_process)\b/m,
};

/** Returns the requirements of a custom keepalived configuration. */
function byKeepalived({ keepalived, files }: LabNode): readonly KernelRequirement[] {
  if (!keepalived) return [];
  const parts = Object.entries(files).flatMap(([path, file]) => (path.startsWith('/etc/keepalived/') ? [file] : []));
  const texts = [keepalived, ...parts].map(({ base64 }) => Buffer.from(base64, 'base64').toString('utf8'));
  return NEEDS.flatMap((need) => {
    const [word] = texts.flatMap((text) => OF_KEEPALIVED[need]?.exec(text)?.[1] ?? []);
    return word === undefined ? [] : [{ need, why: `${keepalived.path} uses ${word}` }];
  });
}

function byScript(node: LabNode): readonly KernelRequirement[] {
  const [command] = commandsOf(node).flatMap((line) => NETFILTER.exec(line)?.[1] ?? []);
  return command === undefined ? [] : [{ need: 'netfilter', why: `${node.setup?.path} calls ${command}` }];
}

/** Returns the lines of a node's setup script, with continuation lines joined. */
function commandsOf({ setup }: LabNode): readonly string[] {
  return setup ? Buffer.from(setup.base64, 'base64').toString('utf8').replaceAll('\\\n', ' ').split('\n') : [];
}

/** The parts of an iptables source NAT rule, in order. */
const HIDES = [/\bip6?tables\b/, /\bPOSTROUTING\b/, /-j\s+(?:MASQUERADE|SNAT)\b/];
/** The VIP to which a rule is limited. */
const FOR_VIP = /--vaddr\s+([0-9a-fA-F.:]+)/;

/** Returns whether a director's setup script applies source NAT to the clients of a VIP. */
export function hidesClients(director: LabNode, vip: string): boolean {
  return commandsOf(director).some((line) => hides(line) && (FOR_VIP.exec(line)?.[1] ?? vip) === vip);
}

/** Matches the patterns one at a time, because a single regular expression would take cubic time. */
function hides(line: string): boolean {
  let [rest = ''] = line.split('#', 1);
  return HIDES.every((part) => {
    const found = part.exec(rest);
    rest = rest.slice((found?.index ?? 0) + (found?.[0].length ?? 0));
    return found !== null;
  });
}
