import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, type Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { DockerOptions } from 'dockerode';
import Docker from 'dockerode';
import * as z from 'zod';
import { environmentError } from '../../core/errors/failure.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { ContainerRequirements, ImageDetails } from '../../core/model/node.ts';
import { realClock } from '../../core/util/clock.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { DockerStore } from './docker-store.ts';
import { createConnectionFailure, type EngineEndpoint, resolveEngineEndpoint, SshTunnel } from './endpoint.ts';
import type {
  Container,
  ContainerEvent,
  ContainerExecResult,
  ContainerSpec,
  Engine,
  EngineInfo,
  ExecOptions,
  ExecStream,
  LogOptions,
  StreamOptions,
} from './engine.ts';
import { type ContainerOwner, hasHttpStatus, toEngineError } from './engine-error.ts';
import { ExecRunner } from './exec-runner.ts';
import { forEachLine } from './line-reader.ts';
import { splitLogFrames } from './streams.ts';
import { Swarm } from './swarm.ts';

/** All of /proc/sys except /proc/sys/net, which belongs to the container's own network. */
const NON_NET_SYSCTL_PATHS = ['abi', 'debug', 'dev', 'fs', 'kernel', 'user', 'vm'].map((d) => `/proc/sys/${d}`);

/** The paths that Docker keeps read-only in every container, except /proc/sys/net. */
const READ_ONLY_PATHS = ['/proc/bus', '/proc/fs', '/proc/irq', '/proc/sysrq-trigger', ...NON_NET_SYSCTL_PATHS];

/** podman ignores `ReadonlyPaths`, so unmask /proc/sys and mask everything except net instead. */
const PODMAN_PATHS = ['unmask=/proc/sys', `mask=${NON_NET_SYSCTL_PATHS.join(':')}`];

/**
 * Returns the security options that let a container write to its own /proc/sys/net. The default AppArmor profiles
 * (docker-default, containers-default) deny writes to all of /proc/sys except kernel.shm*, however it is mounted.
 * Everything else they deny is read-only, masked, or requires SYS_ADMIN, which no lab container has.
 */
function getSysctlSecurityOptions({ podman, apparmor }: Pick<EngineTraits, 'podman' | 'apparmor'>): readonly string[] {
  return [...(podman ? PODMAN_PATHS : []), ...(apparmor ? ['apparmor=unconfined'] : [])];
}

/** Process limit per container, well above what any node needs. Guest kernel processes count towards it. */
const MAX_PROCESSES = 1024;

/** Differences between engines that implement the Docker API. */
interface EngineTraits {
  readonly podman: boolean;
  /** Docker's userns-remap is enabled, so a container has no privileges in another container's network namespace. */
  readonly remapsUsers: boolean;
  /** The host confines containers with AppArmor, as Debian and Ubuntu do. */
  readonly apparmor: boolean;
  /** The OCI runtime to use instead of the engine's default. */
  readonly runtime: string | undefined;
}

/**
 * Builds a least-privilege container creation request, to confine a compromised container to its own network and files.
 */
export function buildCreateOptions(spec: ContainerSpec, { podman, remapsUsers, apparmor, runtime }: EngineTraits) {
  const { needs } = spec;
  // The fabric configures other containers' networks, so it stays in the host user namespace. There it does not own its
  // files or its shared folder, hence DAC_OVERRIDE.
  const useHostUserns = remapsUsers && spec.sharedVolume !== undefined;
  const memoryBytes = needs.memoryMb * 1024 * 1024;
  return {
    ...(spec.name === '' ? {} : { name: spec.name }),
    Image: spec.image,
    // lvslab sets up networking itself. Without NetworkDisabled, the engine needlessly re-executes itself twice per
    // container. It also omits /etc/hosts, which the programs of other images may need.
    ...(spec.network === undefined ? { Hostname: spec.hostname, NetworkDisabled: spec.command !== undefined } : {}),
    ...(spec.command && { Cmd: [...spec.command] }),
    Labels: { ...spec.labels },
    ...(spec.sharedVolume === undefined ? {} : { Volumes: { [spec.sharedVolume]: {} } }),
    HostConfig: {
      ...(runtime === undefined ? {} : { Runtime: runtime }),
      NetworkMode: spec.network === undefined ? 'none' : `container:${spec.network}`,
      ...(spec.pidNamespace === undefined ? {} : { PidMode: `container:${spec.pidNamespace}` }),
      ...(spec.isTemporary && { AutoRemove: true }),
      CapDrop: ['ALL'],
      CapAdd: [...needs.capabilities, ...(useHostUserns ? ['DAC_OVERRIDE'] : [])],
      ...(useHostUserns ? { UsernsMode: 'host' } : {}),
      SecurityOpt: [
        'no-new-privileges',
        ...(needs.writableNetSysctls ? getSysctlSecurityOptions({ podman, apparmor }) : []),
      ],
      PidsLimit: MAX_PROCESSES,
      Memory: memoryBytes,
      MemorySwap: memoryBytes,
      ...(spec.volumesFrom === undefined ? {} : { VolumesFrom: [`${spec.volumesFrom}:ro`] }),
      Devices: needs.devices.map((d) => ({ PathOnHost: d, PathInContainer: d, CgroupPermissions: 'rwm' })),
      Tmpfs: { ...needs.tmpfs },
      ...(!podman && needs.writableNetSysctls ? { ReadonlyPaths: READ_ONLY_PATHS } : {}),
      LogConfig: { Type: 'json-file', Config: { 'max-size': '20m', 'max-file': '2' } },
    },
  };
}

/** The runtime-related fields of `docker info`. podman omits them. */
export interface RuntimesInfo {
  readonly DefaultRuntime?: string;
  readonly Runtimes?: object | null;
  readonly CgroupVersion?: string;
}

/** The controllers that cgroup v2 can have, by their names in /proc/cgroups; the others exist on v1 only, or are not listed. */
const CGROUP_V2_CONTROLLERS = ['cpuset', 'cpu', 'blkio', 'memory', 'hugetlb', 'pids', 'rdma', 'misc'];

/**
 * Returns whether /proc/cgroups shows every controller attached to a v1 hierarchy (non-zero ID, cgroups(7)). Unlike the
 * host's /sys/fs/cgroup, this file is visible inside a container. Returns false for an empty table.
 */
function areAllControllersOnV1(table: string): boolean {
  const rows = table.split('\n').map((line) => line.split('\t'));
  const known = rows.filter(([name = '']) => CGROUP_V2_CONTROLLERS.includes(name));
  return known.length > 0 && known.every(([, hierarchy]) => hierarchy !== '0');
}

function readControllers(): string {
  try {
    return readFileSync('/proc/cgroups', 'utf8');
  } catch {
    return '';
  }
}

/**
 * Returns a runtime that starts containers faster than the engine's default, if there is one (docs/explanation/decisions.md). On
 * cgroup v1, crun fails if any controller is on v2 ("cgroups in hybrid mode not supported"), which can only be checked
 * for a local engine.
 */
export function findFasterRuntime(
  info: RuntimesInfo,
  address: string,
  controllers = readControllers,
): string | undefined {
  if (info.DefaultRuntime !== 'runc' || !info.Runtimes || !Object.hasOwn(info.Runtimes, 'crun')) return undefined;
  if (info.CgroupVersion === '2') return 'crun';
  return address.startsWith('unix://') && areAllControllersOnV1(controllers()) ? 'crun' : undefined;
}

interface ApiError {
  readonly statusCode?: number;
  readonly code?: string;
  readonly message: string;
}

/** Creates a client for the engine that the `docker` CLI would use (see `resolveEngineEndpoint`). Connects lazily. */
export function createDockerEngine(): Engine {
  const endpoint = resolveEngineEndpoint(process.env);
  const { address = 'unix:///var/run/docker.sock' } = endpoint;
  try {
    const tunnel = address.startsWith('ssh://') ? new SshTunnel(address) : undefined;
    return new DockerEngine(new Docker(buildClientOptions(endpoint, tunnel)), address, tunnel);
  } catch (error) {
    throw environmentError(
      'invalid-docker-host',
      `invalid DOCKER_HOST: ${(error as Error).message}`,
      'set it to unix:///PATH, tcp://HOST:PORT or ssh://[USER@]HOST',
    );
  }
}

/** Builds the dockerode options. Returns undefined if dockerode finds the engine by itself, as with DOCKER_HOST. */
function buildClientOptions(
  { address, tlsFolder }: EngineEndpoint,
  tunnel: SshTunnel | undefined,
): DockerOptions | undefined {
  if (tunnel) return { socketPath: tunnel.socket, protocol: 'http', host: undefined } as unknown as DockerOptions;
  if (address === undefined || process.env['DOCKER_HOST']) return undefined;
  if (!address.startsWith('tcp://')) return { socketPath: address.replace(/^[a-z]+:\/\//, '') };
  const { hostname, port } = new URL(address);
  const readPem = (name: string) => {
    const path = join(tlsFolder ?? '', `${name}.pem`);
    return tlsFolder !== undefined && existsSync(path) ? { [name]: readFileSync(path) } : {};
  };
  const useTls = tlsFolder !== undefined;
  const connection = {
    host: hostname,
    port: port || (useTls ? 2376 : 2375),
    protocol: useTls ? 'https' : 'http',
  } as const;
  return { ...connection, ...readPem('ca'), ...readPem('cert'), ...readPem('key') };
}

/** The period over which a CPU quota is enforced. */
const CPU_PERIOD_US = 100_000;
/** Effectively unlimited. crun rejects the usual value, -1. */
const UNLIMITED_CPUS = 1000;
/** The default of `docker run --cpu-shares`. */
const DEFAULT_CPU_SHARES = 1024;

/** The fields of a container event that lvslab uses. */
const EVENT_SCHEMA = z.object({ Action: z.string(), Actor: z.object({ ID: z.string() }) });

/** Error codes of a failed connection: the system's (ECONNREFUSED) and those of Node's HTTP parser. */
const CONNECTION_ERROR_CODE = /^(E[A-Z]+|HPE_\w+)$/;

class DockerEngine implements Engine {
  readonly #docker: Docker;
  /** Aborts running commands on close. The engine does not always terminate the execs of a removed container. */
  readonly #closing = new AbortController();
  /** The owner of each container that was listed or created. */
  readonly #owners = new Map<string, ContainerOwner>();
  readonly #execs: ExecRunner;
  readonly #tunnel: SshTunnel | undefined;
  #traits: EngineTraits | undefined;
  readonly clock = realClock;
  readonly store: DockerStore;
  readonly swarm: Swarm;
  readonly address: string;

  constructor(docker: Docker, address: string, tunnel?: SshTunnel) {
    this.#docker = docker;
    this.address = address;
    this.#tunnel = tunnel;
    this.store = new DockerStore(docker, (work) => this.#call(work));
    this.swarm = new Swarm(docker, (work) => this.#call(work));
    this.#execs = new ExecRunner(docker, (work, container) => this.#call(work, container), this.#closing.signal);
  }

  /**
   * Runs an API call and translates engine and connection errors into Failures, naming the container if one is given.
   */
  async #call<T>(work: () => Promise<T>, container?: string): Promise<T> {
    await this.#tunnel?.open();
    try {
      return await work();
    } catch (error) {
      const { code, statusCode, message } = error as ApiError;
      if (statusCode !== undefined)
        throw toEngineError(statusCode, message, container === undefined ? undefined : this.#owners.get(container));
      if (code !== undefined && CONNECTION_ERROR_CODE.test(code)) {
        throw createConnectionFailure(this.address, code);
      }
      throw error;
    }
  }

  #recordOwner(id: string, labels: Readonly<Record<string, string>>): void {
    const lab = labels[LABEL.lab];
    if (lab !== undefined) this.#owners.set(id, { lab, node: labels[LABEL.node] || undefined });
  }

  async info(): Promise<EngineInfo> {
    return this.#call(async () => {
      const [version, info] = await Promise.all([this.#docker.version(), this.#docker.info()]);
      const podman = isPodman(version);
      return {
        // podman generates a new ID for every response
        id: podman ? `podman ${info.Name}` : String(info.ID),
        name: podman ? 'podman' : 'Docker',
        version: version.Version,
        apiVersion: version.ApiVersion,
        kernel: version.KernelVersion ?? '',
        arch: version.Arch,
        os: String(info.OperatingSystem),
        address: this.address,
        cpus: Number(info.NCPU),
        memory: Number(info.MemTotal),
      };
    });
  }

  async list(label: string): Promise<readonly Container[]> {
    const containers = await this.#call(() => this.#docker.listContainers({ all: true, filters: { label: [label] } }));
    for (const c of containers) this.#recordOwner(c.Id, c.Labels);
    return containers.map((c) => ({
      id: c.Id,
      name: (c.Names[0] ?? '').replace(/^\//, ''),
      labels: c.Labels,
      ...toContainerState(c.State),
      createdAtSeconds: c.Created,
    }));
  }

  /** Creates a container with options adapted to the connected engine. */
  async #create(spec: ContainerSpec): Promise<Docker.Container> {
    this.#traits ??= await this.#call(async () => {
      const [version, info] = await Promise.all([this.#docker.version(), this.#docker.info()]);
      const security = (info.SecurityOptions ?? []) as readonly string[];
      return {
        podman: isPodman(version),
        remapsUsers: security.includes('name=userns'),
        apparmor: security.includes('name=apparmor'),
        runtime: findFasterRuntime(info, this.address),
      };
    });
    const options = buildCreateOptions(spec, this.#traits);
    return this.#call(() => this.#docker.createContainer(options));
  }

  async create(spec: ContainerSpec): Promise<string> {
    const container = await this.#create(spec);
    this.#recordOwner(container.id, spec.labels);
    return container.id;
  }

  async start(id: string): Promise<void> {
    await this.#call(() => this.#docker.getContainer(id).start(), id);
  }

  async kill(id: string): Promise<void> {
    await this.#call(() => this.#docker.getContainer(id).kill(), id).catch((error: unknown) => {
      if (!hasHttpStatus(error, 409)) throw error;
    });
  }

  async waitForExit(id: string, signal: AbortSignal): Promise<void> {
    await this.#call(() => this.#docker.getContainer(id).wait({ abortSignal: signal }), id).catch((error: unknown) => {
      signal.throwIfAborted();
      if (!hasHttpStatus(error, 404)) throw error;
    });
  }

  async watchEvents(label: string, onEvent: (event: ContainerEvent) => void, signal: AbortSignal): Promise<void> {
    const event = ['start', 'die', 'destroy', 'pause', 'unpause', 'exec_start', 'exec_die'];
    const filters = { type: ['container' as const], label: [label], event };
    const events = await this.#call(() => this.#docker.getEvents({ filters, abortSignal: signal }));
    forEachLine(events as Readable, (line) => {
      const event = parseJsonWithSchema(EVENT_SCHEMA, line);
      if (!event) return;
      const { Action: action, Actor: actor } = event;
      onEvent({ id: actor.ID, kind: classifyAction(action) });
    });
    await finished(events);
  }

  async remove(id: string): Promise<void> {
    await this.#call(() => this.#docker.getContainer(id).remove({ force: true, v: true }), id).catch(
      async (error: unknown) => {
        if (hasHttpStatus(error, 404)) return;
        if (!hasHttpStatus(error, 409)) throw error; // another process is already removing it
        await this.#docker
          .getContainer(id)
          .wait({ condition: 'removed' })
          .catch(() => undefined);
      },
    );
  }

  async pause(id: string): Promise<void> {
    await this.#call(() => this.#docker.getContainer(id).pause(), id);
  }

  async unpause(id: string): Promise<void> {
    await this.#call(() => this.#docker.getContainer(id).unpause(), id);
  }

  async limitCpu(id: string, share: number): Promise<void> {
    const quotaUs = Math.max(1000, Math.round((share === 0 ? UNLIMITED_CPUS : share) * CPU_PERIOD_US));
    await this.#updateResources(id, { CpuPeriod: CPU_PERIOD_US, CpuQuota: quotaUs });
  }

  async setCpuWeight(id: string, factor: number): Promise<void> {
    await this.#updateResources(id, { CpuShares: factor * DEFAULT_CPU_SHARES });
  }

  async #updateResources(id: string, changes: Docker.HostConfig): Promise<void> {
    const container = this.#docker.getContainer(id);
    await this.#call(async () => {
      // crun treats omitted limits as zero and would set the memory limit to 0 bytes (cgroup v1).
      const { Memory, MemorySwap, PidsLimit, CpuPeriod, CpuQuota, CpuShares } = (await container.inspect()).HostConfig;
      await container.update({ Memory, MemorySwap, PidsLimit, CpuPeriod, CpuQuota, CpuShares, ...changes });
    }, id);
  }

  async isRunning(id: string): Promise<boolean> {
    return (await this.#call(() => this.#docker.getContainer(id).inspect(), id)).State.Running;
  }

  async getMemoryBytes(id: string): Promise<number> {
    const stats = await this.#call(() => this.#docker.getContainer(id).stats({ stream: false, 'one-shot': true }), id);
    const { usage = 0, stats: breakdown } = stats.memory_stats as { usage?: number; stats?: Record<string, number> };
    return usage - (breakdown?.['total_inactive_file'] ?? breakdown?.['inactive_file'] ?? 0);
  }

  listCommands(id: string): Promise<readonly (readonly string[])[]> {
    return this.#execs.listCommands(id);
  }

  exec(id: string, command: readonly string[], options: ExecOptions = {}): Promise<ContainerExecResult> {
    return this.#execs.exec(id, command, options);
  }

  execStream(id: string, command: readonly string[], options: StreamOptions = {}): Promise<ExecStream> {
    return this.#execs.stream(id, command, options);
  }

  async logs(id: string, options: LogOptions): Promise<Readable> {
    const common = {
      stdout: true,
      stderr: true,
      timestamps: options.timestamps,
      ...(options.tail === undefined ? {} : { tail: options.tail }),
    };
    const out = new PassThrough();
    const container = this.#docker.getContainer(id);
    if (!options.follow) {
      const logData = await this.#call(() => container.logs({ ...common, follow: false }), id);
      for (const frame of splitLogFrames(logData)) out.write(frame);
      out.end();
      return out;
    }
    const stream = (await this.#call(() => container.logs({ ...common, follow: true }), id)) as unknown as Readable;
    this.#docker.modem.demuxStream(stream, out, out);
    stream.once('end', () => out.end());
    stream.once('close', () => out.end());
    options.signal?.addEventListener('abort', () => stream.destroy(), { once: true });
    return out;
  }

  async runOnce(
    image: string,
    command: readonly string[],
    needs: ContainerRequirements,
    labels: Readonly<Record<string, string>>,
  ): Promise<ContainerExecResult> {
    const spec = { name: '', image, hostname: 'probe', labels, needs, command };
    const container = await this.#create(spec);
    try {
      await this.#call(() => container.start());
      const { StatusCode: code } = (await this.#call(() => container.wait())) as { StatusCode: number };
      const text = splitLogFrames(
        await this.#call(() => container.logs({ stdout: true, stderr: true, follow: false })),
      ).join('');
      return { code, stdout: text, stderr: '' };
    } finally {
      await this.remove(container.id);
    }
  }

  async hasImage(tag: string): Promise<boolean> {
    return (await this.inspectImage(tag)) !== undefined;
  }

  async inspectImage(reference: string): Promise<ImageDetails | undefined> {
    return this.#call(() => this.#docker.getImage(reference).inspect()).then(
      ({ Id: id, Size: bytes, Config: config, Architecture: arch }) => ({
        id,
        bytes,
        arch,
        labels: config?.Labels ?? {},
        env: Object.fromEntries((config?.Env ?? []).map((line) => line.split(/=(.*)/s, 2) as [string, string])),
      }),
      (error: unknown) => {
        if (hasHttpStatus(error, 400, 404)) return undefined; // 400: invalid image reference
        throw error;
      },
    );
  }

  close(): void {
    this.#closing.abort();
    (this.#docker.modem as { agent?: { destroy?: () => void } }).agent?.destroy?.();
    this.#tunnel?.close();
  }
}

function isPodman(version: Docker.DockerVersion): boolean {
  return (version.Components ?? []).some((c) => /podman/i.test(c.Name));
}

function toContainerState(state: string): Pick<Container, 'state' | 'running'> {
  if (state === 'running' || state === 'paused') return { state: 'running', running: true };
  if (state === 'created' || state === 'initialized') return { state: 'created', running: false };
  return { state: state === 'removing' || state === 'dead' ? 'removing' : 'exited', running: false };
}

function classifyAction(action: string): 'exited' | 'command' | 'other' {
  if (action === 'die') return 'exited';
  return action.startsWith('exec_') ? 'command' : 'other';
}
