import type { Image } from '../../engine/images.ts';
import type { Lab } from '../../model/lab.ts';
import { addressesOf, domainsIn, familyOf, firstMacOf, instancesOf, lipsOf, serviceOf } from '../../model/lookup.ts';
import type { LabNode } from '../../model/node.ts';
import { modes } from '../../modes/index.ts';
import { endpoint } from '../../net/cidr.ts';
import { readAddresses } from '../../nodes/addresses.ts';
import { VHOST_NET } from '../../nodes/modules.ts';
import { type NodeConfig, nothing } from '../../nodes/part.ts';
import { script, shell } from '../../shell.ts';
import type { BalancerAdmin, DataPlane, DirectorRequirement, Driver, RunInNode } from '../driver.ts';
import { joinTable, parseReals, parseTable, readCounters, readLimits } from '../ipvsadm.ts';
import { KEEPALIVED, keepalivedPart, keepalivedPids } from '../keepalived-conf.ts';
import type { KeepalivedScope } from '../keepalived-kept.ts';
import { methodFor } from '../methods.ts';
import type { ServiceTable } from '../service-table.ts';
import { buildImage, buildWords, lookForBuild, RUNTIME, whyNoBuild } from './build.ts';
import { keptServices, kernelHasAddresses, ownNetwork, serverCommand, setupCommands } from './commands.ts';
import { DPVS_CONF, dpvsConf, hasKni, workersOf } from './conf.ts';
import { DIALECT, OWN_STATEMENTS } from './dialect.ts';
import { isVirtio, kniName, linkOfPort, openPorts, portName } from './ports.ts';
import { refuses, refusesOf } from './refusals.ts';
import { keptSnat, shownSnat } from './snat.ts';
import { explainStart } from './start-failures.ts';
import { missedPorts, parseAddresses, parseConnections, parseLips, parseRoutes, type ServiceLips } from './tables.ts';

/** Program names for DPVS and for the script that configures it. */
const DPVS = 'dpvs';
const SETUP = 'dpvs-setup';
/** Exists while DPVS is fully configured. */
const READY = '/run/dpvs.ready';
/** The commands that configure DPVS, one per line. */
const COMMANDS = '/lab/dpvs.commands';
/** The VIPs that OSPF announces while DPVS is healthy, one per line. */
const ANNOUNCED = '/lab/dpvs.announced';

/**
 * Poll interval and timeout for dpvs-setup.sh in a guest. The CPU may be emulated, in which case dpip takes 0.3 to 2.3
 * s.
 */
const GUEST_PACE = ['2', '10'];

/** Separates the sections of a script's output. */
const MARKER = '--lvslab--';

async function readTable(run: RunInNode): Promise<ServiceTable> {
  const output = await run(script('dpvs-table', MARKER));
  const [table = '', stats = '', rate = '', limits = ''] = output.split(MARKER);
  return joinTable(parseTable(table), [
    parseReals(stats, (words) => ({ stats: readCounters(words) })),
    parseReals(rate, (words) => ({ rate: readCounters(words) })),
    parseReals(limits, readLimits),
  ]);
}

function control(run: RunInNode, node: LabNode): BalancerAdmin {
  const list = async (...which: readonly string[]) => parseConnections(await run(['ipvsadm', '-lnc', ...which]));
  return {
    table: () => readTable(run),
    servers: async () => parseTable(await run(['ipvsadm', '-ln'])),
    save: ['ipvsadm', '-Sn'],
    setWeight: (service, real, weight) => serverCommand('-e', service, real, weight),
    removeServer: (service, real) => serverCommand('-d', service, real),
    restoreServer: (service, real, weight) =>
      shell(
        'program=$1; shift 2; "$program" -a "$@" > /dev/null 2>&1 || exec "$program" -e "$@"',
        ...serverCommand('-a', service, real, weight),
      ),
    restoreWeight: (service, real, weight) =>
      shell(
        'why=$("$@" 2>&1) || case $why in *"not exist"*) ;; *) echo "$why" >&2; exit 1 ;; esac',
        ...serverCommand('-e', service, real, weight),
      ),
    connections: () => list(),
    templates: () => list('--persistent-conn'),
    addressesHeld: async () => {
      const output = await run(script('dpvs-addresses', MARKER));
      const [kernel = '', dpvs = ''] = output.split(`${MARKER}\n`);
      const own = parseAddresses(dpvs).map((a) => ({ interface: linkOfPort(node, a.port), address: a.address }));
      return [...readAddresses(kernel), ...own];
    },
    differences: async (lab) => differences(lab, node, await run(script('dpvs-network', MARKER))),
    about: async () => {
      const [version = '', ...ways] = (await run(script('dpvs-info'))).trim().split('\n');
      return [`DPVS ${version}`, ...ways].join(', ');
    },
    portsRefused: async () => missedPorts(parseAddresses(await run(['dpip', '-s', 'addr', 'show']))),
  };
}

/**
 * Compares DPVS's addresses, LIPs and routes with the lab. Everything configured at startup must be present, no address
 * may belong to another node, and each listed service must have the expected LIPs.
 */
function differences(lab: Lab, node: LabNode, output: string): readonly string[] {
  const [shown = '', lips = '', ...lists] = output.split(`${MARKER}\n`);
  const held = parseAddresses(shown);
  const routes = parseRoutes(lists.join(''));
  const meant = ownNetwork(lab, node);
  const others = new Set(lab.nodes.filter((n) => n.name !== node.name).flatMap(addressesOf));
  return [
    ...meant.addresses.flatMap((a) => {
      const seen = held.find((h) => h.port === a.port && h.address === a.address);
      if (!seen) return [`${a.port} is missing ${a.address}`];
      return a.pool && seen.missed === undefined ? [`${a.address} on ${a.port} has no port pool (sapool)`] : [];
    }),
    ...held
      .filter((h) => others.has(h.address.split('/')[0] ?? ''))
      .map((h) => `${h.port} has ${h.address}, which belongs to another node`),
    ...lipWords(lab, node, parseLips(lips)),
    ...meant.routes
      .filter((r) => !routes.some((s) => s.to === r.to && s.via === r.via && s.dev === r.port))
      .map((r) => `no route to ${r.to}${r.via === undefined ? '' : ` via ${r.via}`} dev ${r.port}`),
  ];
}

/**
 * Describes the services whose LIPs differ from the lab. TCP and UDP services on the same address and port are compared
 * together.
 */
function lipWords(lab: Lab, node: LabNode, shown: readonly ServiceLips[]): readonly string[] {
  const at = (vip: string, port: number) => (s: ServiceLips) => s.address === vip && s.port === port;
  const ends = lab.services.filter((s) => modes[s.mode].needsLips && shown.some(at(s.vip, s.port)));
  return ends
    .filter((s, i) => ends.findIndex((other) => other.vip === s.vip && other.port === s.port) === i)
    .flatMap(({ vip, port }) => {
      const meant = ends.filter((s) => s.vip === vip && s.port === port).flatMap((s) => lipsOf(node, s));
      const wanted = new Set(meant.map((l) => l.address));
      const held = new Set(shown.filter(at(vip, port)).flatMap((s) => s.lips));
      const words = (of: ReadonlySet<string>) => [...of].sort().join(', ') || 'none';
      return words(held) === words(wanted)
        ? []
        : [`the LIPs of ${endpoint(vip, port)} are ${words(held)}, not ${words(wanted)}`];
    });
}

/**
 * Builds the `ip` commands that stop the kernel from responding in place of DPVS, which uses the same MAC addresses.
 */
function shareCard(lab: Lab, node: LabNode): readonly string[] {
  const arp = kernelHasAddresses(lab, node) ? 'on' : 'off';
  return node.interfaces.map(
    (card) => `link set dev ${card.name} address ${firstMacOf(node, card)} promisc on arp ${arp}`,
  );
}

/** Stops the kernel from forwarding DPVS's traffic and from answering ARP for addresses on other interfaces. */
const BESIDE_DPVS: Readonly<Record<string, string>> = {
  'net.ipv4.ip_forward': '0',
  'net.ipv6.conf.all.forwarding': '0',
  'net.ipv4.conf.all.arp_ignore': '1',
  'net.ipv4.conf.all.rp_filter': '0',
  'net.ipv4.conf.default.rp_filter': '0',
};

function keepalived(lab: Lab, node: LabNode): Partial<NodeConfig> {
  const kept: KeepalivedScope = { services: keptServices(lab), snat: keptSnat(lab.snat, node) };
  const idle = kept.services.length + kept.snat.length + instancesOf(lab, node).length === 0;
  if (node.keepalived === undefined && idle) return {};
  return {
    ...keepalivedPart(lab, node, DIALECT, kept),
    programs: {
      [KEEPALIVED]: {
        command: [KEEPALIVED, '-n', '-l', '-D'],
        ready: keepalivedPids(lab, node, kept),
        after: [DPVS],
      },
    },
  };
}

/** Returns the VIPs that a director announces by OSPF. */
function announcedVips(lab: Lab, node: LabNode): readonly string[] {
  const domains = domainsIn(lab).filter((o) => o.members.includes(node.name));
  return [...new Set(domains.flatMap((o) => o.services.map((s) => serviceOf(lab, s).vip)))];
}

/**
 * DPVS on packet sockets. It is monitored by dpvs-alive.sh, which both keepalived (every second) and dpvs-setup.sh run.
 */
const BESIDE_KERNEL: DataPlane = {
  program: DPVS,
  noticed: { ms: 2000, words: 'DPVS liveness check every 1 s, timeout 1 s' },
  returns: { ms: 4000, words: 'restart of DPVS and then keepalived, 4 s' },
};
/** DPVS owning the NICs of a guest. keepalived and OSPF send through KNI, which only works while DPVS is running. */
const OWN_CARDS: DataPlane = {
  program: DPVS,
  returns: { ms: 20_000, words: 'restart of DPVS and then keepalived in a guest, 20 s' },
};

/** KNI devices are backed by the host's vhost-net (DPDK virtio-user). */
const KNI: DirectorRequirement = {
  name: 'kni',
  devices: ['/dev/vhost-net', '/dev/net/tun'],
  trial: {
    modules: [],
    scripts: [script('try-kni')[0]],
    works: 'DPVS started with KNI and created the KNI device',
    wanted: 'KNI requires /dev/vhost-net and /dev/net/tun on the engine host (modprobe vhost_net tun)',
  },
};

/** DPVS owns the NICs, and the guest kernel's vhost-net provides the KNI devices. */
function virtio(node: LabNode): DirectorRequirement {
  return {
    name: 'ports: virtio',
    devices: [],
    trial: {
      modules: [VHOST_NET],
      scripts: [script('try-virtio')[0]],
      works: 'DPVS started with a virtio port and KNI',
      wanted: 'ports: virtio requires an x86-64 engine host with /dev/net/tun, and a DPVS build that starts on it',
      // One VIP and one LIP use 315 pages of 2 MB. Each additional worker uses 36 more.
      hugeMb: 704 + 80 * (workersOf(node) - 1),
    },
  };
}

/** Runs the user's DPVS build on DPDK packet sockets or virtio, using the tools and keepalived from that build. */
export const dpvs: Driver = {
  name: 'dpvs',
  modes: ['nat', 'fnat', 'dr', 'tun'],
  families: [4, 6],
  schedulers: ['rr', 'wrr', 'wlc', 'conhash', 'mh', 'fo'],
  protocols: ['tcp', 'udp'],
  wideEntries: false,
  oneFamily: undefined,
  refuses,
  refusesOf,
  missing: () => whyNoBuild(),
  runtime: RUNTIME,
  image: (): Image => buildImage(),
  look: lookForBuild,
  broughtFrom: () => buildWords(),
  ownKeepalived: { name: "DPVS's keepalived", statements: OWN_STATEMENTS },
  ports: { af_packet: (index) => `eth${index}`, virtio: (index) => kniName(portName(index)) },
  mostWorkers: 4,
  ownKernels: false,
  needs: { capabilities: [], devices: [], tmpfs: {}, memoryMb: 900 },
  extra: (node) => (isVirtio(node) ? virtio(node) : node.kni ? KNI : undefined),
  dataPlane: (node) => (isVirtio(node) ? OWN_CARDS : BESIDE_KERNEL),
  announces: 'routes',
  stack: (lab, node) => ({ cards: !isVirtio(node), addresses: kernelHasAddresses(lab, node), devices: false }),

  director(lab: Lab, node: LabNode): NodeConfig {
    const ports = openPorts(node);
    const cards = isVirtio(node) ? [] : node.interfaces.map((card) => card.name);
    const idle = process.env['LAB_DPVS_POLLS'] ? 'poll' : 'sleep';
    const more = keepalived(lab, node);
    return {
      ...nothing,
      capabilities: more.capabilities ?? [],
      sysctls: BESIDE_DPVS,
      modules: isVirtio(node) && hasKni(lab, node) ? [VHOST_NET] : [],
      ip: isVirtio(node) ? [] : shareCard(lab, node),
      files: {
        [DPVS_CONF]: dpvsConf(lab, node),
        [COMMANDS]: setupCommands(lab, node)
          .map((words) => `${words.join(' ')}\n`)
          .join(''),
        [ANNOUNCED]: announcedVips(lab, node)
          .map((vip) => `${vip}\n`)
          .join(''),
        ...more.files,
      },
      programs: {
        [DPVS]: {
          command: script('dpvs-start', idle, String(workersOf(node)), ...cards),
          ready: [READY],
          after: [],
        },
        [SETUP]: {
          command: script('dpvs-setup', ...(isVirtio(node) ? GUEST_PACE : ['0.2', '1']), ...ports),
          ready: [],
          after: [],
        },
        ...more.programs,
      },
    };
  },

  explains: explainStart,

  trial: {
    modules: [],
    scripts: [script('try-dpvs')[0]],
    works: 'DPVS started and its port is up',
    wanted: 'a DPVS build that starts in a container is required',
  },

  // src/ipvs/ip_vs_proto_tcp.c and ip_vs_proto_udp.c of DPVS 1.10.2
  timeouts: { tcp: 90, fin: 7, udp: 300 },
  // `ipvsadm -l --timeout` prints nothing
  tellsTimeouts: false,
  lingers: ({ protocol }, { fin, udp }) => 1000 * (protocol === 'udp' ? udp : fin),
  keepsHeldTemplates: 60_000,
  // src/ipvs/ip_vs_xmit.c: xmit_ttl is off by default
  movesFlows: () => false,
  // conn_expire_quiescent_template in its ipvs/ip_vs_conn.c is false.
  keepsDrained: () => true,
  tunnelIsHop: false,
  forgetsLate: () => 2500,
  // `uoa_mode ipo` (conf.ts) is for IPv4
  clientOption: ({ mode, protocol, vip }) => {
    if (modes[mode].wire.source !== 'lip') return undefined;
    if (protocol === 'tcp') return 'toa';
    return familyOf(vip) === 4 ? 'uoa' : undefined;
  },
  shows: (service) => ({
    forward: methodFor(modes[service.mode].wire).column,
    flags: service.scheduler === 'conhash' ? ['sip'] : [],
  }),
  showsSnat: shownSnat,
  control,
};
