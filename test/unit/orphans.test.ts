/** Tests the detection of labs left behind by finished fleet jobs. */
import { expect, it } from 'vitest';
import { isOrphan, LOOK_MS } from '../../src/fleet/job.ts';

it.each([
  ['a lab of a job that is over', 'dr-one-arm-job-abc23ff', LOOK_MS + 1, true],
  ['one of a job that is there', 'dr-one-arm-job-xyz45ff', LOOK_MS + 1, false],
  ['one that may belong to a job that has just begun', 'dr-one-arm-job-abc23ff', LOOK_MS - 1, false],
  ['one of a user', 'dr-one-arm', LOOK_MS + 1, false],
])('%s', (_what, lab, age, orphan) => {
  expect(isOrphan(lab, age, ['xyz45'])).toBe(orphan);
});
