// A node with a `root` boots from the files of that folder. The lab sets up nothing that they could have.

import { listCalledPackages } from '../../cluster/stand-ins.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  DEFAULT_MTU,
  findNodeByAddress,
  findSubnetLink,
  getLinks,
  getNode,
  getNodeAddresses,
  hasAddress,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { tunesForLoad } from '../../core/model/sysctl-tuning.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { modes, requiresSharedLink } from '../../core/modes/index.ts';
import {
  findAddresses,
  formatSubnet,
  getHostPrefix,
  isInNetwork,
  isLinkLocal,
  isLoopback,
  parseDestination,
  subnetContains,
  toNetworkCidr,
} from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import { VSFTPD_CONF } from '../../nodes/apps/ftp.ts';
import { buildHostAddressCommand, createFile } from '../../nodes/base/node-config.ts';
import { toUserFile } from '../../programs/common/config-folder.ts';
import { formatConfigLocation, toDisplayPath } from '../../programs/common/notes.ts';
import { findMainFile } from '../../programs/common/syntax.ts';
import { findHostFile, type HostFile, listLines } from '../hosts/folder.ts';
import { type BootCommand, CONNTRACKD_CONF, type Host, listRuleTexts } from '../hosts/host.ts';
import { listControllingUnits, listForeignUnits, listServerUnits } from '../hosts/jobs.ts';
import {
  DEVICE_NAME,
  findVlanId,
  type HostInterface,
  type HostRoute,
  isLocalInterface,
  NIC_NAME,
} from '../hosts/network.ts';
import type { HostObstacle } from '../hosts/program-units.ts';
import { precedesNetwork } from '../hosts/services.ts';
import { loadsBridgeFilter, setsOnlyBridgeFilter } from '../hosts/sysctls.ts';
import { ignoreFailure } from '../hosts/unit.ts';
import { isOnSegments } from '../resolve/fabric.ts';
import { withBootEnvironment } from './boot-environment.ts';
import type { DeriveContext } from './context.ts';
import { listAnycastVips, listUnassignedVips } from './routing.ts';
import { getServiceSubject } from './services.ts';
import {
  listUnappliedFiles,
  listUnloadedFirewalls,
  listUnreadConfigurations,
  noteUnappliedSettings,
} from './unapplied-files.ts';

/** The time that the commands of a boot share, and that each has in any case. A node must be ready after 60 s. */
const BOOT_SECONDS = { total: 35, minimum: 4 };

/**
 * `run FILE COMMAND [LABEL]` runs what a file of the machine asks for, and logs a failure. It stops a command that would keep
 * the node from starting.
 *
 * `stop_daemon NAME` ends a program that such a command has started, because the lab starts it last and must control it.
 * It repeats the signal, because the program may still be forking.
 *
 * `without_addresses DEVICE COMMAND...` hides the addresses and routes that the lab has given to an interface.
 *
 * `keep_mac DEVICE MAC` logs and undoes a change of the address by which a capture identifies the node.
 */
const FUNCTIONS = `run() {
  local start=$SECONDS limit=$((${BOOT_SECONDS.total} - SECONDS))
  [ $limit -ge ${BOOT_SECONDS.minimum} ] || limit=${BOOT_SECONDS.minimum}
  timeout --kill-after=1 $limit /bin/sh -c "$2" < /dev/null && return
  code=$?
  if [ $((SECONDS - start)) -ge $limit ]; then
    echo "boot: \\\`\${3:-$2}\\\` from $1 did not end, so the lab has stopped it" >&2
    return $code
  fi
  echo "boot: \\\`\${3:-$2}\\\` from $1 exited with code $code" >&2
  return $code
}
stop_daemon() {
  for _ in $(seq 100); do
    pkill -x "$1" || return 0
    sleep 0.1
  done
}
without_addresses() {
  local dev=$1 saved status=0
  shift
  saved=$(mktemp -d)
  ip address save dev "$dev" scope global > "$saved/addresses"
  for family in 4 6; do ip -$family route save table all dev "$dev" > "$saved/routes$family"; done
  ip address flush dev "$dev" scope global
  "$@" || status=$?
  run lvslab "ip link set '$dev' up && ip address restore < $saved/addresses > /dev/null &&
    ip -4 route restore < $saved/routes4 && ip -6 route restore < $saved/routes6" "ip address restore dev $dev"
  rm -r "$saved"
  return $status
}
keep_mac() {
  local mac
  read -r _ _ mac _ <<< "$(ip -brief link show dev "$1" 2> /dev/null)"
  [ "\${mac:-$2}" != "$2" ] || return 0
  echo "boot: a command changed the MAC address of $1, which the lab has undone" >&2
  ip link set dev "$1" address "$2"
}`;
/** Restores the kernel's defaults of what the lab turns on for other directors. */
const RESET_COMMAND =
  'sysctl -qew net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0 net.ipv4.ip_nonlocal_bind=0 net.ipv6.ip_nonlocal_bind=0';
const TUNNEL_MODULES: Readonly<Record<string, string>> = { tunl0: 'ipip', ip6tnl0: 'ip6_tunnel' };

/**
 * Returns a file with only the sysctls of the network that can affect a test. The others are sized for the machine's hardware
 * and load.
 */
function keepNetworkSysctls(file: HostFile, { notes }: DeriveContext): HostFile {
  const foreign = listLines(file.text).filter((line) => !/^-?net[./]/.test(line));
  const tuning = listLines(file.text).filter(tunesForLoad);
  const formatNames = (lines: readonly string[]) => formatList(lines.map((line) => line.replace(/\s*=.*/, '')));
  if (foreign.length > 0) notes.warn(undefined, `the sysctls outside \`net\`: ${formatNames(foreign)}`);
  if (tuning.length > 0)
    notes.warn(undefined, `the sysctls that tune the kernel for heavy load: ${formatNames(tuning)}`);
  const skipped = [...foreign, ...tuning];
  const text = file.text.replaceAll(/.+/g, (line) => (skipped.includes(line.trim()) ? '' : line));
  return { ...file, text, bytes: Buffer.from(text) };
}

function listRouteCommands({ to, via }: HostRoute, file: HostFile, node: LabNode, context: DeriveContext) {
  const vips = listVips(context);
  if (vips.includes(via.text) || findNodeByAddress(context, via.text))
    return [`ip route replace ${quoteArgument(to)} via ${via.text}`];
  const route = to === 'default' ? 'default route' : `route to ${to}`;
  const text = `${node.name}'s ${route} via ${via.text}: the lab leaves it out, because no given host has that address`;
  if (to !== 'default' && carriesLabTraffic({ to, via }, node, context))
    context.notes.omit({ file: file.path, line: 1 }, text, `address ${via.text}`);
  else context.notes.warn(undefined, text);
  return [];
}

/** Returns whether a route leads to another node, and is more specific than any subnet that the two share. */
function carriesLabTraffic({ to, via }: HostRoute, node: LabNode, { nodes }: DeriveContext): boolean {
  const destination = parseDestination(to, via.family);
  if (!destination) return false;
  const nearer = getLinks(node)
    .flatMap(({ addresses }) => addresses)
    .filter(({ prefix }) => prefix >= destination.prefix)
    .map(({ address, prefix }) => toNetworkCidr(address, prefix));
  return nodes
    .flatMap(getNodeAddresses)
    .filter((address) => isInNetwork(address, formatSubnet(destination)))
    .some((address) => !nearer.some((network) => isInNetwork(address, network)));
}

function formatRun(source: string, command: string, label?: string): string {
  return ['run', source, command, ...(label === undefined ? [] : [label])].map(quoteArgument).join(' ');
}

/** `dev` is the interface's name in the lab. ifup ignores the failure of a command that starts with `-` (doit in execute.c). */
function listHookCommands(
  { file, hooks }: HostInterface,
  dev: string,
  phase: 'pre-up' | 'post-up',
  wrapper = '',
): readonly string[] {
  if (!hooks) return [];
  const variables = { IFACE: `${dev}${hooks.alias}`, PHASE: phase, ...hooks.variables };
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${quoteArgument(value)}`);
  return (phase === 'pre-up' ? hooks.before : hooks.after).map((command) => {
    const script = command.startsWith('-') ? ignoreFailure(`/bin/sh -c ${quoteArgument(command.slice(1))}`) : command;
    return `${assignments.join(' ')} ${wrapper}${formatRun(file.target, script, command)}`;
  });
}

function listBridgePorts({ hooks }: HostInterface): readonly string[] {
  return (hooks?.variables['IF_BRIDGE_PORTS'] ?? '').split(/\s+/).filter((name) => name !== '' && name !== 'none');
}

/** The lab builds no bridge in a node, so the settings of br_netfilter have nothing to act on. */
function withoutBridgeFilter(link: HostInterface, host: Host, { notes }: DeriveContext): HostInterface {
  const { hooks } = link;
  if (!hooks || ![...hooks.before, ...hooks.after].some(setsOnlyBridgeFilter) || !loadsBridgeFilter(host.folder))
    return link;
  notes.warn(undefined, 'the sysctls in `net.bridge`: a bridge is a plain interface in the lab');
  const keep = (commands: readonly string[]) => commands.filter((command) => !setsOnlyBridgeFilter(command));
  return { ...link, hooks: { ...hooks, before: keep(hooks.before), after: keep(hooks.after) } };
}

/** Notes an interface whose addresses the lab has put on another one of the same subnet, whose name is `wired`. */
function noteJoinedDevice(link: HostInterface, wired: string, node: LabNode, { hosts, notes }: DeriveContext): void {
  const { dev } = link;
  const host = hosts.get(node.name);
  const others = host?.interfaces.filter((other) => other.dev === wired) ?? [];
  if (!host || dev === wired || others.length === 0) return;
  const hasOnlyDhcp = others.every(({ addresses }) => addresses.length === 0);
  if (hasOnlyDhcp) {
    // DHCP may as well lead to another network, as on the first interface of a virtual machine.
    const port = listBridgePorts(link).find((name) => others.flatMap(listBridgePorts).includes(name));
    const doubt = port
      ? `both bridges name the port ${port}, which Linux puts in only one of them`
      : `only DHCP knows the network of ${wired}`;
    const text = `${node.name} has a VIP on ${wired} and its subnet on ${dev}, so the lab makes them one link, but ${doubt}`;
    notes.omit({ file: link.file.path, line: 1 }, text, `link of ${node.name}:${wired}`);
  }
  const reason = hasOnlyDhcp ? `${wired} carries a VIP in the subnet of ${dev}` : 'both are in one subnet';
  const isNamedByRule = listRuleTexts(host).some((text) => text.split(/[^\w.-]+/).includes(dev));
  notes.invent(undefined, {
    kind: 'setting',
    node: node.name,
    description: `one link for ${dev} and ${wired} of ${node.name}, because ${reason}`,
    ...(isNamedByRule && { mayFail: 'cluster' }),
  });
}

/** Returns the command that configures an interface. As in ifup(8), the first failure ends it. */
function listInterfaceCommands(
  link: HostInterface,
  node: LabNode,
  host: Host,
  context: DeriveContext,
): readonly string[] {
  const { addresses, peer, routes, mtu } = link;
  const wired = getLinks(node).find(
    (own) =>
      own.name === link.dev ||
      own.addresses.some((one) => addresses.some(({ address }) => address.text === one.address)),
  );
  if (!wired && !isLocalInterface(link)) {
    context.notes.warn(undefined, `${link.dev} of ${node.name}: it has no address in a network of the lab`);
    return [];
  }
  if (!wired && NIC_NAME.test(link.dev))
    context.notes.omit({ file: link.file.path, line: 1 }, `no file connects ${link.dev} of ${node.name} to a network`);
  const name = wired?.name ?? link.dev;
  noteJoinedDevice(link, name, node, context);
  const dev = quoteArgument(name);
  const module = TUNNEL_MODULES[dev];
  const creation = module ? `modprobe ${module}` : `ip link add ${dev} type dummy`;
  const added = addresses.filter(({ address }) => !hasAddress(node, address.text) && !isLoopback(address));
  for (const { address, prefix } of addresses.filter((one) => !added.includes(one))) {
    const own = wired?.addresses.find((one) => one.address === address.text);
    const text = `${node.name} has ${address.text}/${prefix}, but its segment in the lab is a /${own?.prefix}`;
    if (!own || own.prefix === prefix) continue;
    const location = { file: link.file.path, line: 1 };
    // An address without a subnet cannot have a wrong one. Its machine reaches the router by an on-link route.
    if (prefix === getHostPrefix(address.family)) context.notes.assume(location, text);
    else context.notes.omit(location, text);
  }
  if (Number(mtu) > DEFAULT_MTU) context.notes.warn(undefined, `an MTU of ${mtu}: the lab's links have ${DEFAULT_MTU}`);
  const commands = [
    ...(wired || dev === 'lo' ? [] : [`ip link show ${dev} > /dev/null 2>&1 || ${creation}`]),
    `ip link set ${dev} up${Number(mtu) < DEFAULT_MTU ? ` mtu ${Number(mtu)}` : ''}`,
    // A lab without IPv6 turns it off.
    ...(added.some(({ address }) => address.family === 6) ? [`sysctl -qw net/ipv6/conf/${dev}/disable_ipv6=0`] : []),
    ...added.map((subnet) => `ip address replace ${formatSubnet(subnet)} dev ${dev}`),
    ...(peer ? [`ip route replace ${peer.text} dev ${dev}`] : []),
    ...routes.flatMap((route) => listRouteCommands(route, link.file, node, context)),
  ];
  // On the machine, an interface has no address before its first stanza, so a route through it cannot be added yet.
  const firstStanza = host.interfaces.find((other) => other.dev === link.dev);
  const hooked = withoutBridgeFilter(link, host, context);
  const isUnconfigured = wired !== undefined && link === firstStanza;
  const steps = [
    ...listHookCommands(hooked, name, 'pre-up', isUnconfigured ? `without_addresses ${dev} ` : ''),
    ...commands.map((command) => formatRun(link.file.target, command)),
    ...listHookCommands(hooked, name, 'post-up'),
  ];
  return [steps.join(' &&\n  ')];
}

/** A machine reads its sysctls before its interfaces have addresses, so those still follow `default`. */
function listInheritedSysctls(node: LabNode, { sysctlFiles }: Host): readonly string[] {
  const defaults = sysctlFiles.flatMap(({ text }) => [
    ...text.matchAll(/^net\.ipv4\.conf\.default\.(\w+) *= *(\d+)/gm),
  ]);
  return defaults.flatMap(([, key, value]) =>
    getLinks(node).map(({ name }) => `sysctl -qew net/ipv4/conf/${name}/${key}=${value}`),
  );
}

function hasRoutes({ interfaces, scriptedRoutes }: Host): boolean {
  return scriptedRoutes.length > 0 || interfaces.some(({ routes }) => routes.length > 0);
}

function hasOnlyStaticLinks({ interfaces }: Host): boolean {
  const links = interfaces.filter((link) => !isLocalInterface(link));
  return links.length > 0 && links.every(({ addresses, usesDhcp }) => addresses.length > 0 && !usesDhcp);
}

/** Returns whether a machine with static addresses lacks the gateway that its peers have. If none has one, the clients are near. */
function forgetsGateway({ kind }: LabNode, host: Host, context: DeriveContext): boolean {
  const peers = [...context.hosts].filter(([name]) => getNode(context, name).kind === kind);
  return hasOnlyStaticLinks(host) && !hasRoutes(host) && peers.some(([, peer]) => hasRoutes(peer));
}

/** Returns whether a machine has no default route other than the one that its keepalived sets. */
function leavesGatewayToKeepalived({ name }: LabNode, host: Host, { cluster }: DeriveContext): boolean {
  const { routes = [] } = cluster.directors.find((director) => director.name === name)?.config ?? {};
  return hasOnlyStaticLinks(host) && !hasRoutes(host) && routes.some(({ to }) => to === 'default');
}

/** Returns whether the default route of the lab would give a machine one that it does not have. */
function bootsWithoutGateway(node: LabNode, host: Host, context: DeriveContext): boolean {
  return forgetsGateway(node, host, context) || leavesGatewayToKeepalived(node, host, context);
}

function isNamedAtBoot(word: string, { bootCode }: Host): boolean {
  return bootCode.split(/[^\w.-]+/).includes(word);
}

/**
 * Lists the devices that boot commands name and the lab does not wire: the parent of a VLAN, and a port of a bond or bridge.
 * Their hardware settings then have no effect, instead of failing.
 */
function listLowerDevices(node: LabNode, host: Host): readonly string[] {
  const parents = host.interfaces.flatMap(({ dev }) => /^(.+)\.\d+$/.exec(dev)?.[1] ?? []);
  const ports = host.interfaces.flatMap(({ hooks }) => {
    const {
      IF_BRIDGE_PORTS = '',
      IF_BOND_SLAVES = '',
      IF_SLAVES = '',
      IF_VLAN_RAW_DEVICE = '',
    } = hooks?.variables ?? {};
    return [IF_BRIDGE_PORTS, IF_BOND_SLAVES, IF_SLAVES, IF_VLAN_RAW_DEVICE].flatMap((names) => names.split(/\s+/));
  });
  const wired = getLinks(node).map(({ name }) => name);
  const isCreated = (device: string) =>
    host.bootCode.split('\n').some((line) => /\blink +add\b/.test(line) && line.includes(device));
  return [...new Set([...parents, ...ports])].filter(
    (device) =>
      DEVICE_NAME.test(device) && !wired.includes(device) && isNamedAtBoot(device, host) && !isCreated(device),
  );
}

/** Lists the commands that give a director the announced addresses that none of its files assigns. */
function listVipCommands(node: LabNode, context: DeriveContext): readonly string[] {
  const { routing } = context.cluster.directors.find(({ name }) => name === node.name) ?? {};
  if (!routing) return [];
  const dev = quoteArgument(routing.hints.source.device);
  const creation = `{ ip link show ${dev} > /dev/null 2>&1 || ip link add ${dev} up type dummy; }`;
  return listUnassignedVips(context).map((vip) => `${creation} && ip ${buildHostAddressCommand(vip, dev)}`);
}

function renderBootScript(node: LabNode, host: Host, context: DeriveContext): string {
  const replacesRoute = host.scriptedRoutes.some(({ via }) => via.family === 4 && findSubnetLink(node, via.text));
  const preparation =
    replacesRoute || bootsWithoutGateway(node, host, context) ? ['ip route flush exact 0.0.0.0/0'] : [];
  const formatCommand = ({ file, steps }: BootCommand) =>
    steps.map(({ script, label }) => formatRun(file.target, script, label)).join(' &&\n  ');
  const bootCommands = host.bootCommands.filter(({ steps }) => steps.length > 0);
  const moduleLists = host.helperFiles.filter(({ target }) => !target.startsWith('/etc/modprobe.d/'));
  const commands = [
    ...listLowerDevices(node, host).map((device) => formatRun('lvslab', `ip link add ${device} type dummy`)),
    ...[...listInheritedSysctls(node, host), ...preparation].map((command) => formatRun('lvslab', command)),
    ...moduleLists.map(({ target }) => formatRun(target, 'modprobe --use-blacklist ip_vs_ftp')),
    ...host.sysctlFiles.map(({ target }) => formatRun(target, `sysctl -qep ${quoteArgument(target)}`)),
    ...bootCommands.filter(({ file }) => precedesNetwork(file)).map(formatCommand),
    ...host.interfaces.flatMap((link) => listInterfaceCommands(link, node, host, context)),
    ...bootCommands.filter(({ file }) => !precedesNetwork(file)).map(formatCommand),
    ...listVipCommands(node, context).map((command) => formatRun('lvslab', command)),
    ...[...host.programs.keys()].filter((name) => isNamedAtBoot(name, host)).map((name) => `stop_daemon ${name}`),
    ...node.interfaces.map(({ name, mac }) => `keep_mac ${quoteArgument(name)} ${mac}`),
  ];
  // Like a machine, the node comes up although a command fails.
  return `${[FUNCTIONS, ...commands.map((command) => `${command} || true`)].join('\n')}\n`;
}

function listVips(context: DeriveContext): readonly string[] {
  const { services, vips } = context.cluster;
  const addresses = [
    ...services.map(({ vip }) => vip),
    ...vips.map(({ address }) => address),
    ...listAnycastVips(context),
  ];
  return [...new Set(addresses.map(({ text }) => text))];
}

function runsConntrackd({ bootCode }: Host): boolean {
  return bootCode.includes(CONNTRACKD_CONF);
}

function listNeededFeatures(host: Host): LabNode['needs'] {
  const usesArptables = /(?<![\w-])arptables\b/.test(host.bootCode);
  return [...(usesArptables ? ['arptables' as const] : []), ...(runsConntrackd(host) ? ['netfilter' as const] : [])];
}

const ADDRESS_COMMAND = /\bip +(-\S+ +)*a\w* +(add|replace) |\bifconfig /;

/** Returns a node with the files of its `root`, and a script that applies them. */
export function withHostFolder(node: LabNode, context: DeriveContext): LabNode {
  const host = context.hosts.get(node.name);
  if (!host) return node;
  const files = [
    ...host.copied,
    ...host.helperFiles,
    ...host.sysctlFiles.map((file) => keepNetworkSysctls(file, context)),
  ];
  const origin = `the boot of ${toDisplayPath(host.folder.path)}`;
  const unassigned = listUnassignedVips(context);
  const claimedVips = listVips(context).filter((vip) => !unassigned.includes(vip));
  const claimedRoutes = host.scriptedNetworkRoutes.map(({ to }) => ({ to, isFloating: false, origin }));
  const packages = [...listCalledPackages(host.bootCode), ...(runsConntrackd(host) ? ['conntrackd'] : [])];
  const omittedTuning = host.sysctlFiles.flatMap(({ text }) => listLines(text)).filter(tunesForLoad);
  const addressLines = listLines(host.bootCode).filter((line) => ADDRESS_COMMAND.test(line));
  const scriptedAddresses = addressLines
    .flatMap((line) => findAddresses(line.replaceAll('/', ' ')))
    .map(({ text }) => text);
  const mirrored: LabNode = {
    ...node,
    isMirrored: true,
    ...(scriptedAddresses.length > 0 && { scriptedAddresses }),
    ...(omittedTuning.length > 0 && { omittedTuning }),
    ...(claimedRoutes.length > 0 && { claimedRoutes }),
    preparation: [RESET_COMMAND],
    files: {
      ...Object.fromEntries(files.map((file) => [file.target, toUserFile(file)])),
      ...(host.vsftpdConf && { [VSFTPD_CONF]: toUserFile(host.vsftpdConf) }),
      ...node.files,
    },
    setup: {
      ...createFile(renderBootScript(node, host, context)),
      path: origin,
    },
    ...(node.kind === 'director' ? { claimedVips } : { manual: true }),
    ...(/\b(ip6?tables|nft)\b/.test(host.bootCode) && { hasFirewall: true }),
    needs: [...node.needs, ...listNeededFeatures(host)],
    ...(packages.length > 0 && { packages: [...new Set([...(node.packages ?? []), ...packages])].sort() }),
  };
  return withBootEnvironment(mirrored, host);
}

/** Lists the files of the FTP servers that the lab does not run, each with that reason, if a host is a real server for FTP. */
function listOtherFtpServers(lab: Lab, name: string, { folder }: Host): readonly HostObstacle[] {
  const servesFtp = lab.services.some(
    ({ app, realServers }) => app === 'ftp' && realServers.some((r) => r.node === name),
  );
  const files = folder.files.filter(({ target }) => /^\/etc\/(proftpd(\.conf|\/)|pure-ftpd\/)/.test(target));
  const reason = 'configures an FTP server other than vsftpd';
  return servesFtp ? files.map(({ target }) => ({ target, reason, isFatal: true })) : [];
}

/** The lab joins the interfaces of a subnet without their tags and jumbo frames, which would repair a mismatch. */
function reviewLinkSettings({ hosts, notes }: DeriveContext): void {
  const members = [...hosts].flatMap(([name, { interfaces }]) =>
    interfaces
      .filter((link) => !isLocalInterface(link))
      .flatMap((link) =>
        link.addresses.map(({ address, prefix }) => ({ name, link, network: toNetworkCidr(address.text, prefix) })),
      ),
  );
  for (const describe of [describeVlan, describeJumboFrames]) {
    const described = members.filter(({ link }) => describe(link) !== undefined);
    for (const { name, link, network } of described) {
      const first = described.find((other) => other.network === network);
      if (first && describe(first.link) !== describe(link))
        notes.omit(
          { file: link.file.path, line: 1 },
          `${name} has ${network} ${describe(link)}, but ${first.name} ${describe(first.link)}`,
        );
    }
  }
}

/** Undefined for an untagged interface, whose VLAN only the switch knows. */
function describeVlan(link: HostInterface): string | undefined {
  const id = findVlanId(link);
  return id ? `in VLAN ${id}` : undefined;
}

function describeJumboFrames({ mtu }: HostInterface): string {
  return Number(mtu) > DEFAULT_MTU ? `with an MTU of ${mtu}` : 'without jumbo frames';
}

function listDefaultGateways({ interfaces }: Host) {
  return interfaces.flatMap((link) =>
    link.routes.filter(({ to, via }) => to === 'default' && !isLinkLocal(via)).map(({ via }) => ({ link, via })),
  );
}

/** The lab builds its router to suit the files, so a mistyped gateway would work. */
function noteDoubtfulGateways(name: string, host: Host, context: DeriveContext): void {
  const links = host.interfaces.filter((link) => !isLocalInterface(link));
  const isStatic = links.every(({ addresses }) => addresses.length > 0);
  const routers = [...context.hosts.values()]
    .flatMap(listDefaultGateways)
    .map(({ via }) => via)
    .filter(({ text }) => findNodeByAddress(context, text)?.kind === 'switch');
  for (const { link, via } of listDefaultGateways(host).filter((gateway) => links.includes(gateway.link))) {
    const omit = (reason: string) =>
      context.notes.omit(
        { file: link.file.path, line: 1 },
        `the gateway ${via.text} of ${name} ${reason}`,
        `address ${via.text}`,
      );
    const subnet = links.flatMap(({ addresses }) => addresses).find((own) => subnetContains(own, via));
    if (!subnet && isStatic) omit('is in none of its subnets');
    const first = subnet && routers.find((router) => subnetContains(subnet, router));
    if (first && first.text !== via.text && routers.includes(via))
      omit(`differs from another host's ${first.text}, and it is only lvslab's guess that both exist`);
  }
}

/** Notes the default routes that the lab adds, because the files of a host leave open how it reaches the lab's clients. */
function noteSuppliedGateways(node: LabNode, host: Host, context: DeriveContext): void {
  if (host.scriptedRoutes.length > 0 || bootsWithoutGateway(node, host, context)) return;
  const stated = listDefaultGateways(host).map(({ via }) => via.text);
  const isSupplied = node.routes.some(({ to, via = '' }) => ['default', '::/0'].includes(to) && !stated.includes(via));
  if (!isSupplied) return;
  const description =
    stated.length > 0
      ? `${node.name} reaches the clients by a gateway that its network files do not name`
      : `${node.name} reaches the clients, although its files name no gateway`;
  context.notes.invent(undefined, { kind: 'route', node: node.name, to: 'default', description });
  // DHCP or a routing daemon may add the route on the machine.
  const [link] = host.interfaces;
  const learnsRoutes = node.routing !== undefined || !hasOnlyStaticLinks(host);
  if (!link || learnsRoutes || stated.length > 0) return;
  const subject = `gateway of ${node.name}`;
  const text = `${node.name} needs a default route to reach the clients, and its files have none, so the lab has added one`;
  const correction = `add the gateway to its files, or \`untested: ["${subject}"]\` to the lab file`;
  context.notes.omit({ file: link.file.path, line: 1 }, text, subject, correction);
}

/** The lab names an interface as keepalived.conf does, so a name that the machine does not have would work. */
function noteRenamedDevices(node: LabNode, { interfaces }: Host, { cluster, notes }: DeriveContext): void {
  const instances = cluster.directors.find(({ name }) => name === node.name)?.config.instances ?? [];
  const named = interfaces.filter((link) => DEVICE_NAME.test(link.dev) && !isLocalInterface(link));
  for (const { device, location } of instances) {
    if (device === undefined || interfaces.some(({ dev }) => dev === device)) continue;
    const actual = named.find(({ addresses }) =>
      addresses.some(({ address }) => findSubnetLink(node, address.text)?.name === device),
    );
    if (actual)
      notes.omit(location, `this instance uses ${device}, but ${node.name} has that network on ${actual.dev}`);
  }
}

/** Every node of the lab can resolve every name, which would repair the etc/hosts of one director. */
function reviewServerNames({ hosts, cluster, notes }: DeriveContext): void {
  const canResolve = (director: string, server: string) => hosts.get(director)?.names.some(([one]) => one === server);
  for (const { name, proxy } of cluster.directors) {
    for (const { host, location } of proxy?.backends.flatMap(({ servers }) => servers) ?? []) {
      const peer = cluster.directors.find((other) => canResolve(other.name, host));
      if (peer && location && hosts.has(name) && !canResolve(name, host))
        notes.omit(location, `${host} is in the etc/hosts of ${peer.name}, but not in that of ${name}`);
    }
  }
}

/** Finds the servers in DR mode that are on no link of a mirrored director, which can only send them frames on a link. */
export function findDistantServers(context: DeriveContext): readonly FileFinding[] {
  const { hosts, cluster, accepted } = context;
  return cluster.directors.flatMap(({ name, config }) =>
    config.services.flatMap((service): FileFinding | [] => {
      const subject = getServiceSubject(service);
      const director = getNode(context, name);
      const isDistant = ({ address, mode }: (typeof service.realServers)[number]) => {
        const server = findNodeByAddress(context, address.text);
        const segments = server?.interfaces.map(({ segment }) => segment);
        return requiresSharedLink(modes[mode].forwardingPath) && segments && !isOnSegments(director, segments);
      };
      const server = service.realServers.find(isDistant);
      if (!server || !hosts.has(name) || accepted.includes(subject)) return [];
      const address = server.address.text;
      const actual = `${formatConfigLocation(server.statement.location)}: ${name} has no interface in the network of ${address}, and direct routing cannot cross a router`;
      return {
        id: 'files.match',
        subject,
        verdict: 'failed',
        node: name,
        actual,
        facts: [`distant server ${address}`],
      };
    }),
  );
}

/** Reports a file that the lab cannot apply. Unless the host would be another one without it, the lab tests the rest. */
function reviewObstacle(
  node: string,
  { target, reason, isFatal, isDispensable, remedy }: HostObstacle,
  { accepted, notes }: DeriveContext,
): FileFinding | [] {
  const subject = `file ${node}:${target}`;
  if (accepted.includes(subject)) return [];
  const finding = { id: 'files.tested', subject, verdict: 'inconclusive' } as const;
  const acceptance = `add \`untested: ["${subject}"]\` to the lab file`;
  if (isFatal)
    return {
      ...finding,
      actual: `it ${reason}; use blank nodes, or to test the rest, remove it or ${acceptance}`,
      isFatal: true,
    };
  if (remedy !== undefined) return { ...finding, actual: `it ${reason}; ${remedy}, or ${acceptance}` };
  const description = `${node} running without some or all of ${target}, which the lab cannot apply`;
  notes.invent(undefined, { kind: 'setting', node, description, ...(!isDispensable && { mayFail: 'cluster' }) });
  const actual = `it ${reason}, so the lab has tested the rest; use blank nodes to test it too, or ${acceptance}`;
  return { ...finding, actual };
}

/** Only a director runs ExaBGP. */
function listIdleExabgp(node: LabNode, { programs, obstacles }: Host): readonly HostObstacle[] {
  const files = findMainFile(node, 'exabgp') ? [] : (programs.get('exabgp') ?? []);
  return files
    .filter(({ target }) => !obstacles.some((other) => other.target === target))
    .map(({ target }) => ({ target, reason: 'configures a daemon that the lab does not start', isFatal: false }));
}

/** Lists what keeps a node from behaving like its machine, at most once for each file. The jobs of a director have notes of their own. */
function listHostObstacles(node: LabNode, host: Host, { jobs }: DeriveContext): readonly HostObstacle[] {
  const { folder } = host;
  const obstacles = [...host.obstacles, ...listIdleExabgp(node, host)];
  const jobUnits = jobs.filter((job) => job.node === node.name).map(({ files: [unit] }) => unit.target);
  const controlling = listControllingUnits(folder).map(({ target }) => ({
    target,
    reason: 'may move a VIP when its daemon starts or ends, and the lab does not apply it',
    isFatal: false,
  }));
  const units = node.kind === 'director' ? [...listForeignUnits(folder), ...controlling] : listServerUnits(folder);
  const isJob = ({ target }: HostObstacle) => target.endsWith('.service') && jobUnits.includes(target);
  const isNew = ({ target }: HostObstacle) => !obstacles.some((other) => other.target === target);
  const unloaded = [...listUnloadedFirewalls(host, node), ...listUnreadConfigurations(host, node)];
  const further = uniqueBy([...units, ...unloaded], ({ target }) => target);
  return [...obstacles.filter((one) => !isJob(one)), ...further.filter(isNew)];
}

/** Notes what the lab does otherwise than the mirrored machines, and returns what keeps it from testing them. */
export function reviewHosts(lab: Lab, context: DeriveContext): readonly FileFinding[] {
  const { hosts, cluster, notes } = context;
  const standIns = lab.nodes.filter(({ kind, name }) => kind === 'realserver' && !hosts.has(name));
  if (hosts.size > 0 && standIns.length > 0)
    notes.invent(undefined, {
      kind: 'server',
      description: `${formatList(standIns.flatMap(getNodeAddresses))}, which no folder has, by servers that the lab sets up`,
    });
  reviewLinkSettings(context);
  reviewServerNames(context);
  const given = [...hosts].filter(([name]) => context.file.nodes[name]?.root !== undefined);
  return given.flatMap(([name, host]) => {
    const node = getNode(lab, name);
    notes.assume(
      undefined,
      'each host starts the programs and loads the firewall rules whose files it has, and has loaded its kernel modules',
    );
    noteSuppliedGateways(node, host, context);
    noteDoubtfulGateways(name, host, context);
    noteRenamedDevices(node, host, context);
    noteUnappliedSettings(host, node, lab, context);
    const unapplied = listUnappliedFiles(host, node);
    if (unapplied.length > 0) notes.warn(undefined, `not applied on ${name}: ${unapplied.join(', ')}`);
    for (const { path, statement } of cluster.directors.find((director) => director.name === name)?.config.programs ??
      []) {
      const isSupplied =
        path in node.files && !findHostFile(host.folder, path) && !/^(\/usr)?\/s?bin\/[\w-]+$/.test(path);
      if (isSupplied) notes.omit(statement.location, `the folder of ${name} lacks ${path}`, `script ${path}`);
    }
    const obstacles = [...listHostObstacles(node, host, context), ...listOtherFtpServers(lab, name, host)];
    return obstacles.flatMap((obstacle) => reviewObstacle(name, obstacle, context));
  });
}
