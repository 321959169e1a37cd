import type { Readable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';

const MAX_LINE_LENGTH = 1024 * 1024;

/**
 * Calls back with each line of a stream as it arrives, including a last line without a newline. A line of more than 1
 * MB ends the stream.
 */
export function forEachLine(stream: Readable, onLine: (line: string) => void): void {
  const decoder = new StringDecoder('utf8');
  let partialLine = '';
  stream.on('data', (chunk: Buffer) => {
    const lines = (partialLine + decoder.write(chunk)).split('\n');
    partialLine = lines.pop() ?? '';
    for (const line of lines) onLine(line);
    if (partialLine.length > MAX_LINE_LENGTH) stream.destroy();
  });
  stream.once('end', () => {
    if (partialLine !== '') onLine(partialLine);
  });
}
