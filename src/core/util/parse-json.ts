import type { z } from 'zod';
import { attempt } from './safe-read.ts';

/**
 * Parses and validates JSON, returning undefined if it is invalid. Output from a node is untrusted, because its
 * programs can be replaced.
 */
export function parseJsonWithSchema<T>(schema: z.ZodType<T>, text: string): T | undefined {
  return schema.safeParse(attempt(() => JSON.parse(text))).data;
}
