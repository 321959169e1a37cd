import type { Fault } from '../model/fault.ts';
import { nodeOf } from '../model/lookup.ts';
import type { Interface } from '../model/node.ts';
import { FAULTS } from '../model/words.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import { shell } from '../shell.ts';
import type { FaultWithDefinition, TimestampUs } from './fault.ts';
import { putHop, takeHop } from './hop.ts';
import { faults } from './index.ts';
import type { FaultInjector } from './injector.ts';

/**
 * Combines the active shaping faults on a link into netem arguments. The latest fault of each kind wins. Returns an
 * empty string if there are none.
 */
export function netemOf(standing: readonly FaultWithDefinition[], node: string, segment: string): string {
  const own = standing.filter(({ fault }) => fault.node === node && fault.segments.includes(segment));
  const words = FAULTS.flatMap((kind) => {
    const newest = own.findLast(({ fault }) => fault.kind === kind);
    return newest?.story.netem?.(newest.fault.amount ?? '') ?? [];
  });
  return words.length > 0 ? `netem limit 10000 ${words.join(' ')}` : '';
}

/** Applies all active shaping faults to the links that the given fault targets. */
async function shape(
  hand: LabExecutor,
  { node: name, segments }: Fault,
  standing: readonly FaultWithDefinition[],
): Promise<TimestampUs> {
  const at = await hand.now();
  const node = nodeOf(hand.lab, name);
  for (const card of node.interfaces.filter((i) => segments.includes(i.segment))) {
    const netem = netemOf(standing, name, card.segment);
    const own = await shapeInside(hand, name, card, netem);
    // Guest kernels have netem, but the host kernel may not.
    if (netem !== '' && !own) await putHop(hand, node, card, netem);
    else await takeHop(hand, node, card);
  }
  return at;
}

/** Configures netem in the node's network stack. Returns false if that fails. */
async function shapeInside(hand: LabExecutor, node: string, { name }: Interface, netem: string): Promise<boolean> {
  if (netem === '') {
    await hand.run(node, shell('tc qdisc del dev $1 root 2> /dev/null || true', name));
    return true;
  }
  const put = shell('modprobe -q sch_netem || true; tc qdisc replace dev $1 root $2', name, netem);
  if ((await hand.tryRun(node, put)).code !== 0) return false;
  const shown = await hand.run(node, ['tc', 'qdisc', 'show', 'dev', name]);
  if (!shown.includes('netem')) throw new ObservationError(`${name} on ${node} has no netem qdisc`);
  return true;
}

/** Injects and heals the faults that are implemented with netem. */
export const netemInjector: FaultInjector = {
  inject: (hand, fault, active) => shape(hand, fault, [...active, { fault, story: faults[fault.kind] }]),
  heal: shape,
};
