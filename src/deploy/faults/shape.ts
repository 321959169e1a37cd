import type { Fault } from '../../core/model/fault.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { Interface } from '../../core/model/node.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { FAULT_KINDS } from '../../nodes/faults/definitions.ts';
import type { FaultWithDefinition, TimestampUs } from '../../nodes/faults/fault.ts';
import { type LabExecutor, ObservationError } from '../executor.ts';
import { insertNetemHop, MAX_DRAIN_POLLS, removeNetemHop } from './netem-hop.ts';

/**
 * Combines the active shaping faults on a link into netem arguments. The latest fault of each kind wins. Returns an
 * empty string if there are none.
 */
export function buildNetemArgs(activeFaults: readonly FaultWithDefinition[], node: string, segment: string): string {
  const linkFaults = activeFaults.filter(({ fault }) => fault.node === node && fault.segments.includes(segment));
  const args = FAULT_KINDS.flatMap((kind) => {
    const newest = linkFaults.findLast(({ fault }) => fault.kind === kind);
    return newest?.definition.netem?.(newest.fault.amount ?? '') ?? [];
  });
  return args.length > 0 ? `netem limit 10000 ${args.join(' ')}` : '';
}

/** Applies all active shaping faults to the links that the given fault targets. */
export async function applyShaping(
  executor: LabExecutor,
  { node: name, segments }: Fault,
  activeFaults: readonly FaultWithDefinition[],
): Promise<TimestampUs> {
  const timeUs = await executor.nowUs();
  const node = getNode(executor.lab, name);
  for (const iface of node.interfaces.filter((i) => segments.includes(i.segment))) {
    const netem = buildNetemArgs(activeFaults, name, iface.segment);
    const shapedInNode = await shapeInNode(executor, name, iface, netem);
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
