import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findRoutingDomain,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getDirectors,
  getForwardingMode,
  getLocalServices,
  getNodeVrrpInstances,
  hasAddress,
  isFtp,
  isIpvsSysctlEnabled,
  splitServiceByMode,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getDirectorSnatRules } from '../../../core/model/snat.ts';
import { describeMatchingModes, modes } from '../../../core/modes/index.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { scriptCommand } from '../../../core/util/shell.ts';
import { parseIpAddrOutput, SHOW_ADDRESSES_COMMAND } from '../../base/devices.ts';
import {
  ASYMMETRIC_ROUTING_SYSCTLS,
  buildHostAddressCommand,
  FORWARDING_SYSCTLS,
  mergeNodeConfigs,
  type NodeConfig,
  withEnvironment,
} from '../../base/node-config.ts';
import {
  buildKeepalivedSetup,
  getKeepalivedPidFiles,
  KEEPALIVED,
  KEEPALIVED_CONF,
  KEEPALIVED_FOLDERS,
  KEEPALIVED_PID_FILE,
} from '../../keepalived/conf.ts';
import { explainUnknownKeyword } from '../../keepalived/versions.ts';
import type {
  BalancerAdmin,
  Driver,
  DriverLabView,
  RunInNode,
  UnsupportedLabSetting,
  UnsupportedServiceFeature,
} from '../driver.ts';
import { DPVS_OPTION_KEYS, getFullKernelScope } from '../driver.ts';
import type { ServerCommandBuilder } from '../ipvsadm.ts';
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
} from '../ipvsadm.ts';
import { getHashFlags } from '../methods.ts';
import type { ServiceTable, TableRealServer } from '../table-entry.ts';
import { getListedPort, getServiceModes, getTableEntryKey } from '../table-entry.ts';
import {
  checkCustomKeepalived,
  findBuildProblem,
  getBuildImage,
  getIpvsDirectorImage,
  KEEPALIVED_VERSION_COMMAND,
} from './custom-keepalived.ts';
import { configureIpvlan, configureVmac, getIpvsMethod, IPVS_DIALECT } from './dialect.ts';
import { IP_VS, TC_NAT_MODULE, usesIpvs } from './module.ts';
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

/** How long a closed SCTP association stays in the table (net/netfilter/ipvs/ip_vs_proto_sctp.c). */
const SCTP_CLOSED_SECONDS = 61;

/** Returns the ipvsadm arguments that identify a service. */
function toServiceArgs(service: VirtualService): readonly string[] {
  const { protocol, address, port, family } = getTableEntryKey(service);
  if (protocol === 'fwm') return ['-f', address, ...(family === 6 ? ['-6'] : [])];
  return [PROTOCOL_OPTIONS[service.protocol], formatEndpoint(address, port)];
}

/** Returns the setup that a service's forwarding modes need beyond the VIP and the table entry. */
function configureForwarding(lab: Lab, service: VirtualService, node: LabNode): NodeConfig {
  return mergeNodeConfigs([
    ...splitServiceByMode(service).map((part) => {
      const { source, replySender } = modes[part.mode].forwardingPath;
      if (source === 'lip') return configureFullNat(part, node);
      return {
        sysctls: replySender === 'director' ? FORWARDING_SYSCTLS : ASYMMETRIC_ROUTING_SYSCTLS,
      };
    }),
    ...(service.entry?.kind === 'mark' ? [configureFwmark(lab, service, service.entry.mark, node)] : []),
  ]);
}

/**
 * Reports FTP configurations that cannot work. IPVS needs persistence to send data connections to the same server as
 * the control connection (ip_vs_service_find and ip_vs_sched_persist), and this driver's Full-NAT does not translate
 * the data ports.
 */
function checkFtp(service: VirtualService): readonly UnsupportedServiceFeature[] {
  if (!isFtp(service)) return [];
  const supportedModes = describeMatchingModes((m) => !m.needsLips, 'or');
  const mode = getServiceModes(service).find((m) => modes[m].needsLips);
  if (mode !== undefined) {
    const reason = `FTP opens data connections to other ports, but the ipvs driver only translates the configured port in ${mode} mode; use ${supportedModes} with persistence`;
    return [{ key: 'port', reason }];
  }
  if (service.persistence !== undefined) return [];
  const reason = 'FTP opens data connections to other ports: without persistence they go to another real server';
  return [{ key: 'port', reason }];
}

/** Rejects port 0 with Full-NAT, whose filters match on the real server's port. */
function checkWildcardPort({ mode, entry }: VirtualService): readonly UnsupportedServiceFeature[] {
  if (entry?.kind !== 'ports' || !modes[mode].needsLips) return [];
  const reason = `the ipvs driver only translates the configured port in ${mode} mode, so it cannot balance all ports; specify a port or use ${describeMatchingModes((m) => !m.needsLips, 'or')}`;
  return [{ key: 'port', reason }];
}

/** Adds the kind of tunnel to the forwarding method, if it is not IP in IP. */
function withTunnel(realServer: TableRealServer): TableRealServer {
  const { tunnel, forward } = realServer;
  return tunnel === undefined || tunnel === 'n/a' || tunnel === 'ipip'
    ? realServer
    : { ...realServer, forward: `${forward} (${tunnel})` };
}

async function readTable(run: RunInNode): Promise<ServiceTable> {
  const joined = parseTableListings(await run(scriptCommand('ipvs-table', MARKER)));
  return { ...joined, services: joined.services.map((s) => ({ ...s, realServers: s.realServers.map(withTunnel) })) };
}

/** The arguments of `monitor`: how often it polls, and the maximum time between its outputs. */
/** Parses the output of images/node/src/monitor/ipvs.c. */
function parseMonitorOutput(text: string): ServiceTable {
  const details = parseRealServerRows(text, ([, , , , rate = '', tunnel = '', ...thresholds]) => ({
    rate: parseCounterColumns([rate]),
    tunnel,
    ...parseThresholdColumns(thresholds),
  }));
  const timeouts = parseTimeouts(text);
  const { services } = mergeTableDetails(parseIpvsadmTable(text), [details]);
  return {
    services: services.map((s) => ({ ...s, realServers: s.realServers.map(withTunnel).sort(compareEndpoints) })),
    ...(timeouts ? { timeouts } : {}),
  };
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
  return lines.reduce((sum, line) => {
    const values = line.trim().split(/\s+/);
    return sum + columnIndexes.reduce((n, i) => n + Number.parseInt(values[i] ?? '0', 16), 0);
  }, 0);
}

/** Reports missing sync daemons. A director should run both (see dialect.ts). */
async function findMissingSyncDaemons(run: RunInNode, lab: Lab, node: LabNode): Promise<readonly string[]> {
  if (node.keepalived || !getNodeVrrpInstances(lab, node).some((v) => v.syncDaemon)) return [];
  const output = await run(['ipvsadm', '-L', '--daemon']);
  return ['master', 'backup']
    .filter((role) => !output.includes(`${role} sync daemon`))
    .map((role) => `no ${role} sync daemon`);
}

function createAdmin(run: RunInNode, node: LabNode): BalancerAdmin {
  const director = node.name;
  const listConnections = async () => parseConnections(await run(['ipvsadm', '-Lnc']));
  return {
    readTable: async () => ({ ...(await readTable(run)), director }),
    readServers: async () => ({ ...parseIpvsadmTable(await run(['ipvsadm', '-Ln'])), director }),
    ...createServerEditor(buildServerCommand, 'No such destination'),
    changeTable: (action) => scriptCommand('ipvs-flush', action),
    changeVip: (action, vip) => scriptCommand('vip', action, vip),
    listConnections,
    listTemplates: async () => (await listConnections()).filter((c) => c.clientPort === 0),
    listAddresses: async () => parseIpAddrOutput(await run(SHOW_ADDRESSES_COMMAND)),
    findDifferences: (lab) => findMissingSyncDaemons(run, lab, node),
    describe: async () =>
      ['kernel LVS', ...(await run(KEEPALIVED_VERSION_COMMAND)).split('\n').filter((line) => line !== '')].join(', '),
    countPortAllocationFailures: () => countPortAllocationFailures(run),
  };
}

/** Seconds that a closed TCP connection stays in the table (IP_VS_TCP_S_TIME_WAIT). */
const TIME_WAIT_SECONDS = 120;

/** Returns the lab settings that kernel LVS does not support on this director. */
function validateDirector(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  const noKni =
    'kernel LVS uses kernel interfaces directly and has no KNI devices; add another address to the interface instead';
  return [
    ...(node.kni ? [{ path: ['nodes', node.name, 'kni'], reason: noKni }] : []),
    ...getLocalServices(lab, node)
      .filter((s) =>
        s.realServers.some(
          (r) => r.node === node.name && modes[getForwardingMode(s, r)].forwardingPath.source === 'lip',
        ),
      )
      .map((s) => ({
        path: ['services', s.name, 'reals', node.name],
        reason: `packets for the director itself are delivered locally, so their source cannot be translated to a LIP; use ${describeMatchingModes((m) => m.forwardingPath.source === 'client', 'or')}`,
      })),
    ...lab.snat
      .filter((rule) => rule.director === node.name && rule.health !== undefined)
      .map(({ name }) => ({
        path: ['snat', name, 'health'],
        reason:
          'with kernel LVS, SNAT is done by traffic control, so keepalived has no service to check; use driver: dpvs or remove health',
      })),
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
  validateService: (service, services) => [
    ...Object.entries(DPVS_OPTION_KEYS).flatMap(([option, key]) =>
      option in service ? { key, reason: `kernel LVS has no ${key}; remove this key or use driver dpvs` } : [],
    ),
    ...checkFtp(service),
    ...checkWildcardPort(service),
    ...findLipConflicts(service, services).map((reason) => ({ key: 'lips' as const, reason })),
    ...(modes[service.mode].forwardingPath.source === 'lip' ? findFullNatConflicts(service, services) : []).map(
      (reason) => ({ key: 'mode' as const, reason }),
    ),
  ],

  validateDirector,
  checkBuild: checkCustomKeepalived,
  image: getIpvsDirectorImage,
  restoresDeletedVips: true,
  customKeepalived: { findProblem: findBuildProblem, getImage: getBuildImage },
  supportsGuestKernels: true,
  announces: 'addresses',
  getKernelScope: (_, node) => getFullKernelScope(node),
  needs: { capabilities: [], devices: [], tmpfs: {}, memoryMb: 0 },
  getExtraRequirement: () => undefined,

  configureDirector(lab: Lab, node: LabNode): NodeConfig {
    if (node.manual) return mergeNodeConfigs([{ modules: [IP_VS, TC_NAT_MODULE] }]);
    // Among several directors, a routing protocol announces the VIP, or else one of the user's programs moves it.
    const staticVipCommands = lab.services
      .filter((s) => getDirectors(lab).length === 1 || findRoutingDomain(lab, s.name))
      .filter((s) => !findVrrpInstanceByAddress(lab, s.vip) && !hasAddress(node, s.vip))
      .map((s) => buildHostAddressCommand(s.vip, findSubnetLink(node, s.vip)?.name ?? 'lo'));
    const options = node.configId === undefined ? [] : [`--config-id=${node.configId}`];
    const flags = ['--dont-fork', '--log-console', '--log-detail', '--no-syslog'];
    const testCommand = scriptCommand('check-keepalived', node.allowsConfigErrors ? 'lenient' : 'strict', ...options);
    const table: Partial<NodeConfig> = {
      modules: usesIpvs(lab, node) ? [IP_VS] : [],
      ip: staticVipCommands,
      // A configuration supplied by the user may also run the lab's commands.
      ...buildKeepalivedSetup(lab, node, IPVS_DIALECT),
      checks: [{ program: KEEPALIVED, file: KEEPALIVED_CONF, command: testCommand }],
      programs: {
        [KEEPALIVED]: {
          command: withEnvironment(node, [KEEPALIVED, ...flags, `--pid=${KEEPALIVED_PID_FILE}`, ...options]),
          ready: getKeepalivedPidFiles(lab, node),
          after: [],
          configPaths: KEEPALIVED_FOLDERS,
        },
      },
    };
    return mergeNodeConfigs([
      ...(lab.services.length > 0 || node.keepalived || getNodeVrrpInstances(lab, node).length > 0 ? [table] : []),
      ...lab.services.map((s) => configureForwarding(lab, s, node)),
      configureVmac(lab, node),
      configureIpvlan(lab, node),
      ...getDirectorSnatRules(lab.snat, node.name).map(configureTcSnat),
    ]);
  },

  explainStartFailure: explainUnknownKeyword,

  capabilityProbe: {
    modules: [IP_VS, TC_NAT_MODULE],
    scripts: [scriptCommand('try-ipvs')[0]],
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
  reschedulesFlows: (node) => isIpvsSysctlEnabled(node, 'expire_nodest_conn'),
  persistsToDrainedServers: (node) => !isIpvsSysctlEnabled(node, 'expire_quiescent_template'),
  tunnelDecrementsTtl: true,
  // kernel/time/timer.c: the timer wheel's granularity is up to 8/63 of the timeout.
  maxExpiryDelayMs: (timeoutMs) => Math.ceil((timeoutMs * 8) / 63),
  // the kernel has neither TOA nor UOA
  clientOption: () => undefined,
  getExpectedEntry: (service) => {
    const flags = getHashFlags(service);
    return {
      forward: getIpvsMethod(service).column,
      flags: [...(flags.length > 0 ? [`(${flags.join(',')})`] : []), ...(service.ops ? ['ops'] : [])],
    };
  },
  getExpectedSnatEntries: () => [],
  tableMonitor: { buildCommand: () => ['monitor', '20', '60000', 'ipvs'], parse: parseMonitorOutput },
  createAdmin,
};
