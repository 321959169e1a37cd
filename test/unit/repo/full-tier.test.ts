import { existsSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { formatDurations } from '../../../scripts/durations.mjs';
import { LONG_FILES } from '../../support/sequencer.ts';
import { SHARD_COUNT } from '../../variants/index.ts';

it('names only existing files as long', () => expect(LONG_FILES.filter((file) => !existsSync(file))).toEqual([]));

it('has a file for every shard of the variants', () => {
  for (let shard = 1; shard <= SHARD_COUNT; shard++)
    expect(readFileSync(`test/e2e/negative/variants-${shard}.test.ts`, 'utf8')).toContain(`selectShard(${shard})`);
});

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
