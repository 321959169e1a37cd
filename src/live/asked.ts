import * as z from 'zod';
import { fail, ok, type Result } from '../result.ts';

const NAME = z.string().min(1).max(80);
const LAB = { id: z.int().nonnegative(), lab: NAME };

const ASKED = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('watch'), ...LAB }),
  z.strictObject({ type: z.literal('fault'), ...LAB, fault: z.string().min(1).max(200) }),
  z.strictObject({ type: z.literal('heal'), ...LAB, fault: z.string().max(200).optional() }),
  z.strictObject({
    type: z.literal('weight'),
    ...LAB,
    service: NAME,
    real: NAME,
    weight: z.int().nonnegative().max(65_535),
  }),
  z.strictObject({ type: z.literal('test'), ...LAB }),
  z.strictObject({ type: z.literal('stop-test'), ...LAB }),
  z.strictObject({ type: z.literal('up'), ...LAB }),
  z.strictObject({ type: z.literal('down'), ...LAB }),
  z.strictObject({ type: z.literal('logs'), ...LAB, node: NAME }),
  z.strictObject({ type: z.literal('capture'), ...LAB, segment: NAME, filter: z.string().max(200) }),
  z.strictObject({ type: z.literal('stop-capture'), ...LAB }),
  z.strictObject({ type: z.literal('edit'), ...LAB }),
  z.strictObject({ type: z.literal('check'), ...LAB, text: z.string() }),
  z.strictObject({
    type: z.literal('save'),
    ...LAB,
    text: z.string(),
    version: z.string().max(64),
    start: z.boolean(),
  }),
]);

const SHELL = { shell: z.int().nonnegative() };
const SIZE = { rows: z.int().min(1).max(1000), columns: z.int().min(1).max(1000) };

const SHELL_ASKED = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('shell'), ...SHELL, lab: NAME, node: NAME, ...SIZE }),
  z.strictObject({ type: z.literal('shell-keys'), ...SHELL, text: z.string() }),
  z.strictObject({ type: z.literal('shell-size'), ...SHELL, ...SIZE }),
  z.strictObject({ type: z.literal('shell-drawn'), ...SHELL, length: z.int().nonnegative() }),
  z.strictObject({ type: z.literal('shell-close'), ...SHELL }),
]);

/** A shell operation. The page assigns the shell IDs; the server replies only with shell output. */
export type ShellRequest = z.infer<typeof SHELL_ASKED>;

/** A request from the page. The response carries the same `id`. */
export type UiRequest = z.infer<typeof ASKED>;

const EITHER = z.discriminatedUnion('type', [ASKED, SHELL_ASKED]);

/** Parses and validates a WebSocket message. */
export function readAsked(text: string): Result<UiRequest | ShellRequest, string> {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return fail('invalid JSON');
  }
  const read = EITHER.safeParse(value);
  return read.success ? ok(read.data) : fail(z.prettifyError(read.error));
}
