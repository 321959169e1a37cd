import xterm from '@xterm/headless';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type CheckResult, countResults, type Event, type Verdict } from '../../../src/core/events.ts';
import { createDisplay, type DisplayOptions } from '../../../src/report/terminal/display.ts';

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

function makeResult(id: string, verdict: Verdict): CheckResult {
  return { id, subject: 'web', step: 's', verdict, expected: 'much', actual: 'little', evidence: [], ms: 80 };
}
const EVENTS: readonly Event[] = [
  { type: 'step', lab: 'x', title: 'web works' },
  { type: 'checking', lab: 'x', id: 'dr.source', subject: 'web', timeoutMs: 3000 },
  { type: 'checking', lab: 'x', id: 'traffic.errors', subject: 'web', timeoutMs: 0 },
];
const DETAIL_LINES = ['       expected  much', '       actual    little'];

async function renderEvents(options: DisplayOptions, isTTY = true) {
  const { stream, visibleLines } = createFakeTerminal(isTTY);
  const display = createDisplay(stream, options);
  for (const event of EVENTS) display.emit(event);
  vi.advanceTimersByTime(1500);
  const running = await visibleLines();
  display.emit({ type: 'check', lab: 'x', result: makeResult('dr.source', 'passed') });
  const first = await visibleLines();
  display.emit({ type: 'check', lab: 'x', result: makeResult('traffic.errors', 'failed') });
  display.close();
  return { running, first, all: await visibleLines() };
}

it('shows running checks with elapsed time and timeout, then a line per result and details of failures', async () => {
  const { running, first, all } = await renderEvents({});
  expect(running).toEqual(['web works', '  · dr.source web 1.50 s of 3.00 s', '  · traffic.errors web 1.50 s']);
  expect(first).toEqual(['web works', '  pass dr.source web', '  · traffic.errors web 1.50 s']);
  expect(all).toEqual(['web works', '  pass dr.source web', '  FAIL traffic.errors web', ...DETAIL_LINES]);
});

it.each([
  [{ verbose: true }, true],
  [{ verbose: true }, false],
])('shows all details with %j (TTY: %s)', async (options, isTTY) => {
  expect((await renderEvents(options, isTTY)).all).toEqual([
    'web works',
    '  pass dr.source web',
    ...DETAIL_LINES,
    '  FAIL traffic.errors web',
    ...DETAIL_LINES,
  ]);
});

it.each([true, false])('prints the reason for skipped checks once (TTY: %s)', async (isTTY) => {
  const { stream, visibleLines } = createFakeTerminal(isTTY);
  const display = createDisplay(stream);
  for (const id of ['dr.source', 'traffic.errors'])
    display.emit({ type: 'check', lab: 'x', result: makeResult(id, 'skipped') });
  display.close();
  expect(await visibleLines()).toEqual(['  skip dr.source web', ...DETAIL_LINES, '  skip traffic.errors web']);
});

it.each([true, false])(
  'shows values, the reproduce command and one line for blocked checks (TTY: %s)',
  async (isTTY) => {
    const { stream, visibleLines } = createFakeTerminal(isTTY);
    const display = createDisplay(stream);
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
      '  pass failover.outage web  outage 3.21 s',
      '  FAIL traffic.errors web',
      ...DETAIL_LINES,
      '       reproduce curl b',
      '  info return.outage web  little',
      '  ---- 2 checks blocked by traffic.errors web',
      'x: 1 passed, 1 failed, 2 blocked, 1 measured in 5 ms',
    ]);
  },
);
