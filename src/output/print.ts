import { Writable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import { EXIT } from '../failure.ts';
import { visible, visibleJson } from '../visible.ts';
import { type Style, styleFor } from './style.ts';

/** All CLI output goes through this module, except the streams that `lab exec` passes through. */
export type OutputChannel = 'stdout' | 'stderr';

function write(channel: OutputChannel, text: string): void {
  process[channel].write(text.endsWith('\n') ? text : `${text}\n`);
}

/** Writes to stdout, escaping control characters. */
export function print(text: string): void {
  write('stdout', visible(text));
}

/** Switches to the alternate screen for `redraw`. Returns a function that switches back. */
export function takeScreen(): () => void {
  process.stdout.write('\x1b[?1049h\x1b[?25l');
  return () => process.stdout.write('\x1b[?25h\x1b[?1049l');
}

/** Replaces the screen contents with `text`, truncated to the terminal size. */
export function redraw(text: string, paint: (line: string, style: Style) => string): void {
  const { rows = 40, columns = 120 } = process.stdout;
  const style = styleFor(process.stdout);
  const lines = visible(text)
    .split('\n')
    .slice(0, rows - 1)
    .map((line) => `${paint(line.slice(0, columns - 1), style)}\x1b[K`);
  process.stdout.write(`\x1b[H${lines.join('\n')}\n\x1b[J`);
}

/** Writes to stderr, escaping control characters. */
export function complain(text: string): void {
  write('stderr', visible(text));
}

/** Writes a value as JSON to stdout. */
export function printJson(value: unknown): void {
  write('stdout', visibleJson(value, 2));
}

/** Writes to stdout unchanged: for programs that read it, or users who request raw output. */
export function printRaw(text: string): void {
  write('stdout', text);
}

/** Returns whether the output goes to a terminal. */
export function isTerminal(channel: OutputChannel): boolean {
  return process[channel].isTTY === true;
}

/** Returns a stream that escapes control characters (but not line breaks) if the channel is a terminal. */
export function shownStream(channel: OutputChannel): Writable {
  const to = process[channel];
  if (!isTerminal(channel)) return to;
  const decoder = new StringDecoder('utf8');
  return new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      to.write(visible(decoder.write(chunk)), () => done());
    },
    final: (done) => {
      to.write(visible(decoder.end()), () => done());
    },
  });
}

/** Replaces Node's warning handler, which would print control characters unescaped. */
export function showWarnings(): void {
  process.removeAllListeners('warning');
  process.on('warning', (warning) => complain(`warning: ${warning.message}`));
}

/** Whether a write failed with an error other than EPIPE. */
let lost = false;

/**
 * Keeps the command running when a write fails, so that a test still cleans up and sets its exit code. A closed pipe
 * (`lab test | head`) is ignored; other errors, such as a full disk, are reported by `hasOutputFailed`.
 */
export function outliveReader(): void {
  for (const channel of ['stdout', 'stderr'] as const)
    process[channel].on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EPIPE' || lost) return;
      lost = true;
      process.exitCode ||= EXIT.environment; // the command may already have finished
      if (channel === 'stdout') complain(`lab: cannot write output: ${error.message}`);
    });
}

/** Whether output was lost for a reason other than a closed pipe. */
export function outputLost(): boolean {
  return lost;
}

/** Exits when stdout is closed, for commands that would otherwise run forever (`lab logs --follow | head`). */
export function endWithReader(): void {
  process.stdout.once('error', () => process.exit(lost ? EXIT.environment : EXIT.ok));
}
