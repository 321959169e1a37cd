import { gunzipSync, gzipSync } from 'node:zlib';
import * as z from 'zod';
import { requireFile, statPath } from '../../core/util/safe-read.ts';

/** The size of the largest file that is packed. */
export const MAX_FILE_BYTES = 64 * 1024 * 1024;

export const packedFileSchema = z.object({
  path: z.string(),
  /** Permission bits (chmod(2)). */
  mode: z.int().min(0).max(0o777),
  /** The content, compressed with gzip and encoded in base64. */
  content: z.string(),
});

/** A file on its way to or from a pod. */
export type PackedFile = z.infer<typeof packedFileSchema>;

/** Packs a local file, or other content with the mode of that file. */
export function packFile(source: string, path = source, bytes: Buffer = readWholeFile(source)): PackedFile {
  return { path, mode: (statPath(source)?.mode ?? 0) & 0o777, content: gzipSync(bytes).toString('base64') };
}

/** @throws Error if the content is damaged or too large. */
export function unpackContent({ content }: PackedFile): Buffer {
  return gunzipSync(Buffer.from(content, 'base64'), { maxOutputLength: MAX_FILE_BYTES });
}

/**
 * Reads a file whose place and size the caller has checked.
 * @throws InputError if it cannot be read.
 */
export function readWholeFile(path: string): Buffer {
  return requireFile(path, { rootDir: undefined, maxBytes: Infinity }).bytes;
}
