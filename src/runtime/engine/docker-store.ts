import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import type Docker from 'dockerode';
import { getRegistryCredentials } from '../images/registry.ts';
import { createDiskFullFailure, DISK_FULL_PATTERN, hasHttpStatus } from './engine-error.ts';
import type { ImageSpec, ImageStore, StoredImage, TransferProgressCallback } from './image-store.ts';

/** One event in the progress stream of a pull, push or build. */
interface Progress {
  readonly stream?: string;
  readonly error?: string;
  readonly id?: string;
  readonly status?: string;
  readonly progressDetail?: { readonly current?: number; readonly total?: number };
  readonly aux?: { readonly Digest?: string };
}

type ApiCaller = <T>(work: () => Promise<T>) => Promise<T>;

/** The images of a Docker engine. */
export class DockerStore implements ImageStore {
  readonly #docker: Docker;
  /** Runs an API call and translates engine errors into Failures. */
  readonly #call: ApiCaller;

  constructor(docker: Docker, call: ApiCaller) {
    this.#docker = docker;
    this.#call = call;
  }

  async list(
    query: { readonly reference: string } | { readonly danglingWithLabel: string },
  ): Promise<readonly StoredImage[]> {
    const filters =
      'reference' in query
        ? { reference: [query.reference] }
        : { dangling: ['true'], label: [query.danglingWithLabel] };
    const images = await this.#call(() => this.#docker.listImages({ filters }));
    return images.map((i) => ({
      id: i.Id,
      tags: (i.RepoTags ?? []).filter((tag) => tag !== '<none>:<none>'),
      bytes: i.Size,
      createdAtSeconds: i.Created,
      labels: i.Labels ?? {},
    }));
  }

  async listUsedIds(): Promise<ReadonlySet<string>> {
    const containers = await this.#call(() => this.#docker.listContainers({ all: true }));
    return new Set(containers.map((c) => c.ImageID));
  }

  async tag(reference: string, tag: string): Promise<void> {
    await this.#call(() => this.#docker.getImage(reference).tag(parseImageTag(tag)));
  }

  async remove(reference: string): Promise<boolean> {
    try {
      await this.#call(() => this.#docker.getImage(reference).remove());
      return true;
    } catch (error) {
      if (hasHttpStatus(error, 404)) return true;
      if (hasHttpStatus(error, 409)) return false;
      throw error;
    }
  }

  async getRemoteDigest(reference: string): Promise<string | undefined> {
    try {
      const { Descriptor } = await this.#call(() =>
        this.#docker.getImage(reference).distribution({ ...getRegistryCredentials(reference) }),
      );
      return Descriptor.digest;
    } catch (error) {
      if (hasHttpStatus(error, 404) || /manifest unknown|not found/i.test((error as Error).message)) return undefined;
      throw error;
    }
  }

  async pull(reference: string, onBytes?: TransferProgressCallback): Promise<void> {
    const stream = await this.#call(() => this.#docker.pull(reference, { ...getRegistryCredentials(reference) }));
    await this.#followProgress(stream, createProgressTracker('Downloading', onBytes));
  }

  async push(reference: string, onBytes?: TransferProgressCallback): Promise<string> {
    const { tag } = parseImageTag(reference);
    const stream = await this.#call(() =>
      this.#docker.getImage(reference).push({ tag, ...getRegistryCredentials(reference) }),
    );
    const trackProgress = createProgressTracker('Pushing', onBytes);
    let digest: string | undefined;
    await this.#followProgress(stream, (event) => {
      trackProgress(event);
      digest = event.aux?.Digest ?? digest;
    });
    if (digest === undefined) throw new Error(`the container engine did not report the digest of ${reference}`);
    return digest;
  }

  async save(tags: readonly string[]): Promise<Readable> {
    // getImages is missing from @types/dockerode.
    const docker = this.#docker as unknown as { getImages(options: { names: readonly string[] }): Promise<Readable> };
    return this.#call(() => docker.getImages({ names: tags }));
  }

  async load(tar: Readable): Promise<void> {
    await this.#followProgress(await this.#call(() => this.#docker.loadImage(tar as unknown as NodeJS.ReadableStream)));
  }

  async importImage(tar: Readable, tag: string): Promise<void> {
    const { repo, tag: version } = parseImageTag(tag);
    const stream = await this.#call(() =>
      this.#docker.importImage(tar as unknown as NodeJS.ReadableStream, { fromSrc: '-', repo, tag: version }),
    );
    await this.#followProgress(stream);
  }

  async build(
    context: Readable,
    { tag, labels, arguments: buildArgs }: ImageSpec,
    onLine: (line: string) => void,
  ): Promise<void> {
    const proxies = Object.fromEntries(
      ['http_proxy', 'https_proxy', 'no_proxy'].flatMap((name) =>
        process.env[name] ? [[name, process.env[name]]] : [],
      ),
    );
    const stream = await this.#call(() =>
      // Use host networking, because the package mirror may only be reachable from the host.
      this.#docker.buildImage(context, {
        ...(tag === undefined ? {} : { t: tag }),
        labels: { ...labels },
        networkmode: 'host',
        rm: true,
        forcerm: true,
        buildargs: { ...proxies, ...buildArgs },
      }),
    );
    await this.#followProgress(stream, ({ stream: text }) => {
      // The engine colours the stderr of build steps.
      const lines = stripVTControlCharacters(text ?? '').split('\n');
      for (const line of lines) if (line.trim() !== '') onLine(line);
    });
  }

  /** Consumes a progress stream and throws any error it reports. */
  async #followProgress(
    stream: NodeJS.ReadableStream,
    onEvent: (event: Progress) => void = () => undefined,
  ): Promise<void> {
    await new Promise<void>((resolve, rejectPromise) => {
      const reject = (error: Error) =>
        rejectPromise(DISK_FULL_PATTERN.test(error.message) ? createDiskFullFailure(error.message.trim()) : error);
      this.#docker.modem.followProgress(
        stream,
        (error: Error | null) => (error ? reject(error) : resolve()),
        (event: Progress) => {
          onEvent(event);
          if (event.error) reject(new Error(event.error));
        },
      );
    });
  }
}

/** Splits an image reference into repository and tag. A registry port is part of the repository. */
function parseImageTag(tag: string): { readonly repo: string; readonly tag: string } {
  const colon = tag.lastIndexOf(':');
  return colon > tag.lastIndexOf('/')
    ? { repo: tag.slice(0, colon), tag: tag.slice(colon + 1) }
    : { repo: tag, tag: 'latest' };
}

/** Returns a progress handler that sums the transferred bytes over all layers. */
function createProgressTracker(
  transferStatus: string,
  onBytes: TransferProgressCallback | undefined,
): (event: Progress) => void {
  const layers = new Map<string, { done: number; total: number }>();
  return ({ id, status, progressDetail }) => {
    if (status !== transferStatus || id === undefined || !progressDetail?.total) return;
    const { current = 0, total } = progressDetail;
    layers.set(id, { done: Math.min(current, total), total });
    const all = [...layers.values()];
    onBytes?.(
      all.reduce((sum, l) => sum + l.done, 0),
      all.reduce((sum, l) => sum + l.total, 0),
    );
  };
}
