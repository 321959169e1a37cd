import { expect, it } from 'vitest';
import { classifyOutcome } from '../../../scripts/outcome.mjs';

const zeroCounts = { passed: 0, failed: 0, inconclusive: 0, skipped: 0 };

it.each([
  ['every check passed', 0, { ...zeroCounts, passed: 20 }, 'passed'],
  ['a check failed', 1, { ...zeroCounts, passed: 19, failed: 1 }, 'failed'],
  ['the machine cannot run it', 3, { ...zeroCounts, skipped: 50 }, 'skipped'],
  ['a check is inconclusive', 3, { ...zeroCounts, passed: 18, inconclusive: 1, skipped: 1 }, 'failed'],
  ['it exited before its first check', 3, zeroCounts, 'failed'],
  ['it wrote no report', 2, undefined, 'failed'],
] as const)('`npm run test:host` classifies a lab when %s', (_, status, counts, outcome) => {
  expect(classifyOutcome(status, counts)).toBe(outcome);
});
