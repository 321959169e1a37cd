import { PassThrough, Writable } from 'node:stream';
import { Notifier, realClock } from '../../core/util/clock.ts';
import type { ExecStream } from './engine.ts';

interface RunningCommand {
  readonly argv: readonly string[];
  readonly stdout: PassThrough;
  readonly stderr: PassThrough;
  readonly resolveExit: (code: number | Promise<number>) => void;
}

/** Types of frames, see images/node/src/nodectl/frames.h. */
const FRAME = { run: 0x52, stdin: 0x49, stdout: 0x4f, stderr: 0x45, exit: 0x58, hello: 0x48 } as const;
/** A frame header holds the type and the payload length. The payload starts with the command ID. */
const HEADER_BYTES = 5;
const COMMAND_ID_BYTES = 4;
const MAX_PAYLOAD_BYTES = 65_536;
/** The server exits after being idle for this long. */
const IDLE_TIMEOUT_MS = 20_000;
/** How long to wait for the hello frame. If the node has replaced `nodectl`, it may never arrive. */
const HELLO_TIMEOUT_MS = 15_000;
/** A container that takes longer to answer a ping may be paused or dead. */
const PING_TIMEOUT_MS = 100;
/** The exit code of a command whose server was killed before it could report. */
const EXIT_KILLED = 137;

function encodeFrame(type: number, commandId: number, payload: Buffer = Buffer.alloc(0)): Buffer {
  const header = Buffer.alloc(HEADER_BYTES + COMMAND_ID_BYTES);
  header.writeUInt8(type, 0);
  header.writeUInt32BE(COMMAND_ID_BYTES + payload.length, 1);
  header.writeUInt32BE(commandId, HEADER_BYTES);
  return Buffer.concat([header, payload]);
}

/** Encodes a run request: no terminal (type and size are 0), working directory /, and no TERM. */
function encodeRequest(command: readonly string[]): Buffer {
  return Buffer.concat([Buffer.alloc(6), Buffer.from(['/', '', ...command].map((arg) => `${arg}\0`).join(''))]);
}

/** Returns whether the arguments fit in one frame, which is required to run them on a command server. */
export function fitsInFrame(command: readonly string[]): boolean {
  const payloadBytes = COMMAND_ID_BYTES + encodeRequest(command).length;
  return payloadBytes <= MAX_PAYLOAD_BYTES && !command.some((arg) => arg.includes('\0'));
}

/**
 * Client for `nodectl serve` (images/node/src/nodectl/serve.c), which multiplexes many commands over one engine exec.
 * Starting an exec costs the engine about 100 ms of CPU time.
 */
export class CommandServer {
  readonly #stream: ExecStream;
  readonly #running = new Map<number, RunningCommand>();
  /** The greeting of a server that answers pings has the number 1. */
  readonly #pings = { sent: 1, answered: 0, notifier: new Notifier(realClock) };
  #idleTimer: NodeJS.Timeout | undefined;
  #lastCommandId = 0;
  #closed = false;
  /** Resolves to false if the container's image has no command server or has replaced it with another program. */
  readonly ready: Promise<boolean>;

  constructor(stream: ExecStream) {
    this.#stream = stream;
    stream.stdin.on('error', () => undefined); // handled when the stream exits
    this.#startIdleTimer();
    this.ready = new Promise((resolve) => {
      const helloTimer = setTimeout(() => {
        this.#close();
        resolve(false);
      }, HELLO_TIMEOUT_MS).unref();
      let buffer = Buffer.alloc(0);
      const read = (chunk: Buffer) => {
        buffer = Buffer.concat([buffer, chunk]);
        while (buffer.length >= HEADER_BYTES + COMMAND_ID_BYTES) {
          const length = buffer.readUInt32BE(1);
          if (length < COMMAND_ID_BYTES || length > MAX_PAYLOAD_BYTES) {
            // Invalid frame length: the rest of the stream cannot be trusted.
            stream.stdout.off('data', read).resume();
            stream.stdin.destroy();
            finish(Promise.resolve(EXIT_KILLED));
            return;
          }
          if (buffer.length < HEADER_BYTES + length) return;
          if (buffer[0] === FRAME.hello) {
            clearTimeout(helloTimer);
            resolve(true);
          }
          this.#handleFrame(buffer.subarray(0, HEADER_BYTES + length));
          buffer = buffer.subarray(HEADER_BYTES + length);
        }
      };
      const finish = (code: Promise<number>) => {
        clearTimeout(helloTimer);
        resolve(false);
        this.#handleServerExit(code);
      };
      stream.stdout.on('data', read);
      stream.stderr.resume();
      const onExit = () => finish(stream.exit);
      stream.exit.then(onExit, onExit);
    });
  }

  /** Whether the server still accepts commands. */
  get isOpen(): boolean {
    return !this.#closed;
  }

  /** The argv of each running command. */
  get commands(): readonly (readonly string[])[] {
    return [...this.#running.values()].map((r) => r.argv);
  }

  /** Returns whether the server responds promptly and still accepts commands. */
  async ping(): Promise<boolean> {
    const pings = this.#pings;
    if (this.#closed || pings.answered === 0) return false;
    const id = ++pings.sent;
    this.#stream.stdin.write(encodeFrame(FRAME.hello, id));
    return (await pings.notifier.waitUntil(() => pings.answered >= id, { timeoutMs: PING_TIMEOUT_MS })) && this.isOpen;
  }

  /** Starts a command. Its stdin cannot be written to. Closing it terminates a command that is tethered. */
  run(argv: readonly string[]): ExecStream {
    const commandId = ++this.#lastCommandId;
    const stdout = new PassThrough();
    const stderr = new PassThrough();
    const exit = new Promise<number>((resolve) => {
      this.#running.set(commandId, { argv, stdout, stderr, resolveExit: resolve });
    });
    exit.catch(() => undefined); // reported to the code that awaits it
    clearTimeout(this.#idleTimer);
    this.#stream.stdin.write(encodeFrame(FRAME.run, commandId, encodeRequest(argv)));
    const stdin = new Writable({
      write: (_chunk, _encoding, done) =>
        done(new Error('cannot write to the stdin of a command that runs on a command server')),
      final: (done) => {
        if (this.#running.has(commandId)) this.#stream.stdin.write(encodeFrame(FRAME.stdin, commandId));
        done();
      },
    });
    return { stdin, stdout, stderr, exit, resize: () => Promise.resolve() };
  }

  #handleFrame(frame: Buffer): void {
    const type = frame[0];
    const commandId = frame.readUInt32BE(HEADER_BYTES);
    const payload = frame.subarray(HEADER_BYTES + COMMAND_ID_BYTES);
    if (type === FRAME.hello) {
      this.#pings.answered = commandId;
      this.#pings.notifier.notify();
    }
    const running = this.#running.get(commandId);
    if (!running) return;
    if (type === FRAME.stdout) running.stdout.write(payload);
    else if (type === FRAME.stderr) running.stderr.write(payload);
    else if (type === FRAME.exit) this.#finishCommand(commandId, running, payload[0] ?? EXIT_KILLED);
  }

  #finishCommand(commandId: number, running: RunningCommand, code: number | Promise<number>): void {
    this.#running.delete(commandId);
    running.stdout.end();
    running.stderr.end();
    running.resolveExit(code);
    if (this.#running.size === 0 && !this.#closed) this.#startIdleTimer();
  }

  /** Closes the server unless another command arrives in time. */
  #startIdleTimer(): void {
    this.#idleTimer = setTimeout(() => this.#close(), IDLE_TIMEOUT_MS).unref();
  }

  /** Stops accepting commands and terminates the running ones. */
  #close(): void {
    this.#closed = true;
    this.#stream.stdin.end();
  }

  /** Finishes all running commands with the server's exit code. */
  #handleServerExit(exit: Promise<number>): void {
    this.#closed = true;
    clearTimeout(this.#idleTimer);
    const code = exit.then((exitCode) => exitCode || EXIT_KILLED);
    code.catch(() => undefined); // reported to the callers that await a command
    for (const [commandId, running] of this.#running) this.#finishCommand(commandId, running, code);
  }
}
