import { ObservationError } from '../../cannot-observe.ts';
import type { Lab } from '../../model/lab.ts';
import {
  byMode,
  hasAddress,
  instancesOf,
  isFtp,
  linkTo,
  modeOf,
  moverOf,
  ownServices,
  turnsOn,
} from '../../model/lookup.ts';
import type { LabNode } from '../../model/node.ts';
import type { RealServer, Service } from '../../model/service.ts';
import { snatOn } from '../../model/snat.ts';
import type { Protocol } from '../../model/words.ts';
import { modes, modesThat } from '../../modes/index.ts';
import { endpoint } from '../../net/cidr.ts';
import { readAddresses, TELL_ADDRESSES } from '../../nodes/addresses.ts';
import { addHostAddress, FORWARDING, join, type NodeConfig, nothing, ONE_WAY } from '../../nodes/part.ts';
import { script, shell } from '../../shell.ts';
import type {
  BalancerAdmin,
  Driver,
  DriverLabView,
  RunInNode,
  UnsupportedLabSetting,
  UnsupportedServiceFeature,
} from '../driver.ts';
import { entryName, listedPort, modesUsed } from '../entry.ts';
import {
  joinTable,
  parseConnections,
  parseReals,
  parseTable,
  parseTimeouts,
  readCounters,
  readLimits,
  readTunnel,
} from '../ipvsadm.ts';
import { KEEPALIVED, KEEPALIVED_CONF, keepalivedPart, keepalivedPids } from '../keepalived-conf.ts';
import type { ServiceTable, TableRealServer } from '../service-table.ts';
import { DIALECT } from './dialect.ts';
import { clashes, fullNat, lipClashes } from './full-nat.ts';
import { marking } from './marking.ts';
import { hashFlags, methodOf } from './method.ts';
import { IP_VS, TRANSLATION } from './module.ts';
import { ABOUT, directorImage, whyNoKeepalived } from './own-keepalived.ts';
import { snatOf } from './snat.ts';
import { ipvlanPart, vmacPart } from './vmac.ts';

/** Separates the sections of a script's output. */
const MARKER = '--lvslab--';
/** Builds the ipvsadm command that adds, edits or deletes a real server. Adding and editing need a weight. */
function serverCommand(verb: string, service: Service, real: RealServer, weight?: number): string[] {
  const named = ['ipvsadm', verb, ...serviceOption(service), '-r', endpoint(real.address, listedPort(real))];
  if (weight === undefined) return named;
  return [
    ...named,
    ...methodOf({ ...service, mode: modeOf(service, real) }).options,
    ...['-w', String(weight)],
    ...(real.limit ? ['-x', String(real.limit.upper), '-y', String(real.limit.lower ?? 0)] : []),
  ];
}

/** The ipvsadm(8) service option for each protocol. */
const OPTIONS: Readonly<Record<Protocol, string>> = { tcp: '-t', udp: '-u', sctp: '--sctp-service' };

/** How long a closed SCTP association stays in the table (net/netfilter/ipvs/ip_vs_proto_sctp.c). */
const SCTP_CLOSED = 61;

/** Returns the ipvsadm arguments that identify a service. */
function serviceOption(service: Service): readonly string[] {
  const { protocol, address, port, family } = entryName(service);
  if (protocol === 'fwm') return ['-f', address, ...(family === 6 ? ['-6'] : [])];
  return [OPTIONS[service.protocol], endpoint(address, port)];
}

/** Returns the setup that a service's forwarding modes need beyond the VIP and the table entry. */
function forwarding(lab: Lab, service: Service, node: LabNode): NodeConfig {
  return join([
    ...byMode(service).map((part) => {
      const { source, reply } = modes[part.mode].wire;
      if (source === 'lip') return fullNat(part, node);
      return { ...nothing, sysctls: reply === 'director' ? FORWARDING : ONE_WAY };
    }),
    ...(service.entry?.kind === 'mark' ? [marking(lab, service, service.entry.mark, node)] : []),
  ]);
}

/**
 * Reports FTP configurations that cannot work. IPVS needs persistence to send data connections to the same server as
 * the control connection (ip_vs_service_find and ip_vs_sched_persist), and this driver's Full-NAT does not translate
 * the data ports.
 */
function ftp(service: Service): readonly UnsupportedServiceFeature[] {
  if (!isFtp(service)) return [];
  const without = modesThat((m) => !m.needsLips, 'or');
  const mode = modesUsed(service).find((m) => modes[m].needsLips);
  if (mode !== undefined) {
    const why = `FTP opens data connections to other ports, but the ipvs driver only translates the configured port in ${mode} mode; use ${without} with persistence`;
    return [{ key: 'port', why }];
  }
  if (service.persistence !== undefined) return [];
  const why = 'FTP opens data connections to other ports: without persistence they go to another real server';
  return [{ key: 'port', why }];
}

/** Rejects port 0 with Full-NAT, whose filters match on the real server's port. */
function everyPort({ mode, entry }: Service): readonly UnsupportedServiceFeature[] {
  if (entry?.kind !== 'ports' || !modes[mode].needsLips) return [];
  const why = `the ipvs driver only translates the configured port in ${mode} mode, so it cannot balance all ports; specify a port or use ${modesThat((m) => !m.needsLips, 'or')}`;
  return [{ key: 'port', why }];
}

/** Adds the kind of tunnel to the forwarding method, if it is not IP in IP. */
function withTunnel(real: TableRealServer): TableRealServer {
  const { tunnel, forward } = real;
  return tunnel === undefined || tunnel === 'n/a' || tunnel === 'ipip'
    ? real
    : { ...real, forward: `${forward} (${tunnel})` };
}

async function readTable(run: RunInNode): Promise<ServiceTable> {
  const output = await run(script('ipvs-table', MARKER));
  const [table = '', stats = '', rate = '', limits = '', tunnels = '', times = ''] = output.split(MARKER);
  const timeouts = parseTimeouts(times);
  const joined = joinTable({ ...parseTable(table), ...(timeouts ? { timeouts } : {}) }, [
    parseReals(stats, (words) => ({ stats: readCounters(words) })),
    parseReals(rate, (words) => ({ rate: readCounters(words) })),
    parseReals(limits, readLimits),
    parseReals(tunnels, readTunnel),
  ]);
  return { ...joined, services: joined.services.map((s) => ({ ...s, reals: s.reals.map(withTunnel) })) };
}

/** How often the `table` program polls, and the maximum time between its outputs. */
const TABLE_MS = { every: 200, beat: 1000 };

/** Reads what `table` prints (images/node/src/table/table.c): the table, with new connections per second, and tunnels. */
function readFollowed(text: string): ServiceTable {
  const more = parseReals(text, ([, , , , rate = '', tunnel = '']) => ({ rate: readCounters([rate]), tunnel }));
  const { services } = joinTable(parseTable(text), [more]);
  return { services: services.map((s) => ({ ...s, reals: s.reals.map(withTunnel) })) };
}

/**
 * Sums conntrack's failed inserts and drops. /proc/net/stat/nf_conntrack has one line of hexadecimal counters per CPU.
 */
async function portsRefused(run: RunInNode): Promise<number> {
  const [head = '', ...lines] = (await run(['cat', '/proc/net/stat/nf_conntrack'])).trim().split('\n');
  const columns = head.trim().split(/\s+/);
  const at = ['insert_failed', 'drop'].map((name) => columns.indexOf(name));
  if (at.includes(-1)) throw new ObservationError('the director has no conntrack drop counters');
  return lines.reduce((sum, line) => {
    const values = line.trim().split(/\s+/);
    return sum + at.reduce((n, i) => n + Number.parseInt(values[i] ?? '0', 16), 0);
  }, 0);
}

/** Reports missing sync daemons. A director should run both (see dialect.ts). */
async function missingDaemons(run: RunInNode, lab: Lab, node: LabNode): Promise<readonly string[]> {
  if (node.keepalived || !instancesOf(lab, node).some((v) => v.syncDaemon)) return [];
  const there = await run(['ipvsadm', '-L', '--daemon']);
  return ['master', 'backup']
    .filter((role) => !there.includes(`${role} sync daemon`))
    .map((role) => `no ${role} sync daemon`);
}

function control(run: RunInNode, node: LabNode): BalancerAdmin {
  const director = node.name;
  const known = async () => parseConnections(await run(['ipvsadm', '-Lnc']));
  return {
    table: async () => ({ ...(await readTable(run)), director }),
    servers: async () => ({ ...parseTable(await run(['ipvsadm', '-Ln'])), director }),
    save: ['ipvsadm', '-Sn'],
    setWeight: (service, real, weight) => serverCommand('-e', service, real, weight),
    removeServer: (service, real) => serverCommand('-d', service, real),
    restoreServer: (service, real, weight) =>
      shell(
        'program=$1; shift 2; "$program" -a "$@" 2> /dev/null || exec "$program" -e "$@"',
        ...serverCommand('-a', service, real, weight),
      ),
    restoreWeight: (service, real, weight) =>
      shell(
        'why=$("$@" 2>&1) || case $why in *"No such destination"*) ;; *) echo "$why" >&2; exit 1 ;; esac',
        ...serverCommand('-e', service, real, weight),
      ),
    connections: known,
    templates: async () => (await known()).filter((c) => c.clientPort === 0),
    addressesHeld: async () => readAddresses(await run(TELL_ADDRESSES)),
    differences: (lab) => missingDaemons(run, lab, node),
    about: async () => ['kernel LVS', ...(await run(ABOUT)).split('\n').filter((line) => line !== '')].join(', '),
    portsRefused: () => portsRefused(run),
  };
}

/** Seconds that a closed TCP connection stays in the table (IP_VS_TCP_S_TIME_WAIT). */
const TIME_WAIT = 120;

/** Returns the lab settings that kernel LVS does not support on this director. */
function refusesOf(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  return [
    ...(node.kni
      ? [
          {
            path: ['nodes', node.name, 'kni'],
            why: 'kernel LVS uses kernel interfaces directly and has no KNI devices; add another address to the interface instead',
          },
        ]
      : []),
    ...ownServices(lab, node)
      .filter((s) => s.reals.some((r) => r.node === node.name && modes[modeOf(s, r)].wire.source === 'lip'))
      .map((s) => ({
        path: ['services', s.name, 'reals', node.name],
        why: `packets for the director itself are delivered locally, so their source cannot be translated to a LIP; use ${modesThat((m) => m.wire.source === 'client', 'or')}`,
      })),
    ...lab.snat
      .filter((rule) => rule.director === node.name && rule.health !== undefined)
      .map(({ name }) => ({
        path: ['snat', name, 'health'],
        why: 'with kernel LVS, SNAT is done by traffic control, so keepalived has no service to check; use driver: dpvs or remove health',
      })),
  ];
}

/** Kernel LVS, managed by keepalived. */
export const ipvs: Driver = {
  name: 'ipvs',
  modes: ['nat', 'fnat', 'dr', 'tun'],
  families: [4, 6],
  schedulers: ['rr', 'wrr', 'lc', 'wlc', 'lblc', 'lblcr', 'dh', 'sh', 'sed', 'nq', 'fo', 'ovf', 'mh'],
  protocols: ['tcp', 'udp', 'sctp'],
  wideEntries: true,
  oneFamily:
    'kernel LVS cannot translate between address families (DPVS can, with nat64), and labs do not support cross-family tunnels',
  refuses: (service, services) => [
    ...ftp(service),
    ...everyPort(service),
    ...lipClashes(service, services).map((why) => ({ key: 'lips' as const, why })),
    ...(modes[service.mode].wire.source === 'lip' ? clashes(service, services) : []).map((why) => ({
      key: 'mode' as const,
      why,
    })),
  ],

  refusesOf,
  missing: whyNoKeepalived,
  image: directorImage,
  ownKernels: true,
  announces: 'addresses',
  stack: () => ({ cards: true, addresses: true, devices: true }),
  needs: { capabilities: [], devices: [], tmpfs: {}, memoryMb: 0 },
  extra: () => undefined,

  director(lab: Lab, node: LabNode): NodeConfig {
    if (node.manual) return { ...nothing, modules: [IP_VS, TRANSLATION] };
    const fixed = lab.services
      .filter((s) => !moverOf(lab, s.vip) && !hasAddress(node, s.vip))
      .map((s) => addHostAddress(s.vip, linkTo(node, s.vip)?.name ?? 'lo'));
    const table: NodeConfig = {
      ...nothing,
      modules: [IP_VS],
      ip: fixed,
      // A configuration supplied by the user may also run the lab's commands.
      ...keepalivedPart(lab, node, DIALECT),
      checks: [{ program: KEEPALIVED, file: KEEPALIVED_CONF, command: script('check-keepalived') }],
      programs: {
        [KEEPALIVED]: {
          command: [KEEPALIVED, '--dont-fork', '--log-console', '--log-detail', '--no-syslog'],
          ready: keepalivedPids(lab, node),
          after: [],
        },
      },
    };
    return join([
      ...(lab.services.length > 0 || node.keepalived || instancesOf(lab, node).length > 0 ? [table] : []),
      ...lab.services.map((s) => forwarding(lab, s, node)),
      vmacPart(lab, node),
      ipvlanPart(lab, node),
      ...snatOn(lab.snat, node.name).map(snatOf),
    ]);
  },

  explains: () => undefined,

  trial: {
    modules: [IP_VS, TRANSLATION],
    scripts: [script('try-ipvs')[0]],
    works: 'the IPVS and Full-NAT probes passed',
    wanted: 'the engine must run on x86-64 or on a kernel with ip_vs',
  },

  // net/netfilter/ipvs/ip_vs_proto_tcp.c and ip_vs_proto_udp.c
  timeouts: { tcp: 900, fin: 120, udp: 300 },
  tellsTimeouts: true,
  // net/netfilter/ipvs/ip_vs_proto_tcp.c: a director that also sees the replies keeps a connection in TIME_WAIT, whose
  // timeout `ipvsadm --set` does not change; one that does not see them keeps it in FIN_WAIT
  lingers: (service, { fin, udp }) => {
    if (service.protocol === 'udp') return service.ops ? 0 : 1000 * udp;
    if (service.protocol === 'sctp') return 1000 * SCTP_CLOSED;
    const sees = modesUsed(service).some((m) => modes[m].wire.reply === 'director');
    return 1000 * (sees ? Math.max(fin, TIME_WAIT) : fin);
  },
  // ip_vs_conn_expire in net/netfilter/ipvs/ip_vs_conn.c retries every 60 s.
  keepsHeldTemplates: 60_000,
  // net/netfilter/ipvs/ip_vs_core.c, ip_vs_in_hook
  movesFlows: (node) => turnsOn(node, 'expire_nodest_conn'),
  keepsDrained: (node) => !turnsOn(node, 'expire_quiescent_template'),
  tunnelIsHop: true,
  // kernel/time/timer.c: the timer wheel's granularity is up to 8/63 of the timeout.
  forgetsLate: (timeout) => Math.max(2500, Math.ceil((timeout * 8) / 63)),
  // the kernel has neither TOA nor UOA
  clientOption: () => undefined,
  shows: (service) => {
    const flags = hashFlags(service);
    return {
      forward: methodOf(service).column,
      flags: [...(flags.length > 0 ? [`(${flags.join(',')})`] : []), ...(service.ops ? ['ops'] : [])],
    };
  },
  showsSnat: () => [],
  followed: { command: ['table', String(TABLE_MS.every), String(TABLE_MS.beat)], read: readFollowed },
  control,
};
