import { PassThrough, Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { CommandLimitError } from '../../src/engine/engine.ts';
import { eachLine } from '../../src/engine/line-reader.ts';
import { collect } from '../../src/engine/streams.ts';

describe('command output', () => {
  it('is returned in full and streamed by line, regardless of chunk boundaries', async () => {
    const lines: string[] = [];
    const bytes = Buffer.from('one\ntwo €\n\nlast');
    const cut = [...bytes].map((b) => Buffer.from([b]));
    expect(await collect(Readable.from(cut), (line) => lines.push(line))).toBe('one\ntwo €\n\nlast');
    expect(lines).toEqual(['one', 'two €', '', 'last']);
  });

  it('is rejected when it exceeds the size limit', async () => {
    const endless = Readable.from(
      (function* () {
        for (;;) yield Buffer.alloc(65536, 'x\n');
      })(),
    );
    await expect(collect(endless)).rejects.toThrow(CommandLimitError);
  });

  it('is closed when a line exceeds the length limit', async () => {
    const stream = new PassThrough();
    const lines: string[] = [];
    eachLine(stream, (line) => lines.push(line));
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
