import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getDirectors,
  getForwardingMode,
  getLocalServices,
  getNodeVrrpInstances,
  hasAddress,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getDirectorSnatRules } from '../../core/model/snat.ts';
import { KEEPALIVED, listFaultFiles } from '../../core/model/step.ts';
import { RULES_SCRIPT } from '../../core/model/user-files.ts';
import { describeMatchingModes, modes } from '../../core/modes/index.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { SHELL_SYNTAX_COMMAND, scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { parseIpAddrOutput, SHOW_ADDRESSES_COMMAND } from '../../nodes/base/devices.ts';
import {
  ASYMMETRIC_ROUTING_SYSCTLS,
  buildHostAddressCommand,
  enablesIpvsSysctl,
  FORWARDING_SYSCTLS,
  KERNEL_MODULES,
  mergeNodeConfigs,
  type NodeConfig,
  readFileText,
} from '../../nodes/base/node-config.ts';
import { NODE_IMAGE } from '../../nodes/images/images.ts';
import { resolveBuild } from '../builds.ts';
import {
  type BalancerAdmin,
  DPVS_OPTION_KEYS,
  type Driver,
  type DriverLabView,
  getFullKernelScope,
  type RunInNode,
  type UnsupportedLabSetting,
  type UnsupportedServiceFeature,
} from '../drivers/driver.ts';
import {
  createServerEditor,
  MARKER,
  mergeTableDetails,
  PROTOCOL_OPTIONS,
  parseConnections,
  parseCounterColumns,
  parseIpvsadmTable,
  parseRealServerRows,
  parseTableListings,
  parseThresholdColumns,
  parseTimeouts,
  type ServerCommandBuilder,
} from '../drivers/ipvsadm.ts';
import { getHashFlags } from '../drivers/methods.ts';
import {
  findRealServerRow,
  findTableEntry,
  getListedPort,
  getServiceModes,
  getTableEntryKey,
  type ServiceTable,
  type TableRealServer,
} from '../drivers/table-entry.ts';
import { KEEPALIVED_BUILDS } from '../keepalived/builds.ts';
import { readCheckerProcess } from '../keepalived/checker-dump.ts';
import { buildKeepalivedSetup, hasGeneratedConf, KEEPALIVED_CONF } from '../keepalived/conf.ts';
import { parseConfiguredTable } from '../keepalived/configured-table.ts';
import { explainUnknownKeyword } from '../keepalived/versions.ts';
import { readTakeoverSettings, scheduleClients } from './connections.ts';
import { configureIpvlan, configureVmac, getConfigIdOptions, getIpvsMethod, IPVS_DIALECT } from './dialect.ts';
import {
  configureFullNat,
  configureFwmark,
  configureTcSnat,
  findFullNatConflicts,
  findLipConflicts,
} from './translation.ts';

/** The port is the one in the table, which may be 0. */
const buildServerCommand: ServerCommandBuilder = (action, service, realServer, weight) => {
  const endpoint = formatEndpoint(realServer.address, getListedPort(realServer));
  const command = ['ipvsadm', action, ...toServiceArgs(service), '-r', endpoint];
  if (weight === undefined) return command;
  const { options } = getIpvsMethod({ ...service, mode: getForwardingMode(service, realServer) });
  const { limit } = realServer;
  const limits = limit ? ['-x', String(limit.upper), '-y', String(limit.lower ?? 0)] : [];
  return [...command, ...options, '-w', String(weight), ...limits];
};

/** Returns the ipvsadm arguments that identify a service. */
function toServiceArgs(service: VirtualService): readonly string[] {
  const { protocol, address, port, family } = getTableEntryKey(service);
  if (protocol === 'fwm') return ['-f', address, ...(family === 6 ? ['-6'] : [])];
  return [PROTOCOL_OPTIONS[service.protocol], formatEndpoint(address, port)];
}

/** Returns the setup that a service's forwarding modes need beyond the VIP and the table entry. */
function configureForwarding(lab: Lab, service: VirtualService, node: LabNode): readonly Partial<NodeConfig>[] {
  const configs = splitServiceByMode(service).map((part) => {
    const { source, replySender } = modes[part.mode].forwardingPath;
    if (source === 'lip') return configureFullNat(part, node);
    return { sysctls: replySender === 'director' ? FORWARDING_SYSCTLS : ASYMMETRIC_ROUTING_SYSCTLS };
  });
  return [...configs, configureFwmark(lab, service, node)];
}

/**
 * Returns whether a director needs IPVS. One that only runs VRRP can do without a guest kernel, in which a tracked
 * script starts so slowly that it times out on a busy machine.
 */
function usesIpvs(lab: Lab, node: LabNode): boolean {
  if (lab.services.length > 0 || lab.vrrp.some(({ syncDaemon }) => syncDaemon)) return true;
  const reloaded = listFaultFiles(lab.scenario);
  return [node.keepalived, node.setup, ...Object.values(node.files), ...reloaded].some((file) =>
    /\b(?:virtual_server|lvs_|ipvsadm)/.test(readFileText(file)),
  );
}

/** Sets up keepalived and the VIPs that no program moves, if the director has anything to serve. */
function configureTable(lab: Lab, node: LabNode): Partial<NodeConfig> {
  if (lab.services.length === 0 && !node.keepalived && getNodeVrrpInstances(lab, node).length === 0) return {};
  // Among several directors, a routing protocol announces the VIP, or else one of the user's programs moves it.
  const staticVipCommands = lab.services
    .filter(
      (s) => getDirectors(lab).length === 1 || findRoutingDomain(lab, s.name) || findVrrpInstanceByAddress(lab, s.vip),
    )
    .filter(({ vip }) => !lab.vrrp.some((v) => v.addresses.some((a) => a.address === vip)) && !hasAddress(node, vip))
    .filter(({ vip }) => !node.claimedVips?.includes(vip))
    .map((s) => buildHostAddressCommand(s.vip, findSubnetLink(node, s.vip)?.name ?? 'lo'));
  // The bundled keepalived is known to accept a generated file.
  const needsCheck = !hasGeneratedConf(node) || resolveBuild(KEEPALIVED_BUILDS, lab, node);
  const strictness = node.allowsConfigErrors ? 'lenient' : 'strict';
  const command = scriptCommand('check-keepalived', strictness, ...getConfigIdOptions(node));
  const confCheck = { program: KEEPALIVED, file: KEEPALIVED_CONF, command };
  const rulesCheck = { program: 'bash', file: RULES_SCRIPT, command: [...SHELL_SYNTAX_COMMAND, RULES_SCRIPT] };
  const fillsOwnTable = node.tableManager ?? node.isMirrored;
  if (fillsOwnTable && !node.keepalived) return { modules: [KERNEL_MODULES.ipvs], ip: staticVipCommands };
  return {
    modules: usesIpvs(lab, node) ? [KERNEL_MODULES.ipvs] : [],
    ip: staticVipCommands,
    // A configuration supplied by the user may also run the lab's commands.
    ...buildKeepalivedSetup(lab, node, IPVS_DIALECT),
    checks: [...(needsCheck ? [confCheck] : []), ...(node.files[RULES_SCRIPT] ? [rulesCheck] : [])],
  };
}

/** Returns the features of a service that kernel LVS does not support, and its conflicts with other services. */
function validateService(service: VirtualService, services: readonly VirtualService[]) {
  const found: UnsupportedServiceFeature[] = [];
  const reject = (key: UnsupportedServiceFeature['key'], reason: string) => found.push({ key, reason });
  for (const [option, key] of Object.entries(DPVS_OPTION_KEYS))
    if (option in service) reject(key, `kernel LVS has no ${key}; remove this key or use driver dpvs`);
  const lipMode = getServiceModes(service).find((m) => modes[m].needsLips);
  const otherModes = describeMatchingModes((m) => !m.needsLips, 'or');
  const onePort = (mode: string) => `the ipvs driver only translates the configured port in ${mode} mode`;
  if (service.app === 'ftp' && lipMode)
    reject('port', `FTP opens data connections to other ports, but ${onePort(lipMode)}; use ${otherModes}`);
  // The filters of Full-NAT match on the real server's port, so it cannot be 0.
  if (service.entry?.kind === 'ports' && modes[service.mode].needsLips)
    reject('port', `${onePort(service.mode)}, so it cannot balance all ports; specify a port or use ${otherModes}`);
  for (const reason of findLipConflicts(service, services)) reject('lips', reason);
  for (const reason of findFullNatConflicts(service, services)) reject('mode', reason);
  return found;
}

/** Adds the kind of tunnel to each forwarding method, if it is not IP in IP. */
function withTunnels(table: ServiceTable): ServiceTable {
  const withTunnel = (row: TableRealServer) =>
    [undefined, 'n/a', 'ipip'].includes(row.tunnel) ? row : { ...row, forward: `${row.forward} (${row.tunnel})` };
  return { ...table, services: table.services.map((s) => ({ ...s, realServers: s.realServers.map(withTunnel) })) };
}

/** Parses the output of images/node/src/monitor/ipvs.c. */
function parseMonitorOutput(text: string): ServiceTable {
  const details = parseRealServerRows(text, ([, , , , rate = '', tunnel = '', ...thresholds]) => ({
    rate: parseCounterColumns([rate]),
    tunnel,
    ...parseThresholdColumns(thresholds),
  }));
  const timeouts = parseTimeouts(text);
  const { services } = withTunnels(mergeTableDetails(parseIpvsadmTable(text), [details]));
  const sorted = services.map((s) => ({ ...s, realServers: s.realServers.toSorted(compareEndpoints) }));
  return { services: sorted, ...(timeouts && { timeouts }) };
}

/** The kernel lists the newest real server first, so its order changes whenever one returns. */
function compareEndpoints(a: TableRealServer, b: TableRealServer): number {
  return a.address.length - b.address.length || a.address.localeCompare(b.address, 'en') || a.port - b.port;
}

/**
 * Sums conntrack's failed inserts and drops. /proc/net/stat/nf_conntrack has one line of hexadecimal counters per CPU.
 */
async function countPortAllocationFailures(run: RunInNode): Promise<number> {
  const [head = '', ...lines] = (await run(['cat', '/proc/net/stat/nf_conntrack'])).trim().split('\n');
  const columns = head.trim().split(/\s+/);
  const columnIndexes = ['insert_failed', 'drop'].map((name) => columns.indexOf(name));
  if (columnIndexes.includes(-1)) throw new ObservationError('the director has no conntrack drop counters');
  const counters = lines.flatMap((line) => columnIndexes.map((i) => line.trim().split(/\s+/)[i] ?? '0'));
  return counters.reduce((sum, counter) => sum + Number.parseInt(counter, 16), 0);
}

/** Reports missing sync daemons. A director should run both (see dialect.ts). */
async function findMissingSyncDaemons(run: RunInNode, lab: Lab, node: LabNode): Promise<readonly string[]> {
  const isDeclared = lab.syncSegment || getNodeVrrpInstances(lab, node).some((v) => v.syncDaemon);
  if (node.keepalived || !isDeclared) return [];
  const output = await run(['ipvsadm', '-L', '--daemon']);
  const missing = ['master sync daemon', 'backup sync daemon'].filter((name) => !output.includes(name));
  return missing.map((name) => `no ${name}`);
}

async function saveServerOrder(run: RunInNode, service: VirtualService): Promise<readonly string[]> {
  const table = parseIpvsadmTable(await run(['ipvsadm', '-Ln', '--nosort']));
  const entry = findTableEntry(table, service)?.entry;
  // The kernel lists the newest real server first.
  const commands = entry?.realServers.toReversed().flatMap((row) => {
    const server = service.realServers.find((one) => findRealServerRow(entry, one) === row);
    return server
      ? [buildServerCommand('-d', service, server), buildServerCommand('-a', service, server, row.weight)]
      : [];
  });
  const rules = (commands ?? []).map(([, ...args]) => args.join(' '));
  return buildRuleCommand(rules);
}

function buildRuleCommand(rules: readonly string[]): readonly string[] {
  return shellCommand('printf "%s\\n" "$@" | ipvsadm -R', ...rules);
}

/** Prints the version of a custom keepalived, and nothing for the default one. */
const VERSION_COMMAND = shellCommand('[ ! -e /opt/keepalived ] || keepalived --version 2>&1 | head -n 1');

function createAdmin(run: RunInNode, node: LabNode): BalancerAdmin {
  const director = node.name;
  const listConnections = async () => parseConnections(await run(['ipvsadm', '-Lnc']));
  return {
    readTable: async () =>
      withTunnels({ ...parseTableListings(await run(scriptCommand('ipvs-table', MARKER))), director }),
    readServers: async () => ({ ...parseIpvsadmTable(await run(['ipvsadm', '-Ln'])), director }),
    readCheckers: () => readCheckerProcess(run),
    ...createServerEditor(buildServerCommand, buildRuleCommand, /No such destination|Destination already exists/),
    changeTable: (action) => scriptCommand('ipvs-flush', action),
    changeVip: (action, vip) => scriptCommand('vip', action, vip),
    listConnections,
    readTakeoverSettings: () => readTakeoverSettings(run),
    scheduleClients: (...args) => scheduleClients(run, ...args),
    saveServerOrder: (service) => saveServerOrder(run, service),
    listTemplates: async () => (await listConnections()).filter((c) => c.clientPort === 0),
    listAddresses: async () => parseIpAddrOutput(await run(SHOW_ADDRESSES_COMMAND)),
    findDifferences: (lab) => findMissingSyncDaemons(run, lab, node),
    describe: async () =>
      ['kernel LVS', ...(await run(VERSION_COMMAND)).split('\n').filter((line) => line !== '')].join(', '),
    countPortAllocationFailures: () => countPortAllocationFailures(run),
  };
}

/** How long a closed SCTP association stays in the table (net/netfilter/ipvs/ip_vs_proto_sctp.c). */
const SCTP_CLOSED_SECONDS = 61;
/** Seconds that a closed TCP connection stays in the table (IP_VS_TCP_S_TIME_WAIT). */
const TIME_WAIT_SECONDS = 120;

/** Returns the lab settings that kernel LVS does not support on this director. */
function validateDirector(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  const noKni =
    'kernel LVS uses kernel interfaces directly and has no KNI devices; add another address to the interface instead';
  const noLocalLip = `packets for the director itself are delivered locally, so their source cannot be translated to a LIP; use ${describeMatchingModes((m) => m.forwardingPath.source === 'client', 'or')}`;
  const noSnatHealth =
    'with kernel LVS, SNAT is done by traffic control, so keepalived has no service to check; use driver: dpvs or remove health';
  const translatesLocally = (s: VirtualService) =>
    s.realServers.some((r) => r.node === node.name && modes[getForwardingMode(s, r)].forwardingPath.source === 'lip');
  const localServices = getLocalServices(lab, node).filter(translatesLocally);
  const checkedRules = lab.snat.filter((rule) => rule.director === node.name && rule.health !== undefined);
  return [
    ...(node.kni ? [{ path: ['nodes', node.name, 'kni'], reason: noKni }] : []),
    ...localServices.map(({ name }) => ({ path: ['services', name, 'reals', node.name], reason: noLocalLip })),
    ...checkedRules.map(({ name }) => ({ path: ['snat', name, 'health'], reason: noSnatHealth })),
  ];
}

/** Kernel LVS, managed by keepalived. */
export const ipvs: Driver = {
  name: 'ipvs',
  modes: ['nat', 'fnat', 'dr', 'tun'],
  families: [4, 6],
  schedulers: ['rr', 'wrr', 'lc', 'wlc', 'lblc', 'lblcr', 'dh', 'sh', 'sed', 'nq', 'fo', 'ovf', 'mh', 'twos'],
  protocols: ['tcp', 'udp', 'sctp'],
  supportsMultiPortEntries: true,
  mixedFamilyError:
    'kernel LVS cannot translate between address families (DPVS can, with nat64), and labs do not support cross-family tunnels',
  validateService,
  validateDirector,
  checkBuild: () => undefined,
  image: () => NODE_IMAGE,
  restoresDeletedVips: true,
  supportsGuestKernels: true,
  announces: 'addresses',
  getKernelScope: (_, node) => getFullKernelScope(node),
  needs: { capabilities: [], devices: [], tmpfs: {}, memoryMb: 0 },
  getExtraRequirement: () => undefined,

  configureDirector(lab: Lab, node: LabNode): NodeConfig {
    if (node.manual) return mergeNodeConfigs([{ modules: [KERNEL_MODULES.ipvs, KERNEL_MODULES.tcNat] }]);
    return mergeNodeConfigs([
      configureTable(lab, node),
      ...lab.services.flatMap((s) => configureForwarding(lab, s, node)),
      configureVmac(lab, node),
      configureIpvlan(lab, node),
      ...getDirectorSnatRules(lab.snat, node.name).map(configureTcSnat),
    ]);
  },

  explainStartFailure: explainUnknownKeyword,

  capabilityProbe: {
    modules: [KERNEL_MODULES.ipvs, KERNEL_MODULES.tcNat],
    scripts: scriptCommand('try-ipvs'),
    successMessage: 'the IPVS and Full-NAT probes passed',
    requirementHint: 'the engine must run on x86-64 or on a kernel with ip_vs',
  },

  // net/netfilter/ipvs/ip_vs_proto_tcp.c and ip_vs_proto_udp.c
  defaultTimeouts: { tcp: 900, fin: 120, udp: 300 },
  reportsTimeouts: true,
  // net/netfilter/ipvs/ip_vs_proto_tcp.c: a director that also sees the replies keeps a connection in TIME_WAIT, whose
  // timeout `ipvsadm --set` does not change; one that does not see them keeps it in FIN_WAIT
  connectionLingerMs: (service, { fin, udp }) => {
    if (service.protocol === 'udp') return service.ops ? 0 : 1000 * udp;
    if (service.protocol === 'sctp') return 1000 * SCTP_CLOSED_SECONDS;
    const seesReplies = getServiceModes(service).some((m) => modes[m].forwardingPath.replySender === 'director');
    return 1000 * (seesReplies ? Math.max(fin, TIME_WAIT_SECONDS) : fin);
  },
  // ip_vs_conn_expire in net/netfilter/ipvs/ip_vs_conn.c retries every 60 s.
  templateExtensionMs: 60_000,
  // net/netfilter/ipvs/ip_vs_core.c, ip_vs_in_hook
  reschedulesFlows: (node) => enablesIpvsSysctl(node, 'expire_nodest_conn'),
  persistsToDrainedServers: (node) => !enablesIpvsSysctl(node, 'expire_quiescent_template'),
  tunnelDecrementsTtl: true,
  // kernel/time/timer.c: the timer wheel's granularity is up to 8/63 of the timeout.
  maxExpiryDelayMs: (timeoutMs) => Math.ceil((timeoutMs * 8) / 63),
  // The kernel has neither TOA nor UOA.
  clientOption: () => undefined,
  getExpectedEntry: (service) => {
    const flags = getHashFlags(service);
    return {
      forward: getIpvsMethod(service).column,
      flags: [...(flags.length > 0 ? [`(${flags.join(',')})`] : []), ...(service.ops ? ['ops'] : [])],
    };
  },
  getExpectedSnatEntries: () => [],
  // The arguments of `monitor` are how often it polls, and the maximum time between its outputs.
  tableMonitor: { buildCommand: () => ['monitor', '20', '60000', 'ipvs'], parse: parseMonitorOutput },
  parseConfiguredTable: (node, text) => parseConfiguredTable(node, text, { listsHashFlags: true }),
  createAdmin,
};
