import type { LabNode } from './node.ts';
import { runsCustomCommand, type Step } from './step.ts';

/**
 * Returns whether a node is still as lvslab configured it: no custom script, and no command in `steps`, has changed it.
 */
export function isUnmodifiedNode(node: LabNode, steps: readonly Step[]): boolean {
  return !node.manual && node.setup === undefined && !runsCustomCommand(node, steps);
}
