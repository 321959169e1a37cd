// What a machine does with its files when it boots. Their paths decide that, as they do on the machine.

import { posix } from 'node:path';
import {
  type Address,
  formatSubnet,
  getHostPrefix,
  isLinkLocal,
  isLoopback,
  parseAddress,
  toNetwork,
} from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { VSFTPD_CONF } from '../../nodes/apps/ftp.ts';
import { LOOPBACK } from '../../programs/common/routing-hints.ts';
import { selectFiles } from '../../programs/common/syntax.ts';
import { rejectTemplate, removeTemplateSuffix } from '../../programs/common/template.ts';
import {
  detectProgram,
  explainStoppedDaemon,
  FIREWALL_PROGRAM,
  getProgram,
  listInstalledFiles,
  ROUTING_PROGRAMS,
} from '../../programs/index.ts';
import { FIREWALL_FILE, isRestoreHook, listFirewallFiles, listStrayObstacles } from './firewalls.ts';
import {
  findHostFile,
  type HostFile,
  type HostFolder,
  listLines,
  listValues,
  readHostFolder,
  selectHostFiles,
} from './folder.ts';
import {
  type HostRoute,
  isLocalInterface,
  listIdleDummies,
  listNetworkObstacles,
  listOrphanedDropIns,
  parseAssignment,
  parseRoute,
  readHostInterfaces,
  readHostNames,
  readLooseInterfaces,
} from './network.ts';
import { listPolicyGateways } from './policy-routes.ts';
import { type HostObstacle, listStartObstacles } from './program-units.ts';
import { listRouteFileCommands } from './route-files.ts';
import {
  callsService,
  findDependencyObstacle,
  listInitScriptPaths,
  listInstallableInitScripts,
  listInstallableUnits,
  listStartedServices,
  STOCK_SERVICE,
  showsEnabledUnits,
} from './services.ts';
import { listSelectedFiles } from './start-options.ts';
import { type BootStep, findUnitObstacle, formatProgramCall, isOneshotUnit, listUnitSteps } from './unit.ts';

export const NETWORK_COMMAND =
  /\b(ip +(-\S+ +)*[alnr]\w* |ifconfig |route +add|sysctl |(ip6?|arp)tables|nft |ipvsadm|tc +qdisc)|\/proc\/sys\/net/;
/** Files in these folders cannot replace a part of the node's system. */
const OWN_FOLDER = /^\/(etc\/(keepalived|haproxy|ha\.d|iproute2)|usr\/local|usr\/share\/nginx|var\/www|opt|srv)\//;
/** The node needs its own version of these. The reader of a program's files installs those that it loads. */
export const RESERVED_PATH =
  /^\/(etc\/(passwd|group|g?shadow|hosts|hostname|resolv\.conf)$|etc\/(frr|nginx\/(conf\.d|\w+-enabled))\/|(lab|proc|sys|dev|usr\/local\/lib\/lab)\/)/;

const DHCP_HOOK = /\/dhcpcd-hooks\/|^\/etc\/dhcpcd\.(enter|exit)-hook$/;

/** The files that change how a machine forwards, and that only a machine with systemd could apply. */
const UNSUPPORTED_FILES: readonly (readonly [path: RegExp, content: RegExp, description: string])[] = [
  [
    /^\/etc\/(corosync\/corosync\.conf|ha\.d\/haresources|dpvs\.conf)/,
    /./,
    'configures a daemon that the lab does not start',
  ],
  [
    /^\/etc\/(coredns\/Corefile|anycast-healthchecker\.conf|pihole\/pihole(-FTL\.conf|\.toml))$|\/AdGuardHome\.yaml$/,
    /./,
    'configures a daemon that Debian does not have',
  ],
  [/^\/etc\/firewalld\/(zones\/.*|direct)\.xml$/, /./, 'configures firewalld'],
  [/^\/etc\/ufw\/ufw\.conf$/, /^ENABLED=yes/m, 'turns ufw on'],
  [/^\/etc\/default\/ipvsadm$/, /^DAEMON="?(master|backup)/m, 'starts a sync daemon'],
  [
    /^\/etc\/(netplan|systemd\/network|NetworkManager\/system-connections)\//,
    /routing-?(policy|rule)|\btable ?[:=]|\btype ?[:=] *(blackhole|unreachable|prohibit|local)|mode: *(ipip|gre)|^(Kind=(ipip|gre)|IP\w*Forward|IPMasquerade|IPv4ReversePathFilter)/im,
    'has network settings that lvslab does not read',
  ],
  [
    /^\/etc\/(network\/if-(pre-)?up\.d|NetworkManager\/dispatcher\.d|networkd-dispatcher)\//,
    NETWORK_COMMAND,
    'is a hook that the lab does not run',
  ],
  [DHCP_HOOK, NETWORK_COMMAND, 'is a hook that the lab does not run'],
  [/^\/(etc|var\/spool)\/cron/, /^@reboot/m, 'has a job that runs at boot'],
];

/** Editors and package managers leave these, and no program reads them. */
export const BACKUP_FILE = /(~|\.(bak|old|orig|save|dpkg-\w+|ucf-\w+|rpm\w+))$/;
/** Debian's and Ubuntu's packages install these hooks and jobs. They only carry out the options of an interface, or do not touch the network. */
const STOCK_FILE =
  /^\/etc\/(network\/if-(pre-)?up\.d\/(ip|ethtool|ifenslave|vlan|bridge|wireless-tools|wpasupplicant|avahi-\w+|mountnfs|openvswitch|resolved|000resolvconf|upstart)|cron\.d\/logcheck|NetworkManager\/dispatcher\.d\/(01-ifupdown|00-netreport|11-dhclient))$/;

/** Returns whether a test without this file would show another cluster: it decides which program owns the VIPs and services. */
function isEssentialFile(target: string): boolean {
  return /\b(keepalived|haproxy|nginx|ldirectord|ha\.d|frr|bird|corosync|dpvs)\b/.test(target);
}

const FIREWALLD_FOLDER = '/etc/firewalld/';
/** The settings of firewalld that do more than admit or drop packets. */
const FORWARDING_SETTING = /masquerade|forward-port|\b(mark|nat|mangle|raw)\b|mss|ftp/i;

/** Returns whether a file is that of a firewalld which only filters, so that no packet arrives because of it. */
function onlyFilters(folder: HostFolder, target: string): boolean {
  if (!target.startsWith(FIREWALLD_FOLDER)) return false;
  const isIncomplete = [...folder.unreadable.keys()].some((path) => path.startsWith(FIREWALLD_FOLDER));
  const files = folder.files.filter((file) => file.target.startsWith(FIREWALLD_FOLDER));
  return !isIncomplete && !files.some((file) => FORWARDING_SETTING.test(getCode(file)));
}

/** The lab connects a host with such a hook to all networks itself, so the missing routes explain no failure. */
function onlyAddsRoutes(folder: HostFolder, target: string): boolean {
  const lines = listLines(findHostFile(folder, target)?.text ?? '').filter((line) => NETWORK_COMMAND.test(line));
  return DHCP_HOOK.test(target) && lines.every((line) => /\b(ip +(r|ro|route)|route) +(add|replace) /.test(line));
}

/** The files that decide how a machine forwards. A path that ends with a slash stands for all that is below it. */
const BOOT_PATHS = [
  ...[
    'keepalived/',
    'haproxy/',
    'ha.d/',
    'ldirectord.cf',
    'frr/',
    'bird/',
    'bird.conf',
    'ipvsadm.rules',
    'sysconfig/ipvsadm',
  ],
  ...['nginx/nginx.conf', 'nginx/conf.d/', 'nginx/stream.d/', 'nginx/sites-enabled/', 'nginx/streams-enabled/'],
  ...['sysctl.conf', 'sysctl.d/', 'iptables/', 'nftables/', 'nftables.d/', 'rc.local', 'rc.d/rc.local', 'hosts'],
  ...['dhcpcd.conf', 'conf.d/net'],
  ...['netplan/', 'network/interfaces', 'network/interfaces.d/', 'NetworkManager/system-connections/'],
].map((path) => `/etc/${path}`);
/** These have links to the distribution's own files, which a copy lacks. */
const BOOT_FOLDERS = ['/etc/systemd/system/', '/etc/systemd/network/', '/etc/sysconfig/network-scripts/'];

/** Returns whether a path is such a file, or a folder that could have one. */
function isReadAtBoot(target: string): boolean {
  const isFolderAbove = [...BOOT_PATHS, ...BOOT_FOLDERS].some((path) => path.startsWith(`${target}/`));
  const isListed = BOOT_PATHS.some((path) => (path.endsWith('/') ? target.startsWith(path) : target === path));
  return isFolderAbove || isListed || FIREWALL_FILE.test(target) || /\/ifcfg-[^/]+$|\.network$/.test(target);
}

/** The commands that a file asks for at boot. The first that fails ends them. */
export interface BootCommand {
  readonly file: HostFile;
  readonly steps: readonly BootStep[];
}

export type Host = ReturnType<typeof readHost>;

export function getCode({ text }: HostFile): string {
  return listLines(text).join('\n');
}

/** Lists the files that a shell may reach with the patterns in a text, in which a variable can stand for anything. */
function listMatchedFiles({ files }: HostFolder, text: string): readonly HostFile[] {
  const paths = text.replaceAll(/\$\{\w+\}|\$\w+/g, '*').match(/(?<![\w*])\/[\w./@+*?[\]-]+/g) ?? [];
  // `/$name` and `/etc/$name` would match too much.
  const patterns = paths.filter((path) => /^\/\w+\/[\w.].*[*?[]/.test(path));
  const byTarget = Object.fromEntries(files.map((file) => [file.target, file]));
  return patterns.flatMap((pattern) => selectFiles(byTarget, pattern).map(([, file]) => file));
}

/** Lists the files that these texts name, by their path, their folder or a pattern, and those that they name in turn. */
export function listNamedFiles(folder: HostFolder, texts: readonly string[]): readonly HostFile[] {
  const found = new Set<HostFile>();
  const search = (text: string) => {
    const words = new Set(text.match(/[\w./@+-]+/g));
    const matched = listMatchedFiles(folder, text);
    const unquoted = text.replaceAll(/["'\\]/g, '');
    const isNamed = (file: HostFile) => {
      const { target } = file;
      if (matched.includes(file)) return true;
      if (target.includes(' ')) return unquoted.includes(target);
      const initPaths = listInitScriptPaths(target);
      if (initPaths.length > 0)
        return initPaths.some((path) => words.has(path)) || callsService(text, posix.basename(target));
      const parent = posix.dirname(target);
      if (/\/s?bin$/.test(parent)) return words.has(target) || words.has(posix.basename(target));
      return [target, parent, `${parent}/`].some((path) => words.has(path) && /.\/./.test(path));
    };
    const added = folder.files.filter((file) => !found.has(file) && isNamed(file));
    for (const file of added) found.add(file);
    for (const file of added) search(getCode(file));
  };
  search(texts.join('\n'));
  return [...found].filter(({ target }) => !/^\/etc\/(rc\.d\/)?init\.d\//.test(target) || !STOCK_SERVICE.test(target));
}

function changesNetwork(folder: HostFolder, file: HostFile): boolean {
  return [file, ...listNamedFiles(folder, [getCode(file)])].some((one) => NETWORK_COMMAND.test(getCode(one)));
}

/** Only running a command shows what it does, so the text decides only for daemons and the distribution's services. */
function mustStart(folder: HostFolder, file: HostFile): boolean {
  const isOwnOneshotUnit =
    file.target.startsWith('/etc/systemd/') && !folder.links.has(file.target) && isOneshotUnit(folder, file);
  return isOwnOneshotUnit || changesNetwork(folder, file);
}

/** Lists the init scripts that nothing else starts. One that a notify script runs is not for the boot. */
function listUncalledInitScripts(folder: HostFolder): readonly HostFile[] {
  return listInstallableInitScripts(folder).filter((script) => {
    const otherTexts = folder.files.filter((file) => file !== script).map(getCode);
    return script.mode & 0o100 && !listNamedFiles(folder, otherTexts).includes(script);
  });
}

/** Lists the oneshot units and init scripts that change the network, if the folder does not show which are enabled. */
function listPresumedUnits(folder: HostFolder): readonly HostFile[] {
  const units = showsEnabledUnits(folder) ? [] : listInstallableUnits(folder);
  const services = [...units.filter((unit) => isOneshotUnit(folder, unit)), ...listUncalledInitScripts(folder)];
  return services.filter((service) => changesNetwork(folder, service));
}

/** Lists the enabled units and init scripts that may change the network. */
function listEnabledServices(folder: HostFolder): readonly HostFile[] {
  const enabled = listStartedServices(folder).filter((service) => mustStart(folder, service));
  return [...enabled, ...listPresumedUnits(folder)];
}

export const CONNTRACKD_CONF = '/etc/conntrackd/conntrackd.conf';

/** conntrackd starts like a boot command, so that the lab tests the rest if it needs something that the node lacks. */
function listConntrackdCommands(folder: HostFolder): readonly BootCommand[] {
  const file = findHostFile(folder, CONNTRACKD_CONF);
  const command = `conntrackd -d -C ${CONNTRACKD_CONF}`;
  return file && getCode(file)
    ? [{ file, steps: [{ label: command, script: `mkdir -p /run/lock && ${command}` }] }]
    : [];
}

function listBootCommands(folder: HostFolder): readonly BootCommand[] {
  const defaults = findHostFile(folder, '/etc/default/ipvsadm');
  const loadsRules = !defaults || listValues(defaults.text, 'AUTO').at(-1) === 'true';
  const rules = loadsRules ? selectHostFiles(folder, /^\/etc\/(ipvsadm\.rules|sysconfig\/ipvsadm)$/) : [];
  const local = selectHostFiles(folder, /^\/etc\/(rc\.d\/)?rc\.local$/).filter(({ mode }) => mode & 0o100);
  const restoreRules = (file: HostFile) => ({
    file,
    steps: [{ label: 'ipvsadm --restore', script: `grep -v '^#' ${file.target} | ipvsadm --restore` }],
  });
  const runScript = (file: HostFile, ...args: readonly string[]) => ({
    file,
    steps: [{ label: [file.target, ...args].join(' '), script: formatProgramCall(folder, file.target, args) }],
  });
  const startService = (file: HostFile) => {
    if (!file.target.endsWith('.service')) return runScript(file, 'start');
    return isOneshotUnit(folder, file) ? { file, steps: listUnitSteps(folder, file) } : [];
  };
  return [
    ...rules.filter(getCode).map(restoreRules),
    ...listEnabledServices(folder).flatMap(startService),
    ...listConntrackdCommands(folder),
    ...uniqueBy(local, ({ path }) => path).map((file) => runScript(file)),
  ];
}

/** Lists them in the order of sysctl.d(5). /etc/sysctl.conf has the place of its usual link. */
function listSysctlFiles(folder: HostFolder): readonly HostFile[] {
  const getName = ({ target }: HostFile) => (target === '/etc/sysctl.conf' ? '99-sysctl.conf' : posix.basename(target));
  const files = selectHostFiles(folder, /^\/etc\/sysctl\.conf$|^\/(etc|(usr\/)?lib)\/sysctl\.d\/[^/]+\.conf$/);
  return uniqueBy(files, getName).toSorted((a, b) => (getName(a) < getName(b) ? -1 : 1));
}

/** Lists the files that load ip_vs_ftp at boot, or say how it is loaded. The kernel loads all other modules of IPVS on demand. */
function listHelperFiles(folder: HostFolder): readonly HostFile[] {
  const files = selectHostFiles(folder, /^\/etc\/(modules|(modules-load|modprobe)\.d\/[^/]+\.conf)$/);
  return files.filter(({ text }) => /^\s*((options|install|blacklist)\s+)?ip[_-]vs[_-]ftp\b/m.test(text));
}

/** Lists the sites that nginx's reader cannot find from the main file, because there is none or their links are absolute. */
function listNginxSites(folder: HostFolder, main: HostFile | undefined): readonly HostFile[] {
  const sites = selectHostFiles(folder, /^\/etc\/nginx\/(conf\.d\/[^/]+\.conf|sites-enabled\/[^/]+)$/);
  if (!main) return sites;
  const isIncluded = ({ target }: HostFile) => getCode(main).includes(posix.basename(posix.dirname(target)));
  return sites.filter((site) => folder.links.get(site.target)?.startsWith('/') && isIncluded(site));
}

/** Where an nginx that was built from source has its main file, below a prefix such as /usr/local. */
const BUILT_NGINX_CONF = /\/(local|opt)\/nginx\/(conf\/)?nginx\.conf$/;

/** Returns the files to give to each program, by its name. `started` are the files that the boot commands use. */
function findProgramFiles(folder: HostFolder, started: readonly HostFile[]): ReadonlyMap<string, readonly HostFile[]> {
  const installed = Object.entries(listInstalledFiles()).map(([program, paths]) => {
    const usual = paths.flatMap((path) => findHostFile(folder, path) ?? []);
    const files = [...usual, ...(program === 'nginx' ? selectHostFiles(folder, BUILT_NGINX_CONF) : [])].filter(getCode);
    const router = ROUTING_PROGRAMS.find(({ name }) => name === program);
    const candidates = [...files, ...(router?.otherPaths ?? []).flatMap((path) => findHostFile(folder, path) ?? [])];
    // A package leaves a main file without protocols next to the files of the daemons.
    const main = candidates.find(({ text }) => router?.recognizes(text)) ?? files[0];
    const selected = listSelectedFiles(folder, program, main ? [main] : []).filter(getCode);
    const mains = selected.length > 0 ? selected : [main ?? []].flat();
    return [program, [...mains, ...(program === 'nginx' ? listNginxSites(folder, mains[0]) : [])]] as const;
  });
  const rules = ['ipvsadm', started.filter(({ text }) => getProgram('ipvsadm').recognizes(text))] as const;
  return new Map([...installed, rules].filter(([, files]) => files.length > 0));
}

/** Lists the default routes that shell code adds. */
function listScriptedRoutes(code: string): readonly HostRoute[] {
  const matches = code.matchAll(
    /\b(?:add|replace|change) +default +(?:via|gw) +"?(?:\$\{?(\w+)|([\w.:]+))(?![^\n;]*\btable\b)/g,
  );
  return [...matches].flatMap(([, variable, gateway]) =>
    parseRoute(variable ? listValues(code, variable)[0] : gateway),
  );
}

/** Lists the routes to single networks that shell code adds with ip(8) or route(8), if it spells them out. */
function listScriptedNetworkRoutes(code: string): readonly HostRoute[] {
  const pattern =
    /\b(?:ro?|route) +(?:add|replace) +(?:-net +|-host +)?([\da-f.:/]+) +(?:netmask +(\S+) +)?(?:via|gw) +([\da-f.:]+)(?![^\n;]*\btable\b)/g;
  return [...code.matchAll(pattern)].flatMap(([, network = '', netmask, gateway]) => {
    const [subnet] = parseAssignment(network, netmask ?? (network.includes(':') ? '128' : '32'));
    return subnet && !network.endsWith('/0') ? parseRoute(gateway, formatSubnet(toNetwork(subnet))) : [];
  });
}

/** Lists the files because of which a test would not show what the machine does. */
function findObstacles(
  folder: HostFolder,
  programs: ReadonlyMap<string, readonly HostFile[]>,
  firewalls: readonly HostFile[],
): readonly HostObstacle[] {
  const obstacles = new Map([...listNetworkObstacles(folder), ...listOrphanedDropIns(folder)]);
  for (const [path, content, description] of UNSUPPORTED_FILES)
    for (const file of selectHostFiles(folder, path))
      if (content.test(getCode(file)) && !STOCK_FILE.test(file.target) && !BACKUP_FILE.test(file.target))
        obstacles.set(file.target, description);
  for (const hook of folder.files.filter((file) => isRestoreHook(file, firewalls))) obstacles.delete(hook.target);
  // A node runs one routing daemon, with one main file.
  const [router] = ROUTING_PROGRAMS.filter(({ name }) => programs.has(name));
  const exabgpFiles = selectHostFiles(folder, /^\/etc\/exabgp\//).filter(({ target }) => !BACKUP_FILE.test(target));
  const [exabgpConf] = programs.get('exabgp') ?? [];
  const runsExabgp = router?.name === 'exabgp' && exabgpConf !== undefined && router.recognizes(exabgpConf.text);
  const unusedFiles = runsExabgp
    ? exabgpFiles.filter(({ target, text }) => target !== exabgpConf.target && router.recognizes(text))
    : exabgpFiles.filter(getCode);
  for (const { target } of unusedFiles) obstacles.set(target, 'configures a daemon that the lab does not start');
  for (const unit of listEnabledServices(folder).filter(({ target }) => target.endsWith('.service'))) {
    const reason = findUnitObstacle(folder, unit) ?? findDependencyObstacle(folder, unit);
    if (reason) obstacles.set(unit.target, `may change the network, but ${reason}`);
  }
  for (const { target, text } of selectHostFiles(folder, FIREWALL_FILE).filter(getCode))
    if (!FIREWALL_PROGRAM.loadsRules(text)) obstacles.set(target, 'has no firewall rules that lvslab can read');
  for (const { target } of programs.get('ipvsadm')?.slice(1) ?? [])
    obstacles.set(target, 'is a second file of ipvsadm rules');
  for (const { target, text } of selectHostFiles(folder, /\.(conf|cfg?)$/)) {
    const { name = '', fileName } = detectProgram(text) ?? {};
    const [usualPath] = listInstalledFiles()[name] ?? [];
    const isMain = posix.basename(target) === fileName || target.startsWith('/etc/frr/');
    if (usualPath && isMain && !programs.has(name)) obstacles.set(target, `is not ${usualPath}, which ${name} reads`);
  }
  const daemons = findHostFile(folder, '/etc/frr/daemons');
  for (const [, protocol] of programs.get('frr')?.[0]?.text.matchAll(/^(?:router )?(bgp|ospf6?|bfd)\b/gm) ?? []) {
    const reason = daemons && explainStoppedDaemon(daemons.text, `${protocol}d`);
    if (daemons && reason) obstacles.set(daemons.target, `${reason}, which frr.conf needs`);
  }
  for (const [target, reason] of folder.unreadable) {
    if (isReadAtBoot(target) && !target.endsWith('/99-sysctl.conf')) obstacles.set(target, reason);
    const isMask = folder.links.get(target) === '/dev/null';
    if (isMask && programs.has(posix.basename(target, '.service'))) obstacles.set(target, 'masks its program');
  }
  const mainPaths = Object.values(listInstalledFiles()).flat();
  // Like a missing include, a link to a further file of a program costs only that file.
  const isMissingPart = (target: string) =>
    folder.unreadable.has(target) &&
    folder.links.get(target) !== '/dev/null' &&
    !mainPaths.some((path) => `${path}/`.startsWith(`${target}/`));
  const isFatal = (target: string) => isEssentialFile(target) && !isMissingPart(target);
  return [
    ...[...obstacles].map(([target, reason]) => ({
      target,
      reason,
      isFatal: isFatal(target),
      isDispensable: onlyFilters(folder, target) || onlyAddsRoutes(folder, target),
    })),
    ...listStartObstacles(folder, programs),
    ...listStrayObstacles(folder, firewalls),
    ...listPresumedUnits(folder)
      .filter(({ target }) => !obstacles.has(target))
      .map(({ target }) => ({
        target,
        reason: 'has run in the lab, although no link shows that it is enabled',
        isFatal: false,
        isDispensable: true,
        remedy: `copy the folder ${target.endsWith('.service') ? 'multi-user.target.wants' : 'rc3.d'} too`,
      })),
  ];
}

function withUnixLineEndings(file: HostFile): HostFile {
  const text = file.text.replaceAll('\r\n', '\n');
  return { ...file, text, bytes: Buffer.from(text) };
}

/** The copy may have got its line endings on the way, so this is no error. */
function toLineEndingObstacle({ target }: HostFile): HostObstacle {
  const reason = 'has Windows line endings, with which Linux cannot run it, so the lab has run a converted copy';
  return { target, reason, isFatal: false, isDispensable: true, remedy: 'convert it with dos2unix' };
}

/** Returns whether a file of a host's folder configures a program or the network, or is a template that stands for one. */
function isConfiguration(folder: HostFolder, { target }: HostFile): boolean {
  const rendered = removeTemplateSuffix(target);
  const isTemplate = rendered !== target;
  if (!isReadAtBoot(rendered) || (isTemplate && findHostFile(folder, rendered))) return false;
  const [programFolder] = /^\/etc\/(keepalived|haproxy|ha\.d|frr|bird|nginx)\//.exec(target) ?? [];
  if (programFolder === undefined) return true;
  // The folder of a program also has pages, scripts and their templates. Its reader checks what its main file includes.
  const mainFiles = Object.values(listInstalledFiles()).flat();
  const hasMainFile = mainFiles.some((path) => path.startsWith(programFolder) && findHostFile(folder, path));
  return isTemplate && !hasMainFile;
}

/** @throws InputError if a part of the folder cannot be read, or the machine would load a template. */
export function readHost(path: string) {
  const folder = readHostFolder(path);
  for (const file of folder.files.filter((one) => isConfiguration(folder, one))) rejectTemplate(file.path, file.text);
  const interfaces = readHostInterfaces(folder);
  const bootCommands = [...listRouteFileCommands(folder, interfaces), ...listBootCommands(folder)];
  const commands = [
    ...interfaces.flatMap(({ hooks }) => (hooks ? [...hooks.before, ...hooks.after] : [])),
    ...bootCommands.flatMap(({ steps }) => steps.map(({ script }) => script)),
  ];
  const started = listNamedFiles(folder, commands);
  const bootCode = [...commands, ...started.map(getCode)].join('\n');
  const programs = findProgramFiles(folder, started);
  const programFiles = listNamedFiles(folder, [...programs.values()].flat().map(getCode));
  const firewalls = listFirewallFiles(folder, [...started, ...programFiles], bootCode);
  const configs = [...programs.values(), firewalls].flat();
  for (const file of configs) rejectTemplate(file.path, file.text);
  const named = listNamedFiles(folder, configs.map(getCode));
  // The lab installs a main file at its usual path, even if the machine's options select another.
  const mainPaths = [...programs.keys()].map((program) => listInstalledFiles()[program]?.[0]);
  const others = [...selectHostFiles(folder, OWN_FOLDER), ...named].filter(
    (file) => !configs.includes(file) && !mainPaths.includes(file.target),
  );
  // Linux would look for an interpreter whose name ends with a carriage return.
  const windowsScripts = started.filter(({ text }) => /^#!\S+\r\n/.test(text));
  const convert = (file: HostFile) => (windowsScripts.includes(file) ? withUnixLineEndings(file) : file);
  return {
    folder,
    interfaces,
    names: readHostNames(folder),
    sysctlFiles: listSysctlFiles(folder),
    helperFiles: listHelperFiles(folder),
    /** At Debian's path or Red Hat's. */
    vsftpdConf: findHostFile(folder, VSFTPD_CONF) ?? findHostFile(folder, '/etc/vsftpd/vsftpd.conf'),
    bootCommands,
    /** The files that those commands and the hooks of the interfaces use. */
    startedFiles: started,
    /** Those commands and the hooks of the interfaces, with the text of the files that they use. */
    bootCode,
    scriptedRoutes: listScriptedRoutes(bootCode),
    scriptedNetworkRoutes: listScriptedNetworkRoutes(bootCode),
    policyGateways: listPolicyGateways([bootCode, ...configs.map(getCode), ...named.map(getCode)].join('\n')),
    programs,
    firewalls,
    /** The files that the boot commands and the programs name. */
    used: [...started, ...named],
    /** The files that the node gets besides those of `programs`. */
    copied: [...started, ...others].filter(({ target }) => !RESERVED_PATH.test(target)).map(convert),
    obstacles: [...findObstacles(folder, programs, firewalls), ...windowsScripts.map(toLineEndingObstacle)],
  };
}

/** Lists the texts that may have a machine's firewall rules. */
export function listRuleTexts({ firewalls, bootCode }: Host): readonly string[] {
  return [...firewalls.map(({ text }) => text), bootCode];
}

/** Lists the addresses that shell code or a unit adds with ip(8) or ifconfig(8), if they lead to no other machine. */
function listScriptedAddresses(code: string, announcedDevice?: string): readonly Address[] {
  const commands = [
    ...code.matchAll(
      /\bip +(?:-\S+ +)*a\w* +(?:add|replace) +(?:local +)?(?<address>\S+) .*?\bdev +"?(?<dev>[\w.-]+)/g,
    ),
    ...code.matchAll(/\bifconfig +(?<dev>[\w.-]+)(?::\w+)? +(?:inet6? +)?(?:add +)?(?<address>\S+)/g),
  ];
  const expand = (text: string) =>
    text.replaceAll('"', '').replaceAll(/\$\{?(\w+)\}?/g, (_, name) => listValues(code, name)[0] ?? '');
  return commands.flatMap(({ groups: { address = '', dev = '' } = {} }) =>
    parseAssignment(expand(address))
      .filter(
        (own) =>
          LOOPBACK.test(dev) || (dev === announcedDevice && address.endsWith(`/${getHostPrefix(own.address.family)}`)),
      )
      .map((own) => own.address),
  );
}

/** Lists the addresses without a link of their own that a loose script, unit or network file assigns. */
export function listLoopbackAssignments(text: string): readonly Address[] {
  const configured = readLooseInterfaces(text).flatMap((link) => {
    // Some providers give a machine a host address and a gateway outside of it.
    const uplinks = link.routes.map(({ via }) => link.addresses.find(({ address }) => address.family === via.family));
    const isLocal = link.routes.length === 0 && (isLocalInterface(link) || LOOPBACK.test(link.dev));
    return link.addresses
      .filter((own) => isLocal || (own.prefix === getHostPrefix(own.address.family) && !uplinks.includes(own)))
      .map(({ address }) => address);
  });
  const scripted = listScriptedAddresses(listLines(text).join('\n'));
  return [...scripted, ...configured].filter((address) => !isLoopback(address) && !isLinkLocal(address));
}

/**
 * Lists the addresses that a machine has without a link of their own, which are those that it may announce. That includes
 * those of a script that the lab does not run, such as a health check.
 * @param announcedDevice The interface whose addresses its routing daemon announces. It may have any name.
 */
export function listHostAddresses({ interfaces, folder }: Host, announcedDevice?: string): readonly Address[] {
  const configured = interfaces.flatMap((link) =>
    link.addresses
      .filter(({ address, prefix }) => isLocalInterface(link) || prefix === getHostPrefix(address.family))
      .map(({ address }) => address),
  );
  const scripted = folder.files.flatMap((file) => listScriptedAddresses(getCode(file), announcedDevice));
  const idle = listIdleDummies(folder).flatMap(({ addresses }) => addresses.map(({ address }) => address));
  return uniqueBy([...configured, ...scripted, ...idle], ({ text }) => text).filter((address) => !isLoopback(address));
}

/** Returns whether anything that a machine reads at boot has an address. */
export function namesAddressAtBoot({ interfaces, bootCode }: Host, address: string): boolean {
  const scripted = bootCode.split(/[^\w.:]+/).flatMap((word) => parseAddress(word) ?? []);
  const configured = interfaces.flatMap(({ addresses }) => addresses.map((subnet) => subnet.address));
  return [...configured, ...scripted].some(({ text }) => text === address);
}
