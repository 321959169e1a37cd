// Reads what a copy of a running lab needs. Nothing here changes a node.

import { ObservationError } from '../../core/errors/observation-error.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { raceWithAbort } from '../../core/util/abort.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { readStreamText } from '../../runtime/engine/streams.ts';
import { GuestFailure } from '../../runtime/virtual/guest.ts';
import type { LabExecutor } from '../lab-executor.ts';
import type { Original } from './differences.ts';
import { listModuleCommands, subtract } from './restore-script.ts';
import {
  parseManagedState,
  parseUnits,
  readInitialNetwork,
  readParts,
  readRuntimeFiles,
  readSysctlConf,
} from './state.ts';

/** The state and the files of a node. It can be sent to another thread. */
export interface NodeSnapshot extends Original {
  /** A tar archive of the files that differ from its image. */
  readonly archive: Uint8Array;
  /** The paths that it no longer has, each followed by a NUL. */
  readonly removed: string;
}

export type Snapshots = ReadonlyMap<string, NodeSnapshot>;

/** Each guest holds the archive and its files in memory. */
const MAX_ARCHIVE_MB = 512;
const DATABASE_UNIT = /^(mariadb|mysql|postgresql|redis-server|memcached)\b/;

/** Returns the error for a lab that has to be tested itself, in real time. */
export function createNoCopyFailure(reason: string): GuestFailure {
  return new GuestFailure('no-copy', `cannot test a copy: ${reason}`);
}

async function readFiles(executor: LabExecutor, { name, isBlank }: LabNode) {
  // Only a blank node has a disk of its own. The files of any other are read faster from its container.
  const { stdout: list } = await executor.runTimedWithOutput(name, scriptCommand('copy', 'list'), {
    outsideGuest: !isBlank,
  });
  const selectPaths = (sign: string) =>
    list
      .split('\0')
      .flatMap((entry) => (entry.startsWith(sign) ? `${entry.slice(1)}\0` : []))
      .join('');
  const command = executor.wrapCommand(scriptCommand('copy', 'pack'), isBlank ? [] : ['--outside']);
  const tar = await executor.engine.execStream(executor.getContainerId(name), command);
  tar.stdin.end(selectPaths('+'));
  const errors = readStreamText(tar.stderr);
  const readArchive = async () => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of tar.stdout as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes > MAX_ARCHIVE_MB * 2 ** 20)
        throw createNoCopyFailure(`${name} has more than ${MAX_ARCHIVE_MB} MB of new files`);
      chunks.push(chunk);
    }
    if ((await tar.exit) !== 0) throw new ObservationError(`cannot read the files of ${name}: ${await errors}`);
    return Buffer.concat(chunks);
  };
  return { archive: await raceWithAbort(readArchive(), executor.signal), removed: selectPaths('-') };
}

/** @throws GuestFailure if a program of the node would not be the same after a start. */
function requireRestartable(node: string, { state }: Pick<Original, 'state'>): void {
  const [file] = state['unloaded-files'] ?? [];
  if (file !== undefined) throw createNoCopyFailure(`${node} has not loaded ${file} since it was edited`);
  const database = parseUnits(state).find(({ name, subState }) => subState === 'running' && DATABASE_UNIT.test(name));
  if (database) throw createNoCopyFailure(`${database.name} on ${node} keeps data in memory`);
}

async function snapshotNode(executor: LabExecutor, node: LabNode): Promise<NodeSnapshot> {
  const { name, isBlank = false } = node;
  const machineParts = isBlank ? (['read_history', 'others'] as const) : [];
  const state = await readParts(executor, name, ['network', 'programs', ...machineParts]);
  requireRestartable(name, { state });
  const initial = isBlank ? await readInitialNetwork(executor, name) : {};
  const runtimeFiles = isBlank ? await readRuntimeFiles(executor, name) : {};
  const sysctlConf = isBlank ? await readSysctlConf(executor, name) : {};
  const files = await readFiles(executor, node);
  const managed = parseManagedState(state);
  return { isBlank, state: { ...state, ...runtimeFiles, ...sysctlConf }, initial, managed, ...files };
}

/** In a shared kernel, the protocol helper of one node would work for every director. */
function requireSameHelpers({ lab }: LabExecutor, snapshots: Snapshots): void {
  const directors = getDirectors(lab).filter(({ isBlank }) => isBlank);
  const listHelpers = (name: string) => listModuleCommands(snapshots.get(name)?.state ?? {});
  const all = lab.nodes.flatMap(({ name, isBlank }) => (isBlank ? listHelpers(name) : []));
  for (const { name } of directors) {
    const [missing] = subtract(all, listHelpers(name));
    if (missing) throw createNoCopyFailure(`the nodes would share a kernel, but ${name} has not run \`${missing}\``);
  }
}

/**
 * Reads every node of a running lab.
 * @throws GuestFailure if a copy could not be faithful.
 * @throws ObservationError if a node does not respond.
 */
export async function snapshotLab(executor: LabExecutor): Promise<Snapshots> {
  const reads = executor.lab.nodes.map(async (node) => [node.name, await snapshotNode(executor, node)] as const);
  await Promise.allSettled(reads);
  const snapshots = new Map(await Promise.all(reads));
  requireSameHelpers(executor, snapshots);
  return snapshots;
}
