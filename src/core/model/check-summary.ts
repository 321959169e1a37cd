import type { CheckResult } from '../events.ts';

/** The fields of a result that are known before the check runs. */
export type CheckExpectation = Pick<CheckResult, 'id' | 'subject' | 'expected'>;

/** A time limit and a description of how it was calculated. As an outage, 0 permits no lost request at all. */
export interface Budget {
  readonly ms: number;
  readonly description: string;
  /** The user set this limit, so it gets no tolerance. */
  readonly exact?: true;
}
