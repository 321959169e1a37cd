import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { ImageDetails, ImageInspector } from '../../../core/model/container.ts';
import { type Image, NODE_IMAGE } from '../../images/images.ts';

/** Location of the user's DPVS build when LAB_DPVS is not set. */
const DEFAULT_FOLDER = '/opt/dpvs/bin';
/** The executables that a build must contain. */
export const DPVS_PROGRAMS = ['dpvs', 'dpip', 'ipvsadm', 'keepalived'] as const;
/** Docker's default PATH, used when an image does not set one. */
const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const DPVS_BIN_FOLDERS = '/dpvs/bin:/opt/dpvs/bin';
/** Library folders searched after the image's LD_LIBRARY_PATH. */
const LIBRARY_FOLDERS = ['/usr/local/lib', '/usr/lib', '/lib'].flatMap((folder) => [
  `${folder}/x86_64-linux-gnu`,
  `${folder}/aarch64-linux-gnu`,
  `${folder}64`,
  folder,
]);

/** Base image with the libraries and scripts that any DPVS build needs. */
export const DPVS_RUNTIME_IMAGE: Image = { name: 'dpvs-runtime', parent: NODE_IMAGE };

/** The source of the user's DPVS build: a local folder or a container image. */
export type DpvsBuild =
  | { readonly kind: 'folder'; readonly folder: string }
  | { readonly kind: 'image'; readonly reference: string };

/**
 * Returns the build specified by LAB_DPVS (default: /opt/dpvs/bin). A value that looks like a path or exists on disk is
 * a folder. Anything else is an image reference.
 */
export function getConfiguredDpvsBuild(): DpvsBuild {
  const setting = process.env['LAB_DPVS'] || DEFAULT_FOLDER;
  return /^[./~]/.test(setting) || existsSync(setting)
    ? { kind: 'folder', folder: resolve(setting) }
    : { kind: 'image', reference: setting };
}

export function isDpvsBuildAbsent(): boolean {
  return !process.env['LAB_DPVS'] && !existsSync(DEFAULT_FOLDER);
}

/** Results of image lookups. The value is undefined if the engine does not have the image. */
const imageCache = new Map<string, ImageDetails | undefined>();

/** If the build is an image, looks it up and caches the result for `checkDpvsBuild` and `getDpvsImage`. */
export async function inspectDpvsBuild(engine: ImageInspector): Promise<void> {
  const build = getConfiguredDpvsBuild();
  if (build.kind === 'image') imageCache.set(build.reference, await engine.inspectImage(build.reference));
}

/**
 * Returns an error message if the build is missing or incomplete. An image that has not been looked up yet is assumed
 * to exist.
 */
export function checkDpvsBuild(build = getConfiguredDpvsBuild()): string | undefined {
  if (build.kind === 'folder') return checkBuildFolder(build.folder);
  const { reference } = build;
  return imageCache.has(reference) && imageCache.get(reference) === undefined
    ? `no DPVS build found: LAB_DPVS or --dpvs is set to ${reference}, which is neither a local folder nor an image on the engine; ` +
        `load the image (docker load, docker pull) or specify the bin folder of your build`
    : undefined;
}

function checkBuildFolder(folder: string): string | undefined {
  const subject = process.env['LAB_DPVS'] ? `LAB_DPVS or --dpvs is set to ${folder}, which is` : `${folder} is`;
  const isFolder = statSync(folder, { throwIfNoEntry: false })?.isDirectory() ?? false;
  if (!isFolder)
    return `no DPVS build found: ${subject} not a folder; set LAB_DPVS or --dpvs to the bin folder of your build or to an image that contains it`;
  const missing = DPVS_PROGRAMS.filter((program) => !isReadable(join(folder, program)));
  return missing.length > 0 ? `the DPVS build in ${folder} is missing ${missing.join(', ')}` : undefined;
}

function isReadable(file: string): boolean {
  try {
    accessSync(file, constants.R_OK);
    return statSync(file).isFile();
  } catch {
    return false;
  }
}

/** Returns the director image that contains the user's build. */
export function getDpvsImage(build = getConfiguredDpvsBuild()): Image {
  if (build.kind === 'folder') return { name: 'dpvs', parent: DPVS_RUNTIME_IMAGE, customFiles: build.folder };
  const { id = '', env = {} } = imageCache.get(build.reference) ?? {};
  return {
    name: 'dpvs-from-image',
    isCustom: true,
    parent: DPVS_RUNTIME_IMAGE,
    arguments: {
      GIVEN: build.reference,
      ID: id,
      PROGRAMS: [env['PATH'] || DEFAULT_PATH, DPVS_BIN_FOLDERS].join(':'),
      LIBRARIES: [...(env['LD_LIBRARY_PATH'] ? [env['LD_LIBRARY_PATH']] : []), ...LIBRARY_FOLDERS].join(':'),
    },
  };
}

/** Describes where the build comes from. */
export function describeDpvsBuild(build = getConfiguredDpvsBuild()): string {
  if (build.kind === 'folder') return `folder ${build.folder}`;
  const image = imageCache.get(build.reference);
  return `image ${build.reference}${image ? ` on the engine (${image.id.slice(0, 19)}, ${Math.round(image.bytes / 1e6)} MB)` : ''}`;
}
