import { sortBackupsFirst } from '../../cluster/versions.ts';
import { usageError } from '../../core/errors/failure.ts';
import { hasCloudSegment } from '../../core/model/cloud.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, isDirector } from '../../core/model/lookup.ts';
import { NODE_IMAGE } from '../../nodes/images/images.ts';
import { packLab } from '../../runtime/engine/labels.ts';
import { configureCloud } from '../../runtime/fabric/cloud.ts';
import { buildBridgeCommands } from '../../runtime/fabric/wiring.ts';
import { startHelper } from '../containers.ts';
import type { LabExecutor } from '../lab-executor.ts';
import type { LabLock } from '../lab-lock.ts';
import type { LabDeployment } from '../lab-state.ts';
import { prepareLab } from '../lifecycle.ts';
import { inspectDeployment, requireRunningLab } from '../observe.ts';
import { type ExecuteOptions, PlanRunner } from '../plan-runner.ts';
import { getRunningKernels, planRepair } from '../reconcile.ts';
import type { Reload } from '../reload.ts';
import { waitForAll } from '../wait.ts';
import {
  confirmReloads,
  createRejection,
  createReloadFailure,
  type Escalation,
  waitUntilReady,
} from './confirm-reloads.ts';
import { type EditPlan, listNodes, type NodeUpdate } from './plan-edit.ts';
import { commitUpdate, revertUpdate, stageUpdate } from './update-node.ts';

interface ApplyOptions extends ExecuteOptions {
  /** The nodes that the lock recorded as unfinished before this edit. */
  readonly unfinished: readonly string[];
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
  /** The nodes on which a program was restarted. */
  readonly restarted: string[];
}

/**
 * Applies an edit to a locked lab. If this process dies, the lock records the affected nodes, and the next `lab up`
 * recreates them.
 * @returns The nodes on which a program had to be restarted.
 * @throws Failure if a program rejects its new configuration or a node does not start or reload. The lab is then as
 * it was before, unless the error says otherwise.
 */
export async function applyEdit(executor: LabExecutor, lock: LabLock, plan: EditPlan, options: ApplyOptions) {
  const { lab: oldLab } = executor;
  const updates = plan.nodes.filter((node) => node.action === 'update');
  await lock.begin(plan.nodes.map(({ node }) => node));

  const stage = async (update: NodeUpdate) => {
    const output = await stageUpdate(executor, update);
    return output === undefined ? undefined : createRejection(plan.lab, update.node, output);
  };
  const rejections = await Promise.all(updates.map(stage));
  const rejection = rejections.find((failure) => failure !== undefined);
  if (rejection) {
    await revertUpdates(executor, updates);
    await lock.begin(options.unfinished);
    throw rejection;
  }

  const edit: Edit = { executor, plan, options, updates, modified: [], restarted: [] };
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
  return edit.restarted;
}

async function revertUpdates(executor: LabExecutor, updates: readonly NodeUpdate[]): Promise<void> {
  await Promise.all(updates.map((update) => revertUpdate(executor, update)));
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
  const { executor, updates, plan } = edit;
  const directors = updates.filter(({ node }) => isDirector(plan.lab, node));
  const others = updates.filter((update) => !directors.includes(update));
  const escalations = [await commitTogether(edit, others), await commitTogether(edit, directors)];
  edit.restarted.push(...escalations.flatMap(({ restarted }) => restarted));
  // keepalived deletes an address that is no longer its own, even if it has just become a static one.
  for (const { node, network } of directors) {
    const addresses = network['ip.batch']?.filter((line) => line.startsWith('addr replace ')) ?? [];
    if (addresses.length > 0) await executor.run(node, ['ip', '-batch', '-'], Buffer.from(`${addresses.join('\n')}\n`));
  }
  for (const node of escalations.flatMap(({ stale }) => stale)) await replaceNodes(edit, [node]);
}

async function commitTogether(edit: Edit, updates: readonly NodeUpdate[]): Promise<Escalation> {
  const { executor, modified, options } = edit;
  const { lab } = edit.plan;
  const reloadsByNode = new Map<string, readonly Reload[]>();
  const commit = async (update: NodeUpdate) => {
    modified.push(update.node);
    const { rejection, reloads } = await commitUpdate(executor, update);
    if (rejection !== undefined) throw await createReloadFailure(executor, lab, update.node, rejection);
    reloadsByNode.set(update.node, reloads);
  };
  await waitForAll(updates.map(commit));
  const names = updates.map(({ node }) => node);
  const reloads = sortBackupsFirst(lab, names).flatMap((node) => reloadsByNode.get(node) ?? []);
  const escalation = await confirmReloads(executor, lab, reloads, options.emit);
  for (const update of updates) await waitUntilReady(executor, lab, update);
  return escalation;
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
