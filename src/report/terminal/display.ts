import { createLogUpdate } from 'log-update';
import type { Event, EventSink } from '../../core/events.ts';
import { formatMs } from '../../core/net/duration.ts';
import { padToWidth } from '../../core/text/format.ts';
import { EventFormatter, type FormatOptions, sanitizeEvent } from './format.ts';
import type { OutputChannel } from './print.ts';
import { createStyle, type Style } from './print.ts';

/** Shows events. `close` restores the terminal. */
export interface Display {
  readonly emit: EventSink;
  close(): void;
}

/** Opens a live display on a terminal, or plain lines if there is no terminal or CI is set. */
export function openDisplay(channel: OutputChannel, options: FormatOptions = {}): Display {
  return createDisplay(process[channel], options);
}

/**
 * Creates a display on a stream. Control characters in events are escaped; only the display itself emits colours and
 * cursor movement.
 */
export function createDisplay(stream: NodeJS.WriteStream, options: FormatOptions = {}): Display {
  const style = createStyle(stream);
  const formatter = new EventFormatter(style, options);
  if (stream.isTTY && !process.env['CI']) return new LiveDisplay(stream, style, formatter);
  return {
    emit: (raw) => {
      for (const line of formatter.format(sanitizeEvent(raw))) stream.write(`${line}\n`);
    },
    close: () => undefined,
  };
}

/** Discards events, for commands with machine-readable output. */
export const silentDisplay: Display = { emit: () => undefined, close: () => undefined };

interface Row {
  state: string;
  startedAtMs: number;
  finishedAtMs: number | undefined;
}

const REFRESH_MS = 100;
const BAR_WIDTH = 30;

/** `timeoutMs` is 0 for a check that does not poll. */
interface RunningCheck {
  readonly text: string;
  readonly timeoutMs: number;
  readonly startedAtMs: number;
}

/**
 * Prints permanent lines above a status block that is redrawn in place. The block lists nodes, the current step, its running
 * checks and its wait, with elapsed times and timeouts.
 */
class LiveDisplay implements Display {
  readonly #stream: NodeJS.WriteStream;
  readonly #style: Style;
  readonly #formatter: EventFormatter;
  readonly #rows = new Map<string, Row>();
  readonly #checks: RunningCheck[] = [];
  #waiting: { text: string; startedAtMs: number } | undefined;
  #progress: { readonly done: number; readonly total: number } | undefined;
  readonly #liveArea: ReturnType<typeof createLogUpdate>;
  #timer: NodeJS.Timeout | undefined;

  constructor(stream: NodeJS.WriteStream, style: Style, formatter: EventFormatter) {
    this.#stream = stream;
    // Hiding the cursor would install signal handlers, and the CLI handles signals itself.
    this.#liveArea = createLogUpdate(stream, { showCursor: true });
    this.#style = style;
    this.#formatter = formatter;
  }

  readonly emit = (raw: Event): void => {
    const event = sanitizeEvent(raw);
    this.#liveArea.clear();
    if (event.type === 'plan')
      for (const node of event.nodes)
        this.#rows.set(node, { state: 'planned', startedAtMs: performance.now(), finishedAtMs: undefined });
    if (event.type === 'node') this.#updateRow(event.node, event.state, event.detail);
    if (event.type === 'wait') this.#waiting = { text: event.text, startedAtMs: performance.now() };
    if (event.type === 'check' || event.type === 'summary') this.#waiting = undefined;
    if (event.type === 'progress') this.#progress = event.done < event.total ? event : undefined;
    this.#trackChecks(event);
    if (event.type === 'lab') {
      for (const [name, row] of this.#rows) this.#stream.write(`${this.#formatRow(name, row)}\n`);
      this.#rows.clear();
    }
    if (event.type !== 'node') for (const line of this.#formatter.format(event)) this.#stream.write(`${line}\n`);
    this.#draw();
    if ((this.#rows.size > 0 || this.#waiting || this.#checks.length > 0) && !this.#timer) {
      this.#timer = setInterval(() => this.#draw(), REFRESH_MS);
      this.#timer.unref();
    }
  };

  close(): void {
    clearInterval(this.#timer);
    this.#liveArea.clear();
  }

  /** Updates the list of running checks. A new step or the summary clears it. */
  #trackChecks(event: Event): void {
    if (event.type === 'step' || event.type === 'summary') this.#checks.length = 0;
    if (event.type === 'checking')
      this.#checks.push({
        text: `${event.id} ${event.subject}`,
        timeoutMs: event.timeoutMs,
        startedAtMs: performance.now(),
      });
    if (event.type !== 'check') return;
    const { id, subject } = event.result;
    const index = this.#checks.findIndex((c) => c.text === `${id} ${subject}`);
    if (index >= 0) this.#checks.splice(index, 1);
  }

  #updateRow(node: string, state: string, detail: string | undefined): void {
    const row = this.#rows.get(node) ?? { state, startedAtMs: performance.now(), finishedAtMs: undefined };
    row.state = detail === undefined ? state : `${state}: ${detail}`;
    if (state === 'ready' || state === 'failed') row.finishedAtMs = performance.now();
    this.#rows.set(node, row);
  }

  #formatRow(name: string, row: Row): string {
    const time = formatMs((row.finishedAtMs ?? performance.now()) - row.startedAtMs);
    let mark = '·';
    if (row.state === 'ready') mark = this.#style.green('✓');
    else if (row.state.startsWith('failed')) mark = this.#style.red('✗');
    return `  ${mark} ${padToWidth(name, 12)} ${padToWidth(row.state.slice(0, this.#textWidth), 10)} ${this.#style.dim(time)}`;
  }

  /** Text is truncated to this width, because a wrapped line would break the redraw. */
  get #textWidth(): number {
    return Math.max(10, (this.#stream.columns || 80) - 40);
  }

  #draw(): void {
    const lines = [...this.#rows].map(([name, row]) => this.#formatRow(name, row));
    lines.push(...this.#formatter.heldLines);
    if (this.#waiting)
      lines.push(
        `  … ${this.#waiting.text.slice(0, this.#textWidth)} ${this.#style.dim(formatMs(performance.now() - this.#waiting.startedAtMs))}`,
      );
    for (const { text, timeoutMs, startedAtMs } of this.#checks) {
      const limit = timeoutMs > 0 ? ` of ${formatMs(timeoutMs)}` : '';
      lines.push(
        `  · ${text.slice(0, this.#textWidth)} ${this.#style.dim(`${formatMs(performance.now() - startedAtMs)}${limit}`)}`,
      );
    }
    if (this.#progress) {
      const { done, total } = this.#progress;
      const filled = Math.round((BAR_WIDTH * done) / total);
      lines.push(`${'█'.repeat(filled)}${this.#style.dim('░'.repeat(BAR_WIDTH - filled))} ${done}/${total}`);
    }
    const maxLines = Math.max(1, (this.#stream.rows || 24) - 2);
    const block =
      lines.length > maxLines
        ? [...lines.slice(0, maxLines - 1), `  … and ${lines.length - maxLines + 1} more`]
        : lines;
    if (block.length > 0) this.#liveArea(block.join('\n'));
  }
}
