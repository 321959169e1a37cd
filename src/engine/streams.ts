import type { Readable } from 'node:stream';
import { type Engine, Overrun } from './engine.ts';
import { eachLine } from './line-reader.ts';

/**
 * Returns the result of work, or throws the abort's reason as soon as it is aborted: the engine may never answer for a
 * container that is being removed.
 */
export async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return work;
  work.catch(() => undefined);
  let abort = () => {};
  const aborted = new Promise<never>((_, reject) => {
    abort = () => reject(signal.reason as Error);
    signal.addEventListener('abort', abort, { once: true });
  });
  try {
    return await Promise.race([work, aborted]);
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

/**
 * Maximum output of a command that is read as a whole, and maximum length of a line. Programs in a node are the user's,
 * and may print without end.
 */
const MOST_BYTES = 32 * 1024 * 1024;

/**
 * Reads a stream to its end as text; `onLine` receives whole lines as they arrive. Throws an Overrun at more than 32
 * MB.
 */
export async function collect(stream: Readable, onLine?: (line: string) => void): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  if (onLine) eachLine(stream, onLine);
  for await (const chunk of stream) {
    bytes += (chunk as Buffer).length;
    if (bytes > MOST_BYTES) throw new Overrun(`printed more than ${MOST_BYTES / 1024 / 1024} MB`);
    chunks.push(chunk as Buffer);
  }
  return Buffer.concat(chunks).toString('utf8');
}

/** Returns what a container has written so far, each line with the engine's time before it if `timestamps` is true. */
export async function logText(
  engine: Engine,
  container: string,
  { timestamps }: { readonly timestamps: boolean },
): Promise<string> {
  let text = '';
  for await (const chunk of await engine.logs(container, { follow: false, timestamps })) text += String(chunk);
  return text;
}

/** Returns the payloads of the engine's multiplexed log format: an 8-byte head with the length, then the bytes. */
export function frames(data: Buffer): Buffer[] {
  const out: Buffer[] = [];
  for (let at = 0; at + 8 <= data.length; ) {
    const length = data.readUInt32BE(at + 4);
    out.push(data.subarray(at + 8, at + 8 + length));
    at += 8 + length;
  }
  return out;
}
