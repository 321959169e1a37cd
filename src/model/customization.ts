import type { LabNode } from './node.ts';
import { isCommanded, type Step } from './step.ts';

/**
 * Returns whether a node is still as lvslab configured it: no custom script, and no command in `steps`, has changed it.
 */
export function isAsMade(node: LabNode, steps: readonly Step[]): boolean {
  return !node.manual && node.setup === undefined && !isCommanded(node, steps);
}
