import { setMaxListeners } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type Docker from 'dockerode';
import type { DockerOptions } from 'dockerode';
import { environmentError } from '../../core/errors/failure.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import { createConnectionFailure, type EngineEndpoint, resolveEngineEndpoint, SshTunnel } from './endpoint.ts';
import { type ContainerOwner, toEngineError } from './engine-error.ts';
import { loadDockerode } from './load-dockerode.ts';

/** Error codes of a failed connection: the system's (ECONNREFUSED) and those of Node's HTTP parser. */
const CONNECTION_ERROR_CODE = /^(E[A-Z]+|HPE_\w+)$/;

/** A connection to the Docker API, whose calls translate engine and connection errors into Failures. */
export class DockerApi {
  readonly #docker: Docker;
  readonly #tunnel: SshTunnel | undefined;
  /** The owner of each container that was listed or created. */
  readonly #owners = new Map<string, ContainerOwner>();
  readonly #closing = new AbortController();
  /** Aborts running commands on close. The engine does not always terminate the execs of a removed container. */
  readonly closing: AbortSignal = this.#closing.signal;
  readonly address: string;
  /** Decodes the streams of the API. */
  readonly modem: Docker['modem'];

  /** @throws Failure if the address of the engine is invalid. */
  constructor() {
    const endpoint = resolveEngineEndpoint(process.env);
    this.address = endpoint.address ?? 'unix:///var/run/docker.sock';
    const DockerClient = loadDockerode();
    try {
      this.#tunnel = this.address.startsWith('ssh://') ? new SshTunnel(this.address) : undefined;
      this.#docker = new DockerClient(buildClientOptions(endpoint, this.#tunnel));
    } catch (error) {
      throw environmentError(
        'invalid-docker-host',
        `invalid DOCKER_HOST: ${(error as Error).message}`,
        'set it to unix:///PATH, tcp://HOST:PORT or ssh://[USER@]HOST',
      );
    }
    this.modem = this.#docker.modem;
    setMaxListeners(0, this.closing); // each command listens to it
  }

  /** Runs an API call. Its errors name the owner of the container, if one is given. */
  async call<T>(work: (docker: Docker) => Promise<T>, container = ''): Promise<T> {
    await this.#tunnel?.open();
    try {
      return await work(this.#docker);
    } catch (error) {
      const { code, statusCode, message } = error as NodeJS.ErrnoException & { statusCode?: number };
      if (statusCode !== undefined) throw toEngineError(statusCode, message, this.#owners.get(container));
      throw code !== undefined && CONNECTION_ERROR_CODE.test(code)
        ? createConnectionFailure(this.address, code)
        : error;
    }
  }

  callContainer<T>(id: string, work: (container: Docker.Container) => Promise<T>): Promise<T> {
    return this.call((docker) => work(docker.getContainer(id)), id);
  }

  recordOwner(id: string, labels: Readonly<Record<string, string>>): void {
    const lab = labels[LABEL.lab];
    if (lab !== undefined) this.#owners.set(id, { lab, node: labels[LABEL.node] || undefined });
  }

  close(): void {
    this.#closing.abort();
    (this.modem as { agent?: { destroy?: () => void } }).agent?.destroy?.();
    this.#tunnel?.close();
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
  const { hostname: host, port } = new URL(address);
  if (tlsFolder === undefined) return { host, port: port || 2375, protocol: 'http' };
  const readPem = (name: string) => {
    const path = join(tlsFolder, `${name}.pem`);
    return existsSync(path) ? { [name]: readFileSync(path) } : {};
  };
  return { host, port: port || 2376, protocol: 'https', ...readPem('ca'), ...readPem('cert'), ...readPem('key') };
}

/** Converts the API's list of `NAME=VALUE` to an object. */
export function parseEnvironment(lines: readonly string[] | null | undefined): Record<string, string> {
  return Object.fromEntries((lines ?? []).map((line) => line.split(/=(.*)/s, 2)));
}
