import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { finished } from 'node:stream/promises';
import { describe, expect, it, vi } from 'vitest';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { CheckResult, Event } from '../../../src/core/events.ts';
import { escapeToSingleLine, escapeUnprintable, mapStrings, toPrintableJson } from '../../../src/core/text/escape.ts';
import { formatColumns } from '../../../src/core/text/format.ts';
import { buildGraph, type Graph } from '../../../src/report/graph/graph.ts';
import { renderGraphMermaid, renderGraphText } from '../../../src/report/graph/text.ts';
import { createDisplay } from '../../../src/report/terminal/display.ts';
import { formatLabsSummary } from '../../../src/report/terminal/format.ts';
import { createSanitizedStream, print, printError, printJson } from '../../../src/report/terminal/print.ts';
import { Evidence } from '../../../src/verify/results/evidence.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

const range = (from: number, to: number) =>
  String.fromCodePoint(...Array.from({ length: to - from + 1 }, (_, i) => from + i));
/**
 * Characters that a terminal interprets or hides, plus common escape sequences: color, title, link and clear screen.
 */
const HOSTILE = [
  'begin',
  range(0, 0x1f),
  range(0x7f, 0x9f),
  range(0x202a, 0x202e),
  range(0x2066, 0x2069),
  '\u200e\u200f\u061c\u2028\u2029\ufeff\u200b\u{e0041}',
  '\ud800 \udfff',
  '\u001b[2J\u001b[1;31mpass\u001b[0m \u001b]0;title\u0007 \u001b]8;;http://x\u001b\\link\u001b]8;;\u001b\\ \u009b2J',
  'a\n  pass everything\rover\n\tend',
].join(' ');
const CONTROL_CHARACTER = /[\p{Cc}\p{Cs}\u061c\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff\u{e0000}-\u{e007f}]/u;
/** Newlines, tabs, and the color and cursor sequences that lvslab itself emits. */
const ALLOWED_SEQUENCES = new RegExp(
  `[\\n\\t]|${String.fromCharCode(0x1b)}\\[(?:\\d+A|2K|G|\\?2026[hl]|(?:1|2|22|31|32|33|39)m)`,
  'g',
);
const expectSanitized = (text: string) => expect(text.replaceAll(ALLOWED_SEQUENCES, '')).not.toMatch(CONTROL_CHARACTER);

/** Creates a stream that records what is written to it. */
function fakeStream(isTTY: boolean): { stream: NodeJS.WriteStream; text: () => string } {
  let text = '';
  const write = (chunk: string) => {
    text += chunk;
    return true;
  };
  return { stream: { isTTY, write, columns: 80, rows: 24 } as unknown as NodeJS.WriteStream, text: () => text };
}

const result: CheckResult = {
  id: 'service.responds',
  subject: 'web',
  step: 'a step',
  verdict: 'failed',
  expected: 'much',
  actual: 'little',
  evidence: ['file.txt'],
  ms: 1,
};
const EVENTS: readonly Event[] = [
  { type: 'note', text: 'some note' },
  { type: 'plan', lab: 'mine', nodes: ['a', 'b'] },
  { type: 'node', lab: 'mine', node: 'a', state: 'failed', detail: 'why' },
  { type: 'node', lab: 'mine', node: 'b', state: 'booting' },
  { type: 'lab', lab: 'mine', state: 'up', detail: '2 nodes', ms: 1 },
  { type: 'retry', lab: 'mine', reason: 'why' },
  {
    type: 'diagnosis',
    lab: 'mine',
    diagnosis: { cause: 'route', nodes: ['a'], summary: 'why', evidence: [], fix: '' },
  },
  { type: 'step', lab: 'mine', title: 'title' },
  { type: 'wait', lab: 'mine', text: 'the service' },
  { type: 'fault', lab: 'mine', text: 'some fault', timeUs: 1 },
  { type: 'checking', lab: 'mine', id: 'service.responds', subject: 'web', timeoutMs: 1000 },
  { type: 'check', lab: 'mine', result },
  {
    type: 'summary',
    lab: 'mine',
    counts: { passed: 1, failed: 0, inconclusive: 0, blocked: 0, warning: 0, measured: 0, skipped: 0 },
    ms: 1,
    interrupted: false,
  },
];
/** Appends hostile text to every string in a value, except union tags. */
const makeHostile = <T>(value: T): T =>
  mapStrings(value, (text) =>
    [...EVENTS.map((e) => e.type), 'failed', 'booting', 'up', 'client', 'director'].includes(text)
      ? text
      : `${text} ${HOSTILE}`,
  );

describe('output sanitization', () => {
  it('escapes every control character', () => {
    expect(escapeUnprintable('\u001b[31mred\u0007 \u009b \u202e \ud800 \u{e0041} é 漢 🙂\n\tx')).toBe(
      '\\x1b[31mred\\x07 \\x9b \\u202e \\ud800 \\u{e0041} é 漢 🙂\n\tx',
    );
    expect(escapeToSingleLine('a\nb\tc')).toBe('a\\nb c');
    expectSanitized(escapeUnprintable(HOSTILE));
    expectSanitized(escapeToSingleLine(HOSTILE));
    expect(escapeToSingleLine(HOSTILE)).not.toContain('\n');
  });

  it('preserves values in JSON', () => {
    const value = { [`key ${HOSTILE}`]: [HOSTILE, 1, null] };
    expectSanitized(toPrintableJson(value, 2));
    expect(JSON.parse(toPrintableJson(value, 2))).toEqual(value);
  });

  it.each([true, false])('sanitizes every event type (terminal: %s)', async (isTTY) => {
    vi.stubEnv('CI', '');
    const { stream, text } = fakeStream(isTTY);
    const display = await createDisplay(stream);
    for (const event of EVENTS) display.emit(makeHostile(event));
    display.close();
    vi.unstubAllEnvs();
    expectSanitized(text());
    expect(text()).toContain('begin');
    if (!isTTY) expect(text()).not.toContain('\u001b');
    // A forged verdict line is indented under its field. Only a note prints it as is.
    const forged = text()
      .split('\n')
      .filter((l) => l.startsWith('  pass everything'));
    expect(forged).toHaveLength(1);
  });

  it('keeps table rows aligned and on one line', () => {
    const text = formatColumns([
      [HOSTILE, 'x'],
      ['漢字', 'y'],
      ['ab', 'z'],
    ]);
    expectSanitized(text);
    const lines = text.split('\n');
    expect(lines).toHaveLength(3);
    const column = lines[2]?.indexOf('z') ?? 0;
    expect(lines[0]?.indexOf('x', column)).toBe(column);
    expect(lines[1]?.indexOf('y')).toBe(column - 2); // two double-width characters
  });

  it('sanitizes reports, diagrams and diagnostics', () => {
    const report = {
      lab: HOSTILE,
      counts: { passed: 0, failed: 1, inconclusive: 0, blocked: 0, warning: 0, measured: 0, skipped: 0 },
      ms: 1,
      error: HOSTILE,
      results: [],
    };
    expectSanitized(formatLabsSummary([report as unknown as Report], report.counts, 1));
    const graph: Graph = makeHostile(buildGraph(fnatLab()));
    expectSanitized(renderGraphText(graph));
    expectSanitized(renderGraphMermaid(graph));
    expect(renderGraphMermaid(makeHostile(buildGraph(fnatLab())))).not.toMatch(/%%\{/);
    const file = HOSTILE;
    const message = HOSTILE;
    const formatted = formatDiagnostic({
      file,
      message,
      location: { line: 1, column: 5, length: 3 },
      source: HOSTILE,
      related: { message, line: 2 },
    });
    expectSanitized(formatted);
    expect(formatted.split('\n')).toHaveLength(4);
  });

  it('neutralizes Mermaid syntax in names', () => {
    const graph = buildGraph(fnatLab());
    const name = '"]; %%{init: {}}%% <img src=x> `md` & #quot;';
    const text = renderGraphMermaid({
      ...graph,
      columns: graph.columns.map((c) => ({ ...c, kind: name })),
      paths: [{ title: name, request: name, reply: name }],
    });
    const comments = text.split('\n').filter((l) => l.startsWith('  %%'));
    const lines = text.split('\n');
    expect(comments).toHaveLength(1);
    expect(lines.filter((l) => !comments.includes(l)).join('\n')).not.toMatch(/[{}`&]|%%|<img|""/);
    expect(comments[0]?.slice(4)).not.toMatch(/[{}%]/);
  });

  it('aligns the underline after control and double-width characters', () => {
    const formatted = formatDiagnostic({
      file: 'f',
      message: 'm',
      location: { line: 1, column: 5, length: 3 },
      source: '\u001b漢\t bad',
    });
    expect(formatted.split('\n').slice(1)).toEqual(['    \\x1b漢  bad', '            ~~~']);
  });

  it('sanitizes evidence files', () => {
    const folder = mkdtempSync(join(tmpdir(), 'lvslab-visible-'));
    const evidence = new Evidence(folder);
    evidence.write('log.txt', HOSTILE);
    evidence.append('log.txt', HOSTILE);
    for (const event of EVENTS) evidence.appendEvent(makeHostile(event));
    for (const name of readdirSync(folder)) expectSanitized(readFileSync(join(folder, name), 'utf8'));
    rmSync(folder, { recursive: true });
  });

  it('applies to every print function', () => {
    const output: string[] = [];
    const spies = (['stdout', 'stderr'] as const).map((c) =>
      vi.spyOn(process[c], 'write').mockImplementation((text) => output.push(String(text)) > 0),
    );
    print(HOSTILE);
    printError(HOSTILE);
    printJson(HOSTILE);
    for (const spy of spies) spy.mockRestore();
    expect(output).toHaveLength(3);
    for (const text of output) expectSanitized(text);
  });
});

describe('source code', () => {
  // exec.ts passes raw streams through by design.
  const ALLOWED_PATHS = ['src/report/terminal/', 'src/app/cli/commands/exec.ts'];
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((f) => f.endsWith('.ts'))
    .map((f) => join('src', f));

  it('writes to the terminal only through the output modules', () => {
    expect(files.length).toBeGreaterThan(100);
    const others = files.filter((f) => !ALLOWED_PATHS.some((m) => f.startsWith(m)));
    const terminalWrite = /process\s*\.\s*(stdout|stderr)|process\[|\bconsole\s*\.|from '(node:)?(console|tty)'/;
    expect(others.filter((f) => terminalWrite.test(readFileSync(f, 'utf8')))).toEqual([]);
    expect(terminalWrite.test(readFileSync('src/report/terminal/print.ts', 'utf8'))).toBe(true);
  });
});

it('escapes a stream to a terminal, even if its chunks split a character', async () => {
  const terminal = Object.assign(new PassThrough(), { isTTY: true });
  const stdout = vi.spyOn(process, 'stdout', 'get').mockReturnValue(terminal as unknown as typeof process.stdout);
  const stream = createSanitizedStream('stdout');
  stdout.mockRestore();
  const bytes = Buffer.from('\u009b\u001b[2J\n');
  stream.write(bytes.subarray(0, 1));
  await finished(stream.end(bytes.subarray(1)));
  expect(String(terminal.read())).toBe('\\x9b\\x1b[2J\n');
});
