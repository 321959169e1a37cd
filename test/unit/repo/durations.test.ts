import { expect, it } from 'vitest';
import { formatDurations } from '../../../scripts/durations.mjs';

it('divides the wall time among the files that run at once', () => {
  const minutes = (start: number, end: number) => ({ startMs: start * 60_000, endMs: end * 60_000 });
  const table = formatDurations([
    { area: 'setup', ...minutes(0, 1) },
    { area: 'clock', file: 'a.test.ts', ...minutes(1, 4) },
    { area: 'clock', file: 'b.test.ts', ...minutes(1, 5) },
    { area: 'dpvs', file: 'c.test.ts', ...minutes(1, 10) },
  ]);
  expect(table).toBe(`Minutes by area (files that run at once share the time):
   6.5  dpvs
   2.5  clock
   1.0  setup
  10.0  total
Minutes of the slowest files:
   9.0  c.test.ts
   4.0  b.test.ts
   3.0  a.test.ts
`);
});
