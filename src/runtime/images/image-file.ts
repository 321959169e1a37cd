import { createReadStream, createWriteStream } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { extract } from 'tar-stream';
import { type Failure, usageError } from '../../core/errors/failure.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import { toFileAccessFailure } from '../../core/util/safe-files.ts';
import { BASE_TAG } from '../../nodes/images/images.ts';
import type { Engine } from '../engine/engine.ts';

/** Size limit for manifest and configuration files in an image archive. */
const MAX_METADATA_BYTES = 4 * 1024 * 1024;

/** Saves images to a file atomically. */
export async function saveImages(engine: Engine, tags: readonly string[], file: string): Promise<void> {
  const partialFile = `${file}.part`;
  try {
    await pipeline(await engine.store.save(tags), createWriteStream(partialFile, { flags: 'wx' }));
    await rename(partialFile, file);
  } catch (error) {
    await rm(partialFile, { force: true });
    throw toFileAccessFailure(error as NodeJS.ErrnoException) ?? error;
  }
}

/**
 * Loads an image archive into the engine and returns its tags. The archive is validated first, because loading can
 * assign any tag to any image.
 * @throws Failure if an image is not in `tags` or its digest label does not match its tag.
 */
export async function loadImages(engine: Engine, tags: readonly string[], file: string): Promise<readonly string[]> {
  const digestLabels = await readDigestLabels(file).catch((error: unknown) => {
    throw createArchiveFailure(file, (error as Error).message);
  });
  for (const [tag, digestLabel] of digestLabels) {
    if (!tags.includes(tag)) {
      const reason = `it contains ${tag}, which does not belong to this version of lvslab; expected ${tags.join(', ')}`;
      throw createArchiveFailure(file, reason);
    }
    if (tag !== BASE_TAG && digestLabel !== tag) {
      const reason = `image ${tag} does not match its tag: label ${LABEL.digest} is ${digestLabel ?? 'missing'}`;
      throw createArchiveFailure(file, reason);
    }
  }
  if (digestLabels.size === 0) throw createArchiveFailure(file, 'it contains no images');
  await engine.store.load(createReadStream(file));
  return [...digestLabels.keys()];
}

interface ManifestEntry {
  readonly Config: string;
  readonly RepoTags: readonly string[] | null;
}

/** Maps each tag in a `docker save` archive to the digest label of its image. */
async function readDigestLabels(file: string): Promise<ReadonlyMap<string, string | undefined>> {
  const jsonFiles = new Map<string, string>();
  const tar = extract();
  tar.on('entry', ({ name, size = 0, type }, content, next) => {
    const chunks: Buffer[] = [];
    const mayBeMetadata = type === 'file' && size <= MAX_METADATA_BYTES;
    content.on('data', (data) => {
      const chunk = data as Buffer;
      // Skip binary layers. JSON metadata starts with a brace or a bracket.
      if (mayBeMetadata && (chunks.length > 0 || chunk[0] === 0x7b || chunk[0] === 0x5b)) chunks.push(chunk);
    });
    content.on('error', () => undefined); // the pipeline reports it
    content.on('end', () => {
      if (chunks.length > 0) jsonFiles.set(name, Buffer.concat(chunks).toString());
      next();
    });
  });
  await pipeline(createReadStream(file), tar);
  const manifest = JSON.parse(jsonFiles.get('manifest.json') ?? 'null') as readonly ManifestEntry[] | null;
  if (manifest === null) throw new Error('it was not created by `lab images save`: manifest.json is missing');
  return new Map(
    manifest.flatMap(({ Config: name, RepoTags: repoTags }) => {
      const config = JSON.parse(jsonFiles.get(name) ?? 'null') as {
        config?: { Labels?: Record<string, string> | null };
      } | null;
      return (repoTags ?? []).map((tag) => [tag, config?.config?.Labels?.[LABEL.digest]] as const);
    }),
  );
}

function createArchiveFailure(file: string, reason: string): Failure {
  return usageError(
    'image-file',
    `cannot load ${file}: ${reason}`,
    'create the file with `lab images save FILE`, using the same version of lvslab',
  );
}
