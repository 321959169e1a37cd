import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { addAbortListener } from 'node:events';
import { createReadStream, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { pack } from 'tar-stream';
import { environmentError, Failure } from '../../core/errors/failure.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import { withTemporaryFolder } from '../../core/util/folders.ts';
import { BASE_TAG, getImageTag, type Image, isCustomImage, listBuildFiles } from '../../nodes/images/images.ts';
import { type Engine, UNPRIVILEGED } from '../engine/engine.ts';
import { createDiskFullFailure, DISK_FULL_PATTERN, EngineError } from '../engine/engine-error.ts';
import { forEachLine } from '../engine/streams.ts';
import type { LineLogger } from './registry.ts';

const BASE_REFERENCE = 'debian:trixie-slim';
/** Removes documentation and locales from the root file system in $1 and from later packages, like Debian's slim images. */
const REMOVE_DOCUMENTATION_SCRIPT = `cd "$1/usr/share" && rm -rf man/* info/* locale/* && find doc -type f ! -name copyright -delete &&
  { printf 'path-exclude=/usr/share/%s/*\\n' doc man info locale; echo 'path-include=/usr/share/doc/*/copyright'; } \
  > "$1/etc/dpkg/dpkg.cfg.d/slim"`;
/** Enough for a container that only prints a file. */
const MINIMAL_REQUIREMENTS = { ...UNPRIVILEGED, memoryMb: 64 };

/** Matches build output that comes from the engine rather than from a build step. */
const ENGINE_OUTPUT_LINE = /^(Removing intermediate container| ---> |Step \d)/;

const PROGRESS_INTERVAL_MS = 15_000;
const MAX_PROGRESS_CHARS = 60;

/** Builds an image and removes its intermediate stages. The parent image must already exist. */
export async function buildImage(engine: Engine, image: Image, log: LineLogger, logDetail: LineLogger): Promise<void> {
  const tag = getImageTag(image);
  const base = image.parent ? getImageTag(image.parent) : BASE_TAG;
  log(`building image ${tag}${image.description ? `: ${image.description}` : ''}`);
  const labels = {
    [LABEL.digest]: tag,
    [LABEL.parent]: base,
    ...(isCustomImage(image) ? { [LABEL.custom]: 'yes' } : {}),
  };
  const buildId = randomUUID();
  const buildArgs = {
    BASE: base,
    BUILD: buildId,
    ...(image.source && { SOURCE: getImageTag(image.source) }),
    ...image.arguments,
  };
  let lastLine = '';
  let diskFullMessage: string | undefined;
  const onLine = (line: string) => {
    if (!ENGINE_OUTPUT_LINE.test(line)) lastLine = line;
    if (DISK_FULL_PATTERN.test(line)) diskFullMessage ??= line.trim();
    logDetail(line);
  };
  const startMs = performance.now();
  const progress = setInterval(() => {
    const seconds = Math.round((performance.now() - startMs) / 1000);
    log(`  ${seconds} s: ${lastLine.trim().slice(0, MAX_PROGRESS_CHARS) || 'building'}`);
  }, PROGRESS_INTERVAL_MS);
  try {
    const prebuilds = splitIndependentStages(image).map((dockerfile) => {
      const spec = { labels: { [LABEL.build]: buildId }, arguments: buildArgs };
      return engine.store.build(createBuildContext(image, dockerfile), spec, onLine);
    });
    // If one fails, the build below repeats the step and reports the error.
    await Promise.allSettled(prebuilds);
    await engine.store.build(createBuildContext(image), { tag, labels, arguments: buildArgs }, onLine);
    if (image.labels)
      await applyLabels(engine, tag, { ...labels, ...(await readLabelFiles(engine, tag, image.labels)) });
  } catch (error) {
    engine.store.signal.throwIfAborted();
    if (diskFullMessage !== undefined) throw createDiskFullFailure(diskFullMessage);
    if (error instanceof Failure && ['disk-full', 'engine-access-denied'].includes(error.reason)) throw error;
    // The engine only reports which command failed. The cause is in that command's last line of output.
    const output = `${lastLine}\n${(error as Error).message.trim()}`.trim();
    throw environmentError(
      'image-not-built',
      `failed to build image ${tag}: ${output}`,
      image.customFiles !== undefined
        ? 'the image includes a custom build; fix it or specify another one'
        : 'the build needs a Debian mirror; run `lab images build --all --verbose` for the full log, or import images from another machine with `lab images load`',
    );
  } finally {
    clearInterval(progress);
    await removeStages(engine, `${LABEL.build}=${buildId}`);
  }
}

/**
 * Returns two Dockerfiles that can fill the layer cache in parallel, which the engine's classic builder does not do by
 * itself: the earlier stages, and the last stage up to where it needs them. Returns none if that would gain nothing.
 */
function splitIndependentStages(image: Image): readonly string[] {
  const path = listBuildFiles(image).find(({ name }) => name === 'Dockerfile')?.path;
  if (!path || isCustomImage(image)) return [];
  const [preamble = '', ...stages] = readFileSync(path, 'utf8').split(/^(?=FROM )/m);
  const [start = ''] = stages.pop()?.split(/^COPY --from/m) ?? [];
  return stages.length > 0 && /^RUN /m.test(start) ? [preamble + stages.join(''), preamble + start] : [];
}

/** Removes leftover build stages that have the label. Returns the number of bytes freed. */
export async function removeStages(engine: Engine, stageLabel: string): Promise<number> {
  let bytes = 0;
  for (const stage of await engine.store.list({ danglingWithLabel: stageLabel }))
    if (await engine.store.remove(stage.id)) bytes += stage.bytes;
  return bytes;
}

/** Reads label values from files inside an image. */
async function readLabelFiles(engine: Engine, tag: string, files: Readonly<Record<string, string>>) {
  const texts = Object.entries(files).map(async ([name, file]) => {
    const { stdout } = await engine.runOnce(tag, ['cat', file], MINIMAL_REQUIREMENTS, { [LABEL.kind]: 'build' });
    return [name, stdout.trim()] as const;
  });
  return Object.fromEntries(await Promise.all(texts));
}

/** Adds labels to an image, which requires another build. */
async function applyLabels(engine: Engine, tag: string, labels: Readonly<Record<string, string>>): Promise<void> {
  const tar = pack();
  tar.entry({ name: 'Dockerfile' }, `FROM ${tag}\n`);
  tar.finalize();
  await engine.store.build(tar as unknown as Readable, { tag, labels, arguments: {} }, () => undefined);
}

/** Creates the build context as a tar stream. Files are streamed because a custom build may not fit in memory. */
function createBuildContext(image: Image, dockerfile?: string): Readable {
  const tar = pack();
  const send = async () => {
    for (const { name, path } of listBuildFiles(image)) {
      const { size, mode } = statSync(path);
      if (name === 'Dockerfile' && dockerfile !== undefined) tar.entry({ name }, dockerfile);
      else await pipeline(createReadStream(path), tar.entry({ name, size, mode: mode & 0o777 }));
    }
    tar.finalize();
  };
  send().catch((error: Error) => tar.destroy(error));
  return tar as unknown as Readable;
}

/** Pulls the official Debian image as the base image, or falls back to building it from the Debian mirror. */
export async function buildBaseImage(engine: Engine, log: LineLogger, logDetail: LineLogger): Promise<void> {
  log(`pulling ${BASE_REFERENCE}`);
  try {
    await engine.store.pull(BASE_REFERENCE);
    await engine.store.tag(BASE_REFERENCE, BASE_TAG);
    return;
  } catch (error) {
    engine.store.signal.throwIfAborted();
    if (error instanceof Failure && !(error instanceof EngineError)) throw error;
    log('no registry is reachable; building the base image from the Debian mirror with mmdebstrap');
  }
  await withTemporaryFolder('base', async (folder) => {
    const tar = join(folder, 'base.tar');
    await runMmdebstrap(tar, (await engine.info()).arch, logDetail, engine.store.signal);
    await engine.store.importImage(createReadStream(tar), BASE_TAG);
  });
}

/**
 * Writes a minimal Debian root file system to a tar file. Go and Debian use the same names for the common
 * architectures. A foreign architecture runs under qemu-user-static.
 */
async function runMmdebstrap(tar: string, arch: string, logDetail: LineLogger, signal: AbortSignal): Promise<void> {
  // With `--dpkgopt=path-exclude`, mmdebstrap would pipe each package through a filter, which takes a third of its time.
  const args = ['--variant=minbase', `--architectures=${arch}`, `--customize-hook=${REMOVE_DOCUMENTATION_SCRIPT}`];
  const child = spawn('mmdebstrap', [...args, 'trixie', tar], { stdio: ['ignore', 'ignore', 'pipe'], detached: true });
  // mmdebstrap removes its mounts and files once its children have ended, so they get the signal too.
  const interrupt = addAbortListener(signal, () => child.pid && process.kill(-child.pid, 'SIGTERM'));
  let lastLine = '';
  forEachLine(child.stderr, (line) => {
    if (line.trim() === '') return;
    lastLine = line;
    logDetail(line);
  });
  const code = await new Promise<number | undefined>((resolve) => {
    child.once('error', () => resolve(undefined));
    child.once('close', (status) => resolve(status ?? 1));
  });
  interrupt[Symbol.dispose]();
  signal.throwIfAborted();
  if (code === undefined) {
    throw environmentError(
      'no-base-image',
      'cannot pull the base image, and cannot build it because mmdebstrap is not installed',
      'on Debian or Ubuntu, as root: apt-get install mmdebstrap debian-archive-keyring',
    );
  }
  if (code !== 0)
    throw environmentError(
      'base-image-not-built',
      `failed to build the base image: ${lastLine}`,
      'a Debian mirror must be reachable, and mmdebstrap must run as root',
    );
}
