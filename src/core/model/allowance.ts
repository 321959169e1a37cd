import type { Budget } from './budget.ts';
import type { FlowOutcome } from './keywords.ts';

/** Which requests succeed once a lab has settled. With `all`, no dead server is in service either. */
export type EndState = 'all' | 'most' | 'some' | 'any' | 'none';

/** The impact that a change may have on a service. It is fixed before the change is made. */
export interface Allowance {
  readonly afterwards: EndState;
  /** The longest outage. Without it, the outage is only measured. */
  readonly limit?: Budget | undefined;
  /** The limit for a single UDP flow, if it is longer. */
  readonly udpLimit?: Budget | undefined;
  /** What must happen to open connections. Without it, they may break. */
  readonly connections?: FlowOutcome | undefined;
}
