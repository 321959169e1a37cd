import { environmentError, Failure, usageError } from '../core/errors/failure.ts';
import type { EventSink } from '../core/events.ts';
import type { Lab } from '../core/model/lab.ts';
import { getNode } from '../core/model/lookup.ts';
import { pluralize } from '../core/text/format.ts';
import { findUnknownPackage, type Image } from '../nodes/images/images.ts';
import type { Engine } from '../runtime/engine/engine.ts';
import { EngineError } from '../runtime/engine/engine-error.ts';
import { getFabricId } from '../runtime/engine/labels.ts';
import { getFabricPorts } from '../runtime/fabric/wiring.ts';
import { ensureImages } from '../runtime/images/ensure-images.ts';
import { forEachContainer } from './concurrency.ts';
import { findContainerShortage } from './container-limit.ts';
import { chooseKernels, getLabImages, getNodeImage } from './kernels/choose-kernels.ts';
import { createImageProvider } from './kernels/kernel-images.ts';
import { LabExecutor } from './lab-executor.ts';
import { acquireLabLock, type LockedLabState } from './lab-lock.ts';
import type { KernelsByNode, LabDeployment, RunningLab } from './lab-state.ts';
import { markRestored, requireSavedWork } from './machines/unsaved.ts';
import { formatUpCommand, inspectDeployment, requireRunningLab } from './observe.ts';
import { ConcurrentCreationError, type ExecuteOptions, PlanRunner } from './plan-runner.ts';
import { dismissReaper, startReaper } from './reaper.ts';
import { type DeploymentPlan, diffLabs, getStartedNodes, planRemoval, reconcile } from './reconcile.ts';
import { requireProxiesStart } from './start-failure.ts';
import { waitFor } from './wait.ts';

export interface DeployOptions extends Pick<ExecuteOptions, 'snapshots'> {
  readonly emit: EventSink;
  readonly signal?: AbortSignal | undefined;
  readonly recreate: boolean;
  /** Allows removing blank nodes that have unsaved work. */
  readonly force?: boolean | undefined;
  /** Timeout for nodes to boot, and for waiting on other processes that are starting the same lab. */
  readonly bootTimeoutMs: number;
}

interface UpOptions extends DeployOptions {
  /** Set if a lab that this call creates stays up when this process ends. Any other is removed then, even after SIGKILL. */
  readonly isPersistent?: boolean;
}

/** The outcome of starting a lab, and its resulting state. */
export interface LabUpResult {
  readonly outcome: 'created' | 'completed' | 'unchanged';
  readonly running: RunningLab;
}

/**
 * Returns the kernels of a lab's nodes. Probes kernels, and builds images that are missing.
 * @throws Failure if the lab has more containers than the machine can run.
 */
export async function prepareLab(engine: Engine, lab: Lab, emit: EventSink): Promise<KernelsByNode> {
  requireProxiesStart(lab);
  const shortage = await findContainerShortage(engine, lab);
  if (shortage) throw shortage;
  await ensureLabImages(engine, lab, emit);
  const provideImage = createImageProvider(engine, (text) => emit({ type: 'note', text }));
  const kernels = await chooseKernels(engine, lab, provideImage);
  // Kernels are probed on a driver's image, which may differ from a node's final image.
  const images = [...kernels].map(([name, kernel]) => getNodeImage(lab, getNode(lab, name), kernel));
  await ensureNodeImages(engine, lab, images, emit);
  return kernels;
}

/** Builds the missing images of a lab, other than those of kernels. */
export async function ensureLabImages(engine: Engine, lab: Lab, emit: EventSink): Promise<void> {
  for (const { name, container } of lab.nodes)
    if (container && 'image' in container && !(await engine.inspectImage(container.image)))
      throw usageError(
        'no-user-image',
        `${formatPosition(lab, `nodes.${name}.image`)}: the container engine has no image "${container.image}"`,
        `build it, or run \`docker pull ${container.image}\``,
      );
  await ensureNodeImages(engine, lab, getLabImages(lab), emit);
}

/** Builds missing images, and reports an unknown package at its place in the lab file. */
async function ensureNodeImages(engine: Engine, lab: Lab, images: readonly Image[], emit: EventSink): Promise<void> {
  try {
    await ensureImages(engine, images, (text) => emit({ type: 'note', text }));
  } catch (error) {
    const name = error instanceof Failure ? findUnknownPackage(error.message) : undefined;
    const node = lab.nodes.find(({ packages }) => name !== undefined && packages?.includes(name));
    if (name === undefined || !node) throw error;
    throw usageError(
      'no-user-package',
      `${formatPosition(lab, `nodes.${node.name}.packages`)}: Debian has no package "${name}"`,
      'use the exact name of a package of Debian 13 (trixie)',
    );
  }
}

/** Formats the position of a key in the lab file as `FILE:LINE KEY`. */
function formatPosition({ lab, origin }: Lab, key: string): string {
  const line = origin?.lines?.[key];
  return `${origin?.file ?? lab}${line === undefined ? '' : `:${line}`} ${key}`;
}

/** Returns the plan for starting a lab. Probes kernels, and builds images that are missing. */
export async function planUp(engine: Engine, lab: Lab, options: DeployOptions): Promise<DeploymentPlan> {
  const kernels = await prepareLab(engine, lab, options.emit);
  const state = await acquireLabLock(engine, lab.name, { ...options, timeoutMs: options.bootTimeoutMs });
  state.lock?.release();
  return buildPlan(lab, kernels, state, options.recreate);
}

/** @throws Failure if the lab is already running with a different definition. */
function buildPlan(lab: Lab, kernels: KernelsByNode, { running, unfinished }: LockedLabState, recreate: boolean) {
  const isReused = running.fabric?.running && running.nodes.size > 0 && unfinished !== 'all' && !recreate;
  const changed = running.lab && isReused ? diffLabs(running.lab, lab) : [];
  if (changed.length > 0)
    throw usageError(
      'lab-changed',
      `the lab file of "${lab.name}" has changed since the lab was started: ${changed.join(', ')}`,
      `nothing was changed; run \`${formatUpCommand({ name: lab.name, lab })}\` to apply the changes`,
    );
  return reconcile(lab, kernels, running, { recreate, unfinished });
}

/**
 * Starts a lab, or the parts of it that are missing. Safe to call from several processes: the unique fabric container
 * name decides which one creates the lab, and the lab lock decides which one repairs it. On failure or abort, only the
 * containers of a newly created lab are removed.
 */
export async function bringUp(engine: Engine, lab: Lab, options: UpOptions): Promise<LabUpResult> {
  const report = createStateReporter(lab.name, options.emit);
  const nodeCount = pluralize(lab.nodes.length, 'node');
  const [kernels, initial] = await Promise.all([
    prepareLab(engine, lab, options.emit),
    inspectDeployment(engine, lab.name),
  ]);
  for (;;) {
    const state = await acquireLabLock(engine, lab.name, { ...options, timeoutMs: options.bootTimeoutMs });
    try {
      const recreate = options.recreate && stillNeedsRecreate(initial, state.running, lab);
      let plan = buildPlan(lab, kernels, state, recreate);
      if (plan.length === 0) {
        const unfinished = await findDisconnectedNodes(engine, state.running, lab);
        if (unfinished.length > 0) plan = reconcile(lab, kernels, state.running, { unfinished });
      }
      if (plan.length === 0) {
        await state.lock?.commit();
        report('unchanged', `${nodeCount} running`);
        return { outcome: 'unchanged', running: await requireRunningLab(engine, lab.name) };
      }
      const retained = getRetainedContainers(state.running, plan);
      const removed = [...state.running.nodes].flatMap(([name, { id }]) => (retained.includes(id) ? [] : name));
      if (!options.force && state.unfinished !== 'all') await requireSavedWork(engine, state.running, removed);
      const up = await executePlan(engine, { lab, kernels, plan }, state, options);
      if (options.isPersistent) {
        const created = plan.flat().flatMap((op) => (op.op === 'create' ? op.target : []));
        await markRestored(
          new LabExecutor(engine, up.running, options.signal ?? new AbortController().signal),
          created,
        );
      }
      report('up', nodeCount);
      return up;
    } catch (error) {
      if (!(error instanceof ConcurrentCreationError)) throw error;
    } finally {
      state.lock?.release();
    }
  }
}

/** Returns a function that reports the new state of a lab, with the time since this call. */
function createStateReporter(lab: string, emit: EventSink) {
  const startedAtMs = performance.now();
  return (state: 'up' | 'unchanged' | 'down', detail: string) =>
    emit({ type: 'lab', lab, state, detail, ms: performance.now() - startedAtMs });
}

/** Finds nodes that lost their links because their containers were restarted externally. */
async function findDisconnectedNodes(engine: Engine, { fabric }: LabDeployment, lab: Lab): Promise<readonly string[]> {
  if (!fabric) return [];
  const { stdout } = await engine.exec(fabric.id, ['ls', '/sys/class/net']);
  const ports = new Set(stdout.split(/\s+/));
  return lab.nodes.filter((node) => getFabricPorts(node).some((port) => !ports.has(port))).map((node) => node.name);
}

/** Returns false if another process has already replaced the lab with one that matches the desired definition. */
function stillNeedsRecreate(initial: LabDeployment, current: LabDeployment, lab: Lab): boolean {
  return initial.fabric?.id === current.fabric?.id || !current.lab || diffLabs(current.lab, lab).length > 0;
}

/** Executes a non-empty plan. */
async function executePlan(
  engine: Engine,
  { lab, kernels, plan }: { readonly lab: Lab; readonly kernels: KernelsByNode; readonly plan: DeploymentPlan },
  state: LockedLabState,
  options: UpOptions,
): Promise<LabUpResult> {
  const { running } = state;
  const isNewLab = plan.flat().some((op) => op.op === 'create-fabric');
  options.emit({ type: 'plan', lab: lab.name, nodes: lab.nodes.map((n) => n.name) });
  if (isNewLab && options.isPersistent) dismissReaper(engine, lab.name);
  else if (isNewLab) startReaper(engine, lab.name);
  if (!isNewLab) await state.lock?.begin(getStartedNodes(plan));
  const runner = new PlanRunner(engine, lab, kernels, running, options);
  const getCurrentFabricId = () => (isNewLab ? runner.createdIds[0] : running.fabric?.id);
  try {
    await runner.run(plan);
    await (runner.lock ?? state.lock)?.commit();
    const up = await requireRunningLab(engine, lab.name);
    if (up.fabric.id !== getCurrentFabricId()) throw createTakenDownFailure(lab.name, 'started');
    return { outcome: isNewLab ? 'created' : 'completed', running: up };
  } catch (error) {
    const fabric = getCurrentFabricId();
    const nodes = [...runner.createdIds, ...(isNewLab ? [] : getRetainedContainers(running, plan))];
    const wasRemoved =
      fabric !== undefined &&
      !options.signal?.aborted &&
      (await isBeingTakenDown(engine, lab.name, fabric, nodes, error));
    if (isNewLab) await rollBack(engine, lab.name, runner.createdIds);
    throw wasRemoved ? createTakenDownFailure(lab.name, 'started') : error;
  } finally {
    runner.lock?.release();
  }
}

/** Returns the containers that a plan keeps. */
function getRetainedContainers(running: LabDeployment, plan: DeploymentPlan): readonly string[] {
  const removed = new Set(plan.flat().flatMap((op) => (op.op === 'remove' ? [op.id] : [])));
  return running.containers.map((c) => c.id).filter((id) => !removed.has(id));
}

/** Returns the failure for a lab that was taken down while it was `started`, or `tested`. */
export function createTakenDownFailure(name: string, activity: 'started' | 'tested'): Failure {
  return environmentError(
    'taken-down',
    `${name} was taken down while it was being ${activity}`,
    'try again; use a unique `--name` to avoid conflicts with other runs',
  );
}

/** Maximum time between the removal of a lab's first node and the removal of its fabric. */
const FABRIC_REMOVAL_TIMEOUT_MS = 10_000;

/** How long the engine may still list a container as running or exited while removing it. */
const REMOVAL_STATE_LAG_MS = 1000;

/**
 * Returns whether the fabric has been removed, or is removed shortly after one of its nodes. If `error` is an engine
 * error, also waits for a removal that the engine does not list yet.
 */
export async function isBeingTakenDown(
  engine: Engine,
  name: string,
  fabric: string,
  nodes: readonly string[],
  error?: unknown,
): Promise<boolean> {
  const getStates = async (ids: readonly string[]) => {
    const { containers } = await inspectDeployment(engine, name);
    return ids.map((id) => containers.find((c) => c.id === id)?.state ?? 'removing');
  };
  const waitForRemoval = (ids: readonly string[], timeoutMs: number) =>
    waitFor(engine, async () => (await getStates(ids)).includes('removing'), { timeoutMs, intervalMs: 50 });
  const mayBeStale = error instanceof EngineError || (await getStates(nodes)).includes('exited');
  if (!(await waitForRemoval([fabric, ...nodes], mayBeStale ? REMOVAL_STATE_LAG_MS : 0))) return false;
  return waitForRemoval([fabric], FABRIC_REMOVAL_TIMEOUT_MS);
}

/** Removes the created containers, the fabric last. */
async function rollBack(engine: Engine, name: string, createdIds: readonly string[]): Promise<void> {
  const [fabric, ...nodes] = createdIds;
  // The original error is reported, not these.
  await forEachContainer(engine, nodes, (id) => engine.remove(id)).catch(() => undefined);
  if (fabric === undefined) return;
  await engine.remove(fabric).catch(() => undefined);
  dismissReaper(engine, name);
}

/** How long teardown watches for containers that an interrupted `lab up` had already requested. */
const LATE_CONTAINER_WINDOW_MS = 1000;

/**
 * Removes all containers of the labs with this name, or only those of the given fabric. A lab started in the meantime
 * is left alone. Returns the number of containers removed.
 */
export async function takeDown(engine: Engine, name: string, emit: EventSink, fabric?: string): Promise<number> {
  const report = createStateReporter(name, emit);
  let removed = 0;
  let isIncomplete = false;
  const first = await inspectDeployment(engine, name);
  const fabricIds = new Set(fabric === undefined ? first.containers.map(getFabricId) : [fabric]);
  /** Removes the containers that exist now. Returns true if there were none. */
  const sweep = async (): Promise<boolean> => {
    const running = await inspectDeployment(engine, name);
    const containers = running.containers.filter((c) => fabricIds.has(getFabricId(c)));
    isIncomplete ||=
      containers.length > 0 &&
      (!running.lab || containers.length <= running.lab.nodes.length || containers.some((c) => !c.running));
    for (const stage of planRemoval(containers)) {
      await forEachContainer(engine, stage, ({ id }) => engine.remove(id));
      removed += stage.length;
    }
    return containers.length === 0;
  };
  const empty = await waitFor(engine, sweep, { timeoutMs: 30_000, intervalMs: 20 });
  // A busy engine can use up the timeout in one sweep, so check once more whether containers really reappear.
  if (!empty && !(await sweep()))
    throw environmentError(
      'removal-failed',
      `cannot remove lab "${name}": its containers keep reappearing`,
      'another `lab up` may be running',
    );
  const deadlineMs = engine.clock.nowMs() + LATE_CONTAINER_WINDOW_MS;
  const foundMore = async () => !(await sweep());
  while (isIncomplete && engine.clock.nowMs() < deadlineMs)
    await waitFor(engine, foundMore, { timeoutMs: deadlineMs - engine.clock.nowMs(), intervalMs: 100 });
  dismissReaper(engine, name);
  if (removed > 0) report('down', `${pluralize(removed, 'container')} removed`);
  return removed;
}
