import { readFileSync } from 'node:fs';
import { PassThrough, type Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import type Docker from 'dockerode';
import * as z from 'zod';
import { getErrorMessage } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { attempt } from '../../core/util/safe-read.ts';
import { DockerApi, parseEnvironment } from './docker-api.ts';
import type { Container, ContainerEvent, ContainerSpec, Engine, EngineInfo } from './engine.ts';
import { hasHttpStatus, ignoreHttpStatus } from './engine-error.ts';
import { ExecRunner } from './exec-runner.ts';
import { ImageStore } from './image-store.ts';
import { forEachLine, readContainerLog, splitLogFrames } from './streams.ts';

/** All of /proc/sys except /proc/sys/net, which belongs to the container's own network. */
const NON_NET_SYSCTL_PATHS = ['abi', 'debug', 'dev', 'fs', 'kernel', 'user', 'vm'].map((d) => `/proc/sys/${d}`);

/** The paths that Docker keeps read-only in every container, except /proc/sys/net. */
const READ_ONLY_PATHS = ['/proc/bus', '/proc/fs', '/proc/irq', '/proc/sysrq-trigger', ...NON_NET_SYSCTL_PATHS];

/**
 * podman ignores `ReadonlyPaths`, so unmask /proc/sys and mask everything except net instead. The masked folders are
 * empty, so nothing in the images may read from them.
 */
const PODMAN_PATHS = ['unmask=/proc/sys', `mask=${NON_NET_SYSCTL_PATHS.join(':')}`];

/**
 * Returns the security options that let a container write to its own /proc/sys/net. The default AppArmor profiles
 * (docker-default, containers-default) deny writes to all of /proc/sys except kernel.shm*, however it is mounted.
 * Everything else they deny is read-only, masked, or requires SYS_ADMIN, which no lab container has.
 */
function getSysctlSecurityOptions({ podman, apparmor }: EngineTraits): readonly string[] {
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
export function buildCreateOptions(spec: ContainerSpec, traits: EngineTraits) {
  const { podman, remapsUsers, runtime } = traits;
  const { needs, isGateway } = spec;
  const network = isGateway ? 'host' : spec.network && `container:${spec.network}`;
  // The fabric configures other containers' networks, so it stays in the host user namespace. There it does not own its
  // files or its shared folder, hence DAC_OVERRIDE.
  const useHostUserns = remapsUsers && (isGateway || spec.sharedVolume !== undefined);
  const memoryBytes = needs.memoryMb * 1024 * 1024;
  return {
    ...(spec.name === '' ? {} : { name: spec.name }),
    Image: spec.image,
    // lvslab sets up networking itself. Without NetworkDisabled, the engine needlessly re-executes itself twice per
    // container. It also omits /etc/hosts, which the programs of other images may need.
    ...(network === undefined ? { Hostname: spec.hostname, NetworkDisabled: spec.command !== undefined } : {}),
    ...(spec.command && { Cmd: [...spec.command] }),
    Labels: { ...spec.labels },
    ...(spec.sharedVolume === undefined ? {} : { Volumes: { [spec.sharedVolume]: {} } }),
    HostConfig: {
      ...(runtime === undefined ? {} : { Runtime: runtime }),
      NetworkMode: network ?? 'none',
      ...(spec.pidNamespace === undefined ? {} : { PidMode: `container:${spec.pidNamespace}` }),
      ...(spec.isTemporary && { AutoRemove: true }),
      CapDrop: ['ALL'],
      CapAdd: [...needs.capabilities, ...(useHostUserns ? ['DAC_OVERRIDE'] : [])],
      ...(useHostUserns ? { UsernsMode: 'host' } : {}),
      SecurityOpt: ['no-new-privileges', ...(needs.writableNetSysctls ? getSysctlSecurityOptions(traits) : [])],
      PidsLimit: MAX_PROCESSES,
      Memory: memoryBytes,
      MemorySwap: memoryBytes,
      ...(spec.volumesFrom === undefined ? {} : { VolumesFrom: [`${spec.volumesFrom}:${isGateway ? 'rw' : 'ro'}`] }),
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

/**
 * Returns a runtime that starts containers faster than the engine's default, if there is one (docs/explanation/decisions.md). On
 * cgroup v1, crun fails if any controller is on v2 ("cgroups in hybrid mode not supported"), which can only be checked
 * for a local engine.
 */
export function findFasterRuntime(
  info: RuntimesInfo,
  address: string,
  readControllers = () => attempt(() => readFileSync('/proc/cgroups', 'utf8')) ?? '',
): string | undefined {
  if (info.DefaultRuntime !== 'runc' || !info.Runtimes || !Object.hasOwn(info.Runtimes, 'crun')) return undefined;
  if (info.CgroupVersion === '2') return 'crun';
  return address.startsWith('unix://') && areAllControllersOnV1(readControllers()) ? 'crun' : undefined;
}

/** The period over which a CPU quota is enforced. */
const CPU_PERIOD_US = 100_000;
/** Effectively unlimited. crun rejects the usual value, -1. */
const UNLIMITED_CPUS = 1000;
/** The default of `docker run --cpu-shares`. */
const DEFAULT_CPU_SHARES = 1024;

/** The fields of a container event that lvslab uses. */
const EVENT_SCHEMA = z.object({ Action: z.string(), Actor: z.object({ ID: z.string() }) });

/**
 * Creates a client for the engine that the `docker` CLI would use (see `resolveEngineEndpoint`). Connects lazily.
 * @param interrupt Ends the builds and transfers of images. Other calls still work, so that a command can clean up.
 */
export function createDockerEngine(interrupt: AbortSignal = new AbortController().signal): Engine {
  const api = new DockerApi();
  const execs = new ExecRunner(api);
  let traits: EngineTraits | undefined;
  const engine: Engine = {
    address: api.address,
    clock: realClock,
    store: new ImageStore(api, interrupt),
    info: () => readInfo(api),

    async list(label) {
      const containers = await api.call((docker) => docker.listContainers({ all: true, filters: { label: [label] } }));
      for (const c of containers) api.recordOwner(c.Id, c.Labels);
      return containers.map((c) => ({
        id: c.Id,
        name: (c.Names[0] ?? '').replace(/^\//, ''),
        labels: c.Labels,
        ...toContainerState(c.State),
        createdAtSeconds: c.Created,
      }));
    },

    async create(spec) {
      traits ??= await readTraits(api);
      const options = buildCreateOptions(spec, traits);
      const { id } = await api.call((docker) => docker.createContainer(options));
      api.recordOwner(id, spec.labels);
      return id;
    },

    start: (id) => api.callContainer(id, (container) => container.start()),
    kill: (id) => api.callContainer(id, (container) => container.kill()).catch(ignoreHttpStatus(409)),
    pause: (id) => api.callContainer(id, (container) => container.pause()),
    unpause: (id) => api.callContainer(id, (container) => container.unpause()),
    isRunning: async (id) => (await api.callContainer(id, (container) => container.inspect())).State.Running,

    async waitForExit(id, signal) {
      const exit = api.callContainer(id, (container) => container.wait({ abortSignal: signal }));
      await exit.catch((error: unknown) => {
        signal.throwIfAborted();
        if (!hasHttpStatus(error, 404)) throw error;
      });
    },

    async remove(id) {
      const remove = () => api.callContainer(id, (container) => container.remove({ force: true, v: true }));
      await remove().catch(async (error: unknown) => {
        // Podman 4.3 gives up if the container exits by itself just before it is killed.
        if (getErrorMessage(error).includes('container state improper')) return remove();
        if (hasHttpStatus(error, 404)) return;
        if (!hasHttpStatus(error, 409)) throw error; // another process is already removing it
        await api.callContainer(id, (container) => container.wait({ condition: 'removed' })).catch(() => undefined);
      });
    },

    async watchEvents(label, onEvent, signal) {
      const event = ['start', 'die', 'destroy', 'pause', 'unpause', 'exec_start', 'exec_die'];
      const filters = { type: ['container' as const], label: [label], event };
      const events = await api.call((docker) => docker.getEvents({ filters, abortSignal: signal }));
      forEachLine(events as Readable, (line) => {
        const event = parseJsonWithSchema(EVENT_SCHEMA, line);
        if (event) onEvent({ id: event.Actor.ID, kind: classifyAction(event.Action) });
      });
      await finished(events);
    },

    limitCpu(id, share) {
      const quotaUs = Math.max(1000, Math.round((share === 0 ? UNLIMITED_CPUS : share) * CPU_PERIOD_US));
      return updateResources(api, id, { CpuPeriod: CPU_PERIOD_US, CpuQuota: quotaUs });
    },
    setCpuWeight: (id, factor) => updateResources(api, id, { CpuShares: factor * DEFAULT_CPU_SHARES }),

    async getMemoryBytes(id) {
      const stats = await api.callContainer(id, (container) => container.stats({ stream: false, 'one-shot': true }));
      const { usage = 0, stats: breakdown } = stats.memory_stats as { usage?: number; stats?: Record<string, number> };
      return usage - (breakdown?.['total_inactive_file'] ?? breakdown?.['inactive_file'] ?? 0);
    },

    listCommands: (id) => execs.listCommands(id),
    exec: (id, command, options = {}) => execs.exec(id, command, options),
    execStream: (id, command, options = {}) => execs.stream(id, command, options),

    async logs(id, { follow, timestamps, tail, signal }) {
      const common = { stdout: true, stderr: true, timestamps, ...(tail !== undefined && { tail }) };
      const out = new PassThrough();
      if (!follow) {
        const data = await api.callContainer(id, (container) => container.logs({ ...common, follow }));
        for (const frame of splitLogFrames(data)) out.write(frame);
        return out.end();
      }
      const stream = (await api.callContainer(id, (container) => container.logs({ ...common, follow }))) as Readable;
      api.modem.demuxStream(stream, out, out);
      stream.once('end', () => out.end());
      stream.once('close', () => out.end());
      signal?.addEventListener('abort', () => stream.destroy(), { once: true });
      return out;
    },

    async runOnce(image, command, needs, labels) {
      const id = await engine.create({ name: '', image, hostname: 'probe', labels, needs, command });
      try {
        await engine.start(id);
        const { StatusCode: code } = await api.callContainer(id, (container) => container.wait());
        return { code, stdout: await readContainerLog(engine, id), stderr: '' };
      } finally {
        await engine.remove(id);
      }
    },

    hasImage: async (tag) => (await engine.inspectImage(tag)) !== undefined,

    async inspectImage(reference) {
      // 400: invalid image reference
      const image = await api.call((docker) => docker.getImage(reference).inspect()).catch(ignoreHttpStatus(400, 404));
      if (!image) return undefined;
      const { Id: id, Size: bytes, Config: config, Architecture: arch } = image;
      return { id, bytes, arch, labels: config?.Labels ?? {}, env: parseEnvironment(config?.Env) };
    },

    close: () => api.close(),
  };
  return engine;
}

/** Returns the output of `docker version` and `docker info`, and whether the engine is podman. */
async function queryEngine(api: DockerApi) {
  const [version, info] = await api.call((docker) => Promise.all([docker.version(), docker.info()]));
  return { version, info, podman: (version.Components ?? []).some((c) => /podman/i.test(c.Name)) };
}

async function readInfo(api: DockerApi): Promise<EngineInfo> {
  const { version, info, podman } = await queryEngine(api);
  return {
    // podman generates a new ID for every response
    id: podman ? `podman ${info.Name}` : String(info.ID),
    name: podman ? 'podman' : 'Docker',
    version: version.Version,
    apiVersion: version.ApiVersion,
    kernel: version.KernelVersion ?? '',
    arch: version.Arch,
    os: String(info.OperatingSystem),
    address: api.address,
    cpus: Number(info.NCPU),
    memory: Number(info.MemTotal),
  };
}

async function readTraits(api: DockerApi): Promise<EngineTraits> {
  const { info, podman } = await queryEngine(api);
  const security = (info.SecurityOptions ?? []) as readonly string[];
  return {
    podman,
    remapsUsers: security.includes('name=userns'),
    apparmor: security.includes('name=apparmor'),
    runtime: findFasterRuntime(info, api.address),
  };
}

function updateResources(api: DockerApi, id: string, changes: Docker.HostConfig): Promise<void> {
  return api.callContainer(id, async (container) => {
    // crun treats omitted limits as zero and would set the memory limit to 0 bytes (cgroup v1).
    const { Memory, MemorySwap, PidsLimit, CpuPeriod, CpuQuota, CpuShares } = (await container.inspect()).HostConfig;
    await container.update({ Memory, MemorySwap, PidsLimit, CpuPeriod, CpuQuota, CpuShares, ...changes });
  });
}

function toContainerState(state: string): Pick<Container, 'state' | 'running'> {
  if (state === 'running' || state === 'paused') return { state: 'running', running: true };
  if (state === 'created' || state === 'initialized') return { state: 'created', running: false };
  return { state: state === 'removing' || state === 'dead' ? 'removing' : 'exited', running: false };
}

function classifyAction(action: string): ContainerEvent['kind'] {
  if (action === 'start') return 'started';
  if (action === 'die') return 'exited';
  return action.startsWith('exec_') ? 'command' : 'other';
}
