import type { createLogUpdate } from 'log-update';
import type { Event, EventSink } from '../../core/events.ts';
import { formatMs } from '../../core/net/duration.ts';
import { padToWidth } from '../../core/text/format.ts';
import { EventFormatter, type FormatOptions, fitToTerminal, sanitizeEvent } from './format.ts';
import { createStyle, type OutputChannel, type Style } from './print.ts';
import { ProgressFormatter } from './progress.ts';

/** Shows events. `close` restores the terminal. */
export interface Display {
  readonly emit: EventSink;
  close(): void;
}

export interface DisplayOptions extends FormatOptions {
  /** What the command does until its first event. A terminal shows it at once, and a log if it has been silent for long. */
  readonly firstActivity?: string;
}

/** With the time that it takes to load a lab, a log then has a line within three seconds. */
const FIRST_ACTIVITY_DELAY_MS = 1000;

/** Returns whether lines can be redrawn in place. */
function isLive(stream: NodeJS.WriteStream): boolean {
  return stream.isTTY && !process.env['CI'];
}

/** Opens a live display on a terminal, or plain lines if there is no terminal or CI is set. */
export function openDisplay(channel: OutputChannel, options: DisplayOptions = {}): Promise<Display> {
  return createDisplay(process[channel], options);
}

/**
 * Creates a display on a stream. Control characters in events are escaped; only the display itself emits colours and
 * cursor movement.
 */
export async function createDisplay(stream: NodeJS.WriteStream, options: DisplayOptions = {}): Promise<Display> {
  const style = createStyle(stream);
  const isLog = !isLive(stream);
  const formatter = options.isBrief ? new ProgressFormatter(style, isLog) : new EventFormatter(style, options);
  if (isLog) return createLogDisplay(stream, formatter, options.firstActivity);
  const logUpdate = await import('log-update');
  // Hiding the cursor would install signal handlers, and the CLI handles signals itself.
  const liveArea = logUpdate.createLogUpdate(stream, { showCursor: true });
  return createLiveDisplay(stream, liveArea, style, formatter, options.firstActivity);
}

function createLogDisplay(
  stream: NodeJS.WriteStream,
  formatter: EventFormatter | ProgressFormatter,
  firstActivity: string | undefined,
): Display {
  const timer = firstActivity
    ? setTimeout(() => writeLines(stream, [firstActivity]), FIRST_ACTIVITY_DELAY_MS).unref()
    : undefined;
  const emit: EventSink = (event) => {
    const lines = formatter.format(sanitizeEvent(event));
    // The result follows the summary.
    if (lines.length > 0 || event.type === 'summary') clearTimeout(timer);
    writeLines(stream, lines);
  };
  return { emit, close: () => clearTimeout(timer) };
}

function writeLines(stream: NodeJS.WriteStream, lines: readonly string[]): void {
  for (const line of lines) stream.write(`${fitToTerminal(line, stream)}\n`);
}

/** Discards events, for commands with machine-readable output. */
export const silentDisplay: Display = { emit: () => undefined, close: () => undefined };

const REFRESH_MS = 100;

/** The state of a node, a running check or a wait. */
interface Activity {
  readonly text: string;
  readonly startedAtMs: number;
  readonly finishedAtMs?: number;
  /** Absent or 0, except for a check that polls. */
  readonly timeoutMs?: number;
}

/**
 * Prints permanent lines above a status block that is redrawn in place. The block lists nodes, the current step, its running
 * checks and its wait, with elapsed times and timeouts.
 */
function createLiveDisplay(
  stream: NodeJS.WriteStream,
  liveArea: ReturnType<typeof createLogUpdate>,
  style: Style,
  formatter: EventFormatter | ProgressFormatter,
  firstActivity: string | undefined,
): Display {
  const nodes = new Map<string, Activity>();
  let checks: readonly Activity[] = [];
  const first = firstActivity === undefined ? undefined : { text: firstActivity, startedAtMs: performance.now() };
  let waiting: Activity | undefined = first;
  let timer: NodeJS.Timeout | undefined;

  const formatActivity = ({ text, startedAtMs, finishedAtMs, timeoutMs = 0 }: Activity, minWidth = 0) => {
    // A wrapped line would break the redraw.
    const truncated = text.slice(0, Math.max(10, (stream.columns || 80) - 40));
    const time = formatMs((finishedAtMs ?? performance.now()) - startedAtMs);
    return `${padToWidth(truncated, minWidth)} ${style.dim(timeoutMs > 0 ? `${time} of ${formatMs(timeoutMs)}` : time)}`;
  };
  const formatNode = ([name, state]: [string, Activity]) => {
    let mark = '·';
    if (state.text === 'ready') mark = style.green('✓');
    else if (state.text.startsWith('failed')) mark = style.red('✗');
    return `  ${mark} ${padToWidth(name, 12)} ${formatActivity(state, 10)}`;
  };
  const draw = () => {
    const lines = [...[...nodes].map(formatNode), ...formatter.heldLines];
    if (waiting) lines.push(`  … ${formatActivity(waiting)}`);
    for (const check of checks) lines.push(`  · ${formatActivity(check)}`);
    const maxLines = Math.max(1, (stream.rows || 24) - 2);
    if (lines.length > maxLines) lines.splice(maxLines - 1, Infinity, `  … and ${lines.length - maxLines + 1} more`);
    if (lines.length > 0) liveArea(lines.join('\n'));
  };

  const keepDrawing = () => {
    draw();
    if (nodes.size > 0 || waiting || checks.length > 0) timer ??= setInterval(draw, REFRESH_MS).unref();
  };

  const updateNodes = (event: Event, nowMs: number) => {
    if (event.type === 'retry' || event.type === 'summary') nodes.clear();
    if (event.type === 'plan') for (const node of event.nodes) nodes.set(node, { text: 'planned', startedAtMs: nowMs });
    if (event.type !== 'node') return;
    const text = event.detail === undefined ? event.state : `${event.state}: ${event.detail}`;
    const end = ['ready', 'failed'].includes(event.state) && { finishedAtMs: nowMs };
    nodes.set(event.node, { startedAtMs: nowMs, ...nodes.get(event.node), text, ...end });
  };
  const updateStep = (event: Event, nowMs: number) => {
    if (waiting === first && ['plan', 'step'].includes(event.type)) waiting = undefined;
    if (event.type === 'wait') waiting = { text: event.text, startedAtMs: nowMs };
    if (['check', 'summary', 'retry'].includes(event.type)) waiting = undefined;
    if (['step', 'summary', 'retry'].includes(event.type)) checks = [];
    if (event.type === 'checking')
      checks = [...checks, { text: `${event.id} ${event.subject}`, startedAtMs: nowMs, timeoutMs: event.timeoutMs }];
    if (event.type === 'check') {
      const finished = checks.find(({ text }) => text === `${event.result.id} ${event.result.subject}`);
      checks = checks.filter((check) => check !== finished);
    }
  };

  const emit: EventSink = (raw) => {
    const event = sanitizeEvent(raw);
    liveArea.clear();
    updateNodes(event, performance.now());
    updateStep(event, performance.now());
    if (event.type === 'lab') {
      if (formatter instanceof EventFormatter) writeLines(stream, [...nodes].map(formatNode));
      nodes.clear();
    }
    if (event.type !== 'node') writeLines(stream, formatter.format(event));
    keepDrawing();
  };
  const close = () => {
    clearInterval(timer);
    liveArea.clear();
  };
  keepDrawing();
  return { emit, close };
}
