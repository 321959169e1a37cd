import { isAbsolute } from 'node:path';
import { BUNDLED_BUILD } from '../../../core/model/keywords.ts';
import type { CustomBuilds } from '../../../core/model/lab.ts';
import { shellCommand } from '../../../core/util/shell.ts';
import {
  type BuildArtifacts,
  createDebianImage,
  findBuildArtifacts,
  getPathKind,
  isElfFile,
  resolveCustomBuild,
} from '../../images/custom-build.ts';
import { type Image, LIBRARY_CHECK_FILES, NODE_IMAGE } from '../../images/images.ts';

const PROGRAM = 'keepalived';

/** Returns an error message if a custom keepalived is configured but cannot be used. */
export function checkCustomKeepalived(builds?: CustomBuilds): string | undefined {
  const build = resolveCustomBuild(PROGRAM, builds);
  return build && findBuildProblem(build.value, build.origin);
}

/** @param build As in `LabNode.builds`. */
export function findBuildProblem(build: string, origin = 'the lab file specifies'): string | undefined {
  const problem = isAbsolute(build) ? findPathProblem(build) : undefined;
  if (problem === undefined) return undefined;
  return `${origin} ${build}, ${problem}; specify the executable you built (bin/keepalived in the keepalived source tree), a folder that contains it and its libraries, or a version packaged by Debian (2.2.7)`;
}

function findPathProblem(path: string): string | undefined {
  const kind = getPathKind(path);
  if (kind === undefined) return 'which does not exist';
  if (kind === 'folder')
    return listBuildFiles(path)[PROGRAM] === undefined ? 'which contains no keepalived executable' : undefined;
  return isElfFile(path) ? undefined : 'which is not a binary executable (scripts are not supported)';
}

/** Returns the executable, plus the libraries next to it if `path` is a folder. */
function listBuildFiles(path: string): BuildArtifacts {
  return getPathKind(path) === 'folder' ? findBuildArtifacts(path, [PROGRAM]) : { [PROGRAM]: path };
}

/** Returns the image for a kernel LVS director, including the custom keepalived if one is configured. */
export function getIpvsDirectorImage(builds?: CustomBuilds): Image {
  return getBuildImage(resolveCustomBuild(PROGRAM, builds)?.value ?? BUNDLED_BUILD);
}

/** @param build As in `LabNode.builds`. */
export function getBuildImage(build: string): Image {
  if (build === BUNDLED_BUILD) return NODE_IMAGE;
  if (!isAbsolute(build)) return createDebianImage(NODE_IMAGE, PROGRAM, build);
  return {
    name: 'keepalived',
    parent: NODE_IMAGE,
    customFiles: listBuildFiles(build),
    projectFiles: LIBRARY_CHECK_FILES,
  };
}

/** Prints the version of a custom keepalived, and nothing for the default one. */
export const KEEPALIVED_VERSION_COMMAND = shellCommand(
  '[ ! -e /opt/keepalived ] || keepalived --version 2>&1 | head -n 1',
);
