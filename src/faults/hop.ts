import { kernels } from '../kernels/index.ts';
import { segmentMtu } from '../model/mtu.ts';
import type { Interface, LabNode } from '../model/node.ts';
import { portName } from '../model/port-name.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import { runningKernels } from '../plan/reconcile.ts';
import { script } from '../shell.ts';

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
function namesOf(hand: LabExecutor, node: LabNode, card: Interface): HopNames {
  const port = portName(node.name, node.interfaces.indexOf(card));
  const all = hand.lab.nodes.flatMap((n) => n.interfaces.map((_, i) => portName(n.name, i)));
  const bridge = `hop~${all.indexOf(port)}`;
  return { port, bridge, nodeEnd: `${bridge}n`, segmentEnd: `${bridge}s`, folder: `/lab/${bridge}` };
}

/**
 * Inserts a hop, a small guest kernel running netem, between a node and its segment. Replaces any existing hop. The
 * link stays up until the hop is ready.
 * @throws ObservationError if no guest kernel is available.
 */
export async function putHop(hand: LabExecutor, node: LabNode, card: Interface, netem: string): Promise<void> {
  const [hop] = [...runningKernels(hand.running).values()].flatMap((name) => kernels[name].hop ?? []);
  if (!hop)
    throw new ObservationError(
      `the kernel of ${node.name} does not support netem, and the lab has no guest kernel that could run it instead`,
    );
  await takeHop(hand, node, card);
  const { port, bridge, nodeEnd, segmentEnd, folder } = namesOf(hand, node, card);
  const ends = [port, card.segment, bridge, nodeEnd, segmentEnd];
  const boot = hop.command(`${folder}/init`, [nodeEnd, segmentEnd], segmentMtu(hand.lab, card.segment));
  await hand.runInFabric(script('hop', 'insert', folder, ...ends, netem, hop.init, ...boot));
}

/** Removes the hop from a link, if there is one. */
export async function takeHop(hand: LabExecutor, node: LabNode, card: Interface): Promise<void> {
  const { port, bridge, nodeEnd, segmentEnd, folder } = namesOf(hand, node, card);
  await hand.runInFabric(script('hop', 'remove', folder, port, card.segment, bridge, nodeEnd, segmentEnd));
}
