import { driverOf, hugeMbOf } from '../drivers/index.ts';
import type { Engine } from '../engine/engine.ts';
import { imageTag, NODE } from '../engine/images.ts';
import { kernels, PLAIN } from '../kernels/index.ts';
import type { Lab } from '../model/lab.ts';
import type { LabNode } from '../model/node.ts';
import { shell } from '../shell.ts';
import { wantedKernel } from './choose-kernels.ts';

/** The current free capacity of the engine's machine. */
export interface Capacity {
  /** Maximum number of concurrent labs, from the CPU count or `--jobs`. */
  readonly labs: number;
  /** Total memory available to labs. */
  readonly memoryMb: number;
  readonly words: string;
}

const SHARE = 0.7;

export function needOf(lab: Lab): number {
  const most = Math.max(...Object.values(kernels).map((k) => k.takesMb));
  const takes = (n: LabNode) => {
    const kernel = wantedKernel(lab, n);
    return (kernel === 'auto' ? most : kernels[kernel].takesMb) + (n.driver ? driverOf(n).needs.memoryMb : 0);
  };
  return lab.nodes.reduce((sum, n) => sum + takes(n), kernels[PLAIN].takesMb);
}

/** The share of the capacity that a lab uses. */
export interface ResourceDemand {
  /** How many lab slots it occupies. */
  readonly labs: number;
  readonly memoryMb: number;
}

/**
 * Estimates a lab's resource use. A poll-mode driver keeps one CPU busy, so each such node counts as two extra labs (a
 * typical lab is idle half the time).
 */
export function takenBy(lab: Lab): ResourceDemand {
  return { labs: 1 + 2 * lab.nodes.filter((n) => hugeMbOf(n) !== undefined).length, memoryMb: needOf(lab) };
}

/** Measures the free capacity of the engine's host, which may be remote. `jobs` overrides the concurrency. */
export async function capacityOf(engine: Engine, jobs: number | undefined): Promise<Capacity> {
  const look = shell('nproc; grep MemAvailable /proc/meminfo');
  const { stdout } = await engine.runOnce(imageTag(NODE), look, kernels[PLAIN].needs, { 'lvslab.probe': 'capacity' });
  const cpus = Number(/^\d+/.exec(stdout)?.[0] ?? 1);
  const free = Number(/MemAvailable: +(\d+)/.exec(stdout)?.[1] ?? 0) / 1024;
  // Labs spend most of their time waiting for adverts, dead intervals and health checks.
  const labs = Math.max(1, jobs ?? cpus + 1);
  const memoryMb = free * SHARE;
  const why = jobs === undefined ? `${cpus} CPUs` : 'set by --jobs';
  return {
    labs,
    memoryMb,
    words: `${labs} at a time (${why}), using up to ${Math.round(memoryMb)} MB of ${Math.round(free)} MB free`,
  };
}

/**
 * Runs `work` on the items concurrently, as far as capacity allows. At least one item always runs. A job that awaits
 * `acquireExclusive` resumes alone once all others have finished or are waiting too.
 * Results are in item order and omit items not started before an abort. The first error is thrown after the running
 * jobs finish.
 */
export async function inParallel<T, R>(
  items: readonly T[],
  need: (item: T) => ResourceDemand,
  capacity: Capacity,
  work: (item: T, alone: () => Promise<void>) => Promise<R>,
  signal: AbortSignal,
): Promise<readonly R[]> {
  const waiting = items.map((item, index) => ({ item, index }));
  const results = new Map<number, R>();
  const running = new Set<Promise<void>>();
  const used = { labs: 0, memoryMb: 0 };
  const take = (item: T, sign: 1 | -1) => {
    const { labs, memoryMb } = need(item);
    used.labs += sign * labs;
    used.memoryMb += sign * memoryMb;
  };
  const fits = (item: T) =>
    used.labs + need(item).labs <= capacity.labs && used.memoryMb + need(item).memoryMb <= capacity.memoryMb;
  let failure: { readonly error: unknown } | undefined;
  let active = 0;
  let wake = () => {};
  /** Jobs waiting to run alone. */
  const asking: (() => void)[] = [];
  const enter = (item: T) => {
    take(item, 1);
    active++;
  };
  const leave = (item: T) => {
    take(item, -1);
    active--;
    wake();
  };
  const aloneFor = (item: T) => () =>
    new Promise<void>((done) => {
      asking.push(() => {
        enter(item);
        done();
      });
      leave(item);
    });
  while (waiting.length > 0 || running.size > 0) {
    const first = waiting.findIndex(({ item }) => active === 0 || fits(item));
    if (first >= 0 && !signal.aborted && !failure) {
      const [next] = waiting.splice(first, 1);
      if (!next) break;
      enter(next.item);
      const job = work(next.item, aloneFor(next.item))
        .then(
          (result) => void results.set(next.index, result),
          (error: unknown) => {
            failure ??= { error };
          },
        )
        .finally(() => {
          leave(next.item);
          running.delete(job);
        });
      running.add(job);
    } else if (active === 0 && asking.length > 0) {
      asking.shift()?.();
    } else if (running.size > 0) {
      await Promise.race([...running, new Promise<void>((done) => (wake = done))]);
    } else break;
  }
  if (failure) throw failure.error;
  return [...results].sort(([a], [b]) => a - b).map(([, result]) => result);
}
