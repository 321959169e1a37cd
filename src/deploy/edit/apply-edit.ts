import { sortBackupsFirst } from '../../cluster/versions.ts';
import { type Failure, usageError } from '../../core/errors/failure.ts';
import { hasCloudSegment } from '../../core/model/cloud.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { getNode } from '../../core/model/lookup.ts';
import { scriptCommand, userShellCommand } from '../../core/util/shell.ts';
import type { NodeFile } from '../../nodes/base/node-config.ts';
import { NODE_IMAGE } from '../../nodes/images/images.ts';
import { restoreSourcePaths } from '../../programs/keepalived/source-paths.ts';
import { packLab } from '../../runtime/engine/labels.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import { configureCloud } from '../../runtime/fabric/cloud.ts';
import { buildBridgeCommands, packFiles } from '../../runtime/fabric/wiring.ts';
import { startHelper } from '../containers.ts';
import { type LabExecutor, ObservationError } from '../lab-executor.ts';
import type { LabLock } from '../lab-lock.ts';
import type { LabDeployment } from '../lab-state.ts';
import { prepareLab } from '../lifecycle.ts';
import { inspectDeployment, requireRunningLab } from '../observe.ts';
import { type ExecuteOptions, PlanRunner } from '../plan-runner.ts';
import { getRunningKernels, planRepair } from '../reconcile.ts';
import { waitForAll } from '../wait.ts';
import { type EditPlan, listNodes, NETWORK_FILES, type NodeUpdate } from './plan-edit.ts';

const LOG_LINE_COUNT = 15;

interface ApplyOptions extends ExecuteOptions {
  /** The nodes that the lock recorded as unfinished before this edit. */
  readonly unfinished: readonly string[];
  /** Reloads the programs of these nodes, and returns the nodes to recreate. If it throws, the edit is rolled back. */
  readonly reload: (updates: readonly NodeUpdate[]) => Promise<readonly string[]>;
}

/** An edit that is being applied. */
interface Edit {
  readonly executor: LabExecutor;
  /** The lab to arrive at. */
  readonly plan: Pick<EditPlan, 'lab' | 'kernels'>;
  readonly options: ApplyOptions;
  readonly updates: readonly NodeUpdate[];
  /** The nodes that can only be restored by recreating them. */
  readonly modified: string[];
}

/**
 * Applies an edit to a locked lab. If this process dies, the lock records the affected nodes, and the next `lab up`
 * recreates them.
 * @throws Failure if a program rejects its new configuration or a node does not start or reload. The lab is then as
 * it was before, unless the error says otherwise.
 */
export async function applyEdit(executor: LabExecutor, lock: LabLock, plan: EditPlan, options: ApplyOptions) {
  const { lab: oldLab } = executor;
  const updates = plan.nodes.filter((node) => node.action === 'update');
  await lock.begin(plan.nodes.map(({ node }) => node));

  const rejections = await Promise.all(updates.map((update) => stageUpdate(executor, plan.lab, update)));
  const rejection = rejections.find((failure) => failure !== undefined);
  if (rejection) {
    await revertUpdates(executor, updates);
    await lock.begin(options.unfinished);
    throw rejection;
  }

  const edit: Edit = { executor, plan, options, updates, modified: [] };
  try {
    await changeBridges(executor, listExtraSegments(plan.lab, oldLab).flatMap(buildBridgeCommands));
    await updateCloud(executor, oldLab, plan.lab);
    for (const nodes of groupReplacements(plan)) {
      edit.modified.push(...nodes);
      await replaceNodes(edit, nodes);
    }
    await waitForAll([commitUpdates(edit), storeDefinition(executor, plan.lab, executor.running)]);
  } catch (error) {
    if (executor.signal.aborted) throw error;
    options.emit({ type: 'note', text: `restoring ${oldLab.name} as it was` });
    await rollBack(edit).catch((cause: Error) => {
      if (executor.signal.aborted) throw cause;
      throw usageError(
        'edit-not-restored',
        `${(error as Error).message}\ncannot restore "${oldLab.name}": ${cause.message}`,
        'some nodes are down; fix the file and run `lab up` again',
      );
    });
    await lock.begin(options.unfinished.filter((node) => !edit.modified.includes(node)));
    throw error;
  }

  await removeNodes(executor, listNodes(plan, 'remove'));
  await deleteBridges(executor, listExtraSegments(oldLab, plan.lab));
  await lock.commit();
}

/** Installs a node's new files. Returns the failure if a program rejects them. */
async function stageUpdate(executor: LabExecutor, lab: Lab, update: NodeUpdate): Promise<Failure | undefined> {
  const toText = (lines: readonly string[] = []) => lines.map((line) => `${line}\n`).join('');
  const files: Record<string, NodeFile> = {
    '/paths': toText(Object.keys(update.files)),
    '/checks': toText(update.checks.map((command) => command.join(' '))),
  };
  for (const batch of Object.values(NETWORK_FILES)) files[`/${batch}`] = toText(update.network[batch]);
  for (const [path, file] of Object.entries(update.files)) if (file !== undefined) files[`/new${path}`] = file;
  const { code, stdout } = await executor.tryRun(update.node, scriptCommand('edit', 'stage'), await packFiles(files));
  return code === 0 ? undefined : createRejection(lab, update.node, stdout);
}

function createRejection(lab: Lab, node: string, reason: string): Failure {
  const output = collectLabSecrets(lab).redact(restoreSourcePaths(getNode(lab, node), reason.trim()));
  return usageError(
    'edit-rejected',
    `${node} rejected its new configuration:\n${output.replaceAll(/^/gm, '    ')}`,
    `"${lab.name}" runs as before; fix the file and try again`,
  );
}

/** Returns the error for a node that did not reload. It quotes the node's log, which the rollback deletes. */
export async function createReloadFailure(executor: LabExecutor, lab: Lab, node: string, reason: string) {
  const log = await readContainerLog(executor.engine, executor.getContainerId(node));
  const lines = log.trimEnd().split(/\r?\n/).slice(-LOG_LINE_COUNT);
  return createRejection(lab, node, [reason, 'its log ends with:', ...lines].join('\n'));
}

async function revertUpdates(executor: LabExecutor, updates: readonly NodeUpdate[]): Promise<void> {
  await Promise.all(updates.map(({ node }) => executor.run(node, scriptCommand('edit', 'revert'))));
}

/** Directors that exist are recreated one at a time, so that one which fails to start does not take the others with it. */
function groupReplacements(plan: EditPlan): readonly (readonly string[])[] {
  const directors = listNodes(plan, 'recreate').filter((name) => getNode(plan.lab, name).kind === 'director');
  const others = listNodes(plan, 'add', 'recreate').filter((name) => !directors.includes(name));
  return [others, ...sortBackupsFirst(plan.lab, directors).map((name) => [name])];
}

/** Recreates the modified nodes from their old definitions and images. A custom build may have changed on disk. */
async function rollBack(edit: Edit): Promise<void> {
  const { executor, modified } = edit;
  const { lab, running } = executor;
  const imageTags = new Map([...running.nodes].map(([name, { labels }]) => [name, labels[LABEL.image]]));
  const plan = { lab, kernels: getRunningKernels(running) };
  const uncommitted = edit.updates.filter(({ node }) => !modified.includes(node));
  await revertUpdates(executor, uncommitted);
  await updateCloud(executor, edit.plan.lab, lab);
  await storeDefinition(executor, lab, await inspectDeployment(executor.engine, lab.name));
  // A node whose large file has changed cannot be restored, and must not take the others with it.
  const withLargeFiles = lab.nodes
    .filter(({ name, files }) => modified.includes(name) && Object.values(files).some((file) => file.external))
    .map(({ name }) => name);
  const others = modified.filter((name) => !withLargeFiles.includes(name));
  for (const nodes of [others, ...withLargeFiles.map((name) => [name])])
    await replaceNodes({ ...edit, plan, options: { ...edit.options, imageTags } }, nodes);
  await deleteBridges(executor, listExtraSegments(edit.plan.lab, lab));
}

/** The order keeps directors from sending connections to a real server that is not ready for them. */
async function commitUpdates(edit: Edit): Promise<void> {
  const { executor, updates, modified, options } = edit;
  const { lab } = edit.plan;
  const commit = async ({ node }: NodeUpdate) => {
    modified.push(node);
    const { code, stdout } = await executor.tryRun(node, scriptCommand('edit', 'commit'));
    if (code !== 0) throw await createReloadFailure(executor, lab, node, stdout.trim());
  };
  const isDirector = ({ node }: NodeUpdate) => getNode(lab, node).kind === 'director';
  const stale: string[] = [];
  for (const group of [updates.filter((update) => !isDirector(update)), updates.filter(isDirector)]) {
    await waitForAll(group.map(commit));
    stale.push(...(await options.reload(group)));
  }
  await waitForAll(updates.map((update) => removeOldFiles(executor, update)));
  // keepalived deletes an address that is no longer its own, even if it has just become a static one.
  for (const { node, network } of updates.filter(isDirector)) {
    const addresses = network['ip.batch']?.filter((line) => line.startsWith('addr replace ')) ?? [];
    if (addresses.length > 0) await executor.run(node, ['ip', '-batch', '-'], Buffer.from(`${addresses.join('\n')}\n`));
  }
  for (const node of stale) await replaceNodes(edit, [node]);
}

/** Labels cannot be changed, so a new container takes over the definition. */
async function storeDefinition(executor: LabExecutor, lab: Lab, { revision }: LabDeployment): Promise<void> {
  const number = String(Number(revision?.labels[LABEL.revision] ?? 0) + 1);
  await startHelper(executor, NODE_IMAGE, { [LABEL.revision]: number, [LABEL.definition]: packLab(lab) });
  if (revision) await executor.engine.remove(revision.id);
}

/** Returns the names of the segments that `other` lacks. */
function listExtraSegments(lab: Lab, other: Lab): readonly string[] {
  return lab.segments.map(({ name }) => name).filter((name) => !other.segments.some((s) => s.name === name));
}

async function updateCloud({ engine, running }: LabExecutor, before: Lab, after: Lab): Promise<void> {
  if ([before, after].some(hasCloudSegment)) await configureCloud(engine, running.fabric.id, after);
}

function deleteBridges(executor: LabExecutor, segments: readonly string[]): Promise<void> {
  const commands = segments.map((name) => `link del dev ${name}`);
  return changeBridges(executor, commands);
}

/** Ignores errors, since an interrupted edit may have made the change. A node reports a bridge that is missing. */
async function changeBridges({ engine, running }: LabExecutor, commands: readonly string[]): Promise<void> {
  if (commands.length > 0)
    await engine.exec(running.fabric.id, ['ip', '-force', '-batch', '-'], { input: `${commands.join('\n')}\n` });
}

async function removeNodes({ engine, running }: LabExecutor, nodes: readonly string[]): Promise<void> {
  if (nodes.length === 0) return;
  const { containers } = await inspectDeployment(engine, running.name);
  const obsolete = containers.filter(({ labels }) => nodes.includes(labels[LABEL.node] ?? ''));
  await Promise.all(obsolete.map(({ id }) => engine.remove(id)));
}

/** Removes the containers of these nodes, and creates those that the lab has. */
async function replaceNodes(
  { executor, plan: { lab, kernels }, options }: Pick<Edit, 'executor' | 'plan'> & { readonly options: ExecuteOptions },
  nodes: readonly string[],
) {
  if (nodes.length === 0) return;
  await removeNodes(executor, nodes);
  const remaining = await inspectDeployment(executor.engine, lab.name);
  // Other nodes wait for their turn, and those that the edit removes stay for now.
  const newNodes = lab.nodes.filter(({ name }) => nodes.includes(name) && kernels.has(name));
  const stages = planRepair({ ...lab, nodes: newNodes }, kernels, remaining);
  const runner = new PlanRunner(executor.engine, lab, kernels, remaining, options);
  await runner.run(stages.map((stage) => stage.filter(({ op }) => op !== 'remove')));
}

/** Deletes the scripts that a node no longer has. They must stay until keepalived has reloaded. */
export async function removeOldFiles(executor: LabExecutor, { node, files }: NodeUpdate): Promise<void> {
  const paths = Object.keys(files).filter((path) => files[path] === undefined);
  if (paths[0]) await executor.run(node, ['rm', '-f', '--', ...paths]);
}

/**
 * Gives one node its new files, network and firewall, without reloading a program. The lab's stored definition stays.
 * @throws ObservationError if the node rejects them.
 */
export async function installUpdate(executor: LabExecutor, lab: Lab, update: NodeUpdate): Promise<void> {
  const rejection = await stageUpdate(executor, lab, update);
  if (rejection) throw new ObservationError(rejection.message);
  await executor.run(update.node, scriptCommand('edit', 'commit'));
  for (const command of update.firewall ?? []) await executor.run(update.node, userShellCommand(command));
}

/**
 * Starts a node in a new container, as `lab` defines it. The executor then uses its new container.
 * @throws Failure if it does not start.
 */
export async function recreateNode(
  executor: LabExecutor,
  lab: Lab,
  node: string,
  bootTimeoutMs: number,
): Promise<void> {
  const { engine, running, signal } = executor;
  const options = { emit: () => undefined, signal, bootTimeoutMs };
  const hasOtherKernel = getNode(lab, node).kernel !== 'auto';
  const kernels = hasOtherKernel ? await prepareLab(engine, lab, options.emit) : getRunningKernels(running);
  await replaceNodes({ executor, plan: { lab, kernels }, options }, [node]);
  executor.running = { ...(await requireRunningLab(engine, running.name)), lab: running.lab };
}
