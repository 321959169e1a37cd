import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { constants } from 'node:os';
import { addAbortSignal, PassThrough, Writable } from 'node:stream';
import { debuglog } from 'node:util';
import type Docker from 'dockerode';
import { environmentError } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';
import { type CommandHandle, CommandServer, fitsInFrame } from './command-server.ts';
import type { ContainerExecResult, Engine, ExecOptions, ExecStream, StreamOptions } from './engine.ts';
import { hasHttpStatus } from './engine-error.ts';
import { runToCompletion } from './streams.ts';

/** Runs an API call and translates engine errors into Failures, naming the container if one is given. */
type ApiCaller = <T>(work: () => Promise<T>, container?: string) => Promise<T>;

/** With NODE_DEBUG=lvslab, each command is logged to stderr with its container ID as it starts. */
const debug = debuglog('lvslab');
const trace = (id: string, command: readonly string[]) =>
  debug('%s %s', id.slice(0, 12), command.join(' ').replaceAll(/\s+/g, ' '));

/** A command server started by this process. */
interface ServerEntry {
  readonly server: CommandServer;
  /** PID of the container's init process, used to detect a restart. */
  readonly pid: number;
  /** ID of the engine exec that runs the server. */
  readonly execId: string;
}

/** Implements the exec methods of `Engine`. */
export class ExecRunner {
  readonly #docker: Docker;
  readonly #call: ApiCaller;
  /** Aborts running commands on close. The engine does not always terminate the execs of a removed container. */
  readonly #closing: AbortSignal;
  /** Keyed by container ID and lane. */
  readonly #servers = new Map<string, Promise<ServerEntry>>();

  constructor(docker: Docker, call: ApiCaller, closing: AbortSignal) {
    this.#docker = docker;
    this.#call = call;
    this.#closing = closing;
    setMaxListeners(0, closing); // each command listens to it
  }

  async listCommands(id: string): Promise<readonly (readonly string[])[]> {
    const details = await this.#callIfExists(() => this.#docker.getContainer(id).inspect());
    const ids = (details as { ExecIDs?: readonly string[] | null } | undefined)?.ExecIDs ?? [];
    const pendingServers = [...this.#servers].flatMap(([key, entry]) => (key.startsWith(`${id} `) ? [entry] : []));
    const ownServers = (await Promise.allSettled(pendingServers)).flatMap((s) =>
      s.status === 'fulfilled' ? [s.value] : [],
    );
    const otherExecIds = ids.filter((e) => !ownServers.some((o) => o.execId === e));
    const otherExecs = await Promise.all(
      otherExecIds.map((e) => this.#callIfExists(() => this.#docker.getExec(e).inspect())),
    );
    return [
      ...ownServers.flatMap((o) => o.server.commands),
      ...otherExecs.flatMap((e) =>
        e?.Running ? [[e.ProcessConfig.entrypoint, ...(e.ProcessConfig.arguments ?? [])]] : [],
      ),
    ];
  }

  exec(id: string, command: readonly string[], options: ExecOptions): Promise<ContainerExecResult> {
    const { lane, input } = options;
    return runToCompletion(
      () => this.stream(id, command, input === undefined && lane !== undefined ? { lane } : {}),
      realClock,
      options,
    );
  }

  /** Returns a ready command server, or undefined if the container is not running or its image has none. */
  async #getServer(id: string, lane: string): Promise<CommandServer | undefined> {
    // The engine rejects an exec in a paused or exited container, whereas a command server would just hang. A ping
    // rules that out at a fraction of the cost of inspecting the container.
    const key = `${id} ${lane}`;
    const known = await this.#servers.get(key)?.catch(() => undefined);
    if (await known?.server.ping()) return known?.server;
    const { State } = await this.#call(() => this.#docker.getContainer(id).inspect(), id);
    if (!State.Running || State.Paused) return undefined;
    for (let cached = this.#servers.get(key); cached; cached = this.#servers.get(key)) {
      const { server, pid } = await cached;
      // Do not retry a failed server until the container restarts, because every attempt is slow.
      if (pid === State.Pid && !(await server.ready)) return undefined;
      if (pid === State.Pid && server.isOpen) return server;
      if (this.#servers.get(key) === cached) this.#servers.delete(key);
    }
    const starting = this.#startServer(id, lane, State.Pid);
    this.#servers.set(key, starting);
    starting.catch(() => this.#servers.delete(key));
    const { server } = await starting;
    return (await server.ready) ? server : undefined;
  }

  async #startServer(id: string, lane: string, pid: number): Promise<ServerEntry> {
    const exec = await this.#create(id, ['nodectl', 'serve', lane], {});
    return { server: new CommandServer(await this.#attach(id, exec, false)), pid, execId: exec.id };
  }

  async stream(id: string, command: readonly string[], options: StreamOptions = {}): Promise<ExecStream> {
    const { lane } = options;
    const server = lane !== undefined && fitsInFrame(command) ? await this.#getServer(id, lane) : undefined;
    if (server) {
      trace(id, command);
      return toExecStream(server.run(command));
    }
    const exec = await this.#create(id, command, options);
    trace(id, command);
    return this.#attach(id, exec, options.tty ?? false);
  }

  #create(id: string, command: readonly string[], { tty, env }: StreamOptions): Promise<Docker.Exec> {
    return this.#call(
      () =>
        this.#docker.getContainer(id).exec({
          Cmd: [...command],
          AttachStdin: true,
          AttachStdout: true,
          AttachStderr: true,
          Tty: tty ?? false,
          ...(env ? { Env: [...env] } : {}),
        }),
      id,
    );
  }

  /** Starts an exec and attaches to its streams. */
  async #attach(id: string, exec: Docker.Exec, tty: boolean): Promise<ExecStream> {
    const stream = await this.#call(
      () => exec.start({ hijack: true, stdin: true, Tty: tty, abortSignal: this.#closing }),
      id,
    );
    addAbortSignal(this.#closing, stream);
    const stdout = new PassThrough();
    const stderr = new PassThrough();
    const exit = new Promise<number>((resolve, reject) => {
      const onEnd = () => {
        stdout.end();
        stderr.end();
        this.#call(() => waitForExitCode(exec), id).then(resolve, reject);
      };
      stream.once('end', onEnd);
      stream.once('close', onEnd);
      stream.once('error', onEnd);
    });
    exit.catch(() => undefined); // reported to the code that awaits it
    if (tty) stream.pipe(stdout);
    else this.#docker.modem.demuxStream(stream, stdout, stderr);
    return {
      stdin: stream,
      stdout,
      stderr,
      exit,
      resize: async (rows, columns) => {
        await this.#call(() => exec.resize({ h: rows, w: columns }), id);
      },
    };
  }

  /** Like `#call`, but returns undefined on HTTP 404. */
  async #callIfExists<T>(work: () => Promise<T>): Promise<T | undefined> {
    return this.#call(work).catch((error: unknown) => {
      if (hasHttpStatus(error, 404)) return undefined;
      throw error;
    });
  }
}

/** Adapts a command-server command to ExecStream. Its stdin can be closed but not written to. */
function toExecStream({ stdout, stderr, exit, release }: CommandHandle): ExecStream {
  const stdin = new Writable({
    write: (_chunk, _encoding, done) =>
      done(new Error('cannot write to the stdin of a command that runs on a command server')),
    final: (done) => {
      release();
      done();
    },
  });
  return { stdin, stdout, stderr, exit, resize: () => Promise.resolve() };
}

async function waitForExitCode(exec: Docker.Exec): Promise<number> {
  // The streams end a moment before the engine records the exit.
  for (const deadlineMs = Date.now() + 10_000; ; ) {
    const { Running, ExitCode } = await exec.inspect();
    if (!Running && ExitCode !== null) return ExitCode;
    if (Date.now() > deadlineMs)
      throw environmentError(
        'no-exit-code',
        "the container engine did not report a command's exit code",
        'the machine may be overloaded',
      );
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** A command running in a container that can receive signals. */
export interface SignalableExec extends ExecStream {
  /** Sends a signal. Does nothing if the command has already exited. */
  signal(signal: NodeJS.Signals): Promise<void>;
}

/**
 * Starts a command in a container, with a terminal of type `term` if `tty` is set. The engine API cannot signal an
 * exec, so a second exec finds the process by its LAB_EXEC ID and signals it.
 */
export async function startSignalableExec(
  engine: Engine,
  container: string,
  argv: readonly string[],
  { tty, term }: { readonly tty: boolean; readonly term: string },
): Promise<SignalableExec> {
  const id = randomUUID();
  const run = await engine.execStream(container, argv, { tty, env: [`TERM=${term}`, `LAB_EXEC=${id}`] });
  const signal = async (name: NodeJS.Signals) => {
    const command = ['nodectl', 'signal', id, String(constants.signals[name])];
    await engine.exec(container, command).catch(() => undefined); // already exited
  };
  return { ...run, signal };
}
