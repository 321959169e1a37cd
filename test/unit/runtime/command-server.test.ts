import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { finished } from 'node:stream/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { CommandServer, fitsInFrame } from '../../../src/runtime/engine/command-server.ts';

/** A frame of `nodectl serve`, see images/node/src/nodectl/frames.h. */
function encodeFrame(type: string, commandId: number, payload: string | Buffer = ''): Buffer {
  const body = Buffer.from(payload);
  const header = Buffer.alloc(9);
  header.write(type);
  header.writeUInt32BE(4 + body.length, 1);
  header.writeUInt32BE(commandId, 5);
  return Buffer.concat([header, body]);
}

/** Creates a command server whose remote process is simulated by the test. */
function createFakeServer() {
  const stdin = new PassThrough();
  const stdout = new PassThrough();
  const stderr = new PassThrough();
  let end: (code: number | Promise<never>) => void = () => undefined;
  const exit = new Promise<number>((resolve) => {
    end = resolve;
  });
  const chunks: Buffer[] = [];
  stdin.on('data', (chunk: Buffer) => chunks.push(chunk));
  const server = new CommandServer({ stdin, stdout, stderr, exit, resize: async () => undefined });
  return {
    server,
    received: () => Buffer.concat(chunks),
    sendFrames: (...frames: Buffer[]) => stdout.write(Buffer.concat(frames)),
    end,
  };
}

/** Returns the stdout, stderr and exit code of a command. */
async function collectOutput(run: ReturnType<CommandServer['run']>) {
  return Promise.all([text(run.stdout), text(run.stderr), run.exit]);
}

describe('CommandServer', () => {
  it('sends a command in one frame, without a terminal', () => {
    const { server, received } = createFakeServer();
    server.run(['ip', '-json', 'link']);
    expect(received()).toEqual(encodeFrame('R', 1, '\0\0\0\0\0\0/\0\0ip\0-json\0link\0'));
    expect(server.commands).toEqual([['ip', '-json', 'link']]);
  });

  it('keeps the output and exit codes of concurrent commands separate', async () => {
    const { server, sendFrames } = createFakeServer();
    const a = collectOutput(server.run(['a']));
    const b = collectOutput(server.run(['b']));
    sendFrames(
      encodeFrame('O', 1, 'of a'),
      encodeFrame('E', 2, 'of b'),
      encodeFrame('O', 1, ', more'),
      encodeFrame('X', 2, '\x03'),
      encodeFrame('X', 1, '\0'),
    );
    expect(await a).toEqual(['of a, more', '', 0]);
    expect(await b).toEqual(['', 'of b', 3]);
    expect(server.commands).toEqual([]);
  });

  it('reassembles fragmented frames', async () => {
    const { server, sendFrames } = createFakeServer();
    const run = collectOutput(server.run(['a']));
    for (const byte of Buffer.concat([encodeFrame('H', 0), encodeFrame('O', 1, 'ok'), encodeFrame('X', 1, '\0')]))
      sendFrames(Buffer.from([byte]));
    expect(await run).toEqual(['ok', '', 0]);
    expect(await server.ready).toBe(true);
  });

  it('passes on the end of stdin only while the command is running', async () => {
    const { server, received, sendFrames } = createFakeServer();
    const running = server.run(['a']);
    const exited = server.run(['b']);
    const previousLength = received().length;
    await finished(running.stdin.end());
    expect(received().subarray(previousLength)).toEqual(encodeFrame('I', 1));
    sendFrames(encodeFrame('X', 2, '\0'));
    await collectOutput(exited);
    await finished(exited.stdin.end());
    expect(received()).toHaveLength(previousLength + encodeFrame('I', 1).length);
  });

  it.each([
    [137, 137],
    [0, 137],
  ])('on exit code %i, closes and finishes its commands with code %i', async (code, expected) => {
    const { server, sendFrames, end } = createFakeServer();
    const run = collectOutput(server.run(['a']));
    sendFrames(encodeFrame('O', 1, 'so far'));
    end(code);
    expect(await run).toEqual(['so far', '', expected]);
    expect(server.isOpen).toBe(false);
  });

  it("rejects pending commands with the engine's error and closes when its container is gone", async () => {
    const busy = createFakeServer();
    const idle = createFakeServer();
    const run = collectOutput(busy.server.run(['a']));
    for (const { end } of [busy, idle]) end(Promise.reject(new Error('gone')));
    await expect(run).rejects.toThrow('gone');
    expect([busy.server.isOpen, await idle.server.ready, idle.server.isOpen]).toEqual([false, false, false]);
  });

  it('closes and finishes its commands on output that is not a frame', async () => {
    const { server, sendFrames } = createFakeServer();
    const run = collectOutput(server.run(['a']));
    sendFrames(Buffer.from('nodectl: unknown verb serve\n'));
    expect(await run).toEqual(['', '', 137]);
    expect([server.isOpen, await server.ready]).toEqual([false, false]);
  });

  it('times out if the server stays silent', async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const { server } = createFakeServer();
    await vi.advanceTimersByTimeAsync(16_000);
    expect([server.isOpen, await server.ready]).toEqual([false, false]);
  });

  it('is not ready if it exits before its hello frame', async () => {
    const { server, end } = createFakeServer();
    end(1);
    expect(await server.ready).toBe(false);
  });

  it('counts only the reply to the same ping', async () => {
    const { server, received, sendFrames } = createFakeServer();
    sendFrames(encodeFrame('H', 1));
    await server.ready;
    expect(await server.ping()).toBe(false);
    const second = server.ping();
    sendFrames(encodeFrame('H', 2));
    expect(await second).toBe(false);
    const third = server.ping();
    sendFrames(encodeFrame('H', 3), encodeFrame('H', 4));
    expect(await third).toBe(true);
    expect(received()).toEqual(Buffer.concat([2, 3, 4].map((id) => encodeFrame('H', id))));
  });

  it('does not ping an older server, which would exit', async () => {
    const { server, received, sendFrames } = createFakeServer();
    sendFrames(encodeFrame('H', 0));
    expect([await server.ready, await server.ping(), received().length]).toEqual([true, false, 0]);
  });

  it('rejects a command that does not fit in a frame', () => {
    expect(fitsInFrame(['sh', '-c', 'x'.repeat(60_000)])).toBe(true);
    expect(fitsInFrame(['sh', '-c', 'x'.repeat(66_000)])).toBe(false);
  });
});
