import * as z from 'zod';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { MAX_WEIGHT } from '../../core/model/service.ts';

const NAME = z.string().min(1).max(80);
const LAB_FIELDS = { id: z.int().nonnegative(), lab: NAME };

const LAB_REQUEST = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('watch'), ...LAB_FIELDS }),
  z.strictObject({ type: z.literal('fault'), ...LAB_FIELDS, fault: z.string().min(1).max(200) }),
  z.strictObject({ type: z.literal('heal'), ...LAB_FIELDS, fault: z.string().max(200).optional() }),
  z.strictObject({
    type: z.literal('weight'),
    ...LAB_FIELDS,
    service: NAME,
    real: NAME,
    weight: z.int().nonnegative().max(MAX_WEIGHT),
  }),
  z.strictObject({ type: z.literal('test'), ...LAB_FIELDS }),
  z.strictObject({ type: z.literal('stop-test'), ...LAB_FIELDS }),
  z.strictObject({ type: z.literal('up'), ...LAB_FIELDS }),
  z.strictObject({ type: z.literal('down'), ...LAB_FIELDS }),
  z.strictObject({ type: z.literal('logs'), ...LAB_FIELDS, node: NAME }),
  z.strictObject({ type: z.literal('capture'), ...LAB_FIELDS, segment: NAME, filter: z.string().max(200) }),
  z.strictObject({ type: z.literal('stop-capture'), ...LAB_FIELDS }),
  z.strictObject({ type: z.literal('edit'), ...LAB_FIELDS }),
  z.strictObject({ type: z.literal('check'), ...LAB_FIELDS, text: z.string() }),
  z.strictObject({
    type: z.literal('save'),
    ...LAB_FIELDS,
    text: z.string(),
    version: z.string().max(64),
    start: z.boolean(),
  }),
]);

const SHELL_FIELDS = { shell: z.int().nonnegative() };
const SIZE_FIELDS = { rows: z.int().min(1).max(1000), columns: z.int().min(1).max(1000) };

const SHELL_REQUEST = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('shell'), ...SHELL_FIELDS, lab: NAME, node: NAME, ...SIZE_FIELDS }),
  z.strictObject({ type: z.literal('shell-input'), ...SHELL_FIELDS, text: z.string() }),
  z.strictObject({ type: z.literal('shell-resize'), ...SHELL_FIELDS, ...SIZE_FIELDS }),
  z.strictObject({ type: z.literal('shell-ack'), ...SHELL_FIELDS, length: z.int().nonnegative() }),
  z.strictObject({ type: z.literal('shell-close'), ...SHELL_FIELDS }),
]);

/** A shell operation. The page assigns the shell IDs; the server replies only with shell output. */
export type ShellRequest = z.infer<typeof SHELL_REQUEST>;

/** A request from the page. The response carries the same `id`. */
export type UiRequest = z.infer<typeof LAB_REQUEST>;

const ANY_REQUEST = z.discriminatedUnion('type', [LAB_REQUEST, SHELL_REQUEST]);

/** Parses and validates a WebSocket message. */
export function parseUiRequest(text: string): Result<UiRequest | ShellRequest, string> {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return fail('invalid JSON');
  }
  const parsed = ANY_REQUEST.safeParse(value);
  return parsed.success ? ok(parsed.data) : fail(z.prettifyError(parsed.error));
}
