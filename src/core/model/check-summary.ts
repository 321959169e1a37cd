import type { CheckResult } from '../events.ts';

/** The fields of a result that are known before the check runs. */
export type CheckExpectation = Pick<CheckResult, 'id' | 'subject' | 'expected'>;

/** A time limit and a description of how it was calculated. */
export interface Budget {
  readonly ms: number;
  readonly description: string;
  /** The user set this limit, so it gets no tolerance. */
  readonly exact?: true;
  /** No request may be lost, regardless of any margin. */
  readonly lossless?: true;
}
