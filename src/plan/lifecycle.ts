import { counted } from '../counted.ts';
import type { Engine } from '../engine/engine.ts';
import type { Image } from '../engine/images.ts';
import { fabricOf } from '../engine/labels.ts';
import { ensureImages } from '../engine/ready-images.ts';
import { EngineError } from '../engine/refusal.ts';
import type { EventSink } from '../events.ts';
import { eventually } from '../eventually.ts';
import { Failure } from '../failure.ts';
import type { Lab } from '../model/lab.ts';
import type { LabNode } from '../model/node.ts';
import { portName } from '../model/port-name.ts';
import type { KernelName } from '../model/words.ts';
import { upCommand } from './broken.ts';
import { chooseKernels, imagesOf } from './choose-kernels.ts';
import { ConcurrentCreationError, PlanRunner } from './execute.ts';
import { type LockedLabState, takeTurn } from './hold.ts';
import type { LabDeployment, RunningLab } from './lab-state.ts';
import { mustRun, observe } from './observe.ts';
import { type DeploymentPlan, differences, reconcile, removal, startedBy } from './reconcile.ts';

export interface DeployOptions {
  readonly emit: EventSink;
  readonly signal?: AbortSignal | undefined;
  readonly recreate: boolean;
  /** Timeout for nodes to boot, and for waiting on other processes that are starting the same lab. */
  readonly bootDeadline: number;
}

/** The outcome of starting a lab, and its resulting state. */
export interface LabUpResult {
  readonly outcome: 'created' | 'completed' | 'unchanged';
  readonly running: RunningLab;
}

type KernelsByNode = ReadonlyMap<string, KernelName>;

/** Returns the kernels of a lab's nodes. Probes kernels, and builds images that are missing. */
async function prepare(engine: Engine, lab: Lab, emit: EventSink): Promise<KernelsByNode> {
  const ensure = (images: readonly Image[]) => ensureImages(engine, images, (text) => emit({ type: 'note', text }));
  await ensure(imagesOf(lab));
  return chooseKernels(engine, lab, (image) => ensure([image]));
}

/** Returns the plan for starting a lab. Probes kernels, and builds images that are missing. */
export async function planUp(engine: Engine, lab: Lab, options: DeployOptions): Promise<DeploymentPlan> {
  const kernels = await prepare(engine, lab, options.emit);
  const turn = await takeTurn(engine, lab.name, { ...options, within: options.bootDeadline });
  turn.hold?.release();
  return planFor(lab, kernels, turn, options);
}

/** @throws Failure if the lab is already running with a different definition. */
function planFor(
  lab: Lab,
  kernels: KernelsByNode,
  { running, unfinished }: LockedLabState,
  { recreate }: Pick<DeployOptions, 'recreate'>,
): DeploymentPlan {
  if (running.lab && running.fabric?.running && running.nodes.size > 0 && unfinished !== 'all' && !recreate) {
    const changed = differences(running.lab, lab);
    if (changed.length > 0) {
      throw new Failure('lab-changed', { lab: lab.name, changed, up: upCommand({ name: lab.name, lab }) });
    }
  }
  return reconcile(lab, kernels, running, { recreate, unfinished });
}

/**
 * Starts a lab, or the parts of it that are missing. Safe to call from several processes: the unique fabric container
 * name decides which one creates the lab, and the lab lock decides which one repairs it. On failure or abort, only the
 * containers of a newly created lab are removed.
 */
export async function bringUp(engine: Engine, lab: Lab, options: DeployOptions): Promise<LabUpResult> {
  const began = performance.now();
  const [kernels, met] = await Promise.all([prepare(engine, lab, options.emit), observe(engine, lab.name)]);
  for (;;) {
    const turn = await takeTurn(engine, lab.name, { ...options, within: options.bootDeadline });
    try {
      const recreate = options.recreate && isStillThere(met, turn.running, lab);
      let plan = planFor(lab, kernels, turn, { recreate });
      if (plan.length === 0) {
        const unfinished = await unwired(engine, turn.running, lab);
        if (unfinished.length > 0) plan = reconcile(lab, kernels, turn.running, { unfinished });
      }
      if (plan.length === 0) {
        await turn.hold?.done();
        options.emit({
          type: 'lab',
          lab: lab.name,
          state: 'unchanged',
          detail: `${counted(lab.nodes.length, 'node')} running`,
          ms: performance.now() - began,
        });
        return { outcome: 'unchanged', running: await mustRun(engine, lab.name) };
      }
      const up = await carryOut(engine, { lab, kernels, plan }, turn, options);
      options.emit({
        type: 'lab',
        lab: lab.name,
        state: 'up',
        detail: counted(lab.nodes.length, 'node'),
        ms: performance.now() - began,
      });
      return up;
    } catch (error) {
      if (!(error instanceof ConcurrentCreationError)) throw error;
    } finally {
      turn.hold?.release();
    }
  }
}

/** Finds nodes that lost their links because their containers were restarted externally. */
async function unwired(engine: Engine, { fabric }: LabDeployment, lab: Lab): Promise<readonly string[]> {
  if (!fabric) return [];
  const { stdout } = await engine.exec(fabric.id, ['ls', '/sys/class/net']);
  const ports = new Set(stdout.split(/\s+/));
  const lacks = (node: LabNode) => node.interfaces.some((_, i) => !ports.has(portName(node.name, i)));
  return lab.nodes.filter(lacks).map((node) => node.name);
}

/** Returns false if another process has already replaced the lab with one that matches the desired definition. */
function isStillThere(met: LabDeployment, now: LabDeployment, lab: Lab): boolean {
  return met.fabric?.id === now.fabric?.id || !now.lab || differences(now.lab, lab).length > 0;
}

/** Executes a non-empty plan. */
async function carryOut(
  engine: Engine,
  { lab, kernels, plan }: { readonly lab: Lab; readonly kernels: KernelsByNode; readonly plan: DeploymentPlan },
  turn: LockedLabState,
  options: DeployOptions,
): Promise<LabUpResult> {
  const { running } = turn;
  const fresh = plan.flat().some((op) => op.op === 'create-fabric');
  options.emit({ type: 'plan', lab: lab.name, nodes: lab.nodes.map((n) => n.name) });
  if (!fresh) await turn.hold?.begin(startedBy(plan));
  const executor = new PlanRunner(engine, lab, kernels, running, options);
  const fabricNow = () => (fresh ? executor.made[0] : running.fabric?.id);
  try {
    await executor.run(plan);
    await (fresh ? executor.hold : turn.hold)?.done();
    const up = await mustRun(engine, lab.name);
    if (up.fabric.id !== fabricNow()) throw takenDown(lab.name, 'brought up');
    return { outcome: fresh ? 'created' : 'completed', running: up };
  } catch (error) {
    const [fabric, nodes] = [fabricNow(), [...executor.made, ...(fresh ? [] : kept(running, plan))]];
    const taken =
      fabric !== undefined && !options.signal?.aborted && (await isTaken(engine, lab.name, fabric, nodes, error));
    if (fresh) await undo(engine, executor.made);
    throw taken ? takenDown(lab.name, 'brought up') : error;
  } finally {
    executor.hold?.release();
  }
}

/** Returns the containers that a plan keeps. */
function kept(running: LabDeployment, plan: DeploymentPlan): readonly string[] {
  const removed = new Set(plan.flat().flatMap((op) => (op.op === 'remove' ? [op.id] : [])));
  return running.containers.map((c) => c.id).filter((id) => !removed.has(id));
}

/** Returns the failure for a lab that was taken down while it was `brought up`, or `tested`. */
export function takenDown(name: string, meanwhile: 'brought up' | 'tested'): Failure {
  return new Failure('taken-down', { lab: name, meanwhile });
}

/** Maximum time between the removal of a lab's first node and the removal of its fabric. */
const GOING_MS = 10_000;

/** How long the engine may still list a container as running or exited while removing it. */
const ENDING_MS = 1000;

/**
 * Returns whether the fabric has been removed, or is removed shortly after one of its nodes. If `error` is an engine
 * error, also waits for a removal that the engine does not list yet.
 */
export async function isTaken(
  engine: Engine,
  name: string,
  fabric: string,
  nodes: readonly string[],
  error?: unknown,
): Promise<boolean> {
  const states = async (ids: readonly string[]) => {
    const { containers } = await observe(engine, name);
    return ids.map((id) => containers.find((c) => c.id === id)?.state ?? 'going');
  };
  const going = (ids: readonly string[], within: number) =>
    eventually(async () => ((await states(ids)).includes('going') ? true : undefined), { within, every: 50 });
  const unsure = error instanceof EngineError || (await states(nodes)).includes('ended');
  if (!(await going([fabric, ...nodes], unsure ? ENDING_MS : 0))) return false;
  return (await going([fabric], GOING_MS)) ?? false;
}

/** Removes the created containers, the fabric last. */
async function undo(engine: Engine, made: readonly string[]): Promise<void> {
  const [fabric, ...nodes] = made;
  await Promise.allSettled(nodes.map((id) => engine.remove(id)));
  // The original error is reported, not this one.
  if (fabric !== undefined) await engine.remove(fabric).catch(() => undefined);
}

/** How long teardown watches for containers that an interrupted `lab up` had already requested. */
const LATECOMERS_MS = 1000;

/**
 * Removes all containers of the labs with this name, or only those of the given fabric. A lab started in the meantime
 * is left alone. Returns the number of containers removed.
 */
export async function takeDown(engine: Engine, name: string, emit: EventSink, fabric?: string): Promise<number> {
  const began = performance.now();
  let removed = 0;
  let halfMade = false;
  const first = await observe(engine, name);
  const doomed = new Set(fabric === undefined ? first.containers.map(fabricOf) : [fabric]);
  const sweep = async (): Promise<boolean> => {
    const running = await observe(engine, name);
    const containers = running.containers.filter((c) => doomed.has(fabricOf(c)));
    halfMade ||=
      containers.length > 0 &&
      (!running.lab || containers.length <= running.lab.nodes.length || containers.some((c) => !c.running));
    for (const stage of removal(containers)) {
      const results = await Promise.allSettled(
        stage.map((op) => (op.op === 'remove' ? engine.remove(op.id) : undefined)),
      );
      const failed = results.find((r) => r.status === 'rejected');
      if (failed) throw failed.reason;
      removed += stage.length;
    }
    return containers.length === 0;
  };
  const empty = await eventually(async () => ((await sweep()) ? true : undefined), { within: 30_000, every: 20 });
  // A busy engine can use up the timeout in one sweep, so check once more whether containers really reappear.
  if (!empty && !(await sweep())) throw new Failure('not-removed', { lab: name });
  if (halfMade) {
    for (const until = performance.now() + LATECOMERS_MS; performance.now() < until; ) {
      await eventually(async () => ((await sweep()) ? undefined : true), {
        within: until - performance.now(),
        every: 100,
      });
    }
  }
  if (removed > 0)
    emit({
      type: 'lab',
      lab: name,
      state: 'down',
      detail: `${counted(removed, 'container')} removed`,
      ms: performance.now() - began,
    });
  return removed;
}
