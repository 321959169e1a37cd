import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { environmentError, usageError } from '../../core/errors/failure.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import { PACKAGE_ROOT } from '../../core/util/folders.ts';
import { BASE_TAG } from '../../nodes/images/images.ts';
import type { Engine } from '../engine/engine.ts';
import type { TransferProgressCallback } from '../engine/image-store.ts';

/** Receives progress messages, one line at a time. */
export type LineLogger = (line: string) => void;

/** A registry in Docker's syntax: localhost or a host with a dot or a port, followed by an optional path. */
const REGISTRY_PATTERN =
  /^(localhost|[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+|[a-z0-9.-]+(?=:))(:\d{1,5})?(\/[a-z0-9]+([._-]+[a-z0-9]+)*)*$/;

/**
 * Returns the given registry, which defaults to LAB_REGISTRY, or undefined if none is set.
 * @throws Failure if the name is invalid.
 */
export function resolveRegistry(given = process.env['LAB_REGISTRY']): string | undefined {
  if (!given) return undefined;
  if (!REGISTRY_PATTERN.test(given))
    throw usageError(
      'invalid-registry',
      `invalid registry name "${given}"`,
      'LAB_REGISTRY and --registry take HOST[:PORT][/FOLDER] without http://, such as registry.example.org/team or 127.0.0.1:5000',
    );
  return given;
}

/** Returns the path of the file that records the digests of pushed images. Override with LAB_PUSHED. */
export function getDigestFilePath(): string {
  return process.env['LAB_PUSHED'] || join(PACKAGE_ROOT, 'images', 'pushed.json');
}

/** The digests of pushed images, keyed by remote tag. */
type PushedDigests = Readonly<Record<string, string>>;

/**
 * Reads the digests of pushed images.
 * @throws Failure if the file is unreadable or malformed.
 */
export function readPushedDigests(): PushedDigests {
  const file = getDigestFilePath();
  let reason = 'expected a map of tags to digests (sha256:...)';
  try {
    const digests = JSON.parse(readFileSync(file, 'utf8')) as PushedDigests;
    if (Object.values(digests).every((digest) => /^sha256:[0-9a-f]{64}$/.test(digest))) return digests;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return {};
    if (code !== undefined) reason = message; // the file is unreadable, not malformed
  }
  throw environmentError(
    'no-image-record',
    `cannot read the image digest file ${file}: ${reason}`,
    'it is written by `lab images push`; set LAB_PUSHED to use another file',
  );
}

/** Records the digest of a pushed image, replacing any earlier entry for the same repository and architecture. */
function savePushedDigest(pushed: string, digest: string): void {
  const toKey = (name: string) => `${getRepository(name)} ${name.split('-').at(-1)}`;
  const others = Object.entries(readPushedDigests()).filter(([other]) => toKey(other) !== toKey(pushed));
  const sorted = [...others, [pushed, digest] as const].sort(([a], [b]) => (a < b ? -1 : 1));
  writeFileSync(getDigestFilePath(), `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`);
}

const getRepository = (tag: string) => tag.split(':')[0] ?? tag;

/** Returns the tag used in registries: the local tag with the engine's architecture appended. */
async function getRemoteTag(engine: Engine, tag: string): Promise<string> {
  return `${tag}-${(await engine.info()).arch}`;
}

/** An image in a registry, for one architecture (in GOARCH form). */
export interface PushedImage {
  readonly arch: string;
  /** A reference by digest, so that the image cannot be substituted. */
  readonly image: string;
}

/** Returns the registry reference of an image for each architecture recorded in `pushed`. */
export function findPushedImages(tag: string, registry: string, pushed: PushedDigests): readonly PushedImage[] {
  const repository = `${registry}/${getRepository(tag)}`;
  const versions = Object.entries(pushed).filter(([name]) => name.startsWith(`${tag}-`));
  return versions.map(([name, digest]) => ({ arch: name.slice(tag.length + 1), image: `${repository}@${digest}` }));
}

/** Pushes an image under its architecture-specific tag and records its digest. */
export async function pushImage(engine: Engine, tag: string, registry: string, log: LineLogger): Promise<void> {
  const name = await getRemoteTag(engine, tag);
  const remoteReference = `${registry}/${name}`;
  await engine.store.tag(tag, remoteReference);
  try {
    const digest = await engine.store.push(remoteReference, createProgressLogger(`pushing ${tag}`, log));
    savePushedDigest(name, digest);
    log(`pushed ${remoteReference}, ${digest}`);
  } catch (error) {
    throw environmentError(
      'image-not-pushed',
      `failed to push ${remoteReference}: ${(error as Error).message.trim()}`,
      'a registry without TLS must be on 127.0.0.1 or configured as an insecure registry; use `docker login` to store credentials',
    );
  } finally {
    await engine.store.remove(remoteReference);
  }
}

/**
 * Pulls an image and verifies it against the recorded digest. Returns undefined on success, or the reason why it is
 * unavailable.
 * @throws Failure `image-verification-failed` if the digest or label does not match. The image is discarded.
 */
export async function pullImage(engine: Engine, tag: string, registry: string, log: LineLogger) {
  const name = await getRemoteTag(engine, tag);
  const expectedDigest = readPushedDigests()[name];
  if (expectedDigest === undefined)
    return `${getDigestFilePath()} has no digest for ${name}, so the image cannot be verified`;
  let remoteDigest: string | undefined;
  try {
    remoteDigest = await engine.store.getRemoteDigest(`${registry}/${name}`);
  } catch (error) {
    return `the registry did not respond: ${(error as Error).message.trim()}`;
  }
  if (remoteDigest === undefined) return 'image not found in the registry';
  const createRejection = (reason: string) =>
    environmentError(
      'image-verification-failed',
      `${registry}/${name} failed verification: ${reason}`,
      'the tag was overwritten or the digest file is out of date; run `lab images push` on a trusted machine to update both',
    );
  if (remoteDigest !== expectedDigest)
    throw createRejection(`its digest is ${remoteDigest}, but ${getDigestFilePath()} expects ${expectedDigest}`);
  const remoteReference = `${registry}/${getRepository(tag)}@${expectedDigest}`;
  log(`pulling ${registry}/${name}`);
  try {
    await engine.store.pull(remoteReference, createProgressLogger(`pulling ${tag}`, log));
  } catch (error) {
    return `the download failed: ${(error as Error).message.trim()}`;
  }
  try {
    const image = await engine.inspectImage(remoteReference);
    const { arch } = await engine.info();
    if (image?.arch !== arch) return `the image is for ${image?.arch}, but the engine runs on ${arch}`;
    const digestLabel = image.labels[LABEL.digest];
    if (tag !== BASE_TAG && digestLabel !== tag)
      throw createRejection(`its label ${LABEL.digest} is ${digestLabel ?? 'missing'}`);
    await engine.store.tag(remoteReference, tag);
    return undefined;
  } finally {
    await engine.store.remove(remoteReference); // also deletes the image if it was not tagged above
  }
}

const PROGRESS_STEP_BYTES = 25e6;

/** Returns a callback that logs transfer progress every 25 MB. */
function createProgressLogger(prefix: string, log: LineLogger): TransferProgressCallback {
  let lastStep = 0;
  return (done, total) => {
    if (Math.floor(done / PROGRESS_STEP_BYTES) <= lastStep) return;
    lastStep = Math.floor(done / PROGRESS_STEP_BYTES);
    log(`${prefix}: ${formatMegabytes(done)} of ${formatMegabytes(total)}`);
  };
}

/** Returns bytes as megabytes: `45 MB`. */
export function formatMegabytes(bytes: number): string {
  return `${Math.round(bytes / 1e6)} MB`;
}
