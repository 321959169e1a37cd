import type { CheckResult } from '../events.ts';

/** The subject and the promise of a result: known before the first look. */
export type Promised = Pick<CheckResult, 'id' | 'subject' | 'expected'>;

/** How long something may take, in milliseconds, and how this number is derived. */
export interface Budget {
  readonly ms: number;
  readonly words: string;
  /** Not one request may be lost: no margin covers a loss. */
  readonly lossless?: true;
}
