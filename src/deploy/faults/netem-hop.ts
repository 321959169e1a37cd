import { LABEL } from '../../core/model/docker-labels.ts';
import type { KernelName } from '../../core/model/keywords.ts';
import { getSegmentMtu } from '../../core/model/mtu.ts';
import type { Interface, LabNode } from '../../core/model/node.ts';
import { getFabricPortName } from '../../core/model/port-name.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { HOST_KERNEL, kernels } from '../../nodes/kernels/index.ts';
import { type LabExecutor, ObservationError } from '../executor.ts';
import { getRunningKernels } from '../reconcile.ts';
import { findHopKernel } from '../requirements.ts';

/** How many times, 20 ms apart, to check whether netem has sent its queue. What it holds for longer is dropped. */
export const MAX_DRAIN_POLLS = 50;

/** The names of a hop's devices in the fabric: its bridge with the node's port, and its two ends. */
interface HopNames {
  readonly port: string;
  readonly bridge: string;
  readonly nodeEnd: string;
  readonly segmentEnd: string;
  readonly folder: string;
}

/**
 * Generates device names for a hop. `~` cannot clash with node or segment names, and using the interface's index keeps
 * the names within the length limit.
 */
function getHopNames(executor: LabExecutor, node: LabNode, iface: Interface): HopNames {
  const port = getFabricPortName(node.name, node.interfaces.indexOf(iface));
  const allPorts = executor.lab.nodes.flatMap((n) => n.interfaces.map((_, i) => getFabricPortName(n.name, i)));
  const bridge = `hop~${allPorts.indexOf(port)}`;
  return { port, bridge, nodeEnd: `${bridge}n`, segmentEnd: `${bridge}s`, folder: `/lab/${bridge}` };
}

/**
 * Inserts a hop, a small guest kernel running netem, between a node and its segment. Replaces any existing hop. The
 * link stays up until the hop is ready.
 * @throws ObservationError if no guest kernel is available.
 */
export async function insertNetemHop(
  executor: LabExecutor,
  node: LabNode,
  iface: Interface,
  netem: string,
): Promise<void> {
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
export async function removeNetemHop(executor: LabExecutor, node: LabNode, iface: Interface): Promise<void> {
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
