import { listNodePrograms } from '../../cluster/faults/enumerate.ts';
import { listUnresponsiveNodes } from '../../cluster/faults/server-effects.ts';
import { ignoreObservationError, listIfObserved } from '../../core/errors/observation-error.ts';
import { getNodeAddresses, getRoutingDomains, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { getRoutingProgram, PROGRAMS } from '../../programs/index.ts';
import { PACEMAKER_STATE_COMMAND, parseBlockedResources } from '../../programs/pacemaker.ts';
import type { Action } from '../actions/action.ts';
import { isRequestFrame, toHops } from '../analysis/hops.ts';
import { getVipRoutes } from '../analysis/routes.ts';
import type { Testbed } from '../collect/testbed.ts';
import { SNAPSHOT_ACTION_NAME } from '../diagnosis/incident.ts';
import { compareConfigFiles, compareListeners, compareOwnSysctls, listOwnSysctls } from '../diagnosis/node-settings.ts';
import type { NodeSnapshot, OfflineSnapshot } from '../diagnosis/node-snapshot.ts';
import type { Recording } from '../recording/recording.ts';

const COMMANDS: NodeSnapshot['output'] = {
  links: 'ip -d -o link',
  addresses: 'ip -o addr',
  routes: 'ip -o -4 route show table all; ip -o -6 route show table all | sed s,default,::/0,',
  neighbours: 'ip neigh show nud permanent',
  sysctls: `cd /proc/sys; conf='net/ipv4/conf/*'; sysctl -e $conf/rp_filter $conf/accept_local $conf/arp_[iaf][gni]* \
    $conf/send_redirects $conf/forwarding net/ipv4/ip_forward net/ipv4/ip_nonlocal_bind net/ipv6/conf/all/forwarding \
    net/ipv?/fib_multipath_hash_[pf]* net/ipv4/vs/[bcps]*`,
  rpFilterDrops: 'nstat -asz TcpExtIPReversePathFilter',
  listeners: 'ss -Hlntu',
  programs: 'svc status',
  nftables: `${scriptCommand('has-netfilter')[0]} && rules=$(nft -a list ruleset); echo "$rules"`,
  iptables: '[ -z "$rules" ] && [ ! -e /proc/net/ip_tables_names ] || { iptables-save -c; ip6tables-save -c; }',
  filters: `for dev in $(tc qdisc | grep -E 'clsact|ingress' | cut -d' ' -f5); do for hook in ingress egress; do
    tc -s filter show dev "$dev" $hook | sed "s/^filter/& dev $dev $hook/"; done; done`,
  qdiscs: 'tc qdisc | grep netem',
  rules: 'ip rule',
  denyList: 'command -v dpip > /dev/null && timeout 2 ipvsadm -B',
};

/** The commands that print each program's files, by its name. */
const FILE_COMMANDS = Object.fromEntries(
  PROGRAMS.flatMap(({ name, generatedFiles }) => (generatedFiles ? [[name, generatedFiles.command]] : [])),
);

/** Reads the settings of every node, for the diagnosis of a failure. */
export const snapshotNodesAction: Action<readonly (NodeSnapshot | OfflineSnapshot)[]> = {
  name: SNAPSHOT_ACTION_NAME,
  run: async (testbed) => {
    const downNodes = listUnresponsiveNodes(testbed.recording.faultsAt());
    const snapshots = testbed.lab.nodes.map(async (node): Promise<OfflineSnapshot | undefined> => {
      if (!downNodes.includes(node.name))
        return Promise.all([snapshotNode(testbed, node), queryNode(testbed, node)]).then(
          ([settings, answers]) => ({ ...settings, ...answers }),
          ignoreObservationError,
        );
      const keepalived = readFileText(node.keepalived);
      return { node: node.name, differences: compareConfigFiles(testbed.lab, node, { keepalived }) };
    });
    const readable = (await Promise.all(snapshots)).filter((snapshot) => snapshot !== undefined);
    const online = readable.filter((snapshot): snapshot is NodeSnapshot => 'output' in snapshot);
    const listeners = compareListeners(testbed.lab);
    return readable.map(({ differences, ...snapshot }) => {
      const sysctls = compareOwnSysctls(testbed.lab, snapshot.node, online);
      return {
        ...snapshot,
        differences: [...differences, ...sysctls, ...listeners.filter(({ node }) => node === snapshot.node)],
      };
    });
  },
};

/** Returns whether the step has no snapshot yet, or a fault has been injected or healed since. */
export function needsSnapshot(recording: Recording): boolean {
  const latest = recording.results(snapshotNodesAction).at(-1);
  return !latest || recording.entries('fault').some(({ timeUs }) => timeUs > latest.startUs);
}

/** Returns the output of each shell command. */
async function runEach(testbed: Testbed, { name }: LabNode, commands: readonly string[]): Promise<string[]> {
  const command = shellCommand('for part; do eval "$part" || true; printf "\\f"; done', ...commands);
  // In a guest kernel, these processes would otherwise delay keepalived's adverts.
  return (await testbed.run(name, ['nice', ...command])).split('\f');
}

const MAX_LOOKUPS = 8;
/** How far back the capture is read for the packets whose routes are looked up. */
const RECENT_US = 3_000_000;

/** The counters of packets that the kernel has dropped (nstat(8), and snmp_counter.rst of the kernel). */
const DROP_COUNTERS =
  'IpInAddrErrors IpExtInNoRoutes IpFragFails TcpExtIPReversePathFilter TcpExtListenDrops TcpExtTCPMinTTLDrop';

/**
 * Lists the arguments of `ip route get` for a node: the ends of the lab, and both directions of the latest connections
 * that it has received, since policy routing also looks at the source and the interface.
 */
function listLookups({ lab, recording }: Testbed, node: LabNode): readonly string[] {
  const ends = lab.nodes.filter(({ kind }) => kind === 'client' || kind === 'realserver').flatMap(getNodeAddresses);
  const addresses = [...new Set([...listServices(lab).map(({ vip }) => vip), ...ends])];
  const frames = listIfObserved(() => recording.packets({ startUs: recording.nowUs - RECENT_US }));
  const received = toHops(recording, frames.filter(isRequestFrame)).filter(({ to }) => to === node.name);
  const flows = received.reverse().flatMap(({ frame: { src, dst, segment } }) => {
    const link = node.interfaces.find((one) => one.segment === segment)?.name;
    return [`${dst} from ${src} iif ${link}`, `${src} from ${dst}`];
  });
  return [...addresses.slice(0, MAX_LOOKUPS), ...[...new Set(flows)].slice(0, MAX_LOOKUPS)];
}

/** Asks a node's kernel for its routes and neighbours, its routing daemon for its sessions, and its proxy for its servers. */
async function queryNode(testbed: Testbed, node: LabNode): Promise<Partial<NodeSnapshot>> {
  const { lab, recording } = testbed;
  const lookups = listLookups(testbed, node);
  const programs = listNodePrograms(lab, node);
  const proxy = PROGRAMS.filter((one) => one.role === 'proxy').find(
    ({ name, state }) => state && programs.includes(name),
  )?.state;
  const [neighbours = '', drops = '', servers = '', pacemaker = '', ...routes] = await runEach(testbed, node, [
    'ip neigh show nud failed nud incomplete',
    `nstat -as ${DROP_COUNTERS}`,
    proxy?.command ?? '',
    programs.includes('pacemaker') ? PACEMAKER_STATE_COMMAND : '',
    ...lookups.map((lookup) => `ip -o route get fibmatch ${lookup}`),
  ]);
  const domains = getRoutingDomains(lab).filter(({ members, routers }) => [...members, ...routers].includes(node.name));
  const vip = domains
    .flatMap((domain) => listIfObserved(() => getVipRoutes(recording, domain)))
    .find(({ isExpected }) => !isExpected)?.vip;
  return {
    lookups: Object.fromEntries(lookups.map((lookup, i) => [lookup.replace(/ iif .*/, ''), routes[i] ?? ''])),
    drops: [...drops.matchAll(/^(\w+) +([1-9]\d*)/gm)].map(([, name, count]) => `${name} ${count}`),
    unresolved: neighbours.match(/^\S+/gm) ?? [],
    proxyServers: proxy?.parse(servers) ?? [],
    ...(pacemaker !== '' && { blockedResources: parseBlockedResources(pacemaker) }),
    routing: vip === undefined ? undefined : await queryRouting(testbed, node, vip),
  };
}

/** Returns undefined if the daemon does not respond. */
async function queryRouting(testbed: Testbed, node: LabNode, vip: string): Promise<NodeSnapshot['routing']> {
  const { query } = getRoutingProgram(node.routing?.program ?? 'frr');
  const outputs = await runEach(testbed, node, query.listCommands(vip));
  return outputs.some((output) => output.trim() !== '') ? { ...query.parse(outputs, vip), vip } : undefined;
}

export async function snapshotNode(testbed: Testbed, node: LabNode): Promise<NodeSnapshot> {
  const sysctls = [COMMANDS.sysctls, ...new Set(testbed.lab.nodes.flatMap(listOwnSysctls))].join(' ');
  const parts = await runEach(testbed, node, Object.values({ ...COMMANDS, sysctls, ...FILE_COMMANDS }));
  const takeOutputs = (commands: object) =>
    Object.fromEntries(Object.keys(commands).map((name) => [name, parts.shift() ?? '']));
  const output = takeOutputs(COMMANDS) as typeof COMMANDS;
  const files = takeOutputs(FILE_COMMANDS);
  const admin = node.driver && testbed.getAdmin(node.name);
  const networkDifferences = (await admin?.findDifferences(testbed.lab).catch(ignoreObservationError)) ?? [];
  return {
    node: node.name,
    output,
    // Configuration files may contain secrets, so only their differences are recorded.
    differences: [
      ...compareConfigFiles(testbed.lab, node, files),
      ...networkDifferences.map((text) => ({ cause: 'dpvs-network' as const, node: node.name, text })),
    ],
  };
}
