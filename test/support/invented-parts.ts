import { describeInventedPart } from '../../src/core/model/invented-parts.ts';
import type { Lab } from '../../src/core/model/lab.ts';

/** Describes the invented parts of a lab that make a failure inconclusive. */
export function listExcuses({ inventedParts = [] }: Lab): readonly string[] {
  return inventedParts.filter(({ mayFail }) => mayFail).map(describeInventedPart);
}
