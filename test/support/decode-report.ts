// Searches a report as someone would who is after its secrets.

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync, gunzipSync } from 'node:zlib';
import { attempt } from '../../src/core/util/safe-read.ts';

/** Returns the text of some bytes, and of everything that is packed in them with base64, gzip or Brotli, at any depth. */
export function decodeLayers(bytes: Buffer): readonly string[] {
  const text = bytes.toString('latin1');
  const unpacked = attempt(() => gunzipSync(bytes)) ?? attempt(() => brotliDecompressSync(bytes));
  const encoded = new Set(text.match(/[A-Za-z0-9+/]{8,}/g));
  const layers = [...encoded].map((run) => Buffer.from(run, 'base64'));
  return [text, ...(unpacked?.length ? [unpacked] : layers).flatMap(decodeLayers)];
}

/** Lists the files of a report folder that match a pattern once they are decoded. */
export function findInReport(folder: string, pattern: RegExp): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(folder, name)).isFile())
    .filter((name) => decodeLayers(readFileSync(join(folder, name))).some((text) => pattern.test(text)));
}
