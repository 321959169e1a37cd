import { formatKniName, isBehindKni } from '../../core/model/dpvs.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getDomainVips,
  getInitialMac,
  getNodeVrrpInstances,
  getRoutingDomains,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { modes } from '../../core/modes/index.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { parseIpAddrOutput } from '../../nodes/base/devices.ts';
import {
  IPV4_FORWARDING_SYSCTLS,
  KERNEL_MODULES,
  mergeNodeConfigs,
  type NodeConfig,
  renderLines,
} from '../../nodes/base/node-config.ts';
import type { BalancerAdmin, DataPlane, DirectorRequirement, Driver, RunInNode } from '../drivers/driver.ts';
import {
  createServerEditor,
  MARKER,
  parseConnections,
  parseIpvsadmTable,
  parseTableListings,
} from '../drivers/ipvsadm.ts';
import { readCheckerProcess } from '../keepalived/checker-dump.ts';
import { buildKeepalivedSetup } from '../keepalived/conf.ts';
import { parseConfiguredTable } from '../keepalived/configured-table.ts';
import { dpvsBuild } from './build.ts';
import {
  closesSynproxyWindow,
  DPVS_CONF,
  describeOverrides,
  findIdleTimer,
  getUoaMode,
  getWorkerCount,
  hasKni,
  renderDpvsConf,
} from './conf.ts';
import { dpvsMachine, findMissingRoutes, getMachineScope } from './machine.ts';
import {
  type Command,
  findNetworkDifferences,
  type PortAddress,
  parseDpvsAddresses,
  sumPortAllocationFailures,
} from './network.ts';
import {
  DPVS_PROGRAM,
  dpvsHasAddresses,
  formatDpdkPortName,
  getActiveDpvsPorts,
  getDpvsPort,
  getKernelLinks,
  getLinkNameForPort,
  isVirtio,
  kernelHasAddresses,
} from './scope.ts';
import {
  buildDpvsServerCommand,
  buildDpvsSetupCommands,
  DPVS_DIALECT,
  DPVS_ONLY_STATEMENTS,
  getDpvsMethod,
  getExpectedSnatEntries,
  listServiceOptions,
  parseAccessLists,
} from './services.ts';
import { validateDpvsDirector, validateDpvsService } from './unsupported.ts';

/** Exists while DPVS is fully configured. */
const READY_FILE = '/run/dpvs.ready';
/** The commands that configure DPVS, one per line. */
const COMMANDS_FILE = '/lab/dpvs.commands';
/** The VIPs that OSPF announces while DPVS is healthy, one per line. */
const ANNOUNCED_VIPS_FILE = '/lab/dpvs.announced';

/** Poll interval and timeout for dpvs-setup.sh in a guest, whose CPU is emulated. */
const GUEST_POLLING_SECONDS = ['2', '10'];

/**
 * ipvsadm first asks DPVS for the number of real servers and then for that many. It fails if a health check changed the
 * number in between, and the listing is then repeated.
 */
const LIST_TABLE = `list() { out=$(ipvsadm "$@") || out=$(ipvsadm "$@") || exit; echo "$out"; }; list -ln; echo ${MARKER}; list -ln --thresholds`;
const LIST_TABLE_AND_RATES = `${LIST_TABLE}; echo ${MARKER}; list -ln --rate`;
const LIST_RULES = shellCommand('out=$(ipvsadm -Sn) || out=$(ipvsadm -Sn); echo "$out"');

/** Reads the whole table at each interval. On an emulated CPU, each start of ipvsadm takes 70 ms or more. */
function buildSlowMonitorCommand(intervalMs: number, withRates = false): readonly string[] {
  return ['monitor', String(intervalMs), '1', '30000', withRates ? LIST_TABLE_AND_RATES : LIST_TABLE, 'true'];
}

/** Polls the one listing that has no counters every 50 ms. Reads the others when it changes, and once per second. */
const tableMonitor: Driver['tableMonitor'] = {
  buildCommand: (rates) => ['monitor', '50', '1000', '2000', rates ? LIST_TABLE_AND_RATES : LIST_TABLE, ...LIST_RULES],
  parse: (text) => parseTableListings(text.trimStart(), ['thresholds', 'rate']),
};

function buildRuleCommand(rules: readonly string[]): readonly string[] {
  return shellCommand('set -f; for rule; do error=$(ipvsadm $rule 2>&1) || echo "$rule:" $error; done', ...rules);
}

function createAdmin(run: RunInNode, node: LabNode): BalancerAdmin {
  const list = async (...flags: readonly string[]) => parseConnections(await run(['ipvsadm', '-lnc', ...flags]));
  const readSections = async (script: readonly string[]) => (await run([...script, MARKER])).split(`${MARKER}\n`);
  return {
    readTable: async () => parseTableListings(await run(scriptCommand('dpvs-table', MARKER))),
    readServers: async () => parseIpvsadmTable(await run(['ipvsadm', '-ln'])),
    readCheckers: () => readCheckerProcess(run),
    ...createServerEditor(buildDpvsServerCommand, buildRuleCommand, /not exist|already exist/),
    changeTable: (action) => scriptCommand('dpvs-flush', action),
    changeVip: (action, vip) => scriptCommand('dpvs-vip', action, vip),
    listConnections: () => list(),
    readTakeoverSettings: async () => ({ syncDaemons: [], hasSloppyTcp: false }),
    listTemplates: () => list('--persistent-conn'),
    listAddresses: async () => {
      const [kernel = '', dpvs = ''] = await readSections(scriptCommand('dpvs-addresses'));
      const toAssigned = ({ port, address }: PortAddress) => ({
        interface: getLinkNameForPort(node, port),
        port,
        address,
      });
      return [...parseIpAddrOutput(kernel), ...parseDpvsAddresses(dpvs).map(toAssigned)];
    },
    findDifferences: async (lab) => {
      const listings = await readSections(scriptCommand('dpvs-network'));
      const differences = findNetworkDifferences(lab, node, listings);
      if (!node.isBlank) return differences;
      const kernelAddresses = parseIpAddrOutput(await run(['ip', '-json', 'addr', 'show']));
      return [...differences, ...findMissingRoutes(lab, kernelAddresses, listings)];
    },
    readAccessLists: async (service) => parseAccessLists(service, await readSections(scriptCommand('dpvs-access'))),
    describe: async () => {
      const [version = '', ...details] = (await run(scriptCommand('dpvs-info'))).trim().split('\n');
      return [`DPVS ${version}`, ...details].join(', ');
    },
    countPortAllocationFailures: async () =>
      sumPortAllocationFailures(parseDpvsAddresses(await run(['dpip', '-s', 'addr', 'show']))),
  };
}

/**
 * Builds the `ip` commands that stop the kernel from responding in place of DPVS, which uses the same MAC addresses.
 */
function buildSharedInterfaceCommands(lab: Lab, node: LabNode): readonly string[] {
  const arp = kernelHasAddresses(lab, node) || node.kernelVips ? 'on' : 'off';
  return node.interfaces.map(
    (iface) => `link set dev ${iface.name} address ${getInitialMac(node, iface)} promisc on arp ${arp}`,
  );
}

/** Stops the kernel from forwarding DPVS's traffic and from answering ARP for addresses on other interfaces. */
const KERNEL_SYSCTLS: Readonly<Record<string, string>> = {
  'net.ipv4.ip_forward': '0',
  'net.ipv6.conf.all.forwarding': '0',
  'net.ipv4.conf.all.arp_ignore': '1',
  'net.ipv4.conf.all.rp_filter': '0',
  'net.ipv4.conf.default.rp_filter': '0',
};

/** Keeps the kernel from handling the packets that it receives along with DPVS. */
function buildSharedInterfaceSysctls(lab: Lab, node: LabNode): Readonly<Record<string, string>> {
  const sharesAddresses = kernelHasAddresses(lab, node) && dpvsHasAddresses(lab, node);
  const forwarding = IPV4_FORWARDING_SYSCTLS.some((key) => node.sysctls[key] === '1') ? node.interfaces : [];
  return {
    // Without a route, the kernel would report DPVS's addresses as unreachable from its link-local address.
    ...(kernelHasAddresses(lab, node) ? {} : { 'net.ipv6.conf.all.disable_ipv6': '1' }),
    ...(sharesAddresses ? { 'net.ipv4.icmp_echo_ignore_all': '1', 'net.ipv6.icmp.echo_ignore_all': '1' } : {}),
    ...(forwarding.length > 0 ? { 'net.ipv4.ip_forward': '1' } : {}),
    ...Object.fromEntries(forwarding.map(({ name }) => [`net/ipv4/conf/${name}/forwarding`, '0'])),
  };
}

function configureKeepalived(lab: Lab, node: LabNode): Partial<NodeConfig> {
  const { services, snat } = DPVS_DIALECT.getScope(lab, node);
  const isNeeded = node.keepalived || services.length + snat.length + getNodeVrrpInstances(lab, node).length > 0;
  return isNeeded && !node.manual ? buildKeepalivedSetup(lab, node, DPVS_DIALECT) : {};
}

/** Returns the VIPs that a director announces by OSPF. */
function getAnnouncedVips(lab: Lab, node: LabNode): readonly string[] {
  const domains = getRoutingDomains(lab).filter((o) => o.members.includes(node.name));
  return [...new Set(domains.flatMap((o) => getDomainVips(lab, o)))];
}

/** Builds the commands that let the user's routing daemon find the VIPs among the addresses of the kernel. */
function buildKernelVipCommands(lab: Lab, node: LabNode): readonly Command[] {
  const { routing, kernelVips, claimedVips = [] } = node;
  const scriptedVips = kernelVips ? [...new Set(claimedVips)] : [];
  const vips = routing ? getAnnouncedVips(lab, node) : scriptedVips;
  const unclaimed = kernelVips ? vips.filter((vip) => !claimedVips.includes(vip)) : [];
  return [
    // With packet sockets, the kernel gets the clients' packets too, and would reset their connections.
    ...(isVirtio(node) ? [] : vips).map((vip) => [
      'ip',
      `-${getAddressFamily(vip)}`,
      'rule',
      'add',
      'from',
      vip,
      'blackhole',
    ]),
    // DPVS creates a KNI device without addresses, and the script fails if one of its own is there already.
    ...(kernelVips?.scripted ?? []).map((own) => ['ip', 'addr', 'flush', 'dev', own.interface, 'to', own.address]),
    ...unclaimed.map((vip) => ['ip', 'addr', 'replace', vip, 'dev', 'lo']),
  ];
}

/**
 * DPVS on packet sockets. It is monitored by dpvs-alive.sh, which keepalived runs every second, and dpvs-setup.sh for OSPF.
 */
const AF_PACKET_DATA_PLANE: DataPlane = {
  program: DPVS_PROGRAM,
  detection: { ms: 2000, description: 'DPVS liveness check every 1 s, timeout 1 s' },
  recovery: { ms: 4000, description: 'restart of DPVS and then keepalived, 4 s' },
};
/** DPVS owning the NICs of a guest. keepalived and OSPF send through KNI, which only works while DPVS is running. */
const VIRTIO_DATA_PLANE: DataPlane = {
  program: DPVS_PROGRAM,
  recovery: { ms: 20_000, description: 'restart of DPVS and then keepalived in a guest, 20 s' },
};

/** KNI devices are backed by the host's vhost-net (DPDK virtio-user). */
const KNI_REQUIREMENT: DirectorRequirement = {
  name: 'kni',
  devices: ['/dev/vhost-net', '/dev/net/tun'],
  capabilityProbe: {
    modules: [],
    scripts: scriptCommand('try-kni'),
    successMessage: 'DPVS started with KNI and created the KNI device',
    requirementHint: 'KNI requires /dev/vhost-net and /dev/net/tun on the engine host (modprobe vhost_net tun)',
  },
};

/** DPVS owns the NICs, and the guest kernel's vhost-net provides the KNI devices. */
function getVirtioRequirement(node: LabNode): DirectorRequirement {
  return {
    name: 'ports: virtio',
    devices: [],
    capabilityProbe: {
      modules: [KERNEL_MODULES.vhostNet],
      scripts: scriptCommand('try-virtio'),
      successMessage: 'DPVS started with a virtio port and KNI',
      requirementHint:
        'ports: virtio requires an x86-64 engine host with /dev/net/tun, and a DPVS build that starts on it',
      // One VIP and one LIP use 315 pages of 2 MB. Each additional worker uses 36 more.
      hugePagesMb: 704 + 80 * (getWorkerCount(node) - 1),
    },
  };
}

/** Runs the user's DPVS build on DPDK packet sockets or virtio, using the tools and keepalived from that build. */
export const dpvs: Driver = {
  name: 'dpvs',
  modes: ['nat', 'fnat', 'dr', 'tun'],
  families: [4, 6],
  schedulers: ['rr', 'wrr', 'wlc', 'conhash', 'mh', 'fo'],
  protocols: ['tcp', 'udp', 'sctp'],
  supportsAccessLists: true,
  supportsMultiPortEntries: false,
  mixedFamilyError: undefined,
  validateService: validateDpvsService,
  validateDirector: validateDpvsDirector,
  ...dpvsBuild,
  keepalivedFork: { statements: DPVS_ONLY_STATEMENTS, getPort: getDpvsPort },
  ports: { af_packet: (index) => `eth${index}`, virtio: (index) => formatKniName(formatDpdkPortName(index)) },
  maxWorkers: 4,
  // Its keepalived watches the kernel's addresses, but adds the VIPs to DPVS.
  restoresDeletedVips: false,
  supportsGuestKernels: false,
  machine: dpvsMachine,
  needs: { capabilities: [], devices: [], tmpfs: {}, memoryMb: 900 },
  getExtraRequirement(node) {
    if (isVirtio(node)) return getVirtioRequirement(node);
    return node.kni ? KNI_REQUIREMENT : undefined;
  },
  dataPlane: (node) => (isBehindKni(node) ? VIRTIO_DATA_PLANE : AF_PACKET_DATA_PLANE),
  announces: 'routes',
  getKernelScope: (lab, node) =>
    node.isBlank
      ? getMachineScope(node)
      : {
          interfaces: !isVirtio(node),
          links: getKernelLinks(lab, node),
          addresses: kernelHasAddresses(lab, node),
          devices: false,
          setup: false,
        },

  configureDirector(lab: Lab, node: LabNode): NodeConfig {
    const ports = getActiveDpvsPorts(node);
    const interfaces = isVirtio(node) ? [] : node.interfaces.map((iface) => iface.name);
    const idleMode = process.env['LAB_DPVS_POLLS'] ? 'poll' : 'sleep';
    const start = scriptCommand('dpvs-start', idleMode, String(getWorkerCount(node)), ...interfaces);
    const setup = scriptCommand('dpvs-setup', ...(isVirtio(node) ? GUEST_POLLING_SECONDS : ['0.2', '1']), ...ports);
    const commands = [...buildKernelVipCommands(lab, node), ...buildDpvsSetupCommands(lab, node)];
    const dataPlane: Partial<NodeConfig> = {
      sysctls: { ...KERNEL_SYSCTLS, ...(isVirtio(node) ? {} : buildSharedInterfaceSysctls(lab, node)) },
      modules: isVirtio(node) && hasKni(lab, node) ? [KERNEL_MODULES.vhostNet] : [],
      ip: isVirtio(node) ? [] : buildSharedInterfaceCommands(lab, node),
      files: {
        [DPVS_CONF]: renderDpvsConf(lab, node),
        [COMMANDS_FILE]: renderLines(commands.map((argv) => argv.join(' '))),
        [ANNOUNCED_VIPS_FILE]: renderLines(node.kernelVips ? [] : getAnnouncedVips(lab, node)),
      },
      programs: {
        [DPVS_PROGRAM]: { command: start, ready: [READY_FILE], after: [] },
        'dpvs-setup': { command: setup, ready: [], after: [] },
      },
    };
    return mergeNodeConfigs([dataPlane, configureKeepalived(lab, node)]);
  },

  capabilityProbe: {
    modules: [],
    scripts: scriptCommand('try-dpvs'),
    successMessage: 'DPVS started and its port is up',
    requirementHint: 'a DPVS build that starts in a container is required',
  },

  // src/ipvs/ip_vs_proto_tcp.c and ip_vs_proto_udp.c of DPVS 1.10.2
  defaultTimeouts: { tcp: 90, fin: 7, udp: 300 },
  // `ipvsadm -l --timeout` prints nothing
  reportsTimeouts: false,
  findIdleTimer,
  connectionLingerMs: ({ protocol }, { fin, udp }) => 1000 * (protocol === 'udp' ? udp : fin),
  templateExtensionMs: 60_000,
  reschedulesFlows: () => false,
  // conn_expire_quiescent_template in its ipvs/ip_vs_conn.c is false.
  persistsToDrainedServers: () => true,
  // src/ipvs/ip_vs_xmit.c: xmit_ttl is off by default
  tunnelDecrementsTtl: false,
  maxExpiryDelayMs: () => 2500,
  clientOption: ({ mode, protocol, vip, proxyProtocol }, node) => {
    if (modes[mode].forwardingPath.source !== 'lip' || protocol === 'sctp') return undefined;
    if (proxyProtocol) return 'proxy';
    if (protocol === 'tcp') return 'toa';
    if (getUoaMode(node) === 'opp') return 'opp';
    return getAddressFamily(vip) === 4 ? 'uoa' : undefined;
  },
  closesSynproxyWindow,
  listOverrides: ({ dpvsConf }) => (dpvsConf ? describeOverrides(dpvsConf) : []),
  getExpectedEntry: (service) => ({
    forward: getDpvsMethod(service).column,
    flags: [...(service.scheduler === 'conhash' ? ['sip'] : []), ...listServiceOptions(service).map((o) => o.listed)],
  }),
  getExpectedSnatEntries,
  tableMonitor,
  buildSlowMonitorCommand,
  parseConfiguredTable: (node, text) => parseConfiguredTable(node, text, { listsHashFlags: false }),
  createAdmin,
};
