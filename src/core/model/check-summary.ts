import type { CheckResult } from '../events.ts';

/** The fields of a result that are known before the check runs. */
export type CheckExpectation = Pick<CheckResult, 'id' | 'subject' | 'expected'>;
