import { type Image, LACKS, withBelow } from '../engine/images.ts';
import { builtIn, debianImage, kindAt, ownBuild } from '../engine/own-build.ts';
import type { CustomBuilds } from '../model/lab.ts';
import { script } from '../shell.ts';
import { DAEMONS } from './domain.ts';

/** The programs of FRR that nodes run. */
const PROGRAMS: readonly string[] = ['mgmtd', 'zebra', 'bfdd', ...DAEMONS, 'vtysh'];
/** Where a custom build is installed. The image links the standard FRR paths to it. */
const PLACE = '/opt/frr';
/** The first version of FRR with mgmtd, through which zebra gets its configuration. */
const MGMTD_SINCE = 9;

/** Returns an error message if a custom FRR build is specified but unusable. */
export function whyNoFrr(builds?: CustomBuilds): string | undefined {
  const own = ownBuild('frr', builds);
  if (own === undefined || own.version) return undefined;
  const named = `${own.by} ${own.value}, `;
  if (kindAt(own.value) !== 'folder')
    return `${named}which is not a folder; specify the folder where FRR was built or installed`;
  const lacks = ['mgmtd', 'zebra'].filter((name) => builtIn(own.value, PROGRAMS)[name] === undefined);
  return lacks.length === 0
    ? undefined
    : `${named}which does not contain ${lacks.join(' or ')}; specify the folder where FRR (9.0 or newer) was built or installed, or a version available in Debian (10.3)`;
}

/** Adds the custom FRR build or version to an image, if one is specified. */
export function withOwnFrr(on: Image, builds?: CustomBuilds): Image {
  const own = ownBuild('frr', builds);
  if (own === undefined) return on;
  return own.version
    ? withBelow(on, (below) => debianImage(below, 'frr', own.value))
    : { name: 'frr', on, brings: builtIn(own.value, PROGRAMS), holds: LACKS };
}

/** Returns whether a node's FRR has mgmtd. */
export function hasMgmtd(builds?: CustomBuilds): boolean {
  const own = ownBuild('frr', builds);
  return !own?.version || Number.parseInt(own.value, 10) >= MGMTD_SINCE;
}

/** Returns a start-up check for each custom daemon, so that the dynamic loader reports any missing library. */
export function ownFrrChecks(
  daemons: readonly string[],
  builds?: CustomBuilds,
): readonly { readonly program: string; readonly file: string; readonly command: readonly string[] }[] {
  const own = ownBuild('frr', builds);
  const build = own === undefined || own.version ? {} : builtIn(own.value, PROGRAMS);
  return daemons
    .filter((name) => build[name] !== undefined)
    .map((name) => `${PLACE}/${name}`)
    .map((file) => ({ program: 'the node', file, command: script('check-frr', file) }));
}
