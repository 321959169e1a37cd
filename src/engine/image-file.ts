import { createReadStream, createWriteStream } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { extract } from 'tar-stream';
import { Failure } from '../failure.ts';
import { LABEL } from '../model/docker-labels.ts';
import { noAccess } from '../own-file.ts';
import type { Engine } from './engine.ts';
import { BASE_TAG } from './images.ts';

/** Size limit for manifest and configuration files in an image archive. */
const MOST_BYTES = 4 * 1024 * 1024;

/** Saves images to a file atomically. */
export async function saveImages(engine: Engine, tags: readonly string[], file: string): Promise<void> {
  const part = `${file}.part`;
  try {
    await pipeline(await engine.store.save(tags), createWriteStream(part, { flags: 'wx' }));
    await rename(part, file);
  } catch (error) {
    await rm(part, { force: true });
    throw noAccess(error as NodeJS.ErrnoException) ?? error;
  }
}

/**
 * Loads an image archive into the engine and returns its tags. The archive is validated first, because loading can
 * assign any tag to any image.
 * @throws Failure if an image is not in `tags` or its digest label does not match its tag.
 */
export async function loadImages(engine: Engine, tags: readonly string[], file: string): Promise<readonly string[]> {
  const found = await labelsIn(file).catch((error: unknown) => {
    throw new Failure('image-file', { file, why: (error as Error).message });
  });
  const wrong = [...found].find(([tag, says]) => !tags.includes(tag) || (tag !== BASE_TAG && says !== tag));
  if (wrong) {
    const [tag, says] = wrong;
    const why = tags.includes(tag)
      ? `image ${tag} does not match its tag: label ${LABEL.digest} is ${says ?? 'missing'}`
      : `it contains ${tag}, which does not belong to this version of lvslab; expected ${tags.join(', ')}`;
    throw new Failure('image-file', { file, why });
  }
  if (found.size === 0) throw new Failure('image-file', { file, why: 'it contains no images' });
  await engine.store.load(createReadStream(file));
  return [...found.keys()];
}

interface ManifestEntry {
  readonly Config: string;
  readonly RepoTags: readonly string[] | null;
}

/** Maps each tag in a `docker save` archive to the digest label of its image. */
async function labelsIn(file: string): Promise<ReadonlyMap<string, string | undefined>> {
  const texts = new Map<string, string>();
  const tar = extract();
  tar.on('entry', ({ name, size = 0, type }, content, next) => {
    const chunks: Buffer[] = [];
    const wanted = type === 'file' && size <= MOST_BYTES;
    content.pipe(
      new Writable({
        write: (chunk: Buffer, _, done) => {
          // Skip binary layers. JSON metadata starts with a brace or a bracket.
          if (wanted && (chunks.length > 0 || chunk[0] === 0x7b || chunk[0] === 0x5b)) chunks.push(chunk);
          done();
        },
        final: (done) => {
          if (chunks.length > 0) texts.set(name, Buffer.concat(chunks).toString());
          done();
          next();
        },
      }),
    );
  });
  await pipeline(createReadStream(file), tar);
  const described = JSON.parse(texts.get('manifest.json') ?? 'null') as readonly ManifestEntry[] | null;
  if (described === null) throw new Error('it was not created by `lab images save`: manifest.json is missing');
  return new Map(
    described.flatMap(({ Config: name, RepoTags: named }) => {
      const config = JSON.parse(texts.get(name) ?? 'null') as {
        config?: { Labels?: Record<string, string> | null };
      } | null;
      return (named ?? []).map((tag) => [tag, config?.config?.Labels?.[LABEL.digest]] as const);
    }),
  );
}
