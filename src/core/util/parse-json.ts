import type { z } from 'zod';

/**
 * Parses and validates JSON, returning undefined if it is invalid. Output from a node is untrusted, because its
 * programs can be replaced.
 */
export function parseJsonWithSchema<T>(schema: z.ZodType<T>, text: string): T | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  const parsed = schema.safeParse(value);
  return parsed.success ? parsed.data : undefined;
}
