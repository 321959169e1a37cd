/** Tests the detection of labs left behind by finished fleet jobs. */
import { expect, it } from 'vitest';
import { isOrphanedJobLab, PREFLIGHT_TIMEOUT_MS } from '../../../src/app/fleet/job.ts';

it.each([
  ['a lab of a finished job is an orphan', 'dr-one-arm-job-abc23ff', PREFLIGHT_TIMEOUT_MS + 1, true],
  ['a lab of an existing job is not an orphan', 'dr-one-arm-job-xyz45ff', PREFLIGHT_TIMEOUT_MS + 1, false],
  ['a lab whose job may have just started is not an orphan', 'dr-one-arm-job-abc23ff', PREFLIGHT_TIMEOUT_MS - 1, false],
  ['a lab started by a user is not an orphan', 'dr-one-arm', PREFLIGHT_TIMEOUT_MS + 1, false],
])('%s', (_label, lab, ageMs, expected) => {
  expect(isOrphanedJobLab(lab, ageMs, ['xyz45'])).toBe(expected);
});
