import { usageError } from '../core/errors/failure.ts';
import type { Lab } from '../core/model/lab.ts';
import type { LabNode } from '../core/model/node.ts';
import { shellCommand } from '../core/util/shell.ts';
import { getImageTag, NODE_IMAGE } from '../nodes/images/images.ts';
import { HOST_KERNEL, kernels } from '../nodes/kernels/index.ts';
import { getDriver, requiredHugePagesMb } from '../programs/drivers/index.ts';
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
    const kernelMb = kernel === 'auto' || n.isCopy ? maxKernelMb : kernels[kernel].estimatedMemoryMb;
    return kernelMb + (n.driver ? getDriver(n).needs.memoryMb : 0);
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
  const clients = lab.nodes.filter((n) => n.kind === 'client').length;
  const flows = Math.max(0, ...lab.scenario.map((s) => (s.kind === 'fault' && s.flows > 1 ? s.flows * clients : 0)));
  return { labs: 1 + 2 * pollingNodes + Math.ceil(flows / FLOWS_PER_SLOT), memoryMb: estimateLabMemoryMb(lab) };
}

/**
 * Returns the value of `--jobs`, or else of $LAB_JOBS.
 * @throws Failure if the variable is invalid.
 */
export function resolveJobs(jobs: number | undefined): number | undefined {
  const text = process.env['LAB_JOBS'];
  if (jobs !== undefined || !text) return jobs;
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw usageError('invalid-jobs', `LAB_JOBS: expected a positive integer, not "${text}"`, 'correct it or unset it');
}

/** Returns how many guests with this lab may run at once. A guest never waits, so each needs a CPU. */
export async function countGuestSlots(engine: Engine, lab: Lab, jobs: number | undefined): Promise<number> {
  const limit = resolveJobs(jobs);
  if (limit === 1) return 1;
  const { cpus, memoryMb } = await measureCapacity(engine, limit);
  return Math.max(1, Math.min(limit ?? cpus, Math.floor(memoryMb / estimateLabMemoryMb(lab))));
}

/** Measures the free capacity of the engine's host, which may be remote. `jobs` overrides the concurrency. */
export async function measureCapacity(
  engine: Engine,
  jobs: number | undefined,
): Promise<Capacity & { readonly cpus: number }> {
  const limit = resolveJobs(jobs);
  const command = shellCommand('nproc; grep MemAvailable /proc/meminfo');
  const labels = { 'lvslab.probe': 'capacity' };
  const { stdout } = await engine.runOnce(getImageTag(NODE_IMAGE), command, kernels[HOST_KERNEL].needs, labels);
  const cpus = Number(/^\d+/.exec(stdout)?.[0] ?? 1);
  const freeMb = Number(/MemAvailable: +(\d+)/.exec(stdout)?.[1] ?? 0) / 1024;
  // Labs spend most of their time waiting for adverts, dead intervals and health checks.
  const labs = Math.max(1, limit ?? cpus + 1);
  const memoryMb = freeMb * USABLE_MEMORY_FRACTION;
  const source = jobs === undefined ? 'LAB_JOBS' : '--jobs';
  const reason = limit === undefined ? `${cpus} CPUs` : `set by ${source}`;
  const description = `${labs} at a time (${reason}), using up to ${Math.round(memoryMb)} MB of ${Math.round(freeMb)} MB free`;
  return { cpus, labs, memoryMb, description };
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
  const waiting = new Set(items.map((item, index) => ({ item, index, ...getDemand(item) })));
  /** The jobs that use capacity. */
  const active = new Set<ResourceDemand>();
  /** The jobs that wait to run alone, with the functions that resume them. */
  const suspended: { readonly job: ResourceDemand; readonly resume: () => void }[] = [];
  const results = new Map<number, R>();
  const errors: unknown[] = [];
  let wake = () => {};
  const fits = (job: ResourceDemand, resource: keyof ResourceDemand) =>
    [...active].reduce((sum, other) => sum + other[resource], job[resource]) <= capacity[resource];
  const leave = (job: ResourceDemand) => {
    active.delete(job);
    wake();
  };
  const suspend = (job: ResourceDemand) =>
    new Promise<void>((resume) => {
      suspended.push({ job, resume });
      leave(job);
    });
  for (;;) {
    const next = [...waiting].find((job) => active.size === 0 || (fits(job, 'labs') && fits(job, 'memoryMb')));
    if (next && !signal.aborted && errors.length === 0) {
      waiting.delete(next);
      active.add(next);
      void work(next.item, () => suspend(next))
        .then((result) => results.set(next.index, result))
        .catch((error: unknown) => errors.push(error))
        .finally(() => leave(next));
    } else if (active.size > 0) {
      await new Promise<void>((resolve) => (wake = resolve));
    } else {
      const first = suspended.shift();
      if (!first) break;
      active.add(first.job);
      first.resume();
    }
  }
  if (errors.length > 0) throw errors[0];
  return [...results].sort(([a], [b]) => a - b).map(([, result]) => result);
}
