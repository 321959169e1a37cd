import { PassThrough, Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { CommandLimitError } from '../../../src/runtime/engine/engine.ts';
import { forEachLine, readStreamText } from '../../../src/runtime/engine/streams.ts';

describe('command output', () => {
  it('is returned in full and streamed by line, regardless of chunk boundaries', async () => {
    const lines: string[] = [];
    const bytes = Buffer.from('one\ntwo €\n\nlast');
    const chunks = [...bytes].map((b) => Buffer.from([b]));
    expect(await readStreamText(Readable.from(chunks), (line) => lines.push(line))).toBe('one\ntwo €\n\nlast');
    expect(lines).toEqual(['one', 'two €', '', 'last']);
  });

  it('is rejected when it exceeds the size limit', async () => {
    const endless = Readable.from(
      (function* () {
        for (;;) yield Buffer.alloc(65536, 'x\n');
      })(),
    );
    await expect(readStreamText(endless)).rejects.toThrow(CommandLimitError);
  });

  it('is closed when a line exceeds the length limit', async () => {
    const stream = new PassThrough();
    const lines: string[] = [];
    forEachLine(stream, (line) => lines.push(line));
    const closed = new Promise((resolve) => stream.once('close', resolve));
    stream.write('one\n');
    const write = () => {
      while (!stream.destroyed && stream.write(Buffer.alloc(65536, 'x'))) {}
      if (!stream.destroyed) stream.once('drain', write);
    };
    write();
    await closed;
    expect(lines).toEqual(['one']);
  });
});
