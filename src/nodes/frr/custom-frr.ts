import type { CustomBuilds } from '../../core/model/lab.ts';
import { ROUTING_DAEMONS } from '../../core/model/routing-protocols.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { createDebianImage, findBuildArtifacts, getPathKind, resolveCustomBuild } from '../images/custom-build.ts';
import { type Image, insertBelowCustomFiles, LIBRARY_CHECK_FILES } from '../images/images.ts';

/** The programs of FRR that nodes run. */
const PROGRAMS: readonly string[] = ['mgmtd', 'zebra', 'staticd', 'bfdd', ...ROUTING_DAEMONS, 'vtysh'];
/** Where a custom build is installed. The image links the standard FRR paths to it. */
const INSTALL_FOLDER = '/opt/frr';
/** The first version of FRR with mgmtd, through which zebra gets its configuration. */
const MGMTD_MIN_VERSION = 9;

/** Returns an error message if a custom FRR build is specified but unusable. */
export function validateCustomFrr(builds?: CustomBuilds): string | undefined {
  const custom = resolveCustomBuild('frr', builds);
  if (custom === undefined || custom.isVersion) return undefined;
  const prefix = `${custom.origin} ${custom.value}, `;
  if (getPathKind(custom.value) !== 'folder')
    return `${prefix}which is not a folder; specify the folder where FRR was built or installed`;
  const missing = ['mgmtd', 'zebra'].filter((name) => findBuildArtifacts(custom.value, PROGRAMS)[name] === undefined);
  return missing.length === 0
    ? undefined
    : `${prefix}which does not contain ${missing.join(' or ')}; specify the folder where FRR (9.0 or newer) was built or installed, or a version available in Debian (10.3)`;
}

/** Adds the custom FRR build or version to an image, if one is specified. */
export function withCustomFrr(image: Image, builds?: CustomBuilds): Image {
  const custom = resolveCustomBuild('frr', builds);
  if (custom === undefined) return image;
  return custom.isVersion
    ? insertBelowCustomFiles(image, (parent) => createDebianImage(parent, 'frr', custom.value))
    : {
        name: 'frr',
        parent: image,
        customFiles: findBuildArtifacts(custom.value, PROGRAMS),
        projectFiles: LIBRARY_CHECK_FILES,
      };
}

/** Returns whether a node's FRR has mgmtd. */
export function hasMgmtd(builds?: CustomBuilds): boolean {
  const custom = resolveCustomBuild('frr', builds);
  return !custom?.isVersion || Number.parseInt(custom.value, 10) >= MGMTD_MIN_VERSION;
}

/** Returns a start-up check for each custom daemon, so that the dynamic loader reports any missing library. */
export function getCustomFrrChecks(
  daemons: readonly string[],
  builds?: CustomBuilds,
): readonly { readonly program: string; readonly file: string; readonly command: readonly string[] }[] {
  const custom = resolveCustomBuild('frr', builds);
  const build = custom === undefined || custom.isVersion ? {} : findBuildArtifacts(custom.value, PROGRAMS);
  return daemons
    .filter((name) => build[name] !== undefined)
    .map((name) => `${INSTALL_FOLDER}/${name}`)
    .map((file) => ({ program: 'the node', file, command: scriptCommand('check-frr', file) }));
}
