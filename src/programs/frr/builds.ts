import { isAbsolute } from 'node:path';
import { ROUTING_DAEMONS } from '../../core/model/routing-protocols.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { findBuildArtifacts, getPathKind } from '../../nodes/images/custom-build.ts';
import { addCustomBuild } from '../../nodes/images/images.ts';
import type { ProgramBuilds } from '../program.ts';
import { runsFrr } from './domain.ts';

/** The daemons that nodes run. */
const DAEMONS: readonly string[] = ['mgmtd', 'zebra', 'staticd', 'bfdd', ...ROUTING_DAEMONS];
/** Where a custom build is installed. The image links the standard FRR paths to it. */
const FRR_FOLDER = '/opt/frr';
/** The first version of FRR with mgmtd, through which zebra gets its configuration. */
const MGMTD_MIN_VERSION = 9;

function listFiles(folder: string): Readonly<Record<string, string>> {
  return findBuildArtifacts(folder, [...DAEMONS, 'vtysh']);
}

function findProblem(path: string): string | undefined {
  if (getPathKind(path) !== 'folder') return 'is not a folder';
  const missing = ['mgmtd', 'zebra'].filter((name) => !(name in listFiles(path)));
  return missing[0] && `does not contain ${missing.join(' or ')}`;
}

export const FRR_BUILDS: ProgramBuilds = {
  name: 'frr',
  title: 'FRR',
  nodes: 'nodes that run OSPF or BGP',
  versions: { '8.4.4': 'bookworm', '10.3': 'trixie', '10.7.1': 'forky' },
  bundled: '10.3',
  files: [...DAEMONS.map((name) => `/usr/lib/frr/${name}`), '/usr/bin/vtysh'],
  runsOn: runsFrr,
  custom: {
    kind: 'folder',
    description: 'the folder where FRR 9.0 or newer was built or installed',
    findProblem,
    addToImage: (parent, path) => addCustomBuild(parent, 'frr', listFiles(path)),
  },
};

/** @param version As returned by `getNodeVersion`. */
export function hasMgmtd(version: string): boolean {
  return isAbsolute(version) || Number.parseInt(version, 10) >= MGMTD_MIN_VERSION;
}

/** Returns a start-up check for each custom daemon, so that the dynamic loader reports any missing library. */
export function getCustomFrrChecks(daemons: readonly string[], version: string) {
  const build = isAbsolute(version) ? listFiles(version) : {};
  return daemons
    .filter((name) => build[name] !== undefined)
    .map((name) => `${FRR_FOLDER}/${name}`)
    .map((file) => ({ program: 'the node', file, command: scriptCommand('check-frr', file) }));
}
