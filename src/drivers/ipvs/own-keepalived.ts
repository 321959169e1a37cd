import { type Image, LACKS, NODE } from '../../engine/images.ts';
import { type Built, builtIn, debianImage, isProgram, kindAt, ownBuild } from '../../engine/own-build.ts';
import type { Builds } from '../../model/lab.ts';
import { shell } from '../../shell.ts';

const PROGRAM = 'keepalived';

/** Returns an error message if a custom keepalived is configured but cannot be used. */
export function whyNoKeepalived(builds?: Builds): string | undefined {
  const own = ownBuild(PROGRAM, builds);
  if (own === undefined || own.version) return undefined;
  const kind = kindAt(own.value);
  const wrong =
    kind === undefined
      ? 'which does not exist'
      : kind === 'folder'
        ? filesOf(own.value)[PROGRAM] === undefined && 'in which there is no program keepalived'
        : !isProgram(own.value) && 'which is a script, or something else that is no program';
  return wrong
    ? `${own.by} ${own.value}, ${wrong}; name the program that your build made (bin/keepalived in keepalived's source tree), the folder with it and libraries that it needs, or a version that Debian carries (2.2.7)`
    : undefined;
}

/** Returns the executable, plus the libraries next to it if `path` is a folder. */
function filesOf(path: string): Built {
  return kindAt(path) === 'folder' ? builtIn(path, [PROGRAM]) : { [PROGRAM]: path };
}

/** Returns the image for a kernel LVS director, including the custom keepalived if one is configured. */
export function directorImage(builds?: Builds): Image {
  const own = ownBuild(PROGRAM, builds);
  if (own === undefined) return NODE;
  return own.version
    ? debianImage(NODE, PROGRAM, own.value)
    : { name: 'keepalived', on: NODE, brings: filesOf(own.value), holds: LACKS };
}

/** Prints the version of a custom keepalived, and nothing for the default one. */
export const ABOUT = shell('[ ! -e /opt/keepalived ] || keepalived --version 2>&1 | head -n 1');
