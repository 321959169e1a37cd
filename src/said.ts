import type { z } from 'zod';

/**
 * Parses and validates JSON, returning undefined if it is invalid. Output from a node is untrusted, because its
 * programs can be replaced.
 */
export function readSaid<T>(shape: z.ZodType<T>, text: string): T | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  const read = shape.safeParse(value);
  return read.success ? read.data : undefined;
}
