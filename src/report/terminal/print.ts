import { Writable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import { EXIT_CODES } from '../../core/errors/failure.ts';
import { escapeUnprintable, toPrintableJson } from '../../core/text/escape.ts';

/** All CLI output goes through this module, except the streams that `lab exec` passes through. */
export type OutputChannel = 'stdout' | 'stderr';

/** The width of a test's result, unless the terminal is narrower. */
export const MAX_COLUMNS = 100;

function write(channel: OutputChannel, text: string): void {
  process[channel].write(text.endsWith('\n') ? text : `${text}\n`);
}

/** Writes to stdout, escaping control characters. */
export function print(text: string): void {
  write('stdout', escapeUnprintable(text));
}

/** Like `print`, with a style if stdout is a terminal. */
export function printStyled(text: string, style: keyof Style): void {
  write('stdout', createStyle(process.stdout)[style](escapeUnprintable(text)));
}

/** The starts of lines that have the colour of an outcome. */
const HIGHLIGHTS = [
  [/^( {2}✗|error:|Failed)/, 'red'],
  [/^( {2}[!?]|warning:|inconclusive:|Not tested:|Inconclusive|Interrupted)/, 'yellow'],
  [/^( {2}✓| {2}fix:|Passed)/, 'green'],
] as const;

/** Like `print`, for the lines of a result. Their marks and labels are coloured if stdout is a terminal. */
export function printResult(lines: readonly string[]): void {
  const style = createStyle(process.stdout);
  const highlight = (line: string) =>
    HIGHLIGHTS.reduce((text, [pattern, colour]) => text.replace(pattern, style[colour]), escapeUnprintable(line));
  write('stdout', lines.map(highlight).join('\n'));
}

/** Writes to stderr, escaping control characters. */
export function printError(text: string): void {
  write('stderr', escapeUnprintable(text));
}

/** Writes a value as JSON to stdout. */
export function printJson(value: unknown): void {
  write('stdout', toPrintableJson(value, 2));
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
export function createSanitizedStream(channel: OutputChannel): Writable {
  const target = process[channel];
  if (!isTerminal(channel)) return target;
  const decoder = new StringDecoder('utf8');
  const forward = (text: string, done: () => void) => void target.write(escapeUnprintable(text), () => done());
  return new Writable({
    write: (chunk: Buffer, _encoding, done) => forward(decoder.write(chunk), done),
    final: (done) => forward(decoder.end(), done),
  });
}

/** Replaces Node's warning handler, which would print control characters unescaped. */
export function installWarningHandler(): void {
  process.removeAllListeners('warning');
  process.on('warning', (warning) => printError(`warning: ${warning.message}`));
}

/** Whether a write failed with an error other than EPIPE. */
let writeFailed = false;

/**
 * Keeps the command running when a write fails, so that a test still cleans up and sets its exit code. A closed pipe
 * (`lab test | head`) is ignored; other errors, such as a full disk, are reported by `hasOutputFailed`.
 */
export function tolerateOutputErrors(): void {
  for (const channel of ['stdout', 'stderr'] as const)
    process[channel].on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EPIPE' || writeFailed) return;
      writeFailed = true;
      process.exitCode ||= EXIT_CODES.environment; // the command may already have finished
      if (channel === 'stdout') printError(`lab: cannot write output: ${error.message}`);
    });
}

/** Whether output was lost for a reason other than a closed pipe. */
export function hasOutputFailed(): boolean {
  return writeFailed;
}

/** Exits when stdout is closed, for commands that would otherwise run forever (`lab logs --follow | head`). */
export function exitOnClosedStdout(): void {
  process.stdout.once('error', () => process.exit(writeFailed ? EXIT_CODES.environment : EXIT_CODES.ok));
}

/** Text styles. They apply only if the stream is a terminal and NO_COLOR (no-color.org) is not set. */
export type Style = Readonly<Record<'bold' | 'dim' | 'red' | 'green' | 'yellow', (text: string) => string>>;

export function createStyle(stream: { readonly isTTY?: boolean }): Style {
  const enabled = stream.isTTY === true && !process.env['NO_COLOR'];
  const code = (open: number, close: number) => (text: string) =>
    enabled ? `\u001b[${open}m${text}\u001b[${close}m` : text;
  return { bold: code(1, 22), dim: code(2, 22), red: code(31, 39), green: code(32, 39), yellow: code(33, 39) };
}
