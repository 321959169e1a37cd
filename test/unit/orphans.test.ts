/** Tests the detection of labs left behind by finished fleet jobs. */
import { expect, it } from 'vitest';
import { isOrphan, LOOK_MS } from '../../src/fleet/job.ts';

it.each([
  ['a lab of a finished job is an orphan', 'dr-one-arm-job-abc23ff', LOOK_MS + 1, true],
  ['a lab of an existing job is not an orphan', 'dr-one-arm-job-xyz45ff', LOOK_MS + 1, false],
  ['a lab whose job may have just started is not an orphan', 'dr-one-arm-job-abc23ff', LOOK_MS - 1, false],
  ['a lab started by a user is not an orphan', 'dr-one-arm', LOOK_MS + 1, false],
])('%s', (_what, lab, age, orphan) => {
  expect(isOrphan(lab, age, ['xyz45'])).toBe(orphan);
});
