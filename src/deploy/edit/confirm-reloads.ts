// What `lab up` does about a reload that was not enough.

import { usageError } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { getNode } from '../../core/model/lookup.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { getReloader } from '../../programs/index.ts';
import { restoreSourcePaths } from '../../programs/source-paths.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import type { LabExecutor } from '../lab-executor.ts';
import { findUnapplied, getNodeVersion, type Reload, restartPrograms } from '../reload.ts';
import type { NodeUpdate } from './plan-edit.ts';

const LOG_LINE_COUNT = 15;

/** The nodes on which a reload was not enough. */
export interface Escalation {
  readonly restarted: string[];
  /** Those that must be recreated, because old table entries or a saved server state outlast a restart. */
  readonly stale: string[];
}

/**
 * Restarts each reloaded program that differs from a fresh start, in the given order, and says why.
 * @param executor Its lab is the one from before the edit.
 * @throws Failure if a restart does not apply the new configuration.
 */
export async function confirmReloads(
  executor: LabExecutor,
  lab: Lab,
  reloads: readonly Reload[],
  emit: EventSink,
): Promise<Escalation> {
  const getVersions = (node: string) => ({ old: getNodeVersion(executor.lab, node), new: getNodeVersion(lab, node) });
  const compare = (reload: Reload) => findUnapplied(executor, reload, getVersions(reload.node));
  const findProblem = async (reload: Reload) => {
    if (reload.problem) return reload.problem;
    const defects = getReloader(reload.program).listKnownDefects?.(getNodeVersion(lab, reload.node)) ?? [];
    const { differences } = await compare(reload);
    return [...defects, ...differences].join('; ');
  };
  const problems = await Promise.all(reloads.map(findProblem));

  const escalation: Escalation = { restarted: [], stale: [] };
  for (const [i, target] of reloads.entries()) {
    if (!problems[i]) continue;
    const { node, program } = target;
    emit({ type: 'note', text: `${node}: restarting ${program}, because after the reload ${problems[i]}` });
    escalation.restarted.push(node);
    const failure = await restartPrograms(executor, node, [program]);
    const { differences, isOldState } = failure ? { differences: [failure], isOldState: false } : await compare(target);
    if (differences.length === 0) continue;
    const reason = `after a restart of ${program}, ${differences.join('; ')}`;
    if (!isOldState) throw await createReloadFailure(executor, lab, node, reason);
    emit({ type: 'note', text: `${node}: recreate, because ${reason}` });
    escalation.stale.push(node);
  }
  return escalation;
}

/**
 * Waits until the reloaded programs meet their new readiness conditions.
 * @throws Failure if one does not.
 */
export async function waitUntilReady(executor: LabExecutor, lab: Lab, { node, programs }: NodeUpdate): Promise<void> {
  for (const { name, ready } of programs) {
    if (ready.length === 0) continue;
    const wait = shellCommand('until nodectl await "$@"; do sleep 0.02; done', ...ready);
    const { code } = await executor.tryRun(node, ['timeout', '10', ...wait]);
    const reason = `${name} is not ready after its reload: ${ready.join(' ')}`;
    if (code !== 0) throw await createReloadFailure(executor, lab, node, reason);
  }
}

/** Returns the error for a node that did not reload. It quotes the node's log, which the rollback deletes. */
export async function createReloadFailure(executor: LabExecutor, lab: Lab, node: string, reason: string) {
  const log = await readContainerLog(executor.engine, executor.getContainerId(node));
  const lines = log.trimEnd().split(/\r?\n/).slice(-LOG_LINE_COUNT);
  return createRejection(lab, node, [reason, 'its log ends with:', ...lines].join('\n'));
}

export function createRejection(lab: Lab, node: string, reason: string) {
  const output = describeRejection(lab, node, reason);
  return usageError(
    'edit-rejected',
    `${node} rejected its new configuration:\n${output.replaceAll(/^/gm, '    ')}`,
    `"${lab.name}" runs as before; fix the file and try again`,
  );
}

/** Returns a node's output with the user's paths, and without secrets. */
export function describeRejection(lab: Lab, node: string, output: string): string {
  return collectLabSecrets(lab).redact(restoreSourcePaths(getNode(lab, node), output));
}
