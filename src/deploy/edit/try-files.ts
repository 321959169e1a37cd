// Gives a node other files for a while, as an experiment.

import { ObservationError } from '../../core/errors/observation-error.ts';
import { createFile, type NodeFile } from '../../nodes/base/node-config.ts';
import { findProgramByProcess } from '../../programs/index.ts';
import type { LabExecutor } from '../lab-executor.ts';
import { openProgram, reloadProgram, restartPrograms } from '../reload.ts';
import { planFileUpdate } from './plan-edit.ts';
import { applyUpdate, buildRestoreCommand } from './update-node.ts';

/** With other files, a program may never become ready. */
const READY_TIMEOUT_MS = 3000;

export interface FileTrial {
  readonly node: string;
  /** The new texts of the node's files, by path. */
  readonly texts: ReadonlyMap<string, string>;
  /** The programs that read them, in the order in which they start. */
  readonly programs: readonly string[];
}

/** Returns the change for the journal, and the function that makes it. The files are not validated. */
export function planFileTrial({ node, texts, programs }: FileTrial) {
  const what = `other files on ${node}`;
  const command = buildRestoreCommand(what);
  const apply = async (executor: LabExecutor) => {
    const files: Record<string, NodeFile> = {};
    for (const [path, text] of texts) {
      const { code, stdout } = await executor.tryRun(node, ['stat', '-Lc', '%a', path]);
      if (code === 0) files[path] = createFile(text, Number.parseInt(stdout, 8));
    }
    const { rejection } = await applyUpdate(executor, planFileUpdate(executor.lab, node, files, []), what);
    if (rejection !== undefined) throw new ObservationError(`cannot install ${what}: ${rejection}`);
    await refreshPrograms(executor, node, programs);
  };
  const undo = async (executor: LabExecutor) => {
    await executor.run(node, command);
    await refreshPrograms(executor, node, programs);
  };
  return { change: { what, node, command: [...command], programs: [...programs] }, apply, undo };
}

/** Restarts programs so that they read their files. A director's is reloaded if it runs, because a restart would move the VIP. */
export async function refreshPrograms(executor: LabExecutor, node: string, names: readonly string[]): Promise<void> {
  const directors = names.filter((name) => findProgramByProcess(name)?.role === 'director');
  const others = names.filter((name) => !directors.includes(name));
  await restartPrograms(executor, node, others, READY_TIMEOUT_MS);
  for (const program of directors) {
    if (await openProgram(executor, { node, program }).isRunning()) await reloadProgram(executor, { node, program });
    else await restartPrograms(executor, node, [program], READY_TIMEOUT_MS);
  }
}
