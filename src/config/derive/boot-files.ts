// Applies the loose sysctl files and real server scripts among a lab's `inputs`, in place of the lab's own settings.

import { basename, dirname, relative, resolve, sep } from 'node:path';
import { extendNode } from '../../cluster/stand-ins.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNodeAddresses } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { tunesForLoad } from '../../core/model/sysctl-tuning.ts';
import { formatList } from '../../core/text/format.ts';
import { listGroups } from '../../core/util/lists.ts';
import { quoteArgument, stripShellComments } from '../../core/util/shell.ts';
import { createFile, readFileText, renderLines } from '../../nodes/base/node-config.ts';
import { buildHiddenVipConfig, listHiddenVips } from '../../nodes/base/realserver.ts';
import { type LocalFile, toUserFile } from '../../programs/common/config-folder.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import { describeUnsetVariables, listUnsetVariables } from '../../programs/common/shell-variables.ts';
import { listLines } from '../hosts/folder.ts';
import { readLooseInterfaces } from '../hosts/network.ts';
import {
  hidesAddress,
  isServerScript,
  parseSysctlFile,
  redirectsOnServer,
  restrictsArp,
} from '../import/boot-files.ts';
import { buildInitFunctionFiles, listServerCommands } from './boot-environment.ts';
import type { DeriveContext } from './context.ts';
import { renderLoopbackScript } from './loopback-files.ts';

type BootFile = LocalFile & { readonly text: string };
type FileText = Pick<BootFile, 'path' | 'text'>;

/** Reads the `inputs` that no node has yet. */
function readUnusedInputs({ nodes }: Lab, { inputs, openFolder }: DeriveContext): readonly BootFile[] {
  const installed = nodes.flatMap(({ files }) => Object.values(files)).map(({ path }) => resolve(path));
  return inputs
    .filter((path) => !installed.includes(path))
    .flatMap((path) => openFolder(path).find(basename(path)) ?? [])
    .map((file) => ({ ...file, text: file.bytes.toString() }));
}

/** `sysctl -p` reads the first of these paths. */
function getSysctlPath({ path }: BootFile, index: number): string {
  return index === 0 ? '/etc/sysctl.conf' : `/etc/sysctl.d/${index}-${basename(path)}`;
}

/**
 * Blanks the sysctls outside `net`, and those that tune the whole kernel for load. They are sized for the machine's
 * hardware, and the nodes may share one kernel.
 */
function keepNetworkSysctls(file: BootFile): BootFile {
  const text = file.text
    .replaceAll(/^[ \t]*-?(?!net[./])[a-z].*/gm, '')
    .replaceAll(/.+/g, (line) => (tunesForLoad(line.trim()) ? '' : line));
  return { ...file, text, bytes: Buffer.from(text) };
}

/** Returns a node that applies sysctl files. As at a machine's boot, a key that the kernel lacks is skipped. */
function withSysctlFiles(node: LabNode, files: readonly BootFile[]): LabNode {
  const installed = files.map((file, i) => [getSysctlPath(file, i), toUserFile(keepNetworkSysctls(file))] as const);
  const preparation = installed.map(([path]) => `sysctl -qep ${quoteArgument(path)} || true`);
  return extendNode(node, { files: Object.fromEntries(installed), preparation });
}

/** The sysctls on which the lab's predictions depend, and which every director has. */
const MODELLED_SYSCTL =
  /^net\.ipv4\.(ip_forward|ip_nonlocal_bind|conf\.(all|default)\.\w+_(filter|redirects|local|ignore|announce)|vs\.(conntrack|expire_nodest_conn|expire_quiescent_template|sloppy_tcp))$/;

function withDirectorSysctls(node: LabNode, files: readonly BootFile[]): LabNode {
  const settings = files.flatMap(({ text }) => [...parseSysctlFile(text)]);
  const modelled = settings.filter(([name, value]) => MODELLED_SYSCTL.test(name) && /^\d$/.test(value));
  const omittedTuning = files.flatMap(({ text }) => listLines(text)).filter(tunesForLoad);
  return {
    ...withSysctlFiles(node, files),
    sysctls: { ...Object.fromEntries(modelled), ...node.sysctls },
    ...(omittedTuning.length > 0 && { omittedTuning }),
  };
}

/** Selects the files that are no closer to the configuration of another director. A derived backup has those of its original. */
function selectDirectorFiles(node: LabNode, files: readonly BootFile[], { cluster, file }: DeriveContext) {
  const given = cluster.directors.filter(({ derived }) => !derived);
  const own = given.find(({ name }) => name === (file.nodes[node.name]?.backup_of ?? node.name));
  const getDistance = ({ path }: BootFile, { config, proxy, routing }: (typeof given)[number]) => {
    const main = config.file || (proxy?.sources[0] ?? routing?.file.path ?? '');
    const steps = relative(dirname(main), dirname(path)).split(sep);
    return steps.filter((step) => step === '..').length;
  };
  return files.filter((one) => own && given.every((other) => getDistance(one, own) <= getDistance(one, other)));
}

/** Returns the arguments with which a script sets up its machine: the action of an init script, and the VIP if it takes one. */
function chooseArguments({ text }: BootFile, vip: string): readonly string[] {
  const code = stripShellComments(text);
  const labels = [...code.matchAll(/^\s*([\w|"' -]+)\)/gm)];
  const words = labels.flatMap(([, label = '']) => label.split(/[|"' ]+/));
  const action = ['start', 'on', 'up', 'add'].find((word) => words.includes(word)) ?? '';
  const vipPosition = /^\s*\w*vip\w*="?\$\{?([12])\}?"?\s*$/im.exec(code)?.[1];
  return (vipPosition === '1' ? [vip, action] : [action, vipPosition ? vip : '']).filter(Boolean);
}

/**
 * Assigns the scripts to the servers. A script is for the servers of the VIPs that it names, and one that names none for the
 * remaining servers. Scripts with the same VIPs are those of different servers, so each server gets one of them.
 */
function assignScripts(lab: Lab, servers: readonly LabNode[], scripts: readonly BootFile[]) {
  const vips = [...new Set(servers.flatMap((server) => listHiddenVips(lab, server)))];
  const listNamedVips = ({ text }: BootFile) => {
    const words = stripShellComments(text).split(/[^\w.:]+/);
    return vips.filter((vip) => words.includes(vip));
  };
  const isFor = (script: BootFile, server: LabNode) =>
    listHiddenVips(lab, server).some((vip) => listNamedVips(script).includes(vip));
  const remaining = servers.filter((server) => !scripts.some((script) => isFor(script, server)));
  return listGroups(scripts, (script) => listNamedVips(script).join()).flatMap((alike) => {
    const named = servers.filter((server) => isFor(alike[0], server));
    // A script without an address complements the others.
    const others = alike.some(assignsAddress) ? remaining : servers;
    const targets = named.length > 0 ? named : others;
    return targets.map((server, i) => ({ server: server.name, script: alike[i % alike.length] ?? alike[0] }));
  });
}

function assignsAddress({ text }: Pick<BootFile, 'text'>): boolean {
  return /\b(ifconfig|ifup|nmcli|ifcfg)\b|\bip +(-\S+ +)*a\w* +(add|replace)\b/.test(stripShellComments(text));
}

/** Returns whether a script accepts the packets for a VIP by a firewall rule, so that its server needs no VIP. */
function redirectsVip({ path, text }: FileText): boolean {
  return redirectsOnServer(path, text);
}

/** Returns whether a file tries to keep its machine from answering ARP, be it in a way that does not work. */
function mentionsArp({ text }: FileText): boolean {
  return /arp(?!ing)|\bhidden\b/i.test(stripShellComments(text));
}

/**
 * `run_script NAME PATH [ARGUMENT]` runs a script as root would, without `-e`. It logs a failure and each missing program in
 * the form that verify/analysis/boot.ts reads. The output goes through a file, which a background process may keep open.
 */
const FUNCTIONS = `exec 9>&2
sudo() { "$@"; }
command_not_found_handle() {
  echo "boot: \\\`$1\\\` from $script exited with code 127" >&9
  return 127
}
export -f sudo command_not_found_handle
run_script() {
  local code=0
  script=$1 timeout 10 bash "\${@:2}" < /dev/null > /run/script.log 2>&1 || code=$?
  cat /run/script.log
  [ $code != 0 ] || return 0
  local reason=$(grep . /run/script.log | tail -n 1 | tr -d '\\r' | cut -c -160)
  ! grep -q $'\\r$' "$2" || reason='it has Windows line endings'
  echo "boot: $1 exited with code $code\${reason:+ ($reason)}, so the lab has added the VIP and the ARP settings" >&2
  return $code
}`;

/** A server's scripts for different VIPs may have one name, each in a folder of its own. */
function getScriptPath(script: BootFile, scripts: readonly BootFile[]): string {
  const name = basename(script.path);
  const position = scripts.filter(({ path }) => basename(path) === name).indexOf(script);
  return position > 0 ? `/usr/local/sbin/${position + 1}-${name}` : `/usr/local/sbin/${name}`;
}

/** Returns a server's setup script. If the user's scripts do not work in the lab, it applies the lab's own settings. */
function renderServerSetup(lab: Lab, node: LabNode, scripts: readonly BootFile[], setsArp: boolean): string {
  const { addressCommands, sysctlCommands } = listServerCommands(lab, node);
  const runs = scripts.map((script) => {
    const [vip = ''] = listHiddenVips(lab, node);
    const words = [toDisplayPath(script.path), getScriptPath(script, scripts), ...chooseArguments(script, vip)];
    return `run_script ${words.map(quoteArgument).join(' ')} || set_up`;
  });
  const assigning = scripts.filter(assignsAddress).map(({ path }) => toDisplayPath(path));
  const unset = scripts.flatMap(({ text }) => {
    const commands = text.split('\n').filter((line) => assignsAddress({ text: line }));
    return listUnsetVariables(text, commands.join('\n'));
  });
  const reason = unset.length > 0 ? `, because ${describeUnsetVariables(unset)}` : '';
  const message = `boot: ${formatList(assigning)} added no address${reason}, so the lab has added the VIP and the ARP settings`;
  const countAddresses = '$(ip -oneline address show scope global | wc -l)';
  const checkedRuns = [
    `address_count=${countAddresses}`,
    ...runs,
    `if [ ${countAddresses} = $address_count ]; then`,
    `echo ${quoteArgument(message)} >&2`,
    'set_up',
    'fi',
  ];
  // With the VIP on lo, a server would also accept what the rules miss.
  const suppliedCommands = scripts.some(redirectsVip) ? [] : addressCommands;
  return renderLines([
    FUNCTIONS,
    'set_up() {',
    ...addressCommands,
    ...sysctlCommands,
    '}',
    ...(setsArp ? [] : sysctlCommands),
    ...(assigning.length > 0 ? checkedRuns : [...suppliedCommands, ...runs]),
  ]);
}

function withServerFiles(lab: Lab, node: LabNode, scripts: readonly BootFile[], sysctlFiles: readonly BootFile[]) {
  const code = stripShellComments(scripts.map(({ text }) => text).join('\n'));
  const files = {
    ...Object.fromEntries(scripts.map((script) => [getScriptPath(script, scripts), toUserFile(script)])),
    ...buildInitFunctionFiles(),
  };
  const extended = extendNode(withSysctlFiles(node, sysctlFiles), { files, preparation: ['touch /etc/sysctl.conf'] });
  const origins = [...scripts, ...sysctlFiles].map(({ path }) => toDisplayPath(path));
  const setsArp = [...scripts, ...sysctlFiles].some(mentionsArp);
  return {
    ...extended,
    manual: node.kind === 'realserver',
    hasBootFiles: true,
    setup: { ...createFile(renderServerSetup(lab, node, scripts, setsArp)), path: formatList(origins) },
    needs: [...node.needs, ...(/(?<![\w-])arptables\b/.test(code) ? ['arptables' as const] : [])],
    ...(/\b(ip6?tables|nft)\b/.test(code) && { hasFirewall: true }),
  } satisfies LabNode;
}

/** Notes that a server has the lab's ARP settings. If its own script adds the VIP, they may hide that the machine has none. */
function noteMissingArpSettings(lab: Lab, node: LabNode, scripts: readonly FileText[], { notes }: DeriveContext): void {
  notes.invent(undefined, {
    kind: 'setting',
    description: 'the real servers in DR or TUN mode do not answer ARP for the VIP',
  });
  const script = scripts.find(assignsAddress);
  // IPv6 has no ARP, and Linux answers a neighbor solicitation only for an address of the receiving interface.
  if (!script || listHiddenVips(lab, node).every((vip) => vip.includes(':'))) return;
  const line = script.text.split('\n').findIndex((text) => assignsAddress({ text })) + 1;
  const subject = 'arp settings';
  notes.omit(
    { file: script.path, line: Math.max(1, line) },
    'this script adds the VIP, but no given file keeps the real servers from answering ARP for it, which lets clients bypass the director',
    subject,
    `set net.ipv4.conf.all.arp_ignore=1 and arp_announce=2 there, give the sysctl file that does, or add \`untested: ["${subject}"]\` to the lab file`,
  );
}

/** Returns whether the lab decides how a node is set up. */
function isSetUpByLab({ manual, setup, container }: LabNode): boolean {
  return !manual && !setup && !container;
}

/** Returns whether a node must have a VIP without announcing it. A director need not if the VIP never leaves it. */
function hidesVip(lab: Lab, node: LabNode): boolean {
  if (node.kind === 'director') return buildHiddenVipConfig(lab, node).ip.length > 0;
  return node.kind === 'realserver' && listHiddenVips(lab, node).length > 0;
}

/** Lists the texts that a director has: its keepalived.conf, the scripts which that runs, its sysctl files and its ipvsadm commands. */
function listDirectorTexts(node: LabNode, { cluster, notes }: DeriveContext): readonly FileText[] {
  const rulesPath = cluster.directors.find(({ name }) => name === node.name)?.config.rules?.file;
  const files = [node.keepalived ?? [], Object.values(node.files)].flat();
  return [
    ...files.map((file) => ({ path: file.path, text: readFileText(file) })),
    ...(rulesPath === undefined ? [] : [{ path: rulesPath, text: notes.inputs.get(rulesPath) ?? '' }]),
  ];
}

/** Returns a director that is also a server, with the loose scripts that set it up as one. */
function withOwnServerFiles(
  lab: Lab,
  node: LabNode,
  scripts: readonly BootFile[],
  sysctlFiles: readonly BootFile[],
  context: DeriveContext,
): LabNode {
  const texts = [...listDirectorTexts(node, context), ...scripts, ...sysctlFiles];
  // The keywords of keepalived for gratuitous ARP restrict nothing.
  const setsArp = texts.some(({ text }) => restrictsArp(text)) || scripts.some(mentionsArp);
  const assigning = texts.filter(({ text }) => hidesAddress(text));
  if (!setsArp && assigning.length > 0) noteMissingArpSettings(lab, node, assigning, context);
  if (scripts.length + sysctlFiles.length === 0) return node;
  if (!scripts.some(assignsAddress)) noteSuppliedVip(context);
  return withServerFiles(lab, node, scripts, sysctlFiles);
}

function noteSuppliedVip({ notes }: DeriveContext): void {
  notes.invent(undefined, { kind: 'setting', description: 'the real servers in DR or TUN mode have the VIP' });
}

/** Returns the script that a file is or stands for, if it prepares a server for DR or TUN mode. */
function toServerScript(file: BootFile, servers: readonly LabNode[]): BootFile | undefined {
  const text = renderLoopbackScript(file.text, servers.flatMap(getNodeAddresses));
  if (text !== undefined) return { ...file, text, bytes: Buffer.from(text) };
  const isNetworkFile = readLooseInterfaces(file.text).length > 0;
  // A director that is also a server must not redirect the requests that it is to balance.
  const isRedirecting = redirectsVip(file) && servers.every(({ kind }) => kind === 'realserver');
  return !isNetworkFile && (isServerScript(file.path, file.text) || isRedirecting) ? file : undefined;
}

/** Returns a lab whose real servers in DR or TUN mode, and whose directors, apply the loose files that are meant for them. */
export function withBootFiles(lab: Lab, context: DeriveContext): Lab {
  const inputs = readUnusedInputs(lab, context);
  if (context.machines.length > 0) return lab;
  const servers = lab.nodes.filter((node) => isSetUpByLab(node) && hidesVip(lab, node));
  // Beside a routing file, a script that only puts an address on lo is a director's.
  const isRouted = getDirectors(lab).some(({ routing }) => routing);
  const scripts = inputs
    .flatMap((file) => toServerScript(file, servers) ?? [])
    .filter(({ text }) => !isRouted || restrictsArp(text));
  const assignments = assignScripts(lab, servers, scripts);
  const sysctlFiles = inputs.filter(({ text }) => parseSysctlFile(text).size > 0);
  const tuning = sysctlFiles.flatMap(({ text }) => listLines(text)).filter(tunesForLoad);
  const tuningNames = formatList([...new Set(tuning.map((line) => line.replace(/\s*=.*/, '')))]);
  if (tuning.length > 0)
    context.notes.warn(undefined, `the sysctls that tune the kernel for heavy load: ${tuningNames}`);
  const directorFolders = context.cluster.directors.map(({ config }) => resolve(dirname(config.file)));
  // Many directors restrict ARP too. Their file is then next to their configuration, and turns on forwarding.
  const isDirectors = ({ path, text }: BootFile) =>
    directorFolders.includes(dirname(path)) && parseSysctlFile(text).get('net.ipv4.ip_forward') === '1';
  const arpFiles = sysctlFiles.filter(({ text }) => servers.length > 0 && restrictsArp(text));
  const serverFiles = arpFiles.every(isDirectors) ? arpFiles : arpFiles.filter((file) => !isDirectors(file));
  const directorFiles = sysctlFiles.filter((file) => !arpFiles.includes(file) || isDirectors(file));

  const applyFiles = (node: LabNode): LabNode => {
    const ownScripts = assignments.filter(({ server }) => server === node.name).map(({ script }) => script);
    // Several sysctl files are those of different servers.
    const ownFiles = [serverFiles[servers.indexOf(node) % serverFiles.length] ?? []].flat();
    if (node.kind === 'director' && isSetUpByLab(node)) {
      const given = selectDirectorFiles(node, directorFiles, context);
      const director = given.length > 0 ? withDirectorSysctls(node, given) : node;
      if (!servers.includes(node)) return director;
      // Beside other servers, a sysctl file alone is only theirs.
      const isForDirector = ownScripts.length > 0 || servers.every(({ kind }) => kind === 'director');
      const allFiles =
        isForDirector && ownFiles.length + ownScripts.length > 0 ? [...new Set([...given, ...ownFiles])] : [];
      return withOwnServerFiles(lab, director, ownScripts, allFiles, context);
    }
    if (!servers.includes(node) || ownScripts.length + serverFiles.length === 0) return node;
    const lacksVip = !ownScripts.some(assignsAddress);
    if (lacksVip && ownScripts.some(redirectsVip)) return withServerFiles(lab, node, ownScripts, ownFiles);
    if (lacksVip) noteSuppliedVip(context);
    if (![...ownScripts, ...serverFiles].some(mentionsArp)) noteMissingArpSettings(lab, node, ownScripts, context);
    return withServerFiles(lab, node, ownScripts, ownFiles);
  };
  return { ...lab, nodes: lab.nodes.map(applyFiles) };
}
