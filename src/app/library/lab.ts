import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { constants } from 'node:os';
import { withContainers } from '../../config/containers.ts';
import { INTERRUPTED, usageError } from '../../core/errors/failure.ts';
import type { Event } from '../../core/events.ts';
import type { Lab as LabModel } from '../../core/model/lab.ts';
import { LabExecutor } from '../../deploy/executor.ts';
import { injectPersistentFault } from '../../deploy/faults/active.ts';
import { healAll } from '../../deploy/faults/heal.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { takeDown } from '../../deploy/lifecycle.ts';
import { requireRunningLab, requireRunningNode } from '../../deploy/observe.ts';
import { drivers } from '../../nodes/drivers/index.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import { parseFaultOrThrow } from '../../nodes/faults/enumerate.ts';
import { createDockerEngine } from '../../runtime/engine/docker.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { discoverServices } from '../../verify/actions/discover-services.ts';
import { waitForFirstResponses } from '../../verify/actions/first-response.ts';
import type { Report } from '../../verify/results/history.ts';
import { findUntestedFailure } from '../../verify/results/history.ts';
import { testLab } from '../../verify/scenario/test-lab.ts';
import { buildTcpdumpCommand, waitForCaptureStart } from './capture.ts';
import { EventChannel } from './channel.ts';
import { applyBuildOverrides, loadLab } from './load-lab.ts';
import { buildMeasurementStep, summarizeMeasurement, validateMeasurement } from './measurement.ts';
import type { RunOptions } from './options.ts';
import {
  type Capture,
  type CaptureOptions,
  type ExecResult,
  type OutageOptions,
  type OutageResult,
  pickLabOptions,
  type TestOptions,
  type UpOptions,
} from './options.ts';
import { startLab } from './start-lab.ts';
import { reloadRunningLab } from './update-lab.ts';

const DEFAULT_BOOT_TIMEOUT_MS = 60_000;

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
  readonly #bootTimeoutMs: number;
  /** Set only if this object created the lab. */
  readonly #ownedFabricId: string | undefined;
  #disposed = false;

  private constructor(name: string, context: LabContext, ownedFabricId: string | undefined) {
    this.name = name;
    this.#engine = context.engine;
    this.#events = context.events;
    this.#signal = context.signal;
    this.#bootTimeoutMs = context.bootTimeoutMs;
    this.#ownedFabricId = ownedFabricId;
  }

  /**
   * Starts a lab unless it is already running. `lab` is the name of a folder in labs/ or the path to a lab file.
   * Missing images are built, which takes a minute or more. Resolves once all nodes are ready and every service has
   * been probed.
   */
  static async up(lab: string, options: UpOptions = {}): Promise<Lab> {
    applyBuildOverrides(options); // must happen before the drivers look up their images
    const context = await createContext(options);
    try {
      const { engine, events, signal, bootTimeoutMs } = context;
      const model = loadLabModel(lab, options);
      const emit = events.send;
      const { outcome, running } = await startLab(engine, model, {
        emit,
        signal,
        recreate: false,
        bootTimeoutMs,
      });
      const ownedFabricId = outcome === 'created' ? running.fabric.id : undefined;
      const instance = new Lab(model.name, context, ownedFabricId);
      if (outcome !== 'unchanged')
        await waitForFirstResponses(engine, running, emit, signal).catch(instance.#cleanUpAndRethrow);
      return instance;
    } catch (error) {
      context.events.end();
      context.engine.close();
      throw error;
    }
  }

  /**
   * Starts a lab, runs its scenario and removes it, like `lab test`. Unlike a `Lab` object, this can use virtual time.
   * Does not throw if checks fail: use `getRunVerdict`.
   */
  static async test(lab: string, options: RunOptions & TestOptions = {}): Promise<Report> {
    applyBuildOverrides(options);
    return requireTested(await testOnce(loadLabModel(lab, options), lab, options));
  }

  /** Starts a lab, measures a fault and removes the lab, like `lab measure`. It can use virtual time. */
  static async outage(lab: string, options: RunOptions & OutageOptions): Promise<OutageResult> {
    applyBuildOverrides(options);
    return measureOutage(loadLabModel(lab, options), options, (model) => testOnce(model, lab, options));
  }

  /** Attaches to a running lab. Disposing of the returned object leaves the lab running. */
  static async running(name: string, options: HandleOptions = {}): Promise<Lab> {
    const context = await createContext(options);
    try {
      await requireRunningLab(context.engine, name);
      return new Lab(name, context, undefined);
    } catch (error) {
      context.engine.close();
      throw error;
    }
  }

  /** Runs a command in a node (in its guest kernel, if any). Does not throw on a non-zero exit code. */
  async exec(node: string, ...command: readonly string[]): Promise<ExecResult> {
    if (command.length === 0)
      throw usageError('no-command', `no command specified for node "${node}"`, "lab.exec('client', 'ip', 'addr')");
    const executor = await this.#createExecutor();
    await requireRunningNode(executor.running, node);
    return executor.tryRun(node, command);
  }

  /**
   * Runs the scenario in the lab file and returns the report. Does not throw if checks fail: use `getRunVerdict`.
   * @throws Failure if there is nothing to test, or the lab differs from its files in more than the scenario.
   */
  async test(options: TestOptions = {}): Promise<Report> {
    const { lab } = await this.#getRunningLab();
    return requireTested(await this.#runTest(reloadRunningLab(lab, this.#events.send), options));
  }

  /** Injects a fault, such as `kill:lb1`, which stays active until `heal`. Returns the time at which it took effect. */
  async fault(fault: string): Promise<Date> {
    const executor = await this.#createExecutor();
    const parsedFault = parseFaultOrThrow(executor.lab, fault);
    const injectedAtUs = await injectPersistentFault(executor, parsedFault);
    this.#events.send({
      type: 'fault',
      lab: this.name,
      text: faultDefinitions[parsedFault.kind].describe(parsedFault)[0],
      timeUs: injectedAtUs,
    });
    return new Date(injectedAtUs / 1000);
  }

  /** Heals one fault, or all active faults and changes. Returns a description of each action. */
  async heal(fault?: string): Promise<readonly string[]> {
    const executor = await this.#createExecutor();
    const actions: string[] = [];
    const parsedFault = fault === undefined ? undefined : parseFaultOrThrow(executor.lab, fault);
    await healAll(executor, parsedFault, this.#bootTimeoutMs, ({ text, timeUs }) => {
      actions.push(text);
      if (timeUs !== undefined) this.#events.send({ type: 'fault', lab: this.name, text, timeUs, healed: true });
    });
    return actions;
  }

  /** Injects and heals a fault `runs` times, and measures the impact on clients. */
  async outage(options: OutageOptions): Promise<OutageResult> {
    const lab = await discoverServices(await this.#createExecutor());
    return measureOutage(lab, options, (model) => this.#runTest(model, options));
  }

  /**
   * Captures packets on a segment (`lan`), a node (`lb1`) or a device (`rs1:tunl0`). Resolves once the capture has
   * started; all packets from then until `stop` appear in `pcap`.
   */
  async capture(location: string, { filter = [], count }: CaptureOptions = {}): Promise<Capture> {
    const running = await this.#getRunningLab();
    const options = { pcap: true, ...(count === undefined ? {} : { count }) };
    const { container, argv } = await buildTcpdumpCommand(running, location, filter, options);
    const id = randomUUID();
    const run = await this.#engine.execStream(container, argv, { env: [`LAB_EXEC=${id}`] });
    return waitForCaptureStart(run, () =>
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
      if (this.#ownedFabricId !== undefined)
        await takeDown(this.#engine, this.name, this.#events.send, this.#ownedFabricId);
    } finally {
      this.#events.end();
      this.#engine.close();
    }
  }

  readonly #cleanUpAndRethrow = async (error: unknown): Promise<never> => {
    if (this.#ownedFabricId !== undefined)
      await takeDown(this.#engine, this.name, this.#events.send, this.#ownedFabricId);
    throw error;
  };

  async #getRunningLab(): Promise<RunningLab> {
    if (this.#disposed)
      throw usageError(
        'disposed',
        `the Lab object for "${this.name}" has been disposed`,
        'get a new one with Lab.up or Lab.running',
      );
    return requireRunningLab(this.#engine, this.name);
  }

  async #createExecutor(): Promise<LabExecutor> {
    return new LabExecutor(this.#engine, await this.#getRunningLab(), this.#signal);
  }

  async #runTest(lab: Parameters<typeof testLab>[1]['lab'], { report, bail }: TestOptions): Promise<Report> {
    const run = {
      lab,
      argument: this.name,
      alreadyRunning: true,
      keep: true,
      bail: bail ?? false,
      bootTimeoutMs: this.#bootTimeoutMs,
      ...(report === undefined ? {} : { report }),
    };
    const result = await testLab(this.#engine, run, this.#events.send, this.#signal);
    if (result.failure !== undefined) throw result.failure;
    return result.report;
  }
}

/** Options that configure the `Lab` object rather than the deployment. */
type HandleOptions = Pick<UpOptions, 'signal' | 'startTimeoutMs' | 'onEvent'>;

interface LabContext {
  readonly engine: Engine;
  readonly events: EventChannel<Event>;
  readonly signal: AbortSignal;
  readonly bootTimeoutMs: number;
}

/** Loads a lab file and substitutes the caller's containers for nodes. */
function loadLabModel(argument: string, options: UpOptions): LabModel {
  const lab = withContainers(loadLab(argument, pickLabOptions(options)), options.containers ?? {});
  return options.labels ? { ...lab, labels: options.labels } : lab;
}

/** Like an AbortController, but aborts with an "interrupted" Failure. */
function createInterruptController(): { readonly signal: AbortSignal; readonly abort: () => void } {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal); // every concurrent operation adds a listener
  return { signal: controller.signal, abort: () => controller.abort(INTERRUPTED) };
}

async function createContext({ signal, startTimeoutMs, onEvent }: HandleOptions): Promise<LabContext> {
  const engine = createDockerEngine();
  const { signal: internalSignal, abort } = createInterruptController();
  if (signal?.aborted) abort();
  signal?.addEventListener('abort', abort, { once: true });
  for (const driver of Object.values(drivers)) await driver.inspectBuild?.(engine);
  return {
    engine,
    events: new EventChannel(onEvent),
    signal: internalSignal,
    bootTimeoutMs: startTimeoutMs ?? DEFAULT_BOOT_TIMEOUT_MS,
  };
}

/** @throws Failure if the run verified nothing. */
function requireTested(report: Report): Report {
  const failure = findUntestedFailure(report);
  if (failure) throw failure;
  return report;
}

async function measureOutage(
  lab: LabModel,
  options: OutageOptions,
  test: (lab: LabModel) => Promise<Report>,
): Promise<OutageResult> {
  const spec = { runs: 1, flows: 1, ...options };
  validateMeasurement(spec);
  const step = buildMeasurementStep(lab, spec);
  const report = await test({ ...lab, scenario: [step] });
  const { measured, budgetMs, uncertaintyMs } = summarizeMeasurement(lab, step, report);
  return {
    report,
    budgetMs,
    uncertaintyMs,
    metrics: Object.fromEntries(measured.map((m) => [m.name, m.distribution])),
  };
}

async function testOnce(lab: LabModel, argument: string, options: RunOptions & TestOptions): Promise<Report> {
  const { engine, events, signal, bootTimeoutMs } = await createContext(options);
  const { report, bail = false, clock, seed } = options;
  try {
    const run = { lab, argument, alreadyRunning: false, keep: false, bail, bootTimeoutMs, report, clock, seed };
    const outcome = await testLab(engine, run, events.send, signal);
    if (outcome.failure !== undefined) throw outcome.failure;
    return outcome.report;
  } finally {
    events.end();
    engine.close();
  }
}
