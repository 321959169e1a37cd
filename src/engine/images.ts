import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { HOME } from '../home.ts';
import { LABEL } from '../model/docker-labels.ts';

/** The base of the images; pulled if a registry answers, else built from the Debian mirror. */
export const BASE_TAG = 'lvslab/base:trixie';

/** An image of the project: built from its folder in images/. */
export interface Image {
  readonly name: string;
  /** The image on which it is built; the base if absent. */
  readonly on?: Image;
  /**
   * A folder of the user on this machine whose files become part of it, in `brought/` of the build, or one file, which gets
   * the image's name there, or files by their names there: they are sent to the engine with the build, so that the engine
   * may be another machine.
   */
  readonly brings?: string | Readonly<Record<string, string>>;
  /** Values of the `ARG` lines of its Dockerfile, beside BASE. Another value makes another image. */
  readonly arguments?: Readonly<Record<string, string>>;
  /** Files and folders of the project itself that become part of it, in `held/` of the build. */
  readonly holds?: readonly string[];
  /** Programs of the user's are part of it that come from elsewhere than `brings`. */
  readonly own?: true;
  /** Labels whose text is a file of the image, by the file's path: what only its build finds out. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** What images with a build of the user's hold: it names the libraries that are missing. */
export const LACKS = ['images/check-libraries.sh'];

/** The image of every node that needs no other. */
export const NODE: Image = {
  name: 'node',
  labels: { [LABEL.uml]: '/lab/uml-package', [LABEL.software]: '/lab/versions' },
};

/**
 * The image of the project's own command, in which a task of a job on many machines runs. What was pushed is recorded in
 * images/, too, but is no part of it: its own digest would be.
 */
export const LAB: Image = {
  name: 'lab',
  holds: ['bin', 'dist', 'images', 'labs', 'package.json', 'lab.schema.json', 'LICENSE'],
};

/**
 * Returns an image with another one of the project's in it, below the user's files: they may be a stranger's, so no build runs a
 * program where they are.
 */
export function withBelow(image: Image, make: (on: Image) => Image): Image {
  return image.brings !== undefined && image.on ? { ...image, on: withBelow(image.on, make) } : make(image);
}

/** Returns whether programs of the user's own are part of an image: such an image is not for others. */
export function isOwn(image: Image): boolean {
  return image.brings !== undefined || image.own === true || (image.on !== undefined && isOwn(image.on));
}

/** Returns the files of an image's folder, and of those that the user brings, by their names in the build. */
export function filesIn(image: Image): readonly { readonly name: string; readonly path: string }[] {
  const own = filesOf(folderOf(image)).map((name) => ({ name, path: join(folderOf(image), name) }));
  return [...own, ...broughtBy(image), ...heldBy(image)];
}

/** Returns the project's own files that become part of an image, by their names in the build. */
function heldBy({ holds = [] }: Image): readonly { readonly name: string; readonly path: string }[] {
  return holds
    .flatMap((held) => {
      const there = statSync(join(HOME, held), { throwIfNoEntry: false });
      return there?.isDirectory() ? allFiles(held) : there ? [held] : [];
    })
    .filter((file) => !file.endsWith('.map') && file !== join('images', 'pushed.json'))
    .map((file) => ({ name: `held/${file}`, path: join(HOME, file) }));
}

/** Returns the files below a folder of the project, by their paths in it. */
function allFiles(folder: string): string[] {
  return readdirSync(join(HOME, folder), { withFileTypes: true })
    .flatMap((e) => (e.isDirectory() ? allFiles(join(folder, e.name)) : e.isFile() ? [join(folder, e.name)] : []))
    .sort();
}

function folderOf(image: Image): string {
  return join(HOME, 'images', image.name);
}

function filesOf(folder: string, below = ''): string[] {
  return readdirSync(join(folder, below), { withFileTypes: true })
    .flatMap((e) => (e.isDirectory() ? filesOf(folder, join(below, e.name)) : [join(below, e.name)]))
    .filter((f) => !f.endsWith('.md'))
    .sort();
}

/** Files of images' folders with their content, by folder; see contentOf. */
const contents = new Map<string, readonly (readonly [string, Buffer])[]>();

/**
 * Returns the files of an image's folder with their content. They are read once until the program waits for the system: a lab
 * asks for the image of each of its nodes in one go.
 */
function contentOf(image: Image): readonly (readonly [string, Buffer])[] {
  const folder = folderOf(image);
  const known = contents.get(folder);
  if (known) return known;
  if (contents.size === 0) setImmediate(() => contents.clear());
  const content = filesOf(folder).map((file) => [file, readFileSync(join(folder, file))] as const);
  contents.set(folder, content);
  return content;
}

/**
 * Returns the tag of an image for the current content of its folder: other content has another tag. Of the user's files,
 * which are large, size and time of modification count.
 */
export function imageTag(image: Image): string {
  const hash = createHash('sha256');
  const add = (name: string, content: string | Buffer) => hash.update(name).update('\0').update(content).update('\0');
  if (image.on) add('on', imageTag(image.on));
  for (const [file, content] of contentOf(image)) add(file, content);
  for (const { path, name } of broughtBy(image)) {
    const { size, mtimeMs, mode } = statSync(path);
    add(name, `${size} ${mtimeMs} ${mode}`);
  }
  for (const { path, name } of heldBy(image)) add(name, readFileSync(path));
  for (const [name, value] of Object.entries(image.arguments ?? {})) add(`argument ${name}`, value);
  return `lvslab/${image.name}:${hash.digest('hex').slice(0, 12)}`;
}

/** Returns the user's files that become part of an image, by their names in the build. */
function broughtBy({ name, brings }: Image): readonly { readonly name: string; readonly path: string }[] {
  if (brings === undefined) return [];
  if (typeof brings !== 'string')
    return Object.entries(brings).map(([file, path]) => ({ name: `brought/${file}`, path }));
  if (!statSync(brings).isDirectory()) return [{ name: `brought/${name}`, path: brings }];
  // A kernel's modules have links to its source: what is no file is left out.
  return filesOf(brings)
    .map((file) => ({ name: `brought/${file}`, path: join(brings, file) }))
    .filter(({ path }) => statSync(path, { throwIfNoEntry: false })?.isFile());
}

/** Returns an image after those on which it is built. */
function withLower(image: Image): readonly Image[] {
  return [...(image.on ? withLower(image.on) : []), image];
}

/** Returns images after those on which they are built, each once. */
export function inOrder(images: readonly Image[]): readonly Image[] {
  return [...new Map(images.flatMap(withLower).map((image) => [imageTag(image), image])).values()];
}
