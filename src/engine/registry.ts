import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Failure } from '../failure.ts';
import { HOME } from '../home.ts';
import { LABEL } from '../model/docker-labels.ts';
import type { Engine } from './engine.ts';
import type { TransferProgressCallback } from './image-store.ts';
import { BASE_TAG } from './images.ts';

type LineLogger = (line: string) => void;

/** A registry in Docker's syntax: localhost or a host with a dot or a port, followed by an optional path. */
const REGISTRY =
  /^(localhost|[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+|[a-z0-9.-]+(?=:))(:\d{1,5})?(\/[a-z0-9]+([._-]+[a-z0-9]+)*)*$/;

/**
 * Returns the given registry, which defaults to LAB_REGISTRY, or undefined if none is set.
 * @throws Failure if the name is invalid.
 */
export function registryNamed(given = process.env['LAB_REGISTRY']): string | undefined {
  if (!given) return undefined;
  if (!REGISTRY.test(given)) throw new Failure('invalid-registry', { given });
  return given;
}

/** Returns the path of the file that records the digests of pushed images. Override with LAB_PUSHED. */
export function recordFile(): string {
  return process.env['LAB_PUSHED'] || join(HOME, 'images', 'pushed.json');
}

/**
 * Reads the digests of pushed images, keyed by remote tag.
 * @throws Failure if the file is unreadable or malformed.
 */
export function recorded(): Readonly<Record<string, string>> {
  const file = recordFile();
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return {};
    throw new Failure('no-image-record', { file, why: (error as Error).message });
  }
  try {
    const found = JSON.parse(text) as Readonly<Record<string, string>>;
    if (Object.values(found).every((digest) => /^sha256:[0-9a-f]{64}$/.test(digest))) return found;
  } catch {
    // Reported below.
  }
  throw new Failure('no-image-record', { file, why: 'expected a map of tags to digests (sha256:...)' });
}

/** Records the digest of a pushed image, replacing any earlier entry for the same repository and architecture. */
function record(pushed: string, digest: string): void {
  const kind = (name: string) => `${nameOf(name)} ${name.split('-').at(-1)}`;
  const others = Object.entries(recorded()).filter(([other]) => kind(other) !== kind(pushed));
  const sorted = [...others, [pushed, digest] as const].sort(([a], [b]) => (a < b ? -1 : 1));
  writeFileSync(recordFile(), `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`);
}

const nameOf = (tag: string) => tag.split(':')[0] ?? tag;

/** Returns the tag used in registries: the local tag with the engine's architecture appended. */
async function nameThere(engine: Engine, tag: string): Promise<string> {
  return `${tag}-${(await engine.info()).arch}`;
}

/** An image in a registry, for one architecture (in GOARCH form). */
export interface PushedImage {
  readonly arch: string;
  /** A reference by digest, so that the image cannot be substituted. */
  readonly image: string;
}

/** Returns the registry reference of an image for each architecture recorded in `pushed`. */
export function pushedFor(
  tag: string,
  registry: string,
  pushed: Readonly<Record<string, string>>,
): readonly PushedImage[] {
  return Object.entries(pushed).flatMap(([name, digest]) =>
    name.startsWith(`${tag}-`)
      ? [{ arch: name.slice(tag.length + 1), image: `${registry}/${nameOf(tag)}@${digest}` }]
      : [],
  );
}

/** Pushes an image under its architecture-specific tag and records its digest. */
export async function pushImage(engine: Engine, tag: string, registry: string, note: LineLogger): Promise<void> {
  const name = await nameThere(engine, tag);
  const there = `${registry}/${name}`;
  await engine.store.tag(tag, there);
  try {
    const digest = await engine.store.push(there, steps(`pushing ${tag}`, note));
    record(name, digest);
    note(`pushed ${there}, ${digest}`);
  } catch (error) {
    throw new Failure('image-not-pushed', { image: there, said: (error as Error).message.trim() });
  } finally {
    await engine.store.remove(there);
  }
}

/**
 * Pulls an image and verifies it against the recorded digest. Returns undefined on success, or the reason why it is
 * unavailable.
 * @throws Failure `image-refused` if the digest or label does not match. The image is discarded.
 */
export async function pullImage(
  engine: Engine,
  tag: string,
  registry: string,
  note: LineLogger,
): Promise<string | undefined> {
  const name = await nameThere(engine, tag);
  const wanted = recorded()[name];
  if (wanted === undefined) return `${recordFile()} has no digest for ${name}, so the image cannot be verified`;
  let held: string | undefined;
  try {
    held = await engine.store.held(`${registry}/${name}`);
  } catch (error) {
    return `the registry did not respond: ${(error as Error).message.trim()}`;
  }
  if (held === undefined) return 'image not found in the registry';
  const refuse = (why: string) => new Failure('image-refused', { image: `${registry}/${name}`, why });
  if (held !== wanted) throw refuse(`its digest is ${held}, but ${recordFile()} expects ${wanted}`);
  const there = `${registry}/${nameOf(tag)}@${wanted}`;
  note(`pulling ${registry}/${name}`);
  try {
    await engine.store.pull(there, steps(`pulling ${tag}`, note));
  } catch (error) {
    return `the download failed: ${(error as Error).message.trim()}`;
  }
  try {
    const [image, { arch }] = [await engine.image(there), await engine.info()];
    if (image?.arch !== arch) return `the image is for ${image?.arch}, but the engine runs on ${arch}`;
    const says = image.labels[LABEL.digest];
    if (tag !== BASE_TAG && says !== tag) throw refuse(`its label ${LABEL.digest} is ${says ?? 'missing'}`);
    await engine.store.tag(there, tag);
    return undefined;
  } finally {
    await engine.store.remove(there); // also deletes the image if it was not tagged above
  }
}

const STEP = 25e6;

/** Returns a callback that logs transfer progress every 25 MB. */
function steps(what: string, note: LineLogger): TransferProgressCallback {
  let last = 0;
  return (done, total) => {
    if (Math.floor(done / STEP) <= last) return;
    last = Math.floor(done / STEP);
    note(`${what}: ${megabytes(done)} of ${megabytes(total)}`);
  };
}

/** Returns bytes as megabytes: `45 MB`. */
export function megabytes(bytes: number): string {
  return `${Math.round(bytes / 1e6)} MB`;
}
