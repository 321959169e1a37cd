import { usageError } from '../core/errors/failure.ts';
import type { EventSink } from '../core/events.ts';
import type { Lab } from '../core/model/lab.ts';
import type { Engine } from '../runtime/engine/engine.ts';
import { retryWhileEngineDown } from '../runtime/engine/engine-error.ts';
import { acquireTestLock } from './lab-lock.ts';
import type { RunningLab } from './lab-state.ts';
import { bringUp, createTakenDownFailure, takeDown } from './lifecycle.ts';
import type { Snapshots } from './machines/snapshot.ts';
import { inspectDeployment, requireRunningLab } from './observe.ts';
import { waitFor } from './wait.ts';

/** Maximum time between the removal of a lab's first node and the removal of its fabric. */
const TEARDOWN_TIMEOUT_MS = 2000;
/** Booting takes all the CPU time that it can get, and must not delay the timers of a lab that is being tested. */
const TESTED_LAB_CPU_WEIGHT = 16;

export interface LeaseOptions {
  /** If true, the lab is taken as it is. */
  readonly alreadyRunning: boolean;
  /** Whether a lab that the lease has started stays up. */
  readonly keep: boolean;
  readonly bootTimeoutMs: number;
  readonly emit: EventSink;
  readonly signal: AbortSignal;
}

/** A test's exclusive use of a lab. It starts the lab if needed, and removes only a lab that it has created. */
export class LabLease {
  readonly #name: string;
  readonly #options: LeaseOptions;
  readonly #fabricWatch = new AbortController();
  readonly #removal = new AbortController();
  #running: RunningLab | undefined;
  #createdFabricId: string | undefined;
  #releaseLock: (() => void) | undefined;

  constructor(name: string, options: LeaseOptions) {
    this.#name = name;
    this.#options = options;
  }

  /** Undefined until the lab is up. */
  get running(): RunningLab | undefined {
    return this.#running;
  }

  /** Whether the lab was up before the lease. */
  get existed(): boolean {
    return this.#createdFabricId === undefined;
  }

  get keepsRunning(): boolean {
    return this.existed || this.#options.keep;
  }

  /** Aborts if another process takes the lab down while it is watched. */
  get removed(): AbortSignal {
    return this.#removal.signal;
  }

  /**
   * Starts the lab if needed, and waits for its lock. Starts it again if it is removed while another test holds the lock.
   * @throws Failure if the lab was edited during the wait.
   */
  async acquire(engine: Engine, lab: Lab, snapshots: Snapshots | undefined): Promise<RunningLab> {
    const { alreadyRunning, keep, bootTimeoutMs, emit, signal } = this.#options;
    let locked: RunningLab;
    do {
      if (alreadyRunning && !this.#running) locked = await this.refresh(engine);
      else {
        const { running, outcome } = await bringUp(engine, lab, {
          emit,
          signal,
          bootTimeoutMs,
          snapshots,
          recreate: false,
          isPersistent: keep,
        });
        locked = running;
        this.#running = running;
        if (outcome === 'created') this.#createdFabricId = running.fabric.id;
      }
      this.#releaseLock = await acquireTestLock(engine, locked, emit, signal);
    } while (!this.#releaseLock);
    if (this.existed && (await inspectDeployment(engine, this.#name)).revision?.id !== locked.revision?.id) {
      const message = `"${this.#name}" was edited while this test waited for it`;
      throw usageError('edited-before-test', message, 'nothing was tested; test again');
    }
    return locked;
  }

  watchForRemoval(engine: Engine, running: RunningLab): void {
    engine.waitForExit(running.fabric.id, this.#fabricWatch.signal).then(
      () => this.#removal.abort(createTakenDownFailure(this.#name, 'tested')),
      () => undefined,
    );
  }

  /** Looks up the lab's containers again. */
  async refresh(engine: Engine): Promise<RunningLab> {
    this.#running = await requireRunningLab(engine, this.#name);
    return this.#running;
  }

  /** Runs `work` while the lab's containers get more CPU time than others. */
  async withCpuPriority(engine: Engine, { containers }: RunningLab, work: () => Promise<void>): Promise<void> {
    // A node may be down, and a rootless engine may have no access to the CPU controller.
    const setWeight = (factor: number) =>
      Promise.allSettled(containers.map(({ id }) => engine.setCpuWeight(id, factor)));
    await setWeight(TESTED_LAB_CPU_WEIGHT);
    try {
      await work();
    } finally {
      if (this.keepsRunning) await setWeight(1);
    }
  }

  /** Gives a removal that is under way the time to show in `removed`. */
  async waitForRemoval(engine: Engine): Promise<void> {
    await waitFor(engine, () => this.removed.aborted, { timeoutMs: TEARDOWN_TIMEOUT_MS, intervalMs: 20 });
  }

  stopWatching(): void {
    this.#fabricWatch.abort();
  }

  /** Takes the lab down, unless it keeps running. */
  async remove(engine: Engine): Promise<void> {
    if (this.keepsRunning) return;
    await retryWhileEngineDown(() => takeDown(engine, this.#name, this.#options.emit, this.#createdFabricId));
  }

  release(): void {
    this.#releaseLock?.();
  }
}
