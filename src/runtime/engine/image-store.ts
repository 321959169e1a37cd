import type { Readable } from 'node:stream';

/** Options for building an image. */
export interface ImageSpec {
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

/** Manages the engine's images. */
export interface ImageStore {
  /** Lists images that match a reference (`lvslab/*`), or dangling images that have a label. */
  list(query: { readonly reference: string } | { readonly danglingWithLabel: string }): Promise<readonly StoredImage[]>;
  /** Returns IDs of the images from which containers were created, running or not. */
  listUsedIds(): Promise<ReadonlySet<string>>;
  /** Adds a tag to an image. */
  tag(reference: string, tag: string): Promise<void>;
  /**
   * Removes a tag, or an image by ID along with its untagged parents. Removing the last tag deletes the image. Returns
   * false if a container or another image depends on it. A missing image is not an error.
   */
  remove(reference: string): Promise<boolean>;
  /** Looks up the digest of an image in its registry. Returns undefined if it is not found. */
  getRemoteDigest(reference: string): Promise<string | undefined>;
  /** Pulls an image by its name, or by its digest (`name@sha256:...`), which the engine then verifies. */
  pull(reference: string, onBytes?: TransferProgressCallback): Promise<void>;
  /** Pushes an image and returns its registry digest. */
  push(reference: string, onBytes?: TransferProgressCallback): Promise<string>;
  /** Returns images as a tar (`docker save`). */
  save(tags: readonly string[]): Promise<Readable>;
  /** Loads images and their tags from a tar stream (`docker load`). */
  load(tar: Readable): Promise<void>;
  /** Creates an image from a root file system's tar. */
  importImage(tar: Readable, tag: string): Promise<void>;
  /** Builds an image from a tar of its folder; throws with the step that failed. */
  build(context: Readable, image: ImageSpec, onLine: (line: string) => void): Promise<void>;
}
