import { formatMs } from '../../core/net/duration.ts';

/** What `lab explore` found for one fault, or for two that overlap. */
export interface Trial {
  readonly faults: readonly string[];
  readonly verdict: 'passed' | 'failed' | 'inconclusive';
  /** The longest outage of any client and service, in milliseconds. */
  readonly outage: number | 'until-healed' | 'unknown';
  /** What went wrong, or why the outage is no failure. Empty if there is nothing to say. */
  readonly finding: string;
  /** The scenario step that repeats it, in YAML. */
  readonly step: string;
  /** Its report, relative to that of the exploration. */
  readonly folder: string;
}

export function describeImpact({ outage }: Trial): string {
  if (typeof outage === 'string') return outage.replace('-', ' ');
  return outage > 0 ? formatMs(outage) : 'none';
}

/** Orders trials: single points of failure, other failures, unknown results, then by the length of the outage. */
export function compareTrials(a: Trial, b: Trial): number {
  const rank = ({ verdict, outage, faults }: Trial) => [
    -Number(outage === 'until-healed' && faults.length === 1),
    ['failed', 'inconclusive', 'passed'].indexOf(verdict),
    typeof outage === 'number' ? -outage : Number.MIN_SAFE_INTEGER,
  ];
  const others = rank(b);
  return (
    rank(a)
      .map((value, i) => value - (others[i] ?? 0))
      .find(Boolean) ?? 0
  );
}
