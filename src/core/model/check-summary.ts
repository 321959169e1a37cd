import type { CheckResult } from '../events.ts';

/** The fields of a result that are known before the check runs. */
export type CheckExpectation = Pick<CheckResult, 'id' | 'subject' | 'service' | 'client' | 'expected'>;

/** Returns only these fields of a check. */
export function toExpectation({ id, subject, service, client, expected }: CheckExpectation): CheckExpectation {
  return { id, subject, ...(service !== undefined && { service }), ...(client !== undefined && { client }), expected };
}
