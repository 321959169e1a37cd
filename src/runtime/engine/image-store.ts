import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import type Docker from 'dockerode';
import { raceWithAbort } from '../../core/util/abort.ts';
import type { DockerApi } from './docker-api.ts';
import { getRegistryCredentials } from './endpoint.ts';
import { createDiskFullFailure, DISK_FULL_PATTERN, hasHttpStatus } from './engine-error.ts';

/** Options for building an image. */
interface ImageSpec {
  /** Omitted for a build that only fills the layer cache. */
  readonly tag?: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Values of the `ARG` lines of its Dockerfile. */
  readonly arguments: Readonly<Record<string, string>>;
}

/** An image in the engine's local store. */
export interface StoredImage {
  readonly id: string;
  readonly tags: readonly string[];
  readonly bytes: number;
  /** Unix time. */
  readonly createdAtSeconds: number;
  readonly labels: Readonly<Record<string, string>>;
}

/** Reports transfer progress in bytes. The total grows as the engine discovers more layers. */
export type TransferProgressCallback = (done: number, total: number) => void;

/** One event in the progress stream of a pull, push or build. */
interface Progress {
  readonly stream?: string;
  readonly error?: string;
  readonly id?: string;
  readonly status?: string;
  readonly progressDetail?: { readonly current?: number; readonly total?: number };
  readonly aux?: { readonly Digest?: string };
}

/** Manages the engine's images. */
export class ImageStore {
  /** Ends the builds and transfers that are under way, which then throw its reason. */
  readonly signal: AbortSignal;
  readonly #api: DockerApi;

  constructor(api: DockerApi, signal: AbortSignal) {
    this.#api = api;
    this.signal = signal;
  }

  /** Lists images that match a reference (`lvslab/*`), or dangling images that have a label. */
  async list(query: { reference: string } | { danglingWithLabel: string }): Promise<readonly StoredImage[]> {
    const filters =
      'reference' in query
        ? { reference: [query.reference] }
        : { dangling: ['true'], label: [query.danglingWithLabel] };
    const images = await this.#api.call((docker) => docker.listImages({ filters }));
    return images.map((i) => ({
      id: i.Id,
      tags: (i.RepoTags ?? []).filter((tag) => tag !== '<none>:<none>'),
      bytes: i.Size,
      createdAtSeconds: i.Created,
      labels: i.Labels ?? {},
    }));
  }

  /** Returns IDs of the images from which containers were created, running or not. */
  async listUsedIds(): Promise<ReadonlySet<string>> {
    const containers = await this.#api.call((docker) => docker.listContainers({ all: true }));
    return new Set(containers.map((c) => c.ImageID));
  }

  /** Adds a tag to an image. */
  async tag(reference: string, tag: string): Promise<void> {
    await this.#api.call((docker) => docker.getImage(reference).tag(parseImageTag(tag)));
  }

  /**
   * Removes a tag, or an image by ID along with its untagged parents. Removing the last tag deletes the image. Returns
   * false if a container or another image depends on it. A missing image is not an error.
   */
  async remove(reference: string): Promise<boolean> {
    try {
      await this.#api.call((docker) => docker.getImage(reference).remove());
      return true;
    } catch (error) {
      if (hasHttpStatus(error, 404, 409)) return error.status === 404;
      throw error;
    }
  }

  /** Looks up the digest of an image in its registry. Returns undefined if it is not found. */
  async getRemoteDigest(reference: string): Promise<string | undefined> {
    const credentials = getRegistryCredentials(reference);
    try {
      return (await this.#api.call((docker) => docker.getImage(reference).distribution(credentials))).Descriptor.digest;
    } catch (error) {
      if (hasHttpStatus(error, 404) || /manifest unknown|not found/i.test((error as Error).message)) return undefined;
      throw error;
    }
  }

  /** Pulls an image by its name, or by its digest (`name@sha256:...`), which the engine then verifies. */
  async pull(reference: string, onBytes?: TransferProgressCallback): Promise<void> {
    const options = { ...getRegistryCredentials(reference), abortSignal: this.signal };
    const pull = (docker: Docker) => docker.pull(reference, options);
    await this.#followProgress(pull, createProgressTracker('Downloading', onBytes));
  }

  /** Pushes an image and returns its registry digest. */
  async push(reference: string, onBytes?: TransferProgressCallback): Promise<string> {
    const { tag } = parseImageTag(reference);
    const options = { tag, ...getRegistryCredentials(reference), abortSignal: this.signal };
    const push = (docker: Docker) => docker.getImage(reference).push(options);
    const trackProgress = createProgressTracker('Pushing', onBytes);
    let digest: string | undefined;
    await this.#followProgress(push, (event) => {
      trackProgress(event);
      digest = event.aux?.Digest ?? digest;
    });
    if (digest === undefined) throw new Error(`the container engine did not report the digest of ${reference}`);
    return digest;
  }

  /** Returns images as a tar (`docker save`). */
  save(tags: readonly string[]): Promise<Readable> {
    // getImages is missing from @types/dockerode.
    type Client = { getImages(options: { names: readonly string[] }): Promise<Readable> };
    return this.#api.call((docker) => (docker as unknown as Client).getImages({ names: tags }));
  }

  /** Loads images and their tags from a tar stream (`docker load`). */
  async load(tar: Readable): Promise<void> {
    await this.#followProgress((docker) => docker.loadImage(tar, { abortSignal: this.signal }));
  }

  /** Creates an image from a root file system's tar. */
  async importImage(tar: Readable, tag: string): Promise<void> {
    const options = { fromSrc: '-', ...parseImageTag(tag), abortSignal: this.signal };
    await this.#followProgress((docker) => docker.importImage(tar, options));
  }

  /** Builds an image from a tar of its folder; throws with the step that failed. */
  async build(context: Readable, image: ImageSpec, onLine: (line: string) => void): Promise<void> {
    const proxies = ['http_proxy', 'https_proxy', 'no_proxy'].filter((name) => process.env[name]);
    const options = {
      ...(image.tag !== undefined && { t: image.tag }),
      labels: { ...image.labels },
      // The package mirror may only be reachable from the host.
      networkmode: 'host',
      rm: true,
      forcerm: true,
      // The engine cancels a build when its connection closes.
      abortSignal: this.signal,
      buildargs: { ...Object.fromEntries(proxies.map((name) => [name, process.env[name] ?? ''])), ...image.arguments },
    };
    const build = (docker: Docker) => docker.buildImage(context, options);
    await this.#followProgress(build, ({ stream: text }) => {
      // The engine colours the stderr of build steps.
      const lines = stripVTControlCharacters(text ?? '').split('\n');
      for (const line of lines) if (line.trim() !== '') onLine(line);
    });
  }

  /** Makes a request that responds with a progress stream, consumes that, and throws any error it reports. */
  async #followProgress(
    request: (docker: Docker) => Promise<NodeJS.ReadableStream>,
    onEvent?: (event: Progress) => void,
  ): Promise<void> {
    this.signal.throwIfAborted();
    const stream = await raceWithAbort(this.#api.call(request), this.signal);
    const finished = new Promise<void>((resolve, reject) => {
      const fail = (error: Error) =>
        reject(DISK_FULL_PATTERN.test(error.message) ? createDiskFullFailure(error.message.trim()) : error);
      const onFinished = (error: Error | null) => (error ? fail(error) : resolve());
      this.#api.modem.followProgress(stream, onFinished, (event: Progress) => {
        onEvent?.(event);
        if (event.error) fail(new Error(event.error));
      });
    });
    await raceWithAbort(finished, this.signal);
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
function createProgressTracker(transferStatus: string, onBytes: TransferProgressCallback | undefined) {
  const layers = new Map<string, { done: number; total: number }>();
  const sum = (key: 'done' | 'total') => [...layers.values()].reduce((bytes, layer) => bytes + layer[key], 0);
  return ({ id, status, progressDetail }: Progress): void => {
    if (status !== transferStatus || id === undefined || !progressDetail?.total) return;
    const { current = 0, total } = progressDetail;
    layers.set(id, { done: Math.min(current, total), total });
    onBytes?.(sum('done'), sum('total'));
  };
}
