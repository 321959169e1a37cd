import { expect, it } from 'vitest';
import { LogCursor } from '../../../src/runtime/engine/log-lines.ts';

const SECOND = '1970-01-01T00:00:05Z';

it.each([
  ['1970-01-01T00:00:05.123456789Z', 5_400_000, 5_123_456],
  [SECOND, 5_400_000, 5_400_000],
  [SECOND, 9_000_000, 5_999_999],
  [SECOND, 1_000_000, 5_000_000],
])('dates a line with %s that arrives at %i µs', (stamp, arrivalUs, timeUs) => {
  expect(new LogCursor().createParser()(`${stamp} ready\r`, arrivalUs)).toEqual({ timeUs, text: 'ready' });
});

it("removes Podman's timestamps from within a line", () => {
  expect(new LogCursor().createParser()(`${SECOND} rea${SECOND} dy${SECOND} `, 0)?.text).toBe('ready');
});

it('returns each line once, even if several have the same timestamp', () => {
  const cursor = new LogCursor();
  const lines = ['1970-01-01T00:00:04Z a', `${SECOND} b`, `${SECOND} c`, '1970-01-01T00:00:06Z d', ''];
  const read = (count: number) => {
    const parse = cursor.createParser();
    return lines.slice(0, count).flatMap((line) => parse(line, 0)?.text ?? []);
  };
  expect([2, 3, 5, 5].map(read)).toEqual([['a', 'b'], ['c'], ['d'], []]);
});
