import { formatMs } from '../../core/net/duration.ts';

/** What `lab explore` found for one fault, or for two that overlap. */
export interface Trial {
  readonly faults: readonly string[];
  readonly verdict: 'passed' | 'failed' | 'inconclusive';
  /** The longest outage of any client and service. Null if one lasted until the faults were healed. */
  readonly outageMs: number | null;
  /** What went wrong, or why the outage is no failure. Empty if there is nothing to say. */
  readonly finding: string;
  /** The scenario step that repeats it, in YAML. */
  readonly step: string;
  /** Its report, relative to that of the exploration. */
  readonly folder: string;
}

export function describeImpact({ outageMs }: Trial): string {
  if (outageMs === null) return 'until healed';
  return outageMs > 0 ? formatMs(outageMs) : 'none';
}

/** Orders trials: single points of failure, other failures, unknown results, then by the length of the outage. */
export function compareTrials(a: Trial, b: Trial): number {
  const rank = ({ verdict, outageMs, faults }: Trial) => [
    -Number(outageMs === null && faults.length === 1),
    ['failed', 'inconclusive', 'passed'].indexOf(verdict),
    -(outageMs ?? Number.MAX_SAFE_INTEGER),
  ];
  const others = rank(b);
  return (
    rank(a)
      .map((value, i) => value - (others[i] ?? 0))
      .find(Boolean) ?? 0
  );
}
