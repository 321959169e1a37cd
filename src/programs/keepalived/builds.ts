import { DRIVERS, type DriverName } from '../../core/model/keywords.ts';
import { findBuildArtifacts, getPathKind, isElfFile } from '../../nodes/images/custom-build.ts';
import { addCustomBuild } from '../../nodes/images/images.ts';
import type { ProgramBuilds } from '../program.ts';

/** Returns the executable, plus the libraries next to it if `path` is a folder. */
function listFiles(path: string): Readonly<Record<string, string>> {
  return getPathKind(path) === 'folder' ? findBuildArtifacts(path, ['keepalived']) : { keepalived: path };
}

function findProblem(path: string): string | undefined {
  const kind = getPathKind(path);
  if (kind === undefined) return 'does not exist';
  if (kind === 'folder') return 'keepalived' in listFiles(path) ? undefined : 'contains no keepalived executable';
  return isElfFile(path) ? undefined : 'is not a binary executable (scripts are not supported)';
}

/** DPVS comes with a fork of keepalived. */
function explainFixed(driver: DriverName | undefined): string | undefined {
  if (driver === undefined) return 'it is not a director';
  return driver === DRIVERS[0] ? undefined : `driver ${driver} only works with the keepalived of its own build`;
}

export const KEEPALIVED_BUILDS: ProgramBuilds = {
  name: 'keepalived',
  title: 'keepalived',
  nodes: 'kernel LVS directors',
  versions: { '2.1.5': 'bullseye', '2.2.7': 'bookworm', '2.3.3': 'trixie', '2.3.4': 'forky' },
  bundled: '2.3.3',
  files: ['/usr/sbin/keepalived'],
  runsOn: (_, { driver }) => explainFixed(driver) === undefined,
  explainFixed,
  custom: {
    kind: 'file or folder',
    description: 'the executable you built, a folder with it and its libraries',
    findProblem,
    addToImage: (parent, path) => addCustomBuild(parent, 'keepalived', listFiles(path)),
  },
};
