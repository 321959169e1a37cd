import xterm from '@xterm/headless';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type CheckResult, countResults, type Event, type Verdict } from '../../../src/core/events.ts';
import type { CheckId } from '../../../src/core/model/checks.ts';
import { createDisplay } from '../../../src/report/terminal/display.ts';
import { abbreviateFrames, type FormatOptions } from '../../../src/report/terminal/format.ts';

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'performance'] });
  vi.stubEnv('CI', '');
  vi.stubEnv('NO_COLOR', '1');
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
});

/** Creates a stream backed by a terminal emulator, and a function that returns the lines above its cursor. */
function createFakeTerminal(isTTY = true) {
  const screen = new xterm.Terminal({ cols: 100, rows: 24, convertEol: true, allowProposedApi: true });
  const write = (chunk: string) => screen.write(chunk);
  return {
    stream: { isTTY, write, columns: screen.cols, rows: screen.rows } as unknown as NodeJS.WriteStream,
    visibleLines: async () => {
      await new Promise<void>((resolve) => screen.write('', resolve));
      const { active } = screen.buffer;
      return Array.from({ length: active.cursorY }, (_, row) => active.getLine(row)?.translateToString(true));
    },
  };
}

function makeResult(id: CheckId, verdict: Verdict): CheckResult {
  return { id, subject: 'web', step: 's', verdict, expected: 'much', actual: 'little', evidence: [], ms: 80 };
}
const EVENTS: readonly Event[] = [
  { type: 'step', lab: 'x', title: 'web works' },
  { type: 'checking', lab: 'x', id: 'dr.source', subject: 'web', timeoutMs: 3000 },
  { type: 'checking', lab: 'x', id: 'traffic.errors', subject: 'web', timeoutMs: 0 },
];
const DETAIL_LINES = ['       expected  much', '       actual    little'];

async function renderEvents(options: FormatOptions, isTTY = true) {
  const { stream, visibleLines } = createFakeTerminal(isTTY);
  const display = await createDisplay(stream, options);
  for (const event of EVENTS) display.emit(event);
  vi.advanceTimersByTime(1500);
  const running = await visibleLines();
  display.emit({ type: 'check', lab: 'x', result: makeResult('dr.source', 'passed') });
  const first = await visibleLines();
  display.emit({ type: 'check', lab: 'x', result: makeResult('traffic.errors', 'failed') });
  display.close();
  return { running, first, all: await visibleLines() };
}

it('shows running checks with elapsed time and timeout, then the details of failures', async () => {
  const { running, first, all } = await renderEvents({});
  expect(running).toEqual(['web works', '  · dr.source web 1.50 s of 3.00 s', '  · traffic.errors web 1.50 s']);
  expect(first).toEqual(['web works', '  · traffic.errors web 1.50 s']);
  expect(all).toEqual(['web works', '  FAILED traffic.errors web', ...DETAIL_LINES]);
});

it.each([
  [{ verbose: true }, true],
  [{ verbose: true }, false],
])('shows all details with %j (TTY: %s)', async (options, isTTY) => {
  expect((await renderEvents(options, isTTY)).all).toEqual([
    'web works',
    '  passed dr.source web',
    ...DETAIL_LINES,
    '  FAILED traffic.errors web',
    ...DETAIL_LINES,
  ]);
});

it.each([true, false])('prints the reason for skipped checks once (TTY: %s)', async (isTTY) => {
  const { stream, visibleLines } = createFakeTerminal(isTTY);
  const display = await createDisplay(stream);
  for (const id of ['dr.source', 'traffic.errors'] as const)
    display.emit({ type: 'check', lab: 'x', result: makeResult(id, 'skipped') });
  display.close();
  expect(await visibleLines()).toEqual(['  skipped dr.source web', ...DETAIL_LINES, '  skipped traffic.errors web']);
});

it.each([true, false])('shows the reproduce command and one line for blocked checks (TTY: %s)', async (isTTY) => {
  const { stream, visibleLines } = createFakeTerminal(isTTY);
  const display = await createDisplay(stream);
  const results = [
    { ...makeResult('failover.outage', 'passed'), value: 'outage 3.21 s', reproduce: 'curl a' },
    { ...makeResult('traffic.errors', 'failed'), reproduce: 'curl b' },
    { ...makeResult('dr.source', 'blocked'), actual: 'blocked by traffic.errors web' },
    makeResult('return.outage', 'measured'),
    { ...makeResult('dr.bypass', 'blocked'), actual: 'blocked by traffic.errors web' },
  ];
  for (const result of results) display.emit({ type: 'check', lab: 'x', result });
  display.emit({ type: 'summary', lab: 'x', counts: countResults(results), ms: 5, interrupted: false });
  display.close();
  expect(await visibleLines()).toEqual([
    '  FAILED traffic.errors web',
    ...DETAIL_LINES,
    '       reproduce curl b',
    '  2 checks blocked by traffic.errors web',
    'x: 1 passed, 1 failed, 2 blocked, 1 measured in 5 ms',
  ]);
});

describe.each([true, false])('a step (TTY: %s)', (isTTY) => {
  const END: Event = { type: 'step-end', lab: 'x' };
  const makeOutage = (id: CheckId, outageMs: number, budgetMs: number): CheckResult => ({
    ...makeResult(id, 'passed'),
    value: `outage ${outageMs} ms`,
    metrics: { outageMs, budgetMs },
  });
  async function renderStep(results: readonly CheckResult[], end: Event = END) {
    const { stream, visibleLines } = createFakeTerminal(isTTY);
    const display = await createDisplay(stream, { omitsSummary: true });
    display.emit({ type: 'step', lab: 'x', title: 'web works' });
    display.emit({ type: 'fault', lab: 'x', text: 'lb1 is killed', timeUs: 1 });
    for (const result of results) display.emit({ type: 'check', lab: 'x', result });
    display.emit(end);
    display.close();
    return visibleLines();
  }

  it('that passes is one line, with the longest outages and their budgets', async () => {
    const results = [
      makeResult('dr.source', 'passed'),
      makeOutage('failover.outage', 100, 200),
      makeOutage('failover.outage', 300, 400),
      makeOutage('return.outage', 25, 500),
    ];
    expect(await renderStep(results)).toEqual([
      'passed web works  outage 300 ms (limit 400 ms); on recovery, outage 25 ms (limit 500 ms)',
    ]);
  });

  it('that only measures does not pass', async () =>
    expect(await renderStep([{ ...makeResult('fault.impact', 'measured'), value: '5% lost' }])).toEqual([
      'measured web works  5% lost',
    ]));

  it.each(['failed', 'inconclusive', 'blocked', 'skipped'] as const)(
    'with a %s check does not pass',
    async (verdict) => {
      const lines = await renderStep([makeResult('dr.source', 'passed'), makeResult('dr.bypass', verdict)]);
      expect(lines.slice(0, 2)).toEqual(['web works', '  fault lb1 is killed']);
      expect(lines.join('\n')).not.toMatch(/^ *passed /m);
    },
  );

  it('that ends early does not pass', async () => {
    const results = [makeResult('dr.source', 'passed')];
    const summary: Event = { type: 'summary', lab: 'x', counts: countResults(results), ms: 5, interrupted: false };
    expect(await renderStep(results, summary)).toEqual([
      'web works',
      '  fault lb1 is killed',
      '  the step did not finish',
    ]);
  });
});

it.each([
  ['{1..3}', '{1..3}'],
  ['{2,4,9..11,40}', '{2,4,9}, 3 of 6 frames'],
  ['{7..210}', '{7,8,9}, 3 of 204 frames'],
])('shows the frames %s as %s', (frames, shown) =>
  expect(abbreviateFrames(`lan.pcap (frame.number in ${frames})`)).toBe(`lan.pcap (frame.number in ${shown})`),
);

describe('the progress of a brief test', () => {
  const toStep = (number: number): Event => ({
    type: 'step',
    lab: 'x',
    title: 'web works',
    progress: { number, total: 3 },
  });

  it('is drawn in place on a terminal, and erased', async () => {
    const { stream, visibleLines } = createFakeTerminal();
    const display = await createDisplay(stream, { isBrief: true });
    display.emit(toStep(1));
    display.emit({ type: 'check', lab: 'x', result: makeResult('dr.source', 'failed') });
    display.emit(toStep(2));
    expect(await visibleLines()).toEqual(['[2/3] web works']);
    display.close();
    expect(await visibleLines()).toEqual([]);
  });

  it('begins on a terminal before the first event', async () => {
    const { stream, visibleLines } = createFakeTerminal();
    const display = await createDisplay(stream, { isBrief: true, firstActivity: 'running the test' });
    expect(await visibleLines()).toEqual([expect.stringContaining('… running the test')]);
    display.emit(toStep(1));
    expect(await visibleLines()).toEqual(['[1/3] web works']);
    display.close();
  });

  it.each([
    ['is silent', toStep(1), ['running the test']],
    ['has a line', { type: 'note', text: 'building an image' }, ['building an image']],
  ] as const)('begins in a log that %s', async (_, event, expected) => {
    vi.useRealTimers();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const written: string[] = [];
    const stream = { write: (text: string) => written.push(text.trimEnd()) } as unknown as NodeJS.WriteStream;
    const display = await createDisplay(stream, { isBrief: true, firstActivity: 'running the test' });
    display.emit(event);
    vi.runAllTimers();
    expect(written).toEqual(expected);
  });

  it('reaches a log only after a long silence, unlike what could not be undone', async () => {
    const now = vi.spyOn(performance, 'now').mockReturnValue(0);
    const { stream, visibleLines } = createFakeTerminal(false);
    const display = await createDisplay(stream, { isBrief: true });
    display.emit(toStep(1));
    display.emit({ type: 'note', text: 'report: folder', isDetail: true });
    now.mockReturnValue(70_000);
    display.emit(toStep(2));
    display.emit(toStep(3));
    display.emit({ type: 'cleanup-failed', lab: 'x', changes: ['lb1 is killed'] });
    now.mockRestore();
    expect(await visibleLines()).toEqual(['[2/3] web works', 'not undone in x: lb1 is killed']);
  });
});

it('gives the time of an update before its reason', async () => {
  const { stream, visibleLines } = createFakeTerminal();
  const display = await createDisplay(stream);
  display.emit({ type: 'lab', lab: 'x', state: 'updated', detail: 'service web has changed', ms: 5770 });
  expect(await visibleLines()).toEqual(['x updated in 5.77 s: service web has changed']);
});
