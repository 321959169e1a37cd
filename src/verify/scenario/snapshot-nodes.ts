import { isNodeResponsive } from '../../cluster/faults/server-effects.ts';
import { lintLab } from '../../config/lint/lint.ts';
import { ignoreObservationError } from '../../core/errors/observation-error.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { PROGRAMS } from '../../programs/index.ts';
import type { Action } from '../actions/action.ts';
import type { Testbed } from '../collect/testbed.ts';
import { SNAPSHOT_ACTION_NAME } from '../diagnosis/incident.ts';
import {
  compareConfigFiles,
  compareListeners,
  compareOwnSysctls,
  listOwnSysctls,
  listTableScripts,
  type NodeSnapshot,
  type OfflineSnapshot,
} from '../diagnosis/node-settings.ts';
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
    const downNodes = testbed.recording.faultsAt().flatMap((fault) => (isNodeResponsive(fault) ? [] : fault.node));
    const snapshots = testbed.lab.nodes.map(async (node): Promise<OfflineSnapshot | undefined> => {
      if (!downNodes.includes(node.name)) return snapshotNode(testbed, node).catch(ignoreObservationError);
      const keepalived = readFileText(node.keepalived);
      return { node: node.name, differences: compareConfigFiles(testbed.lab, node, { keepalived }) };
    });
    const warnings = lintLab({ lab: testbed.lab }).map(({ id, message, file, location }) => {
      const evidence = location && `See ${file}:${location.line}`;
      return { cause: 'lint', rule: id, text: message, evidence } as const;
    });
    const directors = getDirectors(testbed.lab).map(({ name }) => name);
    const readable = (await Promise.all(snapshots)).filter((snapshot) => snapshot !== undefined);
    const online = readable.filter((snapshot): snapshot is NodeSnapshot => 'output' in snapshot);
    const listeners = compareListeners(testbed.lab);
    return readable.map(({ differences, ...snapshot }) => {
      const own = directors.includes(snapshot.node) ? warnings.map((w) => ({ ...w, node: snapshot.node })) : [];
      const sysctls = compareOwnSysctls(testbed.lab, snapshot.node, online);
      return {
        ...snapshot,
        differences: [...differences, ...own, ...sysctls, ...listeners.filter(({ node }) => node === snapshot.node)],
      };
    });
  },
};

/** Returns whether the step has no snapshot yet, or a fault has been injected or healed since. */
export function needsSnapshot(recording: Recording): boolean {
  const latest = recording.results(snapshotNodesAction).at(-1);
  return !latest || recording.entries('fault').some(({ timeUs }) => timeUs > latest.startUs);
}

export async function snapshotNode(testbed: Testbed, node: LabNode): Promise<NodeSnapshot> {
  const sysctls = [COMMANDS.sysctls, ...new Set(testbed.lab.nodes.flatMap(listOwnSysctls))].join(' ');
  const command = shellCommand(
    'for part; do eval "$part" || true; printf "\\f"; done',
    ...Object.values({ ...COMMANDS, sysctls }),
    ...Object.values(FILE_COMMANDS),
  );
  // In a guest kernel, these processes would otherwise delay keepalived's adverts.
  const parts = (await testbed.run(node.name, ['nice', ...command])).split('\f');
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
      ...listTableScripts(testbed.lab, node),
      ...networkDifferences.map((text) => ({ cause: 'dpvs-network' as const, node: node.name, text })),
    ],
  };
}
