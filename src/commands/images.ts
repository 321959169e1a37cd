import { table } from '../columns.ts';
import { counted } from '../counted.ts';
import { availableImages, currentImages, projectImages } from '../drivers/index.ts';
import type { Engine } from '../engine/engine.ts';
import { loadImages, saveImages } from '../engine/image-file.ts';
import { type ImageState, imageStates } from '../engine/image-state.ts';
import { BASE_TAG, type Image, imageTag, isOwn } from '../engine/images.ts';
import { pruneImages, pruneStages } from '../engine/outdated-images.ts';
import { ensureImages } from '../engine/ready-images.ts';
import { megabytes, pullImage, pushImage, recordFile, registryNamed } from '../engine/registry.ts';
import { EXIT, Failure } from '../failure.ts';
import { print, printJson } from '../output/print.ts';
import { withSession } from './session.ts';

/** Returns the project's images plus the configured custom ones. */
function allImages(): readonly Image[] {
  return [...projectImages(), ...availableImages().filter(isOwn)];
}

/** Returns the tags that may be distributed: the base image and images without custom programs. */
function sharedTags(): readonly string[] {
  return [BASE_TAG, ...projectImages().map(imageTag)];
}

/** Runs `work`, then prints its summary with the elapsed time. */
async function timed(work: (engine: Engine, note: (text: string) => void) => Promise<string>): Promise<number> {
  await withSession({}, async ({ engine, emit }) => {
    const note = (text: string) => emit({ type: 'note', text });
    const began = performance.now();
    const done = await work(engine, note);
    note(`${done} (${((performance.now() - began) / 1000).toFixed(1)} s)`);
  });
  return EXIT.ok;
}

/** @throws Failure if no registry is configured. */
function needsRegistry(verb: string, given: string | undefined): string {
  const registry = registryNamed(given);
  if (registry === undefined) throw new Failure('no-registry', { verb });
  return registry;
}

/** `lab images build`: pulls or builds missing images: the commonly used ones, or all with `--all`. */
export function build(options: { all?: boolean; verbose?: boolean; registry?: string }): Promise<number> {
  return timed(async (engine, note) => {
    await ensureImages(engine, options.all ? allImages() : availableImages(), note, {
      registry: options.registry,
      ...(options.verbose ? { detail: note } : {}),
    });
    for (const line of madeLater(await imageStates(engine, allImages()))) note(line);
    return 'images are ready';
  });
}

/** Returns a line listing the images still missing after `lab images build`, if any. */
export function madeLater(states: readonly ImageState[]): readonly string[] {
  const names = states.filter((image) => !image.present).map((image) => image.name);
  return names.length === 0
    ? []
    : [`built on first use: ${names.join(', ')}; run \`lab images build --all\` to build them now for offline use`];
}

/** `lab images list`: lists the images and whether the engine has their current version. */
export async function list(options: { json?: boolean }): Promise<number> {
  const own = new Set(allImages().filter(isOwn).map(imageTag));
  const states = await withSession({ quiet: true }, async ({ engine }) => imageStates(engine, allImages()));
  const rows = states.map((s) => ({ ...s, custom: own.has(s.tag) }));
  if (options.json) printJson(rows);
  else
    print(
      table([
        ['IMAGE', 'TAG', 'STATE', 'SIZE', 'PROGRAMS'],
        ...rows.map((s) => [
          s.name,
          s.tag,
          s.present ? 'present' : 'missing',
          s.present ? megabytes(s.bytes) : '',
          s.custom ? 'custom (never pushed or saved)' : '',
        ]),
      ]),
    );
  return EXIT.ok;
}

/** Returns the shareable tags that the engine has, and logs the skipped ones. */
async function present(engine: Engine, note: (text: string) => void): Promise<readonly string[]> {
  const tags: string[] = [];
  for (const tag of sharedTags())
    if (await engine.hasImage(tag)) tags.push(tag);
    else note(`skipping ${tag}: not found on the engine; build it with \`lab images build --all\``);
  for (const image of availableImages().filter(isOwn)) note(`skipping ${imageTag(image)}: it contains custom programs`);
  if (tags.length === 0) throw new Failure('no-images', {});
  return tags;
}

/** `lab images push`: pushes the local images, except those with custom programs. */
export function push(options: { registry?: string }): Promise<number> {
  const registry = needsRegistry('push', options.registry);
  return timed(async (engine, note) => {
    const tags = await present(engine, note);
    for (const tag of tags) await pushImage(engine, tag, registry, note);
    return `${counted(tags.length, 'image')} pushed to ${registry}, recorded in ${recordFile()}`;
  });
}

/** `lab images pull`: pulls all missing shareable images. Exits with 3 if a pull fails. */
export function pull(options: { registry?: string }): Promise<number> {
  const registry = needsRegistry('pull', options.registry);
  return timed(async (engine, note) => {
    const reasons: string[] = [];
    let pulled = 0;
    for (const tag of sharedTags()) {
      if (await engine.hasImage(tag)) continue;
      const why = await pullImage(engine, tag, registry, note);
      if (why === undefined) pulled++;
      else reasons.push(`${tag}: ${why}`);
    }
    if (reasons.length > 0) throw new Failure('images-not-pulled', { registry, reasons });
    return `${counted(pulled, 'image')} pulled, the rest were already present`;
  });
}

/** `lab images save FILE`: saves the local images, except those with custom programs. */
export function save(file: string): Promise<number> {
  return timed(async (engine, note) => {
    const tags = await present(engine, note);
    await saveImages(engine, tags, file);
    return `${counted(tags.length, 'image')} saved to ${file}: ${tags.join(', ')}`;
  });
}

/** `lab images load FILE`: loads an archive created by `lab images save`. */
export function load(file: string): Promise<number> {
  return timed(async (engine) => {
    const tags = await loadImages(engine, sharedTags(), file);
    return `${counted(tags.length, 'image')} loaded: ${tags.join(', ')}`;
  });
}

/** `lab images prune`: removes unused images from other lvslab versions. */
export function prune(): Promise<number> {
  return timed(async (engine, note) => {
    const tags = [BASE_TAG, ...currentImages().map(imageTag)];
    const { removed, kept } = await pruneImages(engine, tags);
    const stageBytes = await pruneStages(engine);
    for (const { tag, bytes } of removed) note(`${tag} removed, ${megabytes(bytes)}`);
    for (const { tag, why } of kept) note(`${tag} not removed: ${why}`);
    if (stageBytes > 0) note(`intermediate build stages removed, ${megabytes(stageBytes)}`);
    const bytes = removed.reduce((sum, image) => sum + image.bytes, stageBytes);
    return `${counted(removed.length, 'image')} removed, ${megabytes(bytes)} including shared layers`;
  });
}
