import type { Fault } from '../../core/model/fault.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { Interface } from '../../core/model/node.ts';
import { getFabricPortName } from '../../core/model/port-name.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { TimestampUs } from '../../nodes/faults/fault.ts';
import { needsVethInterfaces } from '../../nodes/kernels/guest.ts';
import { HOST_KERNEL, kernels } from '../../nodes/kernels/index.ts';
import { getNetworkStack } from '../../nodes/provision/files.ts';
import { type LabExecutor, ObservationError } from '../executor.ts';
import { mayNeedGuestKernel } from '../kernels/choose-kernels.ts';
import { getRunningKernels } from '../reconcile.ts';

const SET_PORTS_SCRIPT = 'state=$1; shift; for port; do ip link set $port $state; done';

/**
 * Cuts or restores a node's links on the given segments. Where a guest kernel supports it, also changes the carrier at
 * both ends, so that bonds and VRRP detect the change.
 */
export async function setLinkState(
  executor: LabExecutor,
  node: string,
  segments: readonly string[],
  targetState: 'cut' | 'restored',
): Promise<TimestampUs> {
  const state = targetState === 'cut' ? 'down' : 'up';
  const endpoints = executor.lab.nodes.flatMap((n) =>
    n.interfaces.flatMap((iface, i) =>
      segments.includes(iface.segment) ? [{ node: n, iface, port: getFabricPortName(n.name, i) }] : [],
    ),
  );
  const nodeEndpoints = endpoints.filter((e) => e.node.name === node);
  // On a point-to-point link the peer loses carrier too. On a shared segment, only this port goes down.
  const affectedEndpoints = endpoints.filter(
    (e) => e.node.name === node || endpoints.filter((o) => o.iface.segment === e.iface.segment).length === 2,
  );
  const ports = affectedEndpoints
    .filter(
      ({ node: { name } }) => name === node || (replacesGuestKernel(executor, name) && !keepsCarrier(executor, name)),
    )
    .map((e) => e.port);
  const { startedAtUs } = await executor.runTimedInFabric(shellCommand(SET_PORTS_SCRIPT, state, ...ports));
  const carrierChanges = await Promise.all(
    affectedEndpoints.map(async (e) => ({
      endpoint: e,
      timeUs: await setGuestCarrier(executor, e.node.name, e.iface, state),
    })),
  );
  const output = await executor.runInFabric(['cat', ...ports.map((port) => `/sys/class/net/${port}/flags`)]);
  const portsUp = output
    .trim()
    .split('\n')
    .map((flags) => (Number(flags) & 1) === 1);
  if (portsUp.some((u) => u !== (targetState === 'restored')))
    throw new ObservationError(`failed to set the links of ${node} ${state}`);
  // A link is not restored until the guest has carrier, even if the fabric port is up.
  const timesUs = nodeEndpoints.map((e) => carrierChanges.find((p) => p.endpoint === e)?.timeUs ?? startedAtUs);
  return targetState === 'restored' ? Math.min(...timesUs) : startedAtUs;
}

/** Sets the carrier of an interface and returns the time, or undefined if the node's kernel does not control it. */
async function setGuestCarrier(
  executor: LabExecutor,
  name: string,
  iface: Interface,
  state: 'up' | 'down',
): Promise<TimestampUs | undefined> {
  const node = getNode(executor.lab, name);
  if (!getNetworkStack(executor.lab, node).interfaces) return undefined;
  const device = kernels[getRunningKernels(executor.running).get(name) ?? HOST_KERNEL].getCarrierDevice(node, iface);
  return device === undefined
    ? undefined
    : (await executor.runTimed(name, ['ip', 'link', 'set', device, state])).startedAtUs;
}

/** Returns the fabric's ports of a node on segments. */
export function getFabricPorts(executor: LabExecutor, node: string, segments: readonly string[]): readonly string[] {
  return getNode(executor.lab, node).interfaces.flatMap((iface, i) =>
    segments.includes(iface.segment) ? [getFabricPortName(node, i)] : [],
  );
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
  const { startedAtUs } = await executor.runTimedInFabric(shellCommand('printf %s "$1" | nft -f -', nft));
  const output = await executor.runInFabric(['nft', 'list', 'table', 'bridge', table]);
  if ((output.match(/counter/g) ?? []).length !== lines.length + arrivalLines.length)
    throw new ObservationError(`the nftables rules for ${fault.text} are missing from the fabric`);
  return startedAtUs;
}

/** Removes a fault's nftables rules, if any, and returns the time of removal. */
export async function removeBridgeRules(executor: LabExecutor, fault: Fault): Promise<TimestampUs> {
  return (
    await executor.runTimedInFabric(
      shellCommand('nft delete table bridge $1 2>/dev/null || true', getFaultTableName(fault)),
    )
  ).startedAtUs;
}

/** Returns the nftables rules that drop the frames from a node (`iifname`) or to it. */
export function buildDropRules(
  executor: LabExecutor,
  { node, segments }: Pick<Fault, 'node' | 'segments'>,
  match: 'iifname' | 'oifname',
): readonly string[] {
  return getFabricPorts(executor, node, segments).map((port) => `${match} "${port}" counter drop`);
}

/** Returns whether a node shares the host's kernel only because that has what it needs. It must behave as in a guest. */
export function replacesGuestKernel({ lab, running }: LabExecutor, node: string): boolean {
  return getRunningKernels(running).get(node) === HOST_KERNEL && mayNeedGuestKernel(lab, getNode(lab, node));
}

/** Returns whether a node must not notice that its port is down, which its veth interface would. */
export function keepsCarrier(executor: LabExecutor, node: string): boolean {
  return replacesGuestKernel(executor, node) && !needsVethInterfaces(getNode(executor.lab, node));
}
