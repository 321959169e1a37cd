// A script of DPVS commands is written for its own machine. The lab has started DPVS already, and has its tools elsewhere.

import { posix } from 'node:path';
import { formatKniName } from '../../core/model/dpvs.ts';
import { parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { NODE_SCRIPTS_FOLDER, stripShellComments } from '../../core/util/shell.ts';
import type { ImportNotes } from '../common/notes.ts';
import { type ConfiguredAddress, readOption } from '../common/statements.ts';
import type { TunnelConfig } from '../keepalived/config-model.ts';

const LAUNCHERS = /^((sudo|nohup|setsid)\s+)+/;
const STARTS_DPVS = /^(\S*\/)?dpvs(\s|&|$)/;
const BINDS_NIC = /^(python3?\s+)?(\S*\/)?(dpdk[-_](devbind|nic_bind)(\.py)?|driverctl)\s/;
/** The steps of DPVS's quick start that prepare huge pages and drivers. */
const PREPARES_MACHINE =
  /^(\S*\/)?((modprobe|insmod|rmmod)\s.*(uio|vfio|rte_kni)|(mount|echo|sysctl|dpdk-hugepages\S*)\s.*(hugetlbfs|nr_hugepages)|dpdk-hugepages)/;
const DISABLES_LINK = /^(\S*\/)?(ifconfig|ip link set)\s.*\sdown$/;

/** Returns a script without the lines that start DPVS or prepare its hardware, each of which gets a note. Line numbers stay. */
export function skipMachineSetup(script: string, file: string, notes: ImportNotes): string {
  const lines = script.split('\n');
  const commands = lines.map((line) => stripShellComments(line).trim().replace(LAUNCHERS, ''));
  const bindsNic = commands.some((command) => BINDS_NIC.test(command));
  const isSetup = (command: string, i: number) =>
    [STARTS_DPVS, BINDS_NIC, PREPARES_MACHINE].some((pattern) => pattern.test(command)) ||
    (bindsNic && DISABLES_LINK.test(command)) ||
    (/^sleep\s/.test(command) && STARTS_DPVS.test(commands.slice(0, i).findLast(Boolean) ?? ''));
  const skip = (line: string, i: number) => {
    const command = commands[i] ?? '';
    // Other commands on the same line must run.
    if (!isSetup(command, i) || /;|&&|\|\||\\$/.test(command) || commands[i - 1]?.endsWith('\\')) return line;
    notes.invent(
      { file, line: i + 1 },
      { kind: 'program', name: 'dpvs', description: `\`${command}\`, by the lab's own start of DPVS` },
    );
    return ':';
  };
  return lines.map(skip).join('\n');
}

const KNI_COMMAND = /^(?:\S*\/)?(?:ip|ifconfig) (?:.* )?([\w.-]+\.kni)\b/;

/** Returns whether a command configures the kernel's side of a port. */
export function isKniCommand(command: string): boolean {
  return KNI_COMMAND.test(command.replaceAll(/["']/g, ''));
}

/** Reads the address that `ip` or `ifconfig` gives to a KNI device, or the gateway of a route through one. */
export function parseKniCommand(command: string) {
  const text = command.replaceAll(/["']/g, '').replaceAll(/\s+/g, ' ');
  const [, dev] = KNI_COMMAND.exec(text) ?? [];
  const words = text.split(' ');
  const cidr = words.find((word) => parseSubnet(word) ?? parseAddress(word));
  if (!dev || !cidr || / (del|delete|down)\b/.test(text)) return undefined;
  const gateway = parseAddress(readOption(words, 'via') ?? '');
  if (!/\bip (-\S+ )*a|\bifconfig /.test(text)) return { dev, gateway };
  const { address = parseAddress(cidr), prefix } = parseSubnet(cidr) ?? {};
  return { dev, address, prefix, netmask: readOption(words, 'netmask') };
}

/** Reads the arguments of `dpip tunnel add`, if one of these addresses is on that tunnel. */
export function parseTunnelCommand(
  [object, action, ...words]: readonly string[],
  addresses: readonly ConfiguredAddress[],
): TunnelConfig | undefined {
  if (object !== 'tunnel' || action !== 'add') return undefined;
  const findAddress = (port = '') => addresses.find(({ dev }) => dev === formatKniName(port));
  const name = words.find((word) => word !== readOption(words, 'dev') && findAddress(word));
  const { address, prefix } = findAddress(name) ?? {};
  const [local, remote] = ['local', 'remote'].map((end) => parseAddress(readOption(words, end) ?? ''));
  if (!name || !address || !prefix || !local || !remote) return undefined;
  return { name, kind: words.includes('gre') ? 'gre' : 'ipip', local, remote, address, prefix };
}

/** A folder that only a shell can compute. It is presumably that of `$0`. */
const COMPUTED_FOLDER = /^(\$\(.*\)|`.*`|\$\{?\w+\}?)/;

/**
 * Lists the absolute paths at which a script, started in `/`, expects dpip and ipvsadm.
 * @param commands Its commands, with literal variables expanded.
 */
export function listToolPaths(commands: readonly string[]): readonly string[] {
  let folder = '/';
  const locate = (path: string) =>
    posix.resolve(folder, path.replace(COMPUTED_FOLDER, NODE_SCRIPTS_FOLDER).replace(/^~(?=\/|$)/, '/root'));
  const paths = commands.flatMap((command) => {
    const [, target] = /^(?:cd|pushd)\s+(\S.*)/.exec(command.replaceAll(/["']/g, '')) ?? [];
    if (target) folder = locate(target.replace(/\s*\|\|.*/, ''));
    const [, tool] = /^(\S*\/(?:dpip|ipvsadm))\s/.exec(command.replaceAll(/["']/g, '')) ?? [];
    return tool ? locate(tool) : [];
  });
  // images/dpvs-runtime has links in `/`.
  return [...new Set(paths)].filter((path) => posix.dirname(path) !== '/');
}
