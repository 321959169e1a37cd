import type { LabNode } from './node.ts';
import { isCommanded, type Step } from './step.ts';

/**
 * Returns whether only the lab itself has configured a node: neither a script nor, in these steps, a command of the
 * user has changed it.
 */
export function isAsMade(node: LabNode, steps: readonly Step[]): boolean {
  return !node.manual && node.setup === undefined && !isCommanded(node, steps);
}
