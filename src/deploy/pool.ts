import type { Lab } from '../core/model/lab.ts';
import type { LabNode } from '../core/model/node.ts';
import { shellCommand } from '../core/util/shell.ts';
import { getDriver, requiredHugePagesMb } from '../nodes/drivers/index.ts';
import { getImageTag, NODE_IMAGE } from '../nodes/images/images.ts';
import { HOST_KERNEL, kernels } from '../nodes/kernels/index.ts';
import type { Engine } from '../runtime/engine/engine.ts';
import { getRequestedKernel } from './kernels/choose-kernels.ts';

/** The current free capacity of the engine's machine. */
export interface Capacity {
  /** Maximum number of concurrent labs, from the CPU count or `--jobs`. */
  readonly labs: number;
  /** Total memory available to labs. */
  readonly memoryMb: number;
  readonly description: string;
}

const USABLE_MEMORY_FRACTION = 0.7;
/** Each held connection sends five requests a second. */
const FLOWS_PER_SLOT = 64;

export function estimateLabMemoryMb(lab: Lab): number {
  const maxKernelMb = Math.max(...Object.values(kernels).map((k) => k.estimatedMemoryMb));
  const nodeMemoryMb = (n: LabNode) => {
    const kernel = getRequestedKernel(lab, n);
    return (
      (kernel === 'auto' ? maxKernelMb : kernels[kernel].estimatedMemoryMb) +
      (n.driver ? getDriver(n).needs.memoryMb : 0)
    );
  };
  return lab.nodes.reduce((sum, n) => sum + nodeMemoryMb(n), kernels[HOST_KERNEL].estimatedMemoryMb);
}

/** The share of the capacity that a lab uses. */
export interface ResourceDemand {
  /** How many lab slots it occupies. */
  readonly labs: number;
  readonly memoryMb: number;
}

/**
 * Estimates a lab's resource use. A poll-mode driver keeps one CPU busy, so each such node counts as two extra labs (a
 * typical lab is idle half the time). Many held connections keep the guest kernels busy too.
 */
export function estimateResourceDemand(lab: Lab): ResourceDemand {
  const pollingNodes = lab.nodes.filter((n) => requiredHugePagesMb(n) !== undefined).length;
  const flows = Math.max(
    0,
    ...lab.scenario.map((s) =>
      s.kind === 'fault' && s.flows > 1 ? s.flows * lab.nodes.filter((n) => n.kind === 'client').length : 0,
    ),
  );
  return {
    labs: 1 + 2 * pollingNodes + Math.ceil(flows / FLOWS_PER_SLOT),
    memoryMb: estimateLabMemoryMb(lab),
  };
}

/** Measures the free capacity of the engine's host, which may be remote. `jobs` overrides the concurrency. */
export async function measureCapacity(engine: Engine, jobs: number | undefined): Promise<Capacity> {
  const command = shellCommand('nproc; grep MemAvailable /proc/meminfo');
  const { stdout } = await engine.runOnce(getImageTag(NODE_IMAGE), command, kernels[HOST_KERNEL].needs, {
    'lvslab.probe': 'capacity',
  });
  const cpus = Number(/^\d+/.exec(stdout)?.[0] ?? 1);
  const freeMb = Number(/MemAvailable: +(\d+)/.exec(stdout)?.[1] ?? 0) / 1024;
  // Labs spend most of their time waiting for adverts, dead intervals and health checks.
  const labs = Math.max(1, jobs ?? cpus + 1);
  const memoryMb = freeMb * USABLE_MEMORY_FRACTION;
  const reason = jobs === undefined ? `${cpus} CPUs` : 'set by --jobs';
  return {
    labs,
    memoryMb,
    description: `${labs} at a time (${reason}), using up to ${Math.round(memoryMb)} MB of ${Math.round(freeMb)} MB free`,
  };
}

/**
 * Runs `work` on the items concurrently, as far as capacity allows. At least one item always runs. A job that awaits
 * `acquireExclusive` resumes alone once all others have finished or are waiting too.
 * Results are in item order and omit items not started before an abort. The first error is thrown after the running
 * jobs finish.
 */
export async function runWithinCapacity<T, R>(
  items: readonly T[],
  getDemand: (item: T) => ResourceDemand,
  capacity: Capacity,
  work: (item: T, acquireExclusive: () => Promise<void>) => Promise<R>,
  signal: AbortSignal,
): Promise<readonly R[]> {
  const waiting = items.map((item, index) => ({ item, index, demand: getDemand(item) }));
  const results = new Map<number, R>();
  const running = new Set<Promise<void>>();
  const used = { labs: 0, memoryMb: 0 };
  const adjustUsage = ({ labs, memoryMb }: ResourceDemand, sign: 1 | -1) => {
    used.labs += sign * labs;
    used.memoryMb += sign * memoryMb;
  };
  const fits = ({ labs, memoryMb }: ResourceDemand) =>
    used.labs + labs <= capacity.labs && used.memoryMb + memoryMb <= capacity.memoryMb;
  let failure: { readonly error: unknown } | undefined;
  let active = 0;
  let wake = () => {};
  /** Jobs waiting to run alone. */
  const exclusiveQueue: (() => void)[] = [];
  const enter = (demand: ResourceDemand) => {
    adjustUsage(demand, 1);
    active++;
  };
  const leave = (demand: ResourceDemand) => {
    adjustUsage(demand, -1);
    active--;
    wake();
  };
  const createExclusiveRequest = (demand: ResourceDemand) => () =>
    new Promise<void>((done) => {
      exclusiveQueue.push(() => {
        enter(demand);
        done();
      });
      leave(demand);
    });
  while (waiting.length > 0 || running.size > 0) {
    const nextIndex = waiting.findIndex(({ demand }) => active === 0 || fits(demand));
    if (nextIndex >= 0 && !signal.aborted && !failure) {
      const [next] = waiting.splice(nextIndex, 1);
      if (!next) break;
      enter(next.demand);
      const job = work(next.item, createExclusiveRequest(next.demand))
        .then(
          (result) => void results.set(next.index, result),
          (error: unknown) => {
            failure ??= { error };
          },
        )
        .finally(() => {
          leave(next.demand);
          running.delete(job);
        });
      running.add(job);
    } else if (active === 0 && exclusiveQueue.length > 0) {
      exclusiveQueue.shift()?.();
    } else if (running.size > 0) {
      await Promise.race([...running, new Promise<void>((done) => (wake = done))]);
    } else break;
  }
  if (failure) throw failure.error;
  return [...results].sort(([a], [b]) => a - b).map(([, result]) => result);
}
