import { expect, it } from 'vitest';
import { observeOutage } from '../../../src/verify/scenario/observe-outage.ts';
import { latestSamplesMatch, type ProbeSample } from '../../../src/verify/scenario/outage.ts';

it('ignores losses that occur while waiting for long-lived connections to report', async () => {
  const samples: ProbeSample[] = [{ kind: 'held', n: 0, at: 1, end: 2, lag: 0, ok: true }];
  const connect = (ok: boolean) => {
    const n = samples.length;
    samples.push({ kind: 'new', n, at: n * 25_000, end: n * 25_000 + 500, lag: 0, ok });
  };
  const probe = {
    samples,
    waitUntilSteady: async (afterUs: number) => {
      while (!latestSamplesMatch(samples, afterUs, (s) => s.ok)) connect(true);
      return true;
    },
    waitForHeldResults: async (afterUs: number) => {
      connect(false);
      samples.push({ kind: 'held', n: 0, at: afterUs + 1, end: afterUs + 2, lag: 0, ok: true });
      return true;
    },
  };
  const context = { testbed: { signal: new AbortController().signal }, findStall: async () => undefined };
  const budget = { ms: 1000, description: '' };
  connect(false);
  const outage = await observeOutage(context, probe, { sinceUs: 0, settledUs: 0, budget, waitForHeld: true });
  expect(outage).toMatchObject({ lost: 1, durationMs: 25, recovered: true, flows: { open: 1, survived: 1 } });
});
