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
  if (build === undefined || build.isVersion) return undefined;
  const problem = findPathProblem(build.value);
  if (problem === undefined) return undefined;
  return `${build.origin} ${build.value}, ${problem}; specify the executable you built (bin/keepalived in the keepalived source tree), a folder that contains it and its libraries, or a version packaged by Debian (2.2.7)`;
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
  const build = resolveCustomBuild(PROGRAM, builds);
  if (build === undefined) return NODE_IMAGE;
  return build.isVersion
    ? createDebianImage(NODE_IMAGE, PROGRAM, build.value)
    : {
        name: 'keepalived',
        parent: NODE_IMAGE,
        customFiles: listBuildFiles(build.value),
        projectFiles: LIBRARY_CHECK_FILES,
      };
}

/** Prints the version of a custom keepalived, and nothing for the default one. */
export const KEEPALIVED_VERSION_COMMAND = shellCommand(
  '[ ! -e /opt/keepalived ] || keepalived --version 2>&1 | head -n 1',
);
