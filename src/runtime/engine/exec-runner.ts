import { randomUUID } from 'node:crypto';
import { constants } from 'node:os';
import { addAbortSignal, PassThrough } from 'node:stream';
import { debuglog } from 'node:util';
import type Docker from 'dockerode';
import { environmentError } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';
import { CommandServer, fitsInFrame } from './command-server.ts';
import type { DockerApi } from './docker-api.ts';
import type { ContainerExecResult, Engine, ExecOptions, ExecStream, StreamOptions } from './engine.ts';
import { ignoreHttpStatus } from './engine-error.ts';
import { runToCompletion } from './streams.ts';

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
  readonly #api: DockerApi;
  /** Keyed by container ID and lane. */
  readonly #servers = new Map<string, Promise<ServerEntry>>();

  constructor(api: DockerApi) {
    this.#api = api;
  }

  async listCommands(id: string): Promise<readonly (readonly string[])[]> {
    const details = await this.#api.call((docker) => docker.getContainer(id).inspect()).catch(ignoreHttpStatus(404));
    const pendingServers = [...this.#servers].flatMap(([key, entry]) => (key.startsWith(`${id} `) ? [entry] : []));
    const ownServers = (await Promise.all(pendingServers.map((entry) => entry.catch(() => [])))).flat();
    const readCommand = async (execId: string) => {
      const exec = await this.#api.call((docker) => docker.getExec(execId).inspect()).catch(ignoreHttpStatus(404));
      return exec?.Running ? [[exec.ProcessConfig.entrypoint, ...(exec.ProcessConfig.arguments ?? [])]] : [];
    };
    const otherExecIds = (details?.ExecIDs ?? []).filter((e) => !ownServers.some((o) => o.execId === e));
    const otherCommands = await Promise.all(otherExecIds.map(readCommand));
    return [...ownServers.flatMap((o) => o.server.commands), ...otherCommands.flat()];
  }

  exec(id: string, command: readonly string[], options: ExecOptions): Promise<ContainerExecResult> {
    const { lane, input } = options;
    const streamOptions = input === undefined && lane !== undefined ? { lane } : {};
    return runToCompletion(() => this.stream(id, command, streamOptions), realClock, options);
  }

  /** Returns a ready command server, or undefined if the container is not running or its image has none. */
  async #getServer(id: string, lane: string): Promise<CommandServer | undefined> {
    // The engine rejects an exec in a paused or exited container, whereas a command server would just hang. A ping
    // rules that out at a fraction of the cost of inspecting the container.
    const key = `${id} ${lane}`;
    const known = await this.#servers.get(key)?.catch(() => undefined);
    if (await known?.server.ping()) return known?.server;
    const { State } = await this.#api.callContainer(id, (container) => container.inspect());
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

  async stream(id: string, command: readonly string[], options: StreamOptions): Promise<ExecStream> {
    const { lane } = options;
    const server = lane !== undefined && fitsInFrame(command) ? await this.#getServer(id, lane) : undefined;
    if (server) {
      trace(id, command);
      return server.run(command);
    }
    const exec = await this.#create(id, command, options);
    trace(id, command);
    return this.#attach(id, exec, options.tty ?? false);
  }

  #create(id: string, command: readonly string[], { tty = false, env }: StreamOptions): Promise<Docker.Exec> {
    const streams = { AttachStdin: true, AttachStdout: true, AttachStderr: true, Tty: tty };
    const options = { Cmd: [...command], ...streams, ...(env && { Env: [...env] }) };
    return this.#api.callContainer(id, (container) => container.exec(options));
  }

  /** Starts an exec and attaches to its streams. */
  async #attach(id: string, exec: Docker.Exec, tty: boolean): Promise<ExecStream> {
    const api = this.#api;
    const options = { hijack: true, stdin: true, Tty: tty, abortSignal: api.closing };
    const stream = addAbortSignal(api.closing, await api.call(() => exec.start(options), id));
    const stdout = new PassThrough();
    const stderr = new PassThrough();
    const exit = new Promise<number>((resolve, reject) => {
      const onEnd = () => {
        stdout.end();
        stderr.end();
        api.call(() => waitForExitCode(exec), id).then(resolve, reject);
      };
      for (const event of ['end', 'close', 'error']) stream.once(event, onEnd);
    });
    exit.catch(() => undefined); // reported to the code that awaits it
    if (tty) stream.pipe(stdout);
    else api.modem.demuxStream(stream, stdout, stderr);
    const resize = (rows: number, columns: number) => api.call(() => exec.resize({ h: rows, w: columns }), id);
    return { stdin: stream, stdout, stderr, exit, resize };
  }
}

async function waitForExitCode(exec: Docker.Exec): Promise<number> {
  const readExitCode = async () => {
    const { Running, ExitCode } = await exec.inspect();
    return Running || ExitCode === null ? undefined : ExitCode;
  };
  // The streams end a moment before the engine records the exit.
  const code = await realClock.pollUntil(readExitCode, { timeoutMs: 10_000, intervalMs: 5 });
  if (code !== undefined) return code;
  const message = "the container engine did not report a command's exit code";
  throw environmentError('no-exit-code', message, 'the machine may be overloaded');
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
