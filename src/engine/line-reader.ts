import type { Readable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';

const LONGEST_LINE = 1024 * 1024;

/**
 * Calls back with each line of a stream as it arrives, including a last line without a newline. A line of more than 1
 * MB ends the stream.
 */
export function eachLine(stream: Readable, onLine: (line: string) => void): void {
  const decoder = new StringDecoder('utf8');
  let open = '';
  stream.on('data', (chunk: Buffer) => {
    const lines = (open + decoder.write(chunk)).split('\n');
    open = lines.pop() ?? '';
    for (const line of lines) onLine(line);
    if (open.length > LONGEST_LINE) stream.destroy();
  });
  stream.once('end', () => {
    if (open !== '') onLine(open);
  });
}
