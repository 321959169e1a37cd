import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { constants } from 'node:os';
import { firstAnswers } from '../checks/answer.ts';
import { describeAliasConflict } from '../deprecations.ts';
import { drivers } from '../drivers/index.ts';
import { dockerEngine } from '../engine/docker.ts';
import type { Engine } from '../engine/engine.ts';
import type { Event } from '../events.ts';
import { Failure } from '../failure.ts';
import { faultIn } from '../faults/every.ts';
import { healAll } from '../faults/heal.ts';
import { faults } from '../faults/index.ts';
import { startLab } from '../faults/start.ts';
import { injectToStay } from '../faults/stay.ts';
import { withContainers } from '../lab/containers.ts';
import type { Lab as LabModel } from '../model/lab.ts';
import { warnDeprecated } from '../output/deprecation-warnings.ts';
import { upCommand } from '../plan/broken.ts';
import { LabExecutor } from '../plan/hand.ts';
import type { RunningLab } from '../plan/lab-state.ts';
import { takeDown } from '../plan/lifecycle.ts';
import { mustHaveNode, mustRun } from '../plan/observe.ts';
import type { Report } from '../report/report-types.ts';
import { outagesIn } from '../scenario/measured.ts';
import { testLab } from '../scenario/test-lab.ts';
import { capturing } from './capture.ts';
import { captureCommand } from './capture-command.ts';
import { EventChannel } from './channel.ts';
import { loadLab, useBuild } from './load-lab.ts';
import { mustBeMeasurable, stepOf } from './measurement.ts';
import {
  type Capture,
  type CaptureOptions,
  type ExecResult,
  labOptions,
  type OutageOptions,
  type OutageResult,
  type TestOptions,
  type UpOptions,
} from './options.ts';

const START_MS = 60_000;

/**
 * A running lab. With `await using lab = await Lab.up('fnat-keepalived')`, the lab is removed at the end of the block,
 * unless it was already running. On error, methods throw a `Failure` with a `reason` and a `hint`.
 */
export class Lab implements AsyncDisposable {
  /** The name of the running instance. */
  readonly name: string;
  readonly #engine: Engine;
  readonly #events: EventChannel<Event>;
  readonly #signal: AbortSignal;
  readonly #start: number;
  /** Set only if this object created the lab. */
  readonly #mine: string | undefined;
  #disposed = false;

  private constructor(name: string, parts: LabContext, mine: string | undefined) {
    this.name = name;
    this.#engine = parts.engine;
    this.#events = parts.events;
    this.#signal = parts.signal;
    this.#start = parts.start;
    this.#mine = mine;
  }

  /**
   * Starts a lab unless it is already running. `lab` is the name of a folder in labs/ or the path to a lab file.
   * Missing images are built, which takes a minute or more. Resolves once all nodes are ready and every service has
   * been probed.
   */
  static async up(lab: string, options: UpOptions = {}): Promise<Lab> {
    useBuild(options); // must happen before the drivers look up their images
    const parts = await open(options);
    try {
      const { engine, events, signal, start } = parts;
      const wanted = wantedLab(lab, options);
      const emit = events.send;
      const { outcome, running } = await startLab(engine, wanted, {
        emit,
        signal,
        recreate: false,
        bootDeadline: start,
      });
      const mine = outcome === 'created' ? running.fabric.id : undefined;
      const up = new Lab(wanted.name, parts, mine);
      if (outcome !== 'unchanged') await firstAnswers(engine, running, emit, signal).catch(up.#endAfter);
      return up;
    } catch (error) {
      parts.events.end();
      parts.engine.close();
      throw error;
    }
  }

  /** Attaches to a running lab. Disposing of the returned object leaves the lab running. */
  static async running(name: string, options: HandleOptions = {}): Promise<Lab> {
    const parts = await open(options);
    try {
      await mustRun(parts.engine, name);
      return new Lab(name, parts, undefined);
    } catch (error) {
      parts.engine.close();
      throw error;
    }
  }

  /** Runs a command in a node (in its guest kernel, if any). Does not throw on a non-zero exit code. */
  async exec(node: string, ...command: readonly string[]): Promise<ExecResult> {
    if (command.length === 0) throw new Failure('no-command', { node });
    const hand = await this.#hand();
    const { running } = await mustHaveNode(hand.running, node);
    if (!running) throw new Failure('node-ended', { lab: this.name, node, up: upCommand(hand.running) });
    return hand.tryRun(node, command);
  }

  /** Runs the lab's scenario and returns the report. Does not throw if checks fail. */
  async test(options: TestOptions = {}): Promise<Report> {
    const { lab } = await this.#running();
    return this.#tested(lab, options);
  }

  /** Injects a fault, such as `kill:lb1`, which stays active until `heal`. Returns the time at which it took effect. */
  async fault(fault: string): Promise<Date> {
    const hand = await this.#hand();
    const wanted = faultIn(hand.lab, fault);
    const at = await injectToStay(hand, wanted);
    this.#events.send({ type: 'fault', lab: this.name, text: faults[wanted.kind].words(wanted)[0], timeUs: at });
    return new Date(at / 1000);
  }

  /** Heals one fault, or all active faults and changes. Returns a description of each action. */
  async heal(fault?: string): Promise<readonly string[]> {
    const hand = await this.#hand();
    const done: string[] = [];
    const wanted = fault === undefined ? undefined : faultIn(hand.lab, fault);
    await healAll(hand, wanted, this.#start, ({ text, at }) => {
      done.push(text);
      if (at !== undefined) this.#events.send({ type: 'fault', lab: this.name, text, timeUs: at, healed: true });
    });
    return done;
  }

  /** Injects and heals a fault `runs` times, and measures the impact on clients. */
  async outage(asked: OutageOptions): Promise<OutageResult> {
    const measuring = { runs: 1, flows: 1, ...asked };
    mustBeMeasurable(measuring);
    const { lab } = await this.#running();
    const step = stepOf(lab, measuring);
    const report = await this.#tested({ ...lab, scenario: [step] }, asked);
    const { measured, budgetMs: budget, uncertaintyMs: error } = outagesIn(report.results);
    return {
      report,
      budgetMs: budget,
      uncertaintyMs: error,
      metrics: Object.fromEntries(measured.map((m) => [m.name, m.distribution])),
    };
  }

  /**
   * Captures packets on a segment (`lan`), a node (`lb1`) or a device (`rs1:tunl0`). Resolves once the capture has
   * started; all packets from then until `stop` appear in `pcap`.
   */
  async capture(where: string, { filter = [], count }: CaptureOptions = {}): Promise<Capture> {
    const running = await this.#running();
    const options = { pcap: true, ...(count === undefined ? {} : { count }) };
    const { container, argv } = await captureCommand(running, where, filter, options);
    const id = randomUUID();
    const run = await this.#engine.execStream(container, argv, { env: [`LAB_EXEC=${id}`] });
    return capturing(run, () =>
      this.#engine.exec(container, ['nodectl', 'signal', id, String(constants.signals.SIGINT)]),
    );
  }

  /** Iterates over future events from this object's operations, until it is disposed of. */
  events(): AsyncIterableIterator<Event> {
    return this.#events.listen();
  }

  /** Removes the lab, regardless of who started it. */
  async down(): Promise<void> {
    await takeDown(this.#engine, this.name, this.#events.send);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#disposed = true;
    try {
      if (this.#mine !== undefined) await takeDown(this.#engine, this.name, this.#events.send, this.#mine);
    } finally {
      this.#events.end();
      this.#engine.close();
    }
  }

  readonly #endAfter = async (error: unknown): Promise<never> => {
    if (this.#mine !== undefined) await takeDown(this.#engine, this.name, this.#events.send, this.#mine);
    throw error;
  };

  async #running(): Promise<RunningLab> {
    if (this.#disposed) throw new Failure('disposed', { lab: this.name });
    return mustRun(this.#engine, this.name);
  }

  async #hand(): Promise<LabExecutor> {
    return new LabExecutor(this.#engine, await this.#running(), this.#signal);
  }

  async #tested(lab: Parameters<typeof testLab>[1]['lab'], { report, bail }: TestOptions): Promise<Report> {
    const run = {
      ...{ lab, argument: this.name, runs: true, keep: true, bail: bail ?? false, bootDeadline: this.#start },
      ...(report === undefined ? {} : { report }),
    };
    const tested = await testLab(this.#engine, run, this.#events.send, this.#signal);
    if (tested.failure !== undefined) throw tested.failure;
    return tested.report;
  }
}

/** Options that configure the `Lab` object rather than the deployment. */
type HandleOptions = Pick<UpOptions, 'signal' | 'startTimeoutMs' | 'start' | 'onEvent'>;

interface LabContext {
  readonly engine: Engine;
  readonly events: EventChannel<Event>;
  readonly signal: AbortSignal;
  readonly start: number;
}

/** Loads a lab file and substitutes the caller's containers for nodes. */
function wantedLab(argument: string, options: UpOptions): LabModel {
  const lab = withContainers(loadLab(argument, labOptions(options)), options.containers ?? {});
  return options.labels ? { ...lab, labels: options.labels } : lab;
}

/** Like an AbortController, but aborts with an "interrupted" Failure. */
function interruptible(): { readonly signal: AbortSignal; readonly abort: () => void } {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal); // every concurrent operation adds a listener
  return { signal: controller.signal, abort: () => controller.abort(new Failure('interrupted', {})) };
}

async function open({ signal, startTimeoutMs, start, onEvent }: HandleOptions): Promise<LabContext> {
  if (start !== undefined) {
    if (startTimeoutMs !== undefined) throw new TypeError(describeAliasConflict('start', 'startTimeoutMs'));
    warnDeprecated('start', 'startTimeoutMs');
  }
  const engine = dockerEngine();
  const { signal: own, abort } = interruptible();
  if (signal?.aborted) abort();
  signal?.addEventListener('abort', abort, { once: true });
  for (const driver of Object.values(drivers)) await driver.look?.(engine);
  return { engine, events: new EventChannel(onEvent), signal: own, start: startTimeoutMs ?? start ?? START_MS };
}
