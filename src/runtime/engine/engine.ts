import type { Readable, Writable } from 'node:stream';
import { Failure } from '../../core/errors/failure.ts';
import type { ContainerRequirements, ImageInspector } from '../../core/model/node.ts';
import type { Clock } from '../../core/util/clock.ts';
import type { ImageStore } from './image-store.ts';

export interface ContainerSpec {
  readonly name: string;
  readonly image: string;
  readonly hostname: string;
  /** ID of the container whose network namespace and hostname to share, if any. */
  readonly network?: string | undefined;
  readonly labels: Readonly<Record<string, string>>;
  readonly needs: ContainerRequirements;
  /** Undefined for the command of the image. */
  readonly command: readonly string[] | undefined;
  /** Path of a volume that other containers can mount. */
  readonly sharedVolume?: string;
  /** ID of a container whose volume is mounted read-only at the same path. */
  readonly volumesFrom?: string;
  /** Gives it the host's network, as an image build has, and lets it create its socket in that volume. */
  readonly isGateway?: true;
  /** ID of the container whose PID namespace to share, if any. */
  readonly pidNamespace?: string | undefined;
  /** Whether the engine removes the container when it exits. */
  readonly isTemporary?: boolean;
}

/** The requirements of a container that needs nothing but memory. */
export const UNPRIVILEGED = { capabilities: [], devices: [], tmpfs: {}, writableNetSysctls: false } as const;

/** A container in the engine's list. */
export interface Container {
  readonly id: string;
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  /** `created`: never started; `removing`: being removed. */
  readonly state: 'created' | 'running' | 'exited' | 'removing';
  readonly running: boolean;
  /** Unix time. */
  readonly createdAtSeconds: number;
}

/** Name of the in-container command server (`ExecOptions.lane`) shared by commands that do not modify the lab. */
export const READ_ONLY_LANE = 'read-only';

export interface ExecOptions {
  readonly signal?: AbortSignal | undefined;
  /** Data to write to stdin before closing it. If omitted, stdin stays open until the command exits. */
  readonly input?: Buffer | string;
  /** Called for each complete line of stdout. */
  readonly onLine?: (line: string) => void;
  /** Abandons the command with a CommandLimitError after this time. Defaults to no timeout. */
  readonly timeoutMs?: number;
  /**
   * Name of the command server to run the command on. Commands in the same lane share one server per container, and the
   * name appears in `listCommands`. If omitted, the command gets its own engine exec, which costs about 100 ms of CPU
   * time but delivers the complete output even if the container exits.
   */
  readonly lane?: string;
}

export interface StreamOptions {
  readonly tty?: boolean;
  readonly env?: readonly string[];
  /** See `ExecOptions.lane`. Only for commands that need no terminal, environment or input. */
  readonly lane?: string;
}

export interface LogOptions {
  readonly follow: boolean;
  /** How many of the existing lines to include. Defaults to all. */
  readonly tail?: number;
  readonly timestamps: boolean;
  readonly signal?: AbortSignal;
}

export interface ContainerExecResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A command that runs in a container with its streams open. */
export interface ExecStream {
  readonly stdin: Writable;
  /** With a terminal, all output arrives on stdout. */
  readonly stdout: Readable;
  readonly stderr: Readable;
  resize(rows: number, columns: number): Promise<void>;
  /** The exit code, after the streams have ended. */
  readonly exit: Promise<number>;
}

/** A container state change, or the start or exit of a command in the container. */
export interface ContainerEvent {
  readonly id: string;
  readonly kind: 'started' | 'exited' | 'command' | 'other';
}

export interface EngineInfo {
  readonly id: string;
  /** Docker, or podman, which speaks the same API. */
  readonly name: 'Docker' | 'podman';
  readonly version: string;
  readonly apiVersion: string;
  readonly kernel: string;
  readonly arch: string;
  readonly os: string;
  /** The address of its API. */
  readonly address: string;
  readonly cpus: number;
  readonly memory: number;
}

/** Thrown when a command exceeds its output limit or timeout. */
export class CommandLimitError extends Failure {
  /** A verb phrase that follows the command in a message, such as "timed out after 5 s". */
  readonly violation: string;

  constructor(violation: string) {
    super('environment', 'command-limit-exceeded', `a command in a container ${violation}`);
    this.violation = violation;
  }
}

/** The container engine operations that lvslab uses. Implemented in docker.ts, and for virtual time in ../virtual. */
export interface Engine extends ImageInspector {
  readonly address: string;
  /** The time in its containers. */
  readonly clock: Clock;
  readonly store: ImageStore;
  info(): Promise<EngineInfo>;
  /** Returns all containers with the label, running or not. */
  list(label: string): Promise<readonly Container[]>;
  create(spec: ContainerSpec): Promise<string>;
  start(id: string): Promise<void>;
  /** Kills a container without removing it. Does nothing if it has already exited. */
  kill(id: string): Promise<void>;
  /** Waits until a container exits or is removed. Throws when aborted. */
  waitForExit(id: string, signal: AbortSignal): Promise<void>;
  /** Removes a container, running or not, and waits until it is gone; no error if it is gone already. */
  remove(id: string): Promise<void>;
  /**
   * Reports when a container with the label starts, exits, is removed, paused or unpaused, and when a command starts or
   * exits in it. Resolves when the engine closes the event stream. Throws when aborted.
   */
  watchEvents(label: string, onEvent: (event: ContainerEvent) => void, signal: AbortSignal): Promise<void>;
  pause(id: string): Promise<void>;
  unpause(id: string): Promise<void>;
  /** Limits a container to a fraction of one CPU (0.05 is 5%). 0 removes the limit. */
  limitCpu(id: string, share: number): Promise<void>;
  /** Gives a container `factor` times the CPU time of an ordinary one, whenever they compete for it. */
  setCpuWeight(id: string, factor: number): Promise<void>;
  /** Returns whether a container is running. A paused container counts as running. */
  isRunning(id: string): Promise<boolean>;
  /** Returns the container's memory usage, excluding reclaimable page cache. */
  getMemoryBytes(id: string): Promise<number>;
  /** Returns the argv of every exec running in a container, or an empty list if the container no longer exists. */
  listCommands(id: string): Promise<readonly (readonly string[])[]>;
  exec(id: string, command: readonly string[], options?: ExecOptions): Promise<ContainerExecResult>;
  execStream(id: string, command: readonly string[], options?: StreamOptions): Promise<ExecStream>;
  /** Streams the container's log. With `follow`, the stream stays open until the container exits. */
  logs(id: string, options: LogOptions): Promise<Readable>;
  /** Runs a command in a new container and removes the container. */
  runOnce(
    image: string,
    command: readonly string[],
    needs: ContainerRequirements,
    labels: Readonly<Record<string, string>>,
  ): Promise<ContainerExecResult>;
  hasImage(tag: string): Promise<boolean>;
  close(): void;
}
