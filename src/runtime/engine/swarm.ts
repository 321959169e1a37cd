import { PassThrough, type Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import type Docker from 'dockerode';
import { environmentError } from '../../core/errors/failure.ts';
import { type DockerApi, parseEnvironment } from './docker-api.ts';
import { ignoreHttpStatus } from './engine-error.ts';
import { forEachLine } from './line-reader.ts';

/** A machine of a swarm. */
export interface SwarmNode {
  readonly id: string;
  readonly name: string;
  /** Whether the node is reachable and accepts tasks. */
  readonly ready: boolean;
  readonly down: boolean;
  readonly cpus: number;
  readonly memoryMb: number;
}

/** A Swarm secret, readable only by the tasks it is assigned to. */
export interface SwarmSecret {
  readonly id: string;
  readonly name: string;
}

/** A Swarm job: a service whose tasks run to completion. */
export interface JobSpec {
  readonly name: string;
  readonly image: string;
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly labels: Readonly<Record<string, string>>;
  /** If omitted, one task runs on each node. */
  readonly tasks?: { readonly total: number; readonly maxConcurrent: number };
  /** Resources reserved for each task. */
  readonly reservations?: { readonly cpus: number; readonly memoryMb: number };
  /** Name of a node-local volume for packet captures. */
  readonly volume?: string | undefined;
  readonly secret?: SwarmSecret | undefined;
  readonly excludedNodeIds: readonly string[];
}

/** A task as the scheduler sees it. */
export interface SwarmTask {
  readonly id: string;
  readonly service: string;
  /** Zero-based. Always 0 in a global job. */
  readonly slot: number;
  readonly node: string | undefined;
  readonly state: string;
  /** Whether the task is in a terminal state. */
  readonly isFinished: boolean;
  /** The engine's explanation of the state. May be empty. */
  readonly reason: string;
}

/** An existing Swarm job. */
export interface SwarmJob {
  readonly id: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly env: Readonly<Record<string, string>>;
  readonly secret: SwarmSecret | undefined;
}

const TERMINAL_STATES = ['complete', 'failed', 'rejected', 'shutdown', 'orphaned', 'remove'];
/** Gives a stopping task time to tear down its lab. */
const STOP_GRACE_PERIOD_NS = 90e9;
const SOCKET = '/var/run/docker.sock';
/** Where a task finds the volume for captures. */
export const CAPTURES_MOUNT_PATH = '/captures';
/** Where a task finds its secret. */
export const SECRET_MOUNT_PATH = '/run/secrets/lvslab';

interface ApiTask {
  readonly ID: string;
  readonly ServiceID: string;
  readonly Slot?: number;
  readonly NodeID?: string;
  readonly Status: { readonly State: string; readonly Err?: string; readonly Message?: string };
}

interface ApiNode {
  readonly ID: string;
  readonly Description: { readonly Hostname: string; readonly Resources: { NanoCPUs?: number; MemoryBytes?: number } };
  readonly Spec: { readonly Availability: string };
  readonly Status: { readonly State: string };
}

interface ApiService {
  readonly ID: string;
  readonly CreatedAt: string;
  readonly Spec: {
    readonly Labels: Readonly<Record<string, string>>;
    readonly TaskTemplate: {
      readonly ContainerSpec: {
        readonly Env?: readonly string[];
        readonly Secrets?: readonly { readonly SecretID: string; readonly SecretName: string }[];
      };
    };
  };
}

/** Client for the Swarm API. The engine must be a swarm manager. */
export class Swarm {
  readonly #api: DockerApi;

  constructor(api: DockerApi) {
    this.#api = api;
  }

  /** @throws Failure if the engine is not a manager of an active swarm. */
  async assertManager(): Promise<void> {
    const { Swarm: swarm } = await this.#api.call((docker) => docker.info());
    if (swarm?.LocalNodeState !== 'active')
      throw environmentError(
        'no-swarm',
        'the engine is not part of a swarm',
        'run `docker swarm init` to create one; it prints the join command for other machines',
      );
    if (!swarm.ControlAvailable)
      throw environmentError(
        'no-swarm-manager',
        'the engine is a swarm worker, and only managers can schedule tasks',
        'point DOCKER_HOST at a manager, or promote this node with `docker node promote`',
      );
  }

  async listNodes(): Promise<readonly SwarmNode[]> {
    const items = (await this.#api.call((docker) => docker.listNodes())) as readonly ApiNode[];
    return items.map(({ ID, Description, Spec, Status }) => ({
      id: ID,
      name: Description.Hostname,
      ready: Status.State === 'ready' && Spec.Availability === 'active',
      down: Status.State === 'down',
      cpus: (Description.Resources.NanoCPUs ?? 0) / 1e9,
      memoryMb: (Description.Resources.MemoryBytes ?? 0) / 2 ** 20,
    }));
  }

  /** Creates a service; returns its ID. */
  async create(spec: JobSpec): Promise<string> {
    const mounts = [
      { Type: 'bind', Source: SOCKET, Target: SOCKET },
      ...(spec.volume === undefined ? [] : [{ Type: 'volume', Source: spec.volume, Target: CAPTURES_MOUNT_PATH }]),
    ];
    const { reservations, tasks, secret } = spec;
    const file = { Name: SECRET_MOUNT_PATH, UID: '0', GID: '0', Mode: 0o444 };
    const resources = reservations && {
      Reservations: { NanoCPUs: Math.round(reservations.cpus * 1e9), MemoryBytes: reservations.memoryMb * 2 ** 20 },
    };
    const service = {
      Name: spec.name,
      Labels: { ...spec.labels },
      TaskTemplate: {
        ContainerSpec: {
          Image: spec.image,
          Args: [...spec.command],
          Env: Object.entries(spec.env).map(([name, value]) => `${name}=${value}`),
          Labels: { ...spec.labels },
          Mounts: mounts,
          ...(secret && { Secrets: [{ SecretID: secret.id, SecretName: secret.name, File: file }] }),
          StopGracePeriod: STOP_GRACE_PERIOD_NS,
        },
        ...(resources && { Resources: resources }),
        RestartPolicy: { Condition: 'none' },
        Placement: { Constraints: spec.excludedNodeIds.map((id) => `node.id!=${id}`) },
        LogDriver: { Name: 'json-file' },
      },
      Mode: tasks
        ? { ReplicatedJob: { MaxConcurrent: tasks.maxConcurrent, TotalCompletions: tasks.total } }
        : { GlobalJob: {} },
    };
    // The dockerode typings predate Swarm jobs.
    const create = service as unknown as Docker.CreateServiceOptions;
    const response: { id?: string; ID?: string } = await this.#api.call((docker) => docker.createService(create));
    return response.id ?? response.ID ?? '';
  }

  /**
   * Creates a secret. An environment variable would remain readable in the stopped containers that Swarm leaves behind.
   */
  async createSecret(name: string, text: string, labels: Readonly<Record<string, string>>): Promise<SwarmSecret> {
    const secret = { Name: name, Labels: labels, Data: Buffer.from(text).toString('base64') };
    const { id } = (await this.#api.call((docker) => docker.createSecret(secret))) as { readonly id: string };
    return { id, name };
  }

  /** Removes an unused secret. Does nothing if it no longer exists. */
  async removeSecret({ id }: SwarmSecret): Promise<void> {
    await this.#api.call((docker) => docker.getSecret(id).remove()).catch(ignoreHttpStatus(404));
  }

  /** Returns the services with a label, the oldest first. */
  async listJobs(label: string): Promise<readonly SwarmJob[]> {
    const items: readonly unknown[] = await this.#api.call((d) => d.listServices({ filters: { label: [label] } }));
    const sorted = (items as ApiService[]).toSorted((a, b) => Date.parse(a.CreatedAt) - Date.parse(b.CreatedAt));
    return sorted.map(({ ID, Spec }) => {
      const { Env, Secrets } = Spec.TaskTemplate.ContainerSpec;
      const secret = Secrets?.[0] && { id: Secrets[0].SecretID, name: Secrets[0].SecretName };
      return { id: ID, labels: Spec.Labels, secret, env: parseEnvironment(Env) };
    });
  }

  /** Returns the tasks of services, those of services that were removed included. */
  async listTasks(services: readonly string[]): Promise<readonly SwarmTask[]> {
    const items = (await this.#api.call((docker) => docker.listTasks())) as unknown as readonly ApiTask[];
    return items
      .filter((t) => services.includes(t.ServiceID))
      .map(({ ID, ServiceID, Slot, NodeID, Status }) => ({
        id: ID,
        service: ServiceID,
        slot: Slot ?? 0,
        node: NodeID || undefined,
        state: Status.State,
        isFinished: TERMINAL_STATES.includes(Status.State),
        reason: (Status.Err ?? '') || (TERMINAL_STATES.includes(Status.State) ? '' : (Status.Message ?? '')),
      }));
  }

  /** Streams the stdout of a service's tasks from the beginning, until the stream ends or is aborted. */
  async followLogs(service: string, onLine: (line: string) => void, signal: AbortSignal): Promise<void> {
    const options = { stdout: true, stderr: false, follow: true, timestamps: false };
    const stream = (await this.#api.call((docker) => docker.getService(service).logs(options))) as Readable;
    const stop = () => stream.destroy();
    signal.addEventListener('abort', stop, { once: true });
    const out = new PassThrough();
    forEachLine(out, (line) => line !== '' && onLine(line));
    this.#api.modem.demuxStream(stream, out, out);
    try {
      await finished(stream);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      signal.removeEventListener('abort', stop);
      out.end();
    }
  }

  /** Removes a service, which stops its tasks. Does nothing if it no longer exists. */
  async remove(service: string): Promise<void> {
    await this.#api.call((docker) => docker.getService(service).remove()).catch(ignoreHttpStatus(404));
  }
}
