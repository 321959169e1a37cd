import { randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { constants } from 'node:os';
import { PassThrough, type Readable } from 'node:stream';
import { getErrorMessage } from '../../core/errors/failure.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { ContainerRequirements, ImageDetails } from '../../core/model/node.ts';
import { raceWithAbort } from '../../core/util/abort.ts';
import type { Clock } from '../../core/util/clock.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import type { Container, ContainerSpec, Engine, ExecOptions, LogOptions, StreamOptions } from '../engine/engine.ts';
import { toEngineError } from '../engine/engine-error.ts';
import type { ImageStore } from '../engine/image-store.ts';
import { getContainerName } from '../engine/labels.ts';
import { forEachLine, readContainerLog, runToCompletion } from '../engine/streams.ts';
import { isFullCaptureCommand } from '../fabric/capture.ts';
import { Guest, GuestFailure, type Job } from './guest.ts';

export interface GuestOptions {
  /** The name of the lab, for the container's name and label. */
  readonly name: string;
  /** The tags of the images that containers may use. */
  readonly images: readonly [string, ...string[]];
  /** The image that has the guest kernel: the first one, or one that adds modules to it and takes its place. */
  readonly kernelImage: string;
  readonly memoryMb: number;
  /** Determines everything that is random in the guest. */
  readonly seed: number;
  /** How much real time the boot, or a second of virtual time, may take. */
  readonly timeoutMs: number;
  /** Ends the guest soon after it aborts. */
  readonly signal?: AbortSignal | undefined;
}

interface GuestContainer {
  readonly id: string;
  readonly spec: ContainerSpec;
  readonly log: string[];
  /** Emits `line` and `exit`. */
  readonly events: EventEmitter;
  readonly commands: Set<readonly string[]>;
  state: Container['state'];
  job?: Job;
  isPaused: boolean;
}

/** A guest's date is its seed, so that a seed repeats that too. Smaller ones get this date, in Unix time. */
const MIN_DATE_SECONDS = 1_790_000_000;
/** What the container needs beside the guest's memory. */
const KERNEL_OVERHEAD_MB = 256;
/** A node that prints more lines than this loses the oldest, as with the engine's log rotation. */
const MAX_LOG_LINES = 200_000;
/** The guest cannot watch paths, but sysctl(8) and the shells name the file that they miss. */
const MISSING_NETFILTER_SYSCTL =
  /\/proc\/sys\/net\/(?:netfilter\/|nf_|bridge\/)\S*: (?:No such file|Directory nonexistent)/;

/**
 * Boots a guest kernel with virtual time in a container, and returns an engine whose containers run in it. The container has
 * no network and no mounts. It is removed by `shutDown`, or by itself when this process exits.
 * @throws GuestFailure if the engine cannot start it.
 */
export async function startVirtualEngine(host: Engine, options: GuestOptions): Promise<VirtualEngine> {
  const { name, images, kernelImage, memoryMb, seed, timeoutMs } = options;
  const prefix = `${getContainerName(name, 'guest')}.${randomBytes(4).toString('hex')}`;
  const start = async (image: string, index: number, pidNamespace?: string) => {
    const id = await host.create({
      name: index === 0 ? prefix : `${prefix}.${index}`,
      image,
      hostname: 'guest',
      labels: { [LABEL.guest]: name },
      needs: {
        // With hostfs, the guest reads the files of an image with the container's privileges.
        capabilities: index === 0 ? ['DAC_OVERRIDE'] : [],
        devices: [],
        tmpfs: { '/dev/shm': `exec,size=${memoryMb + 1}m` },
        writableNetSysctls: false,
        memoryMb: memoryMb + KERNEL_OVERHEAD_MB,
      },
      command: index === 0 ? scriptCommand('virtual', 'wait') : scriptCommand('virtual', 'hold', String(index)),
      isTemporary: true,
      pidNamespace,
    });
    ids.push(id);
    await host.start(id);
    return id;
  };
  const ids: string[] = [];
  const removeAll = async () => void (await Promise.all(ids.map((id) => host.remove(id))));
  try {
    const id = await start(kernelImage, 0);
    const starts = images.slice(1).map((image, i) => start(image, i + 1, id));
    await Promise.allSettled(starts).then(() => Promise.all(starts));
    const args = [memoryMb, seed, Math.max(seed, MIN_DATE_SECONDS), images.length - 1].map(String);
    const guest = new Guest(await host.execStream(id, scriptCommand('virtual', 'run', ...args)), timeoutMs);
    if (options.signal) guest.endAfterAbort(options.signal);
    return new VirtualEngine(host, guest, options, removeAll);
  } catch (error) {
    await removeAll().catch(() => undefined); // the first error is the one to report
    throw new GuestFailure('guest-not-started', `the guest with virtual time did not start: ${getErrorMessage(error)}`);
  }
}

/** An engine whose containers share a guest kernel with virtual time. Images are those of the engine that runs the guest. */
export class VirtualEngine implements Engine {
  readonly address: string;
  readonly clock: Clock;
  readonly store: ImageStore;
  readonly guest: Guest;
  readonly #host: Engine;
  readonly #images: readonly string[];
  readonly #kernelImage: string;
  readonly #removeGuest: () => Promise<void>;
  readonly #containers = new Map<string, GuestContainer>();
  readonly #imageDetails = new Map<string, Promise<ImageDetails | undefined>>();
  #createdCount = 0;
  #info: ReturnType<Engine['info']> | undefined;

  constructor(host: Engine, guest: Guest, options: GuestOptions, removeGuest: () => Promise<void>) {
    ({ address: this.address, store: this.store } = host);
    this.clock = guest.clock;
    this.guest = guest;
    this.#host = host;
    this.#images = options.images;
    this.#kernelImage = options.kernelImage;
    this.#removeGuest = removeGuest;
  }

  /** Ends the guest, and removes its container. */
  async shutDown(): Promise<void> {
    this.close();
    await this.#removeGuest();
  }

  close(): void {
    this.guest.close();
  }

  /** Returns the labels of the container that has this job. */
  findLabels(job: number): Container['labels'] | undefined {
    return [...this.#containers.values()].find((container) => container.job?.id === job)?.spec.labels;
  }

  info() {
    this.#info ??= this.guest
      .hold(Promise.all([this.#host.info(), this.#host.inspectImage(this.#kernelImage)]))
      .then(([info, image]) => ({ ...info, id: `${info.id} virtual`, kernel: image?.labels[LABEL.uml] ?? '' }));
    return this.#info;
  }

  async hasImage(tag: string): Promise<boolean> {
    return this.#images.includes(tag);
  }

  inspectImage(reference: string): Promise<ImageDetails | undefined> {
    // With one request for each container, they would start in the order of the responses, which no seed repeats.
    const details = this.#imageDetails.get(reference) ?? this.guest.hold(this.#host.inspectImage(reference));
    this.#imageDetails.set(reference, details);
    return details;
  }

  async list(label: string): Promise<readonly Container[]> {
    const [key = '', value] = label.split('=');
    return [...this.#containers.values()]
      .filter(({ spec }) => key in spec.labels && (value === undefined || spec.labels[key] === value))
      .map(({ id, spec: { name, labels }, state }) => ({
        id,
        name,
        labels,
        state,
        running: state === 'running',
        createdAtSeconds: 0,
      }));
  }

  async create(spec: ContainerSpec): Promise<string> {
    if (!this.#images.includes(spec.image)) throw toEngineError(404, `the guest does not have the image ${spec.image}`);
    const id = String(++this.#createdCount);
    const labels = { ...(await this.inspectImage(spec.image))?.labels, ...spec.labels };
    const events = new EventEmitter().setMaxListeners(0);
    this.#containers.set(id, {
      id,
      spec: { ...spec, labels },
      log: [],
      events,
      commands: new Set(),
      state: 'created',
      isPaused: false,
    });
    return id;
  }

  async start(id: string): Promise<void> {
    const container = this.#get(id);
    if (container.state === 'running') return;
    const { hostname, image, volumesFrom = id, command = [] } = container.spec;
    const root = `/run/image-${this.#images.indexOf(image)}`;
    const job = this.guest.startJob('S', [hostname, root, id, volumesFrom, ...command]);
    Object.assign(container, { job, state: 'running' });
    let lineCount = 0;
    forEachLine(job.stdout, (text) => {
      // Like Docker's, each timestamp has nanoseconds, and is later than the one before.
      const timeUs = this.guest.eventTimeUs;
      const fraction = String((timeUs % 1000) * 1000 + (lineCount++ % 1000)).padStart(6, '0');
      const line = `${new Date(Math.floor(timeUs / 1000)).toISOString().slice(0, -1)}${fraction}Z ${text}\n`;
      if (container.log.push(line) > MAX_LOG_LINES) container.log.splice(0, MAX_LOG_LINES / 2);
      container.events.emit('line', line);
      if (MISSING_NETFILTER_SYSCTL.test(text))
        this.guest.onMissingFeature({ container: job.id, program: '', feature: 'a sysctl of netfilter' });
    });
    void job.exit.then(() => Object.assign(container, { state: 'exited', isPaused: false }).events.emit('exit'));
  }

  async kill(id: string): Promise<void> {
    const { state, job } = this.#get(id);
    if (state !== 'running' || !job) return;
    this.guest.send('K', job.id, constants.signals.SIGKILL);
    await job.exit;
  }

  async waitForExit(id: string, signal: AbortSignal): Promise<void> {
    const container = this.#containers.get(id);
    if (container?.state === 'running') await once(container.events, 'exit', { signal });
  }

  async remove(id: string): Promise<void> {
    if (this.#containers.has(id)) await this.kill(id);
    this.#containers.delete(id);
  }

  /** No other process can reach the guest, so there is nothing to report. */
  watchEvents(_label: string, _onEvent: unknown, signal: AbortSignal): Promise<void> {
    return raceWithAbort(new Promise(() => undefined), signal);
  }

  async pause(id: string): Promise<void> {
    this.guest.send('F', this.#getJob(id).id, 1);
    this.#get(id).isPaused = true;
  }

  async unpause(id: string): Promise<void> {
    this.#get(id).isPaused = false;
    this.guest.send('F', this.#getJob(id).id, 0);
  }

  async limitCpu(): Promise<void> {
    throw toEngineError(500, 'a CPU limit has no effect in virtual time');
  }

  /** A busy machine cannot delay anything in virtual time. */
  async setCpuWeight(): Promise<void> {}

  async isRunning(id: string): Promise<boolean> {
    return this.#get(id).state === 'running';
  }

  async getMemoryBytes(): Promise<number> {
    throw toEngineError(500, 'the containers of a guest share its memory');
  }

  async listCommands(id: string): Promise<readonly (readonly string[])[]> {
    return [...(this.#containers.get(id)?.commands ?? [])];
  }

  exec(id: string, command: readonly string[], options: ExecOptions = {}) {
    return runToCompletion(() => this.execStream(id, command), this.clock, options);
  }

  async execStream(id: string, command: readonly string[], { env }: StreamOptions = {}) {
    if (isFullCaptureCommand(command)) return this.guest.startJob('C', command.slice(2), this.#getJob(id));
    // In a guest, each process is expensive. This does the work of `nodectl exec` (images/node/src/nodectl/exec.c).
    const start = command[0] === 'nodectl' && command[1] === 'exec' ? command.indexOf('--') + 1 : 0;
    const flags = command.slice(0, start);
    const job = this.guest.startJob('X', [...(env ? ['env', ...env] : []), ...command.slice(start)], this.#getJob(id));
    if (flags.includes('--time')) job.stdout.push(`${this.guest.eventTimeUs}\n`);
    if (flags.includes('--tether'))
      job.stdin.once('finish', () => this.guest.send('K', job.id, constants.signals.SIGTERM));
    const { commands } = this.#get(id);
    commands.add(command);
    void job.exit.then(() => commands.delete(command));
    return job;
  }

  async logs(id: string, { follow, tail = Infinity, timestamps, signal }: LogOptions): Promise<Readable> {
    const { log, state, events } = this.#get(id);
    const output = new PassThrough();
    const format = (line: string) => (timestamps ? line : line.slice(line.indexOf(' ') + 1));
    const write = (line: string) => output.write(format(line));
    const end = () => events.off('line', write) && output.end();
    const existing = log.slice(Math.max(0, log.length - tail));
    output.write(existing.map(format).join(''));
    if (!follow || state !== 'running') return output.end();
    events.on('line', write).once('exit', end);
    signal?.addEventListener('abort', end);
    return output;
  }

  async runOnce(
    image: string,
    command: readonly string[],
    needs: ContainerRequirements,
    labels: Record<string, string>,
  ) {
    const id = await this.create({ name: '', image, hostname: 'probe', labels, needs, command });
    await this.start(id);
    const code = await this.#getJob(id).exit;
    const stdout = await readContainerLog(this, id);
    await this.remove(id);
    return { code, stdout, stderr: '' };
  }

  #get(id: string): GuestContainer {
    const container = this.#containers.get(id);
    if (!container) throw toEngineError(404, `no such container ${id}`);
    return container;
  }

  /** @throws EngineError unless the container can run commands. */
  #getJob(id: string): Job {
    const { spec, state, job, isPaused } = this.#get(id);
    if (job && state === 'running' && !isPaused) return job;
    const owner = { lab: spec.labels[LABEL.lab] ?? '', node: spec.labels[LABEL.node] || undefined };
    throw toEngineError(409, isPaused ? 'it is paused' : 'it is not running', owner);
  }
}
