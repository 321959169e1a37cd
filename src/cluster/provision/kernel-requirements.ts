import { OPTIONAL_KERNEL_FEATURES, type OptionalKernelFeature } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { selectServicesOfServer } from '../../core/model/lookup.ts';
import type { LabNode, UserFile } from '../../core/model/node.ts';
import { tunesForLoad } from '../../core/model/sysctl-tuning.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { matchAll } from '../../programs/common/statements.ts';
import { listOwnStatements } from '../../programs/keepalived/syntax.ts';
import { needsModules } from './files.ts';

/** A kernel feature that a node needs in addition to its modules, and the reason. */
export interface KernelRequirement {
  readonly need: OptionalKernelFeature;
  readonly reason: string;
}

const NETFILTER_COMMAND = /^[ \t]*(?:sudo[ \t]+)?(?:\/\S*\/)?(ip6?tables(?:-[a-z-]+)?|nft)\s/m;

/**
 * keepalived.conf(5) keywords that have no effect without a kernel feature: netfilter to drop or mark packets,
 * process events to track processes, or the right to enter a network namespace.
 */
const KEEPALIVED_KEYWORDS: Readonly<Partial<Record<OptionalKernelFeature, RegExp>>> = {
  netfilter: /^(vrrp_strict|no_accept|nftables_ipvs|strict_mode (?:on|yes|true))\b/,
  processes: /^(vrrp_track_process)\b/,
  namespaces: /^(net_namespace)\b/,
};

const ARPTABLES_COMMAND = /^\s*(?:sudo\s+)?(?:\/\S*\/)?arptables\b/;
const DUMMY_COMMAND = /^[^#]*\btype\s+dummy\b/;

/**
 * The network sysctls that only the first network namespace can set (Linux 6.12). Elsewhere they are missing or read-only,
 * and a script may ignore that error.
 */
const GLOBAL_SYSCTLS = [
  'core.(?!somaxconn|txrehash|xfrm_)\\w+',
  'ipv[46].neigh.default.\\w+',
  'ipv4.(?:tcp_mem|udp_mem|tcp_max_orphans|inet_peer_\\w+|route.(?:error|gc|redirect)_\\w+)',
  '(?:netfilter.)?nf_conntrack_(?:max|buckets|expect_max)',
];
/** As sysctl(8) or /proc/sys names one of them. */
const GLOBAL_SYSCTL = new RegExp(`\\bnet.(?:${GLOBAL_SYSCTLS.join('|')})\\b`.replaceAll('.', '[./]'));
const SYSCTL_FILE = /\/sysctl\.(conf$|d\/)/;
const COMMENT_LINES = /^[ \t]*[#;].*/gm;

/** Returns whether a node needs modules or features that not every kernel has. */
export function hasKernelRequirements(lab: Lab, node: LabNode): boolean {
  return needsModules(lab, node) || getKernelRequirements(lab, node).length > 0;
}

/**
 * Collects a node's kernel requirements from its services, its `needs` list, its keepalived configuration and its setup
 * script.
 */
export function getKernelRequirements(lab: Lab, node: LabNode): readonly KernelRequirement[] {
  const requirements: KernelRequirement[] = [];
  const add = (need: OptionalKernelFeature, reason: string) => requirements.push({ need, reason });
  // An SCTP service requires SCTP on its clients, directors and real servers.
  const handlesAll = node.kind === 'client' || node.kind === 'director';
  const services = handlesAll ? lab.services : selectServicesOfServer(lab.services, node);
  for (const { name, protocol } of services) if (protocol === 'sctp') add('sctp', `service ${name} uses SCTP`);
  if (node.serve.some(({ protocol }) => protocol === 'sctp')) add('sctp', 'it serves a port over SCTP');
  const twosService = lab.services.find((s) => s.scheduler === 'twos');
  if (twosService && node.kind === 'director') add('twos', `service ${twosService.name} uses it`);
  if (node.hasFirewall) add('netfilter', 'it loads firewall rules');
  if (hasTranslatedLocalServer(lab, node)) add('netfilter', 'only nftables can close the port of its own real server');
  if (node.isBlank) add('netfilter', 'it is a blank node');
  for (const need of node.needs) add(need, 'the lab file requires it');
  for (const need of OPTIONAL_KERNEL_FEATURES) {
    const pattern = KEEPALIVED_KEYWORDS[need];
    const [keyword] = pattern ? matchAll(listOwnStatements(node), pattern) : [];
    if (keyword) add(need, `${node.keepalived?.path ?? 'its keepalived.conf'} uses ${keyword}`);
  }
  const commands = getSetupCommands(node);
  if (commands.some((line) => DUMMY_COMMAND.test(line))) add('dummy', `${node.setup?.path} creates a dummy device`);
  const globalSysctl = findGlobalSysctl(node);
  if (globalSysctl) add('global-sysctls', `it sets ${globalSysctl}`);
  // A node that needs nothing else runs on the host kernel, and its scripts have to cope with that kernel's features.
  if (requirements.length > 0 || needsModules(lab, node))
    for (const script of listScripts(node)) {
      const command = NETFILTER_COMMAND.exec(readFileText(script))?.[1];
      if (command) add('netfilter', `${script.path} calls ${command}`);
    }
  if (commands.some((line) => ARPTABLES_COMMAND.test(line))) add('arptables', `${node.setup?.path} calls it`);
  return uniqueBy(requirements, ({ need }) => need);
}

/** A filter of traffic control would see only the port of the service. */
function hasTranslatedLocalServer({ services }: Lab, { name, kind }: LabNode): boolean {
  if (kind !== 'director') return false;
  return services.some(({ port, realServers }) =>
    realServers.some((server) => server.node === name && server.port !== port),
  );
}

function findGlobalSysctl(node: LabNode): string | undefined {
  const { sysctls, setup, restore, keepalived, files, programs = [], isBlank } = node;
  // Nearly every machine has such lines, and systemd goes on if it cannot apply one.
  const readSettings = ([path, file]: [string, UserFile]) => {
    const lines = readFileText(file).split('\n');
    return lines.filter((line) => !(isBlank && SYSCTL_FILE.test(path) && tunesForLoad(line.trim()))).join('\n');
  };
  const scripts = [setup, restore, keepalived].map((file) => readFileText(file));
  const texts = [...scripts, ...Object.entries(files).map(readSettings)].map((text) => text.replace(COMMENT_LINES, ''));
  const commands = programs.map(({ command }) => command);
  return GLOBAL_SYSCTL.exec([...Object.keys(sysctls), ...texts, ...commands].join('\n'))?.[0];
}

/** Returns the kernel features that a node needs. */
export function listKernelFeatures(lab: Lab, node: LabNode): readonly OptionalKernelFeature[] {
  return getKernelRequirements(lab, node).map(({ need }) => need);
}

/** Errors from ip, tc and nft about a missing kernel feature. */
const UNSUPPORTED_ERROR = /Unknown device type|Operation not supported|Protocol not supported/;

/** Suggests another kernel if a node's log reports a missing kernel feature. */
export function getMissingFeatureHint(log: string, { isGuest }: { readonly isGuest: boolean }): string | undefined {
  const [error] = UNSUPPORTED_ERROR.exec(log) ?? [];
  if (error === undefined) return undefined;
  const umlHint = isGuest ? '' : '`kernel: uml` for a guest kernel, or ';
  return `"${error}": the node's kernel is missing a feature that its script needs. Set ${umlHint}\`kernel: qemu\` for a kernel with all of Debian's modules`;
}

/** Returns the lines of a node's setup script, with continuation lines joined. */
function getSetupCommands({ setup }: LabNode): readonly string[] {
  return readFileText(setup).replaceAll('\\\n', ' ').split('\n');
}

/** Returns a node's setup script and those of its files that can be executed. */
function listScripts({ setup, files }: LabNode): readonly UserFile[] {
  return [...(setup ? [setup] : []), ...Object.values(files).filter(({ mode }) => mode & 0o111)];
}
