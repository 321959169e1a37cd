import { FAULT_KINDS, faultDefinitions } from '../../cluster/faults/definitions.ts';
import { listDeadPeerLinks } from '../../cluster/faults/failovers.ts';
import type { TimestampUs } from '../../cluster/faults/fault.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import { getFabricPortName, isBehindKni } from '../../core/model/dpvs.ts';
import type { KernelName } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNode, getRealServerPorts, getSegmentMtu } from '../../core/model/lookup.ts';
import type { Interface, LabNode } from '../../core/model/node.ts';
import type { Fault } from '../../core/model/step.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { noticesCarrier } from '../../nodes/kernels/guest.ts';
import { HOST_KERNEL, kernels } from '../../nodes/kernels/index.ts';
import { getFabricPorts } from '../../runtime/fabric/wiring.ts';
import { findHopKernel } from '../containers.ts';
import { mayNeedGuestKernel } from '../kernels/choose-kernels.ts';
import { type LabExecutor, ObservationError } from '../lab-executor.ts';
import { getRunningKernels } from '../reconcile.ts';
import { waitFor } from '../wait.ts';
import { findServerMemberships } from './node.ts';

/** The links of a node on some segments. */
type FaultLinks = Pick<Fault, 'node' | 'segments'>;

const SET_PORTS_SCRIPT = 'state=$1; shift; for port; do ip link set $port $state; done';

/** A guest kernel learns of its carrier through images/node/lib/carriers.sh, which is slow on an emulated CPU. */
const CARRIER_TIMEOUT_MS = 10_000;

/**
 * Sets the ports of a node's links down or up, unless they must stay up, and waits until the interfaces have noticed that.
 * @throws ObservationError if a port or an interface does not change.
 */
export async function setLinkState(
  executor: LabExecutor,
  { node, segments }: FaultLinks,
  state: 'up' | 'down',
  { isNodeOff = false } = {},
): Promise<TimestampUs> {
  const endpoints = executor.lab.nodes.flatMap((n) =>
    n.interfaces.flatMap((iface, i) =>
      segments.includes(iface.segment) ? [{ node: n, iface, port: getFabricPortName(n.name, i) }] : [],
    ),
  );
  // On a point-to-point link the peer loses carrier too. On a shared segment, only this port goes down.
  const isPointToPoint = (segment: string) => endpoints.filter((e) => e.iface.segment === segment).length === 2;
  const affected = endpoints.filter((e) =>
    e.node.name === node
      ? !isNodeOff && !mustKeepPortsUp(executor, node)
      : isPointToPoint(e.iface.segment) && kernelNoticesCarrier(e.node),
  );
  const ports = affected.map(({ port }) => port);
  if (ports.length === 0) return executor.nowUs();
  const startedAtUs = await executor.runTimedInFabric(shellCommand(SET_PORTS_SCRIPT, state, ...ports));
  const output = await executor.runInFabric(['cat', ...ports.map((port) => `/sys/class/net/${port}/flags`)]);
  const hasState = (flags: string) => ((Number(flags) & 1) === 1 ? 'up' : 'down') === state;
  if (!output.trim().split('\n').every(hasState))
    throw new ObservationError(`failed to set the links of ${node} ${state}`);
  const guests = affected.filter((e) => kernelNoticesCarrier(e.node) && !sharesKernel(executor, e.node.name));
  await Promise.all(guests.map((e) => waitForCarrier(executor, e.node.name, e.iface, state)));
  return startedAtUs;
}

/** Takes the carrier from the far ends of the direct cables of a director that loses its power, or gives it back. */
export async function setCableState(
  executor: LabExecutor,
  fault: Fault,
  others: readonly Fault[],
  state: 'up' | 'down',
) {
  const { lab } = executor;
  const peers = getDirectors(lab).filter(({ name }) =>
    others.every((other) => other.node !== name || faultDefinitions[other.kind].getNodeEffect(other) !== 'exited'),
  );
  const cut = others.flatMap((other) => (other.kind === 'cut' ? other.segments : []));
  const segments = peers.flatMap(({ name }) => listDeadPeerLinks(lab, fault, name)).filter((one) => !cut.includes(one));
  if (segments.length > 0) await setLinkState(executor, { node: fault.node, segments }, state, { isNodeOff: true });
}

/** Like `noticesCarrier`, but not if a userspace data plane drives the interfaces. */
function kernelNoticesCarrier(node: LabNode): boolean {
  return noticesCarrier(node) && !isBehindKni(node);
}

async function waitForCarrier(executor: LabExecutor, node: string, iface: Interface, state: 'up' | 'down') {
  const hasChanged = async () => {
    const { code, stdout } = await executor.tryRun(node, ['cat', `/sys/class/net/${iface.name}/carrier`]);
    // An interface that the user has renamed or taken down has no carrier to read.
    return code !== 0 || stdout.trim() === (state === 'up' ? '1' : '0');
  };
  if (!(await waitFor(executor, hasChanged, { timeoutMs: CARRIER_TIMEOUT_MS, intervalMs: 10 })))
    throw new ObservationError(`${iface.name} on ${node} did not notice that its link is ${state}`);
}

/**
 * With these sysctls, the kernel announces the change for each address of the device (ip-sysctl.rst). The NIC of User-Mode Linux
 * must be down for it, which deletes its routes.
 */
const SET_MACS_SCRIPT = `while [ $# -gt 0 ]; do
  keys="net/ipv4/conf/$1/arp_notify net/ipv6/conf/$1/ndisc_notify net/ipv6/conf/$1/keep_addr_on_down"
  before=$(sysctl -e $keys)
  for key in $keys; do sysctl -qe "$key=1"; done
  if ! ip link set dev "$1" address "$2" 2> /dev/null; then
    for family in 4 6; do ip -$family route save table all dev "$1" > /run/routes$family; done
    printf "link set dev $1 %s\\n" down "address $2" up | ip -batch -
    for family in 4 6; do ip -$family route restore < /run/routes$family; done
  fi
  echo "$before" | sysctl -qp -
  shift 2
done`;

/** Gives a node's interfaces other MAC addresses, which `toMac` derives from their own. */
export function setMacs(executor: LabExecutor, { node, segments }: FaultLinks, toMac: (own: string) => string) {
  const interfaces = getNode(executor.lab, node).interfaces.filter(({ segment }) => segments.includes(segment));
  return executor.runTimed(
    node,
    shellCommand(SET_MACS_SCRIPT, ...interfaces.flatMap(({ name, mac }) => [name, toMac(mac)])),
  );
}

/** Returns the fabric's ports of a fault's links. */
export function getFaultPorts(lab: Lab, { node, segments }: FaultLinks): readonly string[] {
  return getFabricPorts(getNode(lab, node), segments);
}

/** Returns the name of the nftables table of a fault: the fault's text, in the characters that nftables accepts. */
export function getFaultTableName(fault: Fault): string {
  return `fault_${fault.text.replaceAll(/[^A-Za-z0-9]/g, '_')}`;
}

/**
 * Adds rules for the frames that the fabric's bridges forward, and verifies them.
 * @param arrivalLines Rules for frames as they arrive. Captures do not show what these drop.
 */
export async function addBridgeRules(
  executor: LabExecutor,
  fault: Fault,
  lines: readonly string[],
  arrivalLines: readonly string[] = [],
): Promise<TimestampUs> {
  const table = getFaultTableName(fault);
  const formatChain = (hook: string, rules: readonly string[]) =>
    `table bridge ${table} { chain ${hook} { type filter hook ${hook} priority 0; ${rules.map((rule) => `${rule}; `).join('')}}; }`;
  const nft = [
    `table bridge ${table}`,
    `delete table bridge ${table}`,
    formatChain('forward', lines),
    formatChain('prerouting', arrivalLines),
  ].join('\n');
  const startedAtUs = await executor.runTimedInFabric(shellCommand('printf %s "$1" | nft -f -', nft));
  const output = await executor.runInFabric(['nft', 'list', 'table', 'bridge', table]);
  if ((output.match(/counter/g) ?? []).length !== lines.length + arrivalLines.length)
    throw new ObservationError(`the nftables rules for ${fault.text} are missing from the fabric`);
  return startedAtUs;
}

/** Removes a fault's nftables rules, if any, and returns the time of removal. */
export function removeBridgeRules(executor: LabExecutor, fault: Fault): Promise<TimestampUs> {
  const table = getFaultTableName(fault);
  return executor.runTimedInFabric(shellCommand('nft delete table bridge $1 2>/dev/null || true', table));
}

/** Returns the nftables rules that drop the frames from a node (`iifname`) or to it. */
export function buildDropRules(lab: Lab, links: FaultLinks, match: 'iifname' | 'oifname'): readonly string[] {
  return getFaultPorts(lab, links).map((port) => `${match} "${port}" counter drop`);
}

/** Returns whether a node runs without a guest kernel of its own, as all do in virtual time. */
export function sharesKernel({ running }: LabExecutor, node: string): boolean {
  return (getRunningKernels(running).get(node) ?? HOST_KERNEL) === HOST_KERNEL;
}

/**
 * Returns whether a node must not notice that its port is down, which its veth interface would. It shares a kernel only
 * because that has what it needs, and must behave as in a guest.
 */
export function mustKeepPortsUp(executor: LabExecutor, name: string): boolean {
  const node = getNode(executor.lab, name);
  return sharesKernel(executor, name) && mayNeedGuestKernel(executor.lab, node) && !noticesCarrier(node);
}

/** What to do with TCP segments sent to a real server's ports: reset them all, or drop those with a payload. */
type FilterAction = 'reset' | 'silence';

/** Installs and verifies a filter on a real server's ports, using nftables or falling back to tc. */
export async function addServerFilter(executor: LabExecutor, fault: Fault, action: FilterAction): Promise<TimestampUs> {
  const { node, text, amount } = fault;
  const servicePorts = findServerMemberships(executor.lab, node).flatMap(({ service, realServer }) =>
    service.protocol === 'tcp' ? getRealServerPorts(service, realServer).map(String) : [],
  );
  const ports = amount === undefined ? servicePorts : [amount];
  const applyWith = (tool: 'nft' | 'tc') =>
    executor.tryRunTimed(node, scriptCommand('filter', tool, getFilterName(fault), action, ...new Set(ports)));
  const nft = await applyWith('nft');
  if (nft.code === 0) return nft.startedAtUs;
  const tc = await applyWith('tc');
  if (tc.code !== 0)
    throw new ObservationError(
      `${text} requires nftables or traffic control, but the kernel of ${node} supports neither (nft: ${firstLine(nft.stderr)}; tc: ${firstLine(tc.stderr)})`,
    );
  return tc.startedAtUs;
}

export function removeServerFilter(executor: LabExecutor, fault: Fault): Promise<TimestampUs> {
  return executor.runTimed(fault.node, scriptCommand('filter', 'remove', getFilterName(fault)));
}

function getFilterName({ kind, amount = '' }: Fault): string {
  return `fault_${kind.replaceAll('-', '_')}${amount}`;
}

function firstLine(text: string): string {
  return text.trim().split('\n')[0] ?? '';
}

/** How many times, 20 ms apart, to check whether netem has sent its queue. What it holds for longer is dropped. */
const MAX_DRAIN_POLLS = 50;

/**
 * Generates the names of a hop's devices in the fabric: its bridge with the node's port, and its two ends. `~` cannot
 * clash with node or segment names, and using the interface's index keeps the names within the length limit.
 */
function getHopNames(executor: LabExecutor, node: LabNode, iface: Interface) {
  const port = getFabricPortName(node.name, node.interfaces.indexOf(iface));
  const allPorts = executor.lab.nodes.flatMap((n) => getFabricPorts(n));
  const bridge = `hop~${allPorts.indexOf(port)}`;
  return { port, bridge, nodeEnd: `${bridge}n`, segmentEnd: `${bridge}s`, folder: `/lab/${bridge}` };
}

/**
 * Inserts a hop, a small guest kernel running netem, between a node and its segment. Replaces any existing hop. The
 * link stays up until the hop is ready.
 * @throws ObservationError if no guest kernel is available.
 */
async function insertNetemHop(executor: LabExecutor, node: LabNode, iface: Interface, netem: string): Promise<void> {
  const { running } = executor;
  const { hop } = kernels[(running.fabric.labels[LABEL.kernel] as KernelName | undefined) ?? HOST_KERNEL];
  if (!hop && findHopKernel(getRunningKernels(running)))
    throw new ObservationError(
      `${running.name} was started without the guest kernel that this fault needs; run \`lab up\` with --recreate`,
    );
  if (!hop)
    throw new ObservationError(
      `the kernel of ${node.name} does not support netem, and the lab has no guest kernel that could run it instead`,
    );
  await removeNetemHop(executor, node, iface);
  const { port, bridge, nodeEnd, segmentEnd, folder } = getHopNames(executor, node, iface);
  const devices = [port, iface.segment, bridge, nodeEnd, segmentEnd];
  const boot = hop.command(`${folder}/init`, [nodeEnd, segmentEnd], getSegmentMtu(executor.lab, iface.segment));
  await executor.runInFabric(scriptCommand('hop', 'insert', folder, ...devices, netem, hop.init, ...boot));
}

/** Removes the hop from a link, if there is one, after it has delivered the frames that it holds. */
async function removeNetemHop(executor: LabExecutor, node: LabNode, iface: Interface): Promise<void> {
  const { port, bridge, nodeEnd, segmentEnd, folder } = getHopNames(executor, node, iface);
  // With learning on, each late frame would direct the node's incoming traffic back into the disconnected hop.
  const bypassAndDrain = shellCommand(
    `cd /sys/class/net; [ -e "$1" ] && [ -e "$4/brport" ] || exit 0
    printf 'link set %s\\n' "$4 type bridge_slave learning off fdb_flush" "$1 master $2" | ip -batch -
    for _ in $(seq "$5"); do
      sleep 0.02
      [ "$(cat "$4/statistics/rx_packets")" -lt "$(cat "$3/statistics/tx_packets")" ] || break
    done`,
    ...[port, iface.segment, nodeEnd, segmentEnd, String(MAX_DRAIN_POLLS)],
  );
  await executor.runInFabric(bypassAndDrain);
  await executor.runInFabric(scriptCommand('hop', 'remove', folder, port, iface.segment, bridge, nodeEnd, segmentEnd));
}

/**
 * Combines the active shaping faults on a link into netem arguments. The latest fault of each kind wins. Returns an
 * empty string if there are none.
 */
export function buildNetemArgs(activeFaults: readonly Fault[], node: string, segment: string): string {
  const linkFaults = activeFaults.filter((fault) => fault.node === node && fault.segments.includes(segment));
  const args = FAULT_KINDS.flatMap((kind) => {
    const newest = linkFaults.findLast((fault) => fault.kind === kind);
    return (newest && faultDefinitions[kind].netem?.(newest.amount ?? '')) ?? [];
  });
  return args.length > 0 ? `netem limit 10000 ${args.join(' ')}` : '';
}

/** Applies all active shaping faults to the links that the given fault targets. */
export async function applyShaping(
  executor: LabExecutor,
  { node: name, segments }: Fault,
  activeFaults: readonly Fault[],
): Promise<TimestampUs> {
  const timeUs = await executor.nowUs();
  const node = getNode(executor.lab, name);
  for (const iface of node.interfaces.filter((i) => segments.includes(i.segment))) {
    const netem = buildNetemArgs(activeFaults, name, iface.segment);
    // What DPVS forwards does not pass through a KNI device.
    const shapedInNode = !isBehindKni(node) && (await shapeInNode(executor, name, iface, netem));
    // Guest kernels have netem, but the host kernel may not.
    if (netem !== '' && !shapedInNode) await insertNetemHop(executor, node, iface, netem);
    else await removeNetemHop(executor, node, iface);
  }
  return timeUs;
}

/** Configures netem in the node's network stack. Returns false if that fails. */
async function shapeInNode(executor: LabExecutor, node: string, { name }: Interface, netem: string): Promise<boolean> {
  if (netem === '') {
    // Deleting a qdisc drops its queue, so first let new packets through and wait for the delayed ones.
    const drainAndDelete = shellCommand(
      `tc qdisc change dev $1 root netem limit 10000 rate 0bit 2> /dev/null && for _ in $(seq $2); do
        case $(tc -s qdisc show dev $1 root) in *'backlog 0b'*) break ;; *) sleep 0.02 ;; esac
      done
      tc qdisc del dev $1 root 2> /dev/null || true`,
      name,
      String(MAX_DRAIN_POLLS),
    );
    await executor.run(node, drainAndDelete);
    return true;
  }
  // A replaced netem keeps its rate unless it gets a new one (findings/tc-netem-replace-keeps-rate.sh).
  const args = netem.includes(' rate ') ? netem : `${netem} rate 0bit`;
  const command = shellCommand('modprobe -q sch_netem || true; tc qdisc replace dev $1 root $2', name, args);
  if ((await executor.tryRun(node, command)).code !== 0) return false;
  const qdiscs = await executor.run(node, ['tc', 'qdisc', 'show', 'dev', name]);
  if (!qdiscs.includes('netem')) throw new ObservationError(`${name} on ${node} has no netem qdisc`);
  return true;
}
