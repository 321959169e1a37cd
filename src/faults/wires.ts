import { kernels, PLAIN } from '../kernels/index.ts';
import { stackOf } from '../layout/files.ts';
import type { Fault } from '../model/fault.ts';
import { nodeOf } from '../model/lookup.ts';
import type { Interface } from '../model/node.ts';
import { portName } from '../model/port-name.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import { runningKernels } from '../plan/reconcile.ts';
import { shell } from '../shell.ts';
import type { TimestampUs } from './fault.ts';

const SET = 'state=$1; shift; for port; do ip link set $port $state; done';

/**
 * Cuts or restores a node's links on the given segments. Where a guest kernel supports it, also changes the carrier at
 * both ends, so that bonds and VRRP detect the change.
 */
export async function wires(
  hand: LabExecutor,
  node: string,
  segments: readonly string[],
  to: 'cut' | 'mended',
): Promise<TimestampUs> {
  const state = to === 'cut' ? 'down' : 'up';
  const ends = hand.lab.nodes.flatMap((n) =>
    n.interfaces.flatMap((card, i) =>
      segments.includes(card.segment) ? [{ node: n, card, port: portName(n.name, i) }] : [],
    ),
  );
  const own = ends.filter((e) => e.node.name === node);
  const ports = own.map((e) => e.port);
  const { at } = await hand.timedInFabric(shell(SET, state, ...ports));
  // On a point-to-point link the peer loses carrier too. On a shared segment, only this port goes down.
  const dark = ends.filter(
    (e) => e.node.name === node || ends.filter((o) => o.card.segment === e.card.segment).length === 2,
  );
  const plugged = await Promise.all(
    dark.map(async (e) => ({ end: e, at: await plug(hand, e.node.name, e.card, state) })),
  );
  const shown = await hand.runInFabric(['cat', ...ports.map((port) => `/sys/class/net/${port}/flags`)]);
  const up = shown
    .trim()
    .split('\n')
    .map((flags) => (Number(flags) & 1) === 1);
  if (up.some((u) => u !== (to === 'mended')))
    throw new ObservationError(`failed to set the links of ${node} ${state}`);
  // A link is not restored until the guest has carrier, even if the fabric port is up.
  const each = own.map((e) => plugged.find((p) => p.end === e)?.at ?? at);
  return to === 'mended' ? Math.min(...each) : at;
}

/** Sets the carrier of an interface and returns the time, or undefined if the node's kernel does not control it. */
async function plug(
  hand: LabExecutor,
  name: string,
  card: Interface,
  state: 'up' | 'down',
): Promise<TimestampUs | undefined> {
  const node = nodeOf(hand.lab, name);
  if (!stackOf(hand.lab, node).cards) return undefined;
  const device = kernels[runningKernels(hand.running).get(name) ?? PLAIN].carrier(node, card);
  return device === undefined ? undefined : (await hand.timed(name, ['ip', 'link', 'set', device, state])).at;
}

/** Returns the fabric's ports of a node on segments. */
export function portsOf(hand: LabExecutor, node: string, segments: readonly string[]): readonly string[] {
  return nodeOf(hand.lab, node).interfaces.flatMap((card, i) =>
    segments.includes(card.segment) ? [portName(node, i)] : [],
  );
}

/** Returns the name of the nftables table of a fault: the fault's text, in the characters that nftables accepts. */
export function tableOf(fault: Fault): string {
  return `fault_${fault.text.replaceAll(/[^A-Za-z0-9]/g, '_')}`;
}

/** Adds rules for the frames that the fabric's bridges forward, and verifies them. */
export async function rules(hand: LabExecutor, fault: Fault, lines: readonly string[]): Promise<TimestampUs> {
  const table = tableOf(fault);
  const nft = [
    `table bridge ${table}`,
    `delete table bridge ${table}`,
    `table bridge ${table} { chain forward { type filter hook forward priority 0; ${lines.join('; ')}; }; }`,
  ].join('\n');
  const { at } = await hand.timedInFabric(shell('printf %s "$1" | nft -f -', nft));
  const shown = await hand.runInFabric(['nft', 'list', 'table', 'bridge', table]);
  if ((shown.match(/counter/g) ?? []).length !== lines.length)
    throw new ObservationError(`the nftables rules for ${fault.text} are missing from the fabric`);
  return at;
}

/** Removes a fault's nftables rules, if any, and returns the time of removal. */
export async function lift(hand: LabExecutor, fault: Fault): Promise<TimestampUs> {
  return (await hand.timedInFabric(shell('nft delete table bridge $1 2>/dev/null || true', tableOf(fault)))).at;
}
