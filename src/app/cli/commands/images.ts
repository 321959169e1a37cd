import { commandError, environmentError } from '../../../core/errors/failure.ts';
import { formatColumns, pluralize } from '../../../core/text/format.ts';
import { BASE_TAG, getImageTag, type Image, isCustomImage } from '../../../nodes/images/images.ts';
import { listAvailableImages, listCurrentImages, listProjectImages } from '../../../programs/drivers/index.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import type { Engine } from '../../../runtime/engine/engine.ts';
import {
  ensureImages,
  getImageStates,
  type ImageState,
  pruneImages,
  pruneStages,
} from '../../../runtime/images/ensure-images.ts';
import { loadImages, saveImages } from '../../../runtime/images/image-file.ts';
import {
  formatMegabytes,
  getDigestFilePath,
  pullImage,
  pushImage,
  resolveRegistry,
} from '../../../runtime/images/registry.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';
import { withSession } from '../session.ts';

const registryFlag = () =>
  flag('--registry <registry>', 'Image registry, as HOST[:PORT][/FOLDER] (default: $LAB_REGISTRY)');

/** `lab images list`: lists the images and whether the engine has their current version. */
export const imagesListCommand = defineCommand({
  flags: { json: commonFlags.json() },
  examples: ['lab images list'],
  async run(_, options) {
    const customTags = new Set(listAllImages().filter(isCustomImage).map(getImageTag));
    const states = await withSession({ quiet: true }, async ({ engine }) => getImageStates(engine, listAllImages()));
    const rows = states.map((s) => ({ ...s, custom: customTags.has(s.tag) }));
    if (options.json) return printJson(rows);
    const cells = rows.map((s) => [
      s.name,
      s.tag,
      ...(s.present ? ['present', formatMegabytes(s.bytes)] : ['missing', '']),
      s.custom ? 'custom (never pushed or saved)' : '',
    ]);
    print(formatColumns([['IMAGE', 'TAG', 'STATE', 'SIZE', 'PROGRAMS'], ...cells]));
  },
});

/** `lab images build`: pulls or builds missing images: the commonly used ones, or all with `--all`. */
export const imagesBuildCommand = defineCommand({
  flags: {
    all: flag(
      '--all',
      'Include rarely used images: MariaDB, firewall modules, a stock kernel, blank nodes and the DPVS dependencies',
    ),
    verbose: flag('--verbose', 'Show the full build output'),
    registry: registryFlag(),
  },
  notes: [
    'Without --all, the remaining images are built on first use, which needs a Debian mirror or a registry. Use --all before going offline.',
  ],
  examples: [
    'lab images build',
    'lab images build --all --verbose',
    'lab images build --registry registry.example.org/lab',
  ],
  run: (_, options) =>
    runTimed(async (engine, log) => {
      await ensureImages(engine, options.all ? listAllImages() : listAvailableImages(), log, {
        registry: options.registry,
        ...(options.verbose ? { logDetail: log } : {}),
      });
      for (const line of describeDeferredImages(await getImageStates(engine, listAllImages()))) log(line);
      return 'images are ready';
    }),
});

/** `lab images push`: pushes the local images, except those with custom programs. */
export const imagesPushCommand = defineCommand({
  flags: { registry: registryFlag() },
  notes: ['Images with custom programs or kernels are not pushed. Missing images are reported and skipped.'],
  examples: ['lab images push --registry 127.0.0.1:5000'],
  async run(_, options) {
    const registry = requireRegistry('push', options.registry);
    return runTimed(async (engine, log) => {
      const tags = await findExportableTags(engine, log);
      for (const tag of tags) await pushImage(engine, tag, registry, log);
      return `${pluralize(tags.length, 'image')} pushed to ${registry}, recorded in ${getDigestFilePath()}`;
    });
  },
});

/** `lab images pull`: pulls all missing shareable images. Exits with 3 if a pull fails. */
export const imagesPullCommand = defineCommand({
  flags: { registry: registryFlag() },
  notes: [
    'Pulled images are verified against the digests recorded at push time in images/pushed.json (override with $LAB_PUSHED).',
    'An image is rejected if its digest differs or was never recorded.',
  ],
  examples: ['lab images pull --registry 127.0.0.1:5000'],
  async run(_, options) {
    const registry = requireRegistry('pull', options.registry);
    return runTimed(async (engine, log) => {
      const reasons: string[] = [];
      let pulled = 0;
      for (const tag of listShareableTags()) {
        if (await engine.hasImage(tag)) continue;
        const reason = await pullImage(engine, tag, registry, log);
        if (reason === undefined) pulled++;
        else reasons.push(`${tag}: ${reason}`);
      }
      if (reasons.length > 0)
        throw environmentError(
          'images-not-pulled',
          `some images could not be pulled from ${registry}:\n${reasons.join('\n')}`,
          'run `lab images build` to build them locally',
        );
      return `${pluralize(pulled, 'image')} pulled, the rest were already present`;
    });
  },
});

/** `lab images save FILE`: saves the local images, except those with custom programs. */
export const imagesSaveCommand = defineCommand({
  arguments: { file: positional('<file>', 'Archive to create, in `docker save` format', 'file') },
  notes: ['Images with custom programs or kernels are not saved.'],
  examples: ['lab images save images.tar'],
  run: ({ file }) =>
    runTimed(async (engine, log) => {
      const tags = await findExportableTags(engine, log);
      await saveImages(engine, tags, file);
      return `${pluralize(tags.length, 'image')} saved to ${file}: ${tags.join(', ')}`;
    }),
});

/** `lab images load FILE`: loads an archive created by `lab images save`. */
export const imagesLoadCommand = defineCommand({
  arguments: { file: positional('<file>', 'Archive to load', 'file') },
  notes: [
    'Archives with unrelated images or from another version are rejected. Load only archives you trust: their contents run in the nodes.',
  ],
  examples: ['lab images load images.tar'],
  run: ({ file }) =>
    runTimed(async (engine) => {
      const tags = await loadImages(engine, listShareableTags(), file);
      return `${pluralize(tags.length, 'image')} loaded: ${tags.join(', ')}`;
    }),
});

/** `lab images prune`: removes unused images from other lvslab versions. */
export const imagesPruneCommand = defineCommand({
  notes: [
    'Removes only images created by `lab` (identified by name and label) and stages left over from killed builds.',
    'Do not run this during a build: the build would lose its intermediate stages.',
  ],
  examples: ['lab images prune'],
  run: () =>
    runTimed(async (engine, log) => {
      const tags = [BASE_TAG, ...listCurrentImages().map(getImageTag)];
      const { removed, retained } = await pruneImages(engine, tags);
      const stageBytes = await pruneStages(engine);
      for (const { tag, bytes } of removed) log(`${tag} removed, ${formatMegabytes(bytes)}`);
      for (const { tag, reason } of retained) log(`${tag} not removed: ${reason}`);
      if (stageBytes > 0) log(`intermediate build stages removed, ${formatMegabytes(stageBytes)}`);
      const bytes = removed.reduce((sum, image) => sum + image.bytes, stageBytes);
      return `${pluralize(removed.length, 'image')} removed, ${formatMegabytes(bytes)} including shared layers`;
    }),
});

/** Returns the project's images plus the configured custom ones. */
function listAllImages(): readonly Image[] {
  return [...listProjectImages(), ...listAvailableImages().filter(isCustomImage)];
}

/** Returns the tags that may be distributed: the base image and images without custom programs. */
function listShareableTags(): readonly string[] {
  return [BASE_TAG, ...listProjectImages().map(getImageTag)];
}

/** Runs `work`, then prints its summary with the elapsed time. */
function runTimed(work: (engine: Engine, log: (text: string) => void) => Promise<string>): Promise<void> {
  return withSession({}, async ({ engine, note }) => {
    const startMs = performance.now();
    const summary = await work(engine, note);
    note(`${summary} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`);
  });
}

/** @throws Failure if no registry is configured. */
function requireRegistry(command: string, option: string | undefined): string {
  const registry = resolveRegistry(option);
  if (registry === undefined)
    throw commandError(
      'no registry specified',
      `lab images ${command} --registry HOST[:PORT][/FOLDER], or set LAB_REGISTRY`,
    );
  return registry;
}

/** Returns a line listing the images still missing after `lab images build`, if any. */
export function describeDeferredImages(states: readonly ImageState[]): readonly string[] {
  const names = [...new Set(states.filter(({ present }) => !present).map(({ name }) => name))];
  if (names.length === 0) return [];
  return [`built on first use: ${names.join(', ')}; run \`lab images build --all\` to build them now for offline use`];
}

/** Returns the shareable tags that the engine has, and logs the skipped ones. */
async function findExportableTags(engine: Engine, log: (text: string) => void): Promise<readonly string[]> {
  const tags: string[] = [];
  for (const tag of listShareableTags())
    if (await engine.hasImage(tag)) tags.push(tag);
    else log(`skipping ${tag}: not found on the engine; build it with \`lab images build --all\``);
  for (const image of listAvailableImages().filter(isCustomImage))
    log(`skipping ${getImageTag(image)}: it contains custom programs`);
  if (tags.length === 0)
    throw environmentError('no-images', 'no lvslab images found in the engine', 'run `lab images build` to build them');
  return tags;
}
