import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { CommandServer, fits } from '../../src/engine/command-server.ts';

/** A frame of `nodectl serve`, see images/node/src/nodectl/frames.h. */
function frame(type: string, number: number, payload: string | Buffer = ''): Buffer {
  const body = Buffer.from(payload);
  const head = Buffer.alloc(9);
  head.write(type);
  head.writeUInt32BE(4 + body.length, 1);
  head.writeUInt32BE(number, 5);
  return Buffer.concat([head, body]);
}

/** Creates a command server whose remote process is simulated by the test. */
function served() {
  const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()];
  let end: (code: number | Promise<never>) => void = () => undefined;
  const exit = new Promise<number>((resolve) => {
    end = resolve;
  });
  const asked: Buffer[] = [];
  stdin.on('data', (chunk: Buffer) => asked.push(chunk));
  const server = new CommandServer({ stdin, stdout, stderr, exit, resize: async () => undefined });
  return {
    server,
    asked: () => Buffer.concat(asked),
    say: (...all: Buffer[]) => stdout.write(Buffer.concat(all)),
    end,
  };
}

/** Returns the stdout, stderr and exit code of a command. */
async function outcome(run: ReturnType<CommandServer['run']>) {
  return Promise.all([text(run.stdout), text(run.stderr), run.exit]);
}

describe('CommandServer', () => {
  it('sends a command in one frame, without a terminal', () => {
    const { server, asked } = served();
    server.run(['ip', '-json', 'link']);
    expect(asked()).toEqual(frame('R', 1, '\0\0\0\0\0\0/\0\0ip\0-json\0link\0'));
    expect(server.commands).toEqual([['ip', '-json', 'link']]);
  });

  it('keeps the output and exit codes of concurrent commands separate', async () => {
    const { server, say } = served();
    const [a, b] = [outcome(server.run(['a'])), outcome(server.run(['b']))];
    say(
      frame('O', 1, 'of a'),
      frame('E', 2, 'of b'),
      frame('O', 1, ', more'),
      frame('X', 2, '\x03'),
      frame('X', 1, '\0'),
    );
    expect(await a).toEqual(['of a, more', '', 0]);
    expect(await b).toEqual(['', 'of b', 3]);
    expect(server.commands).toEqual([]);
  });

  it('reassembles fragmented frames', async () => {
    const { server, say } = served();
    const run = outcome(server.run(['a']));
    for (const byte of Buffer.concat([frame('H', 0), frame('O', 1, 'ok'), frame('X', 1, '\0')]))
      say(Buffer.from([byte]));
    expect(await run).toEqual(['ok', '', 0]);
    expect(await server.ready).toBe(true);
  });

  it('closes stdin on release only while the command is running', async () => {
    const { server, asked, say } = served();
    const run = server.run(['a']);
    const before = asked().length;
    run.release();
    expect(asked().subarray(before)).toEqual(frame('I', 1));
    say(frame('X', 1, '\0'));
    await outcome(run);
    run.release();
    expect(asked()).toHaveLength(before + frame('I', 1).length);
  });

  it.each([
    [137, 137],
    [0, 137],
  ])('on exit code %i, closes and finishes its commands with code %i', async (code, expected) => {
    const { server, say, end } = served();
    const run = outcome(server.run(['a']));
    say(frame('O', 1, 'so far'));
    end(code);
    expect(await run).toEqual(['so far', '', expected]);
    expect(server.open).toBe(false);
  });

  it("rejects pending commands with the engine's error and closes when its container is gone", async () => {
    const [busy, idle] = [served(), served()];
    const run = outcome(busy.server.run(['a']));
    for (const { end } of [busy, idle]) end(Promise.reject(new Error('gone')));
    await expect(run).rejects.toThrow('gone');
    expect([busy.server.open, await idle.server.ready, idle.server.open]).toEqual([false, false, false]);
  });

  it('closes and finishes its commands on output that is not a frame', async () => {
    const { server, say } = served();
    const run = outcome(server.run(['a']));
    say(Buffer.from('nodectl: unknown verb serve\n'));
    expect(await run).toEqual(['', '', 137]);
    expect([server.open, await server.ready]).toEqual([false, false]);
  });

  it('times out if the server stays silent', async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const { server } = served();
    await vi.advanceTimersByTimeAsync(16_000);
    expect([server.open, await server.ready]).toEqual([false, false]);
  });

  it('is not ready if it exits before its hello frame', async () => {
    const { server, end } = served();
    end(1);
    expect(await server.ready).toBe(false);
  });

  it('rejects a command that does not fit in a frame', () => {
    expect(fits(['sh', '-c', 'x'.repeat(60_000)])).toBe(true);
    expect(fits(['sh', '-c', 'x'.repeat(66_000)])).toBe(false);
  });
});
