import { PassThrough, type Readable } from 'node:stream';
import type { ExecStream } from './engine.ts';

/** A running command and its output streams. Its stdin stays open until `release` is called. */
export interface CommandHandle {
  readonly stdout: Readable;
  readonly stderr: Readable;
  /** The exit code, after the streams have ended. */
  readonly exit: Promise<number>;
  /** Closes stdin, which terminates a command started with `nodectl tether`. */
  release(): void;
}

interface RunningCommand {
  readonly words: readonly string[];
  readonly stdout: PassThrough;
  readonly stderr: PassThrough;
  readonly end: (code: number | Promise<number>) => void;
}

/** Types of frames, see images/node/src/nodectl/frames.h. */
const FRAME = { run: 0x52, stdin: 0x49, stdout: 0x4f, stderr: 0x45, exit: 0x58, hello: 0x48 } as const;
/** A frame header holds the type and the payload length. The payload starts with the command ID. */
const HEAD = 5;
const NUMBER = 4;
const MOST = 65_536;
/** The server exits after being idle for this long. */
const IDLE_MS = 20_000;
/** How long to wait for the hello frame. If the node has replaced `nodectl`, it may never arrive. */
const HELLO_MS = 15_000;
/** The exit code of a command whose server was killed before it could report. */
const KILLED = 137;

function frame(type: number, number: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(HEAD + NUMBER);
  head.writeUInt8(type, 0);
  head.writeUInt32BE(NUMBER + payload.length, 1);
  head.writeUInt32BE(number, HEAD);
  return Buffer.concat([head, payload]);
}

/** Encodes a run request: no terminal (type and size are 0), working directory /, and no TERM. */
function request(command: readonly string[]): Buffer {
  return Buffer.concat([Buffer.alloc(6), Buffer.from(['/', '', ...command].map((word) => `${word}\0`).join(''))]);
}

/** Returns whether the arguments fit in one frame, which is required to run them on a command server. */
export function fits(command: readonly string[]): boolean {
  return NUMBER + request(command).length <= MOST && !command.some((word) => word.includes('\0'));
}

/**
 * `nodectl serve` in a container (images/node/src/nodectl/serve.c): many commands through one command of the engine, because
 * the engine takes a tenth of a second of a processor to start one.
 */
export class CommandServer {
  readonly #stream: ExecStream;
  readonly #running = new Map<number, RunningCommand>();
  #idle: NodeJS.Timeout | undefined;
  #last = 0;
  #closed = false;
  /** Resolves to false if the container's image has no command server or has replaced it with another program. */
  readonly ready: Promise<boolean>;

  constructor(stream: ExecStream) {
    this.#stream = stream;
    stream.stdin.on('error', () => undefined); // handled when the stream exits
    this.#rest();
    this.ready = new Promise((resolve) => {
      const late = setTimeout(() => {
        this.#close();
        resolve(false);
      }, HELLO_MS).unref();
      let from = Buffer.alloc(0);
      const read = (chunk: Buffer) => {
        from = Buffer.concat([from, chunk]);
        while (from.length >= HEAD + NUMBER) {
          const length = from.readUInt32BE(1);
          if (length < NUMBER || length > MOST) {
            // Invalid frame length: the rest of the stream cannot be trusted.
            stream.stdout.off('data', read).resume();
            stream.stdin.destroy();
            over(Promise.resolve(KILLED));
            return;
          }
          if (from.length < HEAD + length) return;
          if (from[0] === FRAME.hello) {
            clearTimeout(late);
            resolve(true);
          }
          this.#take(from[0], from.readUInt32BE(HEAD), from.subarray(HEAD + NUMBER, HEAD + length));
          from = from.subarray(HEAD + length);
        }
      };
      const over = (code: Promise<number>) => {
        clearTimeout(late);
        resolve(false);
        this.#over(code);
      };
      stream.stdout.on('data', read);
      stream.stderr.resume();
      const ended = () => over(stream.exit);
      stream.exit.then(ended, ended);
    });
  }

  /** Whether the server still accepts commands. */
  get open(): boolean {
    return !this.#closed;
  }

  /** The argv of each running command. */
  get commands(): readonly (readonly string[])[] {
    return [...this.#running.values()].map((r) => r.words);
  }

  run(words: readonly string[]): CommandHandle {
    const number = ++this.#last;
    const stdout = new PassThrough();
    const stderr = new PassThrough();
    const exit = new Promise<number>((resolve) => {
      this.#running.set(number, { words, stdout, stderr, end: resolve });
    });
    exit.catch(() => undefined); // reported to the code that awaits it
    clearTimeout(this.#idle);
    this.#stream.stdin.write(frame(FRAME.run, number, request(words)));
    const release = () => {
      if (this.#running.has(number)) this.#stream.stdin.write(frame(FRAME.stdin, number, Buffer.alloc(0)));
    };
    return { stdout, stderr, exit, release };
  }

  #take(type: number | undefined, number: number, payload: Buffer): void {
    const running = this.#running.get(number);
    if (!running) return;
    if (type === FRAME.stdout) running.stdout.write(payload);
    else if (type === FRAME.stderr) running.stderr.write(payload);
    else if (type === FRAME.exit) this.#end(number, running, payload[0] ?? KILLED);
  }

  #end(number: number, running: RunningCommand, code: number | Promise<number>): void {
    this.#running.delete(number);
    running.stdout.end();
    running.stderr.end();
    running.end(code);
    if (this.#running.size === 0 && !this.#closed) this.#rest();
  }

  /** Closes the server unless another command arrives in time. */
  #rest(): void {
    this.#idle = setTimeout(() => this.#close(), IDLE_MS).unref();
  }

  /** Stops accepting commands and terminates the running ones. */
  #close(): void {
    this.#closed = true;
    this.#stream.stdin.end();
  }

  /** Finishes all running commands with the server's exit code. */
  #over(exit: Promise<number>): void {
    this.#closed = true;
    clearTimeout(this.#idle);
    const code = exit.then((given) => given || KILLED);
    code.catch(() => undefined); // reported to the callers that await a command
    for (const [number, running] of this.#running) this.#end(number, running, code);
  }
}
