// The services and SNAT rules of a DPVS director: as ipvsadm commands, and in the syntax of DPVS's keepalived.

import { addsAddressWithDpip } from '../../core/model/dpvs.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getForwardingMode,
  getNodeVrrpInstances,
  getServiceLips,
  getVrrpMember,
} from '../../core/model/lookup.ts';
import type { LabNode, Lip } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getDirectorSnatRules, SNAT_WEIGHT, type SnatRule } from '../../core/model/snat.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint, formatNetmask, getHostPrefix, getHostRange } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { LATE_SETUP_FILES, readFileText } from '../../nodes/base/node-config.ts';
import { formatServerGroupName } from '../drivers/checkers.ts';
import type { AccessLists, ExpectedSnatEntry, UnsupportedLabSetting } from '../drivers/driver.ts';
import { PROTOCOL_OPTIONS, type ServerCommandBuilder, splitEndpoint } from '../drivers/ipvsadm.ts';
import { type ForwardingMethod, getForwardingMethod, getHashFlags } from '../drivers/methods.ts';
import {
  type ConfigBlock,
  createScript,
  formatKeepalivedAddress,
  KEEPALIVED_PID_FILE,
  type KeepalivedDialect,
  type KeepalivedScript,
  type SnatServer,
} from '../keepalived/conf.ts';
import { buildDpvsRouteCommand, buildNetworkCommands, type Command, planDpvsNetwork } from './network.ts';
import { DPVS_PROGRAM, getDpvsPort, getKeepalivedServices, isManagedByKeepalived, isVirtio } from './scope.ts';

/** How each of DPVS's tools spells an option of a service. */
interface ServiceOption {
  /** For `ipvsadm -A`. */
  readonly args: readonly string[];
  /** In a `virtual_server` block. Absent if keepalived has no such keyword. */
  readonly keepalived?: string;
  /** In the output of `ipvsadm -ln`. */
  readonly listed: string;
}

/** Returns the options of a service, in the order in which ipvsadm lists them (print_service_entry in ipvsadm.c). */
export function listServiceOptions(service: VirtualService): readonly ServiceOption[] {
  const { ops, synproxy, establishedTimeoutMs, proxyProtocol, expiresQuiescent, passiveHealth } = service;
  const seconds = String((establishedTimeoutMs ?? 0) / 1000);
  const options: readonly (ServiceOption | false | undefined)[] = [
    ops && { args: ['-o'], keepalived: 'ops', listed: 'ops' },
    synproxy && { args: ['-j', 'enable'], keepalived: 'syn_proxy', listed: 'synproxy' },
    establishedTimeoutMs !== undefined && {
      args: ['--conn-timeout', seconds],
      keepalived: `establish_timeout ${seconds}`,
      listed: `conn-timeout ${seconds}`,
    },
    proxyProtocol && {
      args: ['--proxy-protocol', proxyProtocol],
      keepalived: `proxy_protocol ${proxyProtocol}`,
      listed: `pp${proxyProtocol}`,
    },
    expiresQuiescent && {
      args: ['--expire-quiescent'],
      keepalived: 'expire_quiescent_conn',
      listed: 'expire-quiescent',
    },
    passiveHealth && { args: ['--dest-check', 'default'], listed: 'dest-check internal:default' },
  ];
  return options.flatMap((option) => option || []);
}

/** The access lists: how ipvsadm adds an entry to each, and how a `virtual_server` refers to its address group. */
const ACCESS_LISTS = [
  { list: 'deny', action: '-U', option: '-k', keyword: 'daddr_group_name' },
  { list: 'allow', action: '-O', option: '-2', keyword: 'waddr_group_name' },
] as const;

/**
 * Returns a service's lists with their `entries` as DPVS takes them: single addresses, and one ipset with all the
 * `networks`. The ipset and keepalived's address group are numbered, because a service's name could be too long.
 */
function getAccessLists({ services }: Lab, service: VirtualService) {
  return ACCESS_LISTS.flatMap((syntax) => {
    const all = service[syntax.list];
    if (!all) return [];
    const name = `${syntax.list}${services.findIndex((s) => s.name === service.name) + 1}`;
    const networks = all.filter((entry) => entry.includes('/'));
    const entries = [...all.filter((entry) => !entry.includes('/')), ...(networks[0] ? [`ipset:${name}`] : [])];
    return { ...syntax, name, networks, entries };
  });
}

function buildIpsetCommands(lab: Lab, service: VirtualService): readonly Command[] {
  return getAccessLists(lab, service).flatMap(({ name, networks }) => {
    const additions = networks.map((network) => ['dpip', 'ipset', 'add', name, network]);
    const creation = ['dpip', `-${getAddressFamily(service.vip)}`, 'ipset', 'create', name, 'hash:net'];
    return additions.length > 0 ? [creation, ...additions] : [];
  });
}

/** Reads a service's lists from the output of `ipvsadm -B`, `ipvsadm -W` and `dpip ipset list`. */
export function parseAccessLists(service: VirtualService, listings: readonly string[]): AccessLists {
  const [deny = '', allow = '', sets = ''] = listings;
  const blocks = [...sets.matchAll(/^Name: (\S+)[\s\S]*?^Members:\n((?:.+\n?)*)/gm)];
  const ipsets = new Map(blocks.map(([, name, members = '']) => [`ipset:${name}`, members.match(/\S(.*\S)?/g)]));
  const parseList = (output: string) =>
    [...output.matchAll(/^(TCP|UDP|SCTP) +(\S+) +(\S+)/gm)].flatMap(([, protocol = '', endpoint = '', entry = '']) => {
      const { address, port } = splitEndpoint(endpoint);
      if (protocol.toLowerCase() !== service.protocol || address !== service.vip || port !== service.port) return [];
      // An empty allow list admits everyone, unlike one with an empty set, which therefore keeps its name.
      return ipsets.get(entry) ?? [entry];
    });
  return { deny: parseList(deny), allow: parseList(allow) };
}

/** The choice does not matter, because each SNAT service has a single address. */
const SNAT_SCHEDULER = 'rr';

/**
 * Returns the match services of a rule, one per protocol, as each tool spells them (DPVS tutorial, SNAT mode). A match
 * service selects packets by address range and interface.
 */
function buildMatches(node: LabNode, rule: SnatRule) {
  const devices = [...(rule.in ? [`iif=${getDpvsPort(node, rule.in)}`] : []), `oif=${getDpvsPort(node, rule.out)}`];
  const formatSelectors = (sourceKey: string, destinationKey: string, format: (network: string) => string) => [
    `${sourceKey}=${format(rule.from)}`,
    ...(rule.destination ? [`${destinationKey}=${format(rule.destination)}`] : []),
    ...devices,
  ];
  const selectors = formatSelectors('src-range', 'dst-range', formatRange);
  return rule.protocols.map((protocol) => {
    const name = protocol === 'icmp' && getAddressFamily(rule.to) === 6 ? 'icmpv6' : protocol;
    const balancing = [`protocol ${name.toUpperCase()}`, `lb_algo ${SNAT_SCHEDULER}`, 'lb_kind SNAT'];
    return {
      ...rule,
      protocol,
      /** The argument of `ipvsadm -H`. */
      option: [`proto=${name}`, ...selectors].join(','),
      /** As `ipvsadm -ln` prints it. */
      listed: [name, ...formatSelectors('from', 'to', formatListedRange)].join(','),
      /** The lines of keepalived's `virtual_server`. */
      lines: [...balancing, ...selectors.map((selector) => selector.replace('=', ' '))],
    };
  });
}

/** Formats the hosts of a network as an inclusive range, for ipvsadm and keepalived. */
function formatRange(network: string): string {
  const { first, last } = getHostRange(network);
  return `${first}-${last}`;
}

/** Formats a range as `ipvsadm -ln` prints it, with a port range (0-0 means all) and brackets for IPv6. */
function formatListedRange(network: string): string {
  return `${getAddressFamily(network) === 6 ? `[${formatRange(network)}]` : formatRange(network)}:0-0`;
}

/** Builds the commands for the rules without a health check, which keepalived does not manage. */
function buildSnatCommands(lab: Lab, node: LabNode): readonly Command[] {
  const rules = getDirectorSnatRules(lab.snat, node.name).filter((rule) => !rule.health);
  const matches = rules.flatMap((rule) => buildMatches(node, rule));
  return matches.flatMap(({ option, to }) => [
    ['ipvsadm', '-A', '-s', SNAT_SCHEDULER, '-H', option],
    ['ipvsadm', '-a', '-H', option, '-r', formatEndpoint(to, 0), '-w', String(SNAT_WEIGHT), '-J'],
  ]);
}

/** Returns the SNAT services that keepalived manages on a director. Rules that match the same packets are merged. */
function getKeepalivedSnatServers(lab: Lab, node: LabNode): readonly SnatServer[] {
  const rules = getDirectorSnatRules(lab.snat, node.name).filter((rule) => rule.health);
  const matches = rules.flatMap((rule) => buildMatches(node, rule));
  return uniqueBy(matches, (match) => match.option);
}

/** Returns the table entries expected for a rule, one per protocol. */
export function getExpectedSnatEntries(node: LabNode, rule: SnatRule): readonly ExpectedSnatEntry[] {
  const realServers = [{ address: rule.to, port: 0, forward: 'SNAT', weight: SNAT_WEIGHT }];
  return buildMatches(node, rule).map(({ listed }) => ({ address: listed, scheduler: SNAT_SCHEDULER, realServers }));
}

/**
 * Finds rules that conflict with an earlier rule: both match the same packets but treat them differently, and
 * keepalived manages at least one of them.
 */
export function findConflictingSnatRules(rules: readonly SnatRule[], node: LabNode): readonly UnsupportedLabSetting[] {
  const directorRules = getDirectorSnatRules(rules, node.name);
  return directorRules.flatMap((rule, i) => {
    const options = buildMatches(node, rule).map((match) => match.option);
    const overlaps = (other: SnatRule) => buildMatches(node, other).some((match) => options.includes(match.option));
    const earlier = directorRules.slice(0, i).find((other) => (other.health || rule.health) && overlaps(other));
    if (!earlier || serializeAction(earlier) === serializeAction(rule)) return [];
    const reason = `rule "${earlier.name}" matches the same packets, and keepalived configures each match only once; give both rules the same "to", "health", "quorum", "alpha" and "omega" settings, or match different packets`;
    return [{ path: ['snat', rule.name], reason }];
  });
}

/** Serializes how a rule treats its packets, for comparison. */
function serializeAction({ to, health, quorum, alpha, omega }: SnatRule): string {
  return JSON.stringify([to, health, quorum, alpha, omega]);
}

/** Marks a command that may fail, for dpvs-setup.sh. */
const IGNORE_ERRORS = '-';

/** Returns the ipvsadm arguments that identify a service. */
function toServiceArgs({ protocol, vip, port }: VirtualService): Command {
  return [PROTOCOL_OPTIONS[protocol], formatEndpoint(vip, port)];
}

/** The port is always included, because DPVS would default to port 0. */
export const buildDpvsServerCommand: ServerCommandBuilder = (action, service, realServer, weight) => {
  const { address, port, limit } = realServer;
  const command = ['ipvsadm', action, ...toServiceArgs(service), '-r', formatEndpoint(address, port)];
  if (weight === undefined) return command;
  const { option } = getDpvsMethod({ mode: getForwardingMode(service, realServer) });
  return [...command, option, '-w', String(weight), ...(limit ? ['-x', String(limit.upper)] : [])];
};

/** Builds the commands that add a service, its real servers and its LIPs, following the DPVS tutorial. */
function buildServiceCommands(lab: Lab, node: LabNode, service: VirtualService): readonly Command[] {
  const { scheduler, persistence, vip, realServers } = service;
  const lips = modes[service.mode].needsLips ? getServiceLips(node, service) : [];
  const target = toServiceArgs(service);
  const family = getAddressFamily(vip);
  const options = [
    ...(persistence ? ['-p', String(Math.ceil(persistence.timeoutMs / 1000))] : []),
    ...(persistence && persistence.mask < getHostPrefix(family) ? ['-M', formatNetmask(persistence.mask, family)] : []),
    ...listServiceOptions(service).flatMap((option) => option.args),
  ];
  return [
    ['ipvsadm', '-A', ...target, '-s', scheduler, ...options],
    ...realServers.map((r) => buildDpvsServerCommand('-a', service, r, r.weight)),
    ...lips.map((l) => ['ipvsadm', '--add-laddr', '-z', l.address, ...target, '-F', getDpvsPort(node, l.interface)]),
    ...getAccessLists(lab, service).flatMap(({ action, option, entries }) =>
      entries.map((entry) => ['ipvsadm', action, ...target, option, entry]),
    ),
  ];
}

/**
 * Builds the commands that configure a freshly started DPVS as a director, following the DPVS tutorial. A custom
 * keepalived.conf sets up all services and SNAT rules itself. A manual director starts empty, and gets addresses only if
 * its script adds none.
 */
export function buildDpvsSetupCommands(lab: Lab, node: LabNode): readonly Command[] {
  // A script that was written for another machine may rely on unset variables.
  const shell = ['bash', node.manual ? '-Ee' : '-Eeu'];
  const script = node.setup
    ? [[...shell, ...scriptCommand('setup', LATE_SETUP_FILES.script, ...(node.setupArguments ?? []))]]
    : [];
  if (node.manual) {
    const hasKniVips = node.kernelVips !== undefined && !node.routing;
    const lacksAddresses = node.setup && !hasKniVips && !addsAddressWithDpip(readFileText(node.setup));
    // With a routing daemon, the addresses are the kernel's, and the script adds routes in their place.
    if (lacksAddresses && !node.routing) return [...buildNetworkCommands(lab, node), ...script];
    if (lacksAddresses) return [...script, ...buildNetworkCommands(lab, node).map((argv) => [IGNORE_ERRORS, ...argv])];
    // The script may have added the same routes.
    return [...script, ...planDpvsNetwork(lab, node).routes.map((r) => [IGNORE_ERRORS, ...buildDpvsRouteCommand(r)])];
  }
  const services = lab.services.filter((s) => !isManagedByKeepalived(lab, s));
  const table = [...services.flatMap((s) => buildServiceCommands(lab, node, s)), ...buildSnatCommands(lab, node)];
  return [
    ...buildNetworkCommands(lab, node),
    ...lab.services.flatMap((service) => buildIpsetCommands(lab, service)),
    // SNAT rules for hosts on the same network map to the same service.
    ...(node.keepalived ? [] : uniqueBy(table, (command) => command.join(' '))),
    ...script,
  ];
}

/** The track script that lets VRRP instances detect a dead or hung DPVS. */
const LIVENESS_SCRIPT = 'dpvs_is_alive';

/** The script ignores the state of the ports, because the instances decide which links they track. */
const LIVENESS_BLOCK: ConfigBlock = [
  `vrrp_script ${LIVENESS_SCRIPT}`,
  [`script "${scriptCommand('dpvs-alive', '1').join(' ')}"`, 'interval 1', 'timeout 2'],
];

/** keepalived adds an address without a port pool, which SNAT needs (dpvs_fill_addrconf in vrrp_ipaddress.c). */
function buildSnatPoolScript(lab: Lab, node: LabNode, instance: VrrpInstance): KeepalivedScript | undefined {
  const port = getDpvsPort(node, getVrrpMember(instance, node.name).device);
  const commands = instance.addresses
    .filter(({ address }) => lab.snat.some((rule) => rule.to === address))
    .map(({ address, prefix }) => `${address}/${prefix} dev ${port}`)
    .flatMap((address) => [`dpip addr del ${address}`, `dpip addr add ${address} sapool`]);
  if (commands.length === 0) return undefined;
  return createScript(`notify.${instance.name}`, ['[ "$3" = MASTER ] || exit 0', ...commands].join('\n'));
}

/** Returns a `local_address_group` for each distinct set of LIPs among the services that keepalived manages. */
function buildLipGroups(lab: Lab, node: LabNode) {
  const sets = getKeepalivedServices(lab).flatMap((s) => (modes[s.mode].needsLips ? [getServiceLips(node, s)] : []));
  return uniqueBy(sets, formatLipSet).map((lips, i) => ({ name: `laddr_g${i + 1}`, lips }));
}

function formatLipSet(lips: readonly Lip[]): string {
  return lips.map(({ address }) => address).join(' ');
}

/** Returns how each tool spells the forwarding method of a service. */
export function getDpvsMethod({ mode }: Pick<VirtualService, 'mode'>): ForwardingMethod {
  return getForwardingMethod(modes[mode].forwardingPath);
}

/** Prefixes of the statements that need DPVS's keepalived. An address group has no effect until a service refers to it. */
export const DPVS_ONLY_STATEMENTS = [
  'laddr_group_name',
  'daddr_group_name',
  'waddr_group_name',
  'dpdk_interface',
  'syn_proxy',
  'establish_timeout',
  'proxy_protocol',
  'expire_quiescent_conn',
  'virtual_server match',
  'lb_algo conhash',
  'lb_kind FNAT',
  'lvs_method FNAT',
];

/** Without -G, syslog(3) also writes each line to /dev/console, which is slow in an emulated guest. */
const FOREGROUND_COMMAND = [KEEPALIVED, '-n', '-l', '-G', '-D', '-p', KEEPALIVED_PID_FILE];

/** The keepalived.conf syntax of DPVS's keepalived fork (DPVS tutorial, Full-NAT with Keepalived). */
export const DPVS_DIALECT: KeepalivedDialect = {
  buildCommand: ({ configId }) => [...FOREGROUND_COMMAND, ...(configId ? ['-i', configId] : [])],
  after: [DPVS_PROGRAM],
  getScope: (lab, node) => ({ services: getKeepalivedServices(lab), snat: getKeepalivedSnatServers(lab, node) }),
  blocks(lab, node) {
    const formatLip = (lip: Lip) => `${lip.address} ${getDpvsPort(node, lip.interface)}`;
    const lists = getKeepalivedServices(lab).flatMap((service) => getAccessLists(lab, service));
    return [
      ...buildLipGroups(lab, node).map((g): ConfigBlock => [`local_address_group ${g.name}`, g.lips.map(formatLip)]),
      ...lists.map(({ list, name, entries }): ConfigBlock => [`${list}_address_group ${name}`, entries]),
      getNodeVrrpInstances(lab, node).length > 0 && !isVirtio(node) && LIVENESS_BLOCK,
    ];
  },
  // No script is needed when DPVS owns the NICs: keepalived sends through the KNI device, which only works while DPVS
  // is running.
  trackedScript: (node) => (isVirtio(node) ? undefined : LIVENESS_SCRIPT),
  port: (node, device) => `dpdk_interface ${getDpvsPort(node, device)}`,
  address: formatKeepalivedAddress,
  notify: buildSnatPoolScript,
  server({ vip, port, protocol }) {
    const name = formatServerGroupName({ protocol, address: vip, port });
    return { head: `group ${name}`, group: [`virtual_server_group ${name}`, [`${vip} ${port}`]] };
  },
  balancing(lab, node, service) {
    const ownLips = formatLipSet(getServiceLips(node, service));
    const lipGroup = buildLipGroups(lab, node).find(({ lips }) => formatLipSet(lips) === ownLips);
    return [
      `lb_algo ${service.scheduler}`,
      ...getHashFlags(service),
      `lb_kind ${getDpvsMethod(service).keepalived}`,
      modes[service.mode].needsLips && `laddr_group_name ${lipGroup?.name}`,
      ...listServiceOptions(service).map((option) => option.keepalived),
      ...getAccessLists(lab, service).map(({ keyword, name }) => `${keyword} ${name}`),
    ];
  },
  method: (service) => getDpvsMethod(service).keepalived,
};
