import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { buildServiceHistories, parseTableSnapshots, TableWatch } from '../../../src/verify/scenario/table-watch.ts';

const WEB_RULES = ['-A -t 10.0.0.100:80 -s rr', '-a -t 10.0.0.100:80 -r 10.0.0.2:80 -g -w 1'];
const EXTRA_RULES = ['-A -t 10.0.0.100:81 -s rr -p 60'];
type TimedRules = readonly [ms: number, lines: readonly string[]];
const buildSnapshots = (snapshots: readonly TimedRules[]) =>
  parseTableSnapshots(snapshots.flatMap(([timeMs, lines]) => [String(timeMs * 1000), ...lines, '--lvslab--']));
const summarizeHistory = (...snapshots: readonly TimedRules[]) =>
  buildServiceHistories(buildSnapshots(snapshots), 9_000_000).map((c) => `${c.service}: ${c.outcome}, ${c.flappedMs}`);

describe('service history across IPVS table snapshots', () => {
  it('reports an unchanged service as the same', () =>
    expect(summarizeHistory([1000, WEB_RULES])).toEqual(['-t 10.0.0.100:80: same, 0']));
  it('ignores the order of real servers', () => {
    const secondServer = '-a -t 10.0.0.100:80 -r 10.0.0.3:80 -g -w 1';
    expect(
      summarizeHistory(
        [1000, [...WEB_RULES, secondServer]],
        [2000, [WEB_RULES[0] ?? '', secondServer, WEB_RULES[1] ?? '']],
      ),
    ).toEqual(['-t 10.0.0.100:80: same, 0']);
  });
  it('measures a temporary change as flapping', () =>
    expect(summarizeHistory([1000, WEB_RULES], [2000, WEB_RULES.slice(0, 1)], [2040, WEB_RULES])).toEqual([
      '-t 10.0.0.100:80: same, 40',
    ]));
  it('does not count a single addition, change or removal as flapping', () => {
    expect(summarizeHistory([1000, WEB_RULES], [2000, [...WEB_RULES, ...EXTRA_RULES]])).toContain(
      '-t 10.0.0.100:81: new, 0',
    );
    expect(summarizeHistory([1000, WEB_RULES], [2000, WEB_RULES.slice(0, 1)])).toEqual([
      '-t 10.0.0.100:80: changed, 0',
    ]);
    expect(summarizeHistory([1000, WEB_RULES], [2000, []])).toEqual(['-t 10.0.0.100:80: gone, 0']);
  });
  it('allows a service to be added or removed rule by rule, as keepalived does', () => {
    const [serviceRule = ''] = WEB_RULES;
    expect(summarizeHistory([1000, WEB_RULES], [2000, [serviceRule]], [2100, []])).toEqual([
      '-t 10.0.0.100:80: gone, 0',
    ]);
    expect(summarizeHistory([1000, []], [2000, [serviceRule]], [2100, WEB_RULES])).toEqual([
      '-t 10.0.0.100:80: new, 0',
    ]);
  });
  it('counts a temporarily added or missing real server as flapping', () => {
    const secondServer = '-a -t 10.0.0.100:80 -r 10.0.0.3:80 -g -w 1';
    const [serviceRule = ''] = WEB_RULES;
    expect(summarizeHistory([1000, []], [2000, [serviceRule, secondServer]], [2100, WEB_RULES])).toEqual([
      '-t 10.0.0.100:80: new, 100',
    ]);
    expect(summarizeHistory([1000, WEB_RULES], [2000, [serviceRule]], [2100, [serviceRule, secondServer]])).toEqual([
      '-t 10.0.0.100:80: changed, 100',
    ]);
  });
  it('counts removing and re-adding a changed service as flapping', () =>
    expect(
      summarizeHistory(
        [1000, WEB_RULES],
        [2000, []],
        [2100, [...WEB_RULES, WEB_RULES[1]?.replace('.2:', '.3:') ?? '']],
      ),
    ).toEqual(['-t 10.0.0.100:80: changed, 100']));
  it('is empty without snapshots', () => expect(buildServiceHistories([], 1)).toEqual([]));
  it('ignores a truncated snapshot', () => expect(parseTableSnapshots(['1000', ...WEB_RULES])).toEqual([]));
});

describe('IPVS table watcher', () => {
  /** Starts a watcher at time 0, feeds it the timed output and returns its state at `endSeconds`. */
  async function simulateWatch(output: readonly (readonly [second: number, text: string])[], endSeconds: number) {
    const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
    const stdout = new PassThrough();
    const stderr = new PassThrough();
    const stdin = new PassThrough();
    const testbed = {
      signal: new AbortController().signal,
      run: async () => '',
      getAdmin: () => ({ saveCommand: [] }),
      spawn: async () => ({ stdout, stderr, stdin }),
    } as unknown as Testbed;
    stdout.write(`1000\n${WEB_RULES.join('\n')}\n--lvslab--\n`);
    const watch = await TableWatch.start(testbed, 'lb');
    for (const [second, text] of output) {
      clock.mockReturnValue(second * 1000);
      stdout.write(`${text}\n`);
      await setImmediate();
    }
    clock.mockReturnValue(endSeconds * 1000);
    const { isSettled, maxGapMs, lines } = watch;
    watch.stop();
    clock.mockRestore();
    return { isSettled, gap: maxGapMs, lines: lines.length };
  }

  it('settles after one second of polling without a change', async () => {
    expect(await simulateWatch([[0.6, 'looked 40']], 0.7)).toMatchObject({ isSettled: false });
    expect(
      await simulateWatch(
        [
          [0.6, 'looked 40'],
          [1.1, 'looked 50'],
        ],
        1.2,
      ),
    ).toEqual({ isSettled: true, gap: 100, lines: 4 });
  });
  it('reports the longest gap between polls, including a poll still in progress', async () => {
    expect(
      await simulateWatch(
        [
          [1.6, 'looked 1300'],
          [2.1, 'looked 40'],
        ],
        2.2,
      ),
    ).toMatchObject({ isSettled: true, gap: 1300 });
    expect(await simulateWatch([[0.5, 'looked 40']], 2.5)).toMatchObject({ isSettled: false, gap: 2000 });
  });
});
