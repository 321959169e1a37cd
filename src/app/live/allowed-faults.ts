import { listNodePrograms } from '../../cluster/faults/enumerate.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { type Fault, KERNEL_PROGRAM } from '../../core/model/step.ts';

/** Matches a quantity, a port or an address, but no path and nothing that a shell would interpret. */
const PLAIN_VALUE = /^[\w.:%]+$/;

/**
 * Rejects the faults that would let the page run code in a node. A fault with a path writes or moves any file as root, and
 * healing a fault starts its program.
 * @throws Error if only the command line may inject the fault.
 */
export function requireAllowedFault(lab: Lab, { text, node, program, amount }: Fault): void {
  const hint = 'inject it with `lab fault`';
  if (amount !== undefined && !PLAIN_VALUE.test(amount))
    throw new Error(`the page may not inject ${text}, because its value is no number or address; ${hint}`);
  if (program === undefined || program === KERNEL_PROGRAM) return;
  if (!listNodePrograms(lab, getNode(lab, node)).includes(program))
    throw new Error(`the page may not inject ${text}, because ${program} is no known program of ${node}; ${hint}`);
}
