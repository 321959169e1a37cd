import { type Image, LACKS, NODE } from '../../engine/images.ts';
import { type BuildArtifacts, builtIn, debianImage, isProgram, kindAt, ownBuild } from '../../engine/own-build.ts';
import type { CustomBuilds } from '../../model/lab.ts';
import { shell } from '../../shell.ts';

const PROGRAM = 'keepalived';

/** Returns an error message if a custom keepalived is configured but cannot be used. */
export function whyNoKeepalived(builds?: CustomBuilds): string | undefined {
  const own = ownBuild(PROGRAM, builds);
  if (own === undefined || own.version) return undefined;
  const problem = findPathProblem(own.value);
  if (problem === undefined) return undefined;
  return `${own.by} ${own.value}, ${problem}; specify the executable you built (bin/keepalived in the keepalived source tree), a folder that contains it and its libraries, or a version packaged by Debian (2.2.7)`;
}

function findPathProblem(path: string): string | undefined {
  const kind = kindAt(path);
  if (kind === undefined) return 'which does not exist';
  if (kind === 'folder')
    return filesOf(path)[PROGRAM] === undefined ? 'which contains no keepalived executable' : undefined;
  return isProgram(path) ? undefined : 'which is not a binary executable (scripts are not supported)';
}

/** Returns the executable, plus the libraries next to it if `path` is a folder. */
function filesOf(path: string): BuildArtifacts {
  return kindAt(path) === 'folder' ? builtIn(path, [PROGRAM]) : { [PROGRAM]: path };
}

/** Returns the image for a kernel LVS director, including the custom keepalived if one is configured. */
export function directorImage(builds?: CustomBuilds): Image {
  const own = ownBuild(PROGRAM, builds);
  if (own === undefined) return NODE;
  return own.version
    ? debianImage(NODE, PROGRAM, own.value)
    : { name: 'keepalived', on: NODE, brings: filesOf(own.value), holds: LACKS };
}

/** Prints the version of a custom keepalived, and nothing for the default one. */
export const ABOUT = shell('[ ! -e /opt/keepalived ] || keepalived --version 2>&1 | head -n 1');
