import { join } from 'node:path';
import { commandError, Failure } from '../../../core/errors/failure.ts';
import type { Event, EventSink } from '../../../core/events.ts';
import { pluralize } from '../../../core/text/format.ts';
import { prepareOutputPath } from '../../../core/util/safe-files.ts';
import { getLabImages, UnsupportedLabError } from '../../../deploy/kernels/choose-kernels.ts';
import { estimateResourceDemand, measureCapacity, runWithinCapacity } from '../../../deploy/pool.ts';
import { describeAbsentDriver } from '../../../programs/drivers/index.ts';
import { withCompleteCommands } from '../../../report/table/reproduce.ts';
import { ensureImages } from '../../../runtime/images/ensure-images.ts';
import type { TestRun } from '../../../verify/scenario/plan-run.ts';
import { hasRunFailed, testRepeatedly } from '../../../verify/scenario/repeat.ts';
import { createNoMatchFailure, grepLab } from '../../../verify/scenario/select-steps.ts';
import type { TestOutcome } from '../../../verify/scenario/test-lab.ts';
import { applyBuildOverrides, loadLab } from '../../library/load-lab.ts';
import { createSummarizer, listUpArguments } from '../../library/summarize.ts';
import { expandMatrix, formatCellName, type MatrixAxis } from '../matrix.ts';
import type { TestTarget } from '../select.ts';
import type { CommandSession } from '../session.ts';
import {
  findLab,
  getRepeatPolicy,
  getRunSettings,
  skipsAbsentDrivers,
  type TestCommandOptions,
} from './test-options.ts';

/** Tests labs on this engine with the options of one command, and writes their reports to one folder. */
export class TestBatch {
  /** The names of labs that did not run because testing stopped early. */
  readonly untested: string[] = [];
  readonly #session: CommandSession;
  readonly #options: TestCommandOptions;
  readonly #folder: string;
  #hasFailed = false;

  constructor(session: CommandSession, options: TestCommandOptions, folder: string) {
    this.#session = session;
    this.#options = options;
    this.#folder = folder;
  }

  /** Tests one lab with full output. */
  async testSingle(target: TestTarget, printWarnings: boolean): Promise<readonly TestOutcome[]> {
    const found = await resolveLabToTest(this.#session, target, printWarnings);
    const upArguments = listTargetUpArguments(target);
    const run = { ...found, argument: target.argument, report: this.#folder, jobs: this.#options.jobs, upArguments };
    return this.#testRepeatedly(run, this.#session.emit);
  }

  /**
   * Tests the labs with each matrix cell. Cells run sequentially because custom builds are selected through process-wide
   * environment variables. Instance names end in the cell number.
   */
  async testMatrix(targets: readonly TestTarget[], matrix: readonly MatrixAxis[]) {
    const cells = expandMatrix(matrix, this.#options);
    const originalQemu = process.env['LAB_QEMU'];
    const outcomes: TestOutcome[] = [];
    for (const cell of cells) {
      const { number, label, options } = cell;
      const copies = targets
        .map((target) => {
          const name = formatCellName(loadLab(target.argument, target).name, cell);
          return { ...target, ...options, cell: label, name };
        })
        .filter(({ name, shardLabs }) => shardLabs?.includes(name) ?? true);
      if (copies.length === 0) continue;
      if (this.#session.signal.aborted || this.#shouldStop()) {
        this.untested.push(...copies.map(({ name }) => name));
        continue;
      }
      this.#session.note(`${number} of ${cells.length}: ${label}`);
      // Reset it, because not every cell sets a kernel version.
      if (originalQemu === undefined) delete process.env['LAB_QEMU'];
      else process.env['LAB_QEMU'] = originalQemu;
      applyBuildOverrides(options);
      outcomes.push(...(await this.testInParallel(copies)));
    }
    return outcomes;
  }

  /** Tests several labs in parallel, as CPUs and memory allow. Prints only failures and each lab's summary. */
  async testInParallel(targets: readonly TestTarget[]): Promise<readonly TestOutcome[]> {
    const { engine, emit, note, signal } = this.#session;
    const runs = await Promise.all(targets.map((target) => this.#planRun(target)));
    const names = runs.map(({ lab }) => lab.name);
    const duplicate = names.find((name, i) => names.indexOf(name) !== i);
    if (duplicate !== undefined) throw commandError(`lab "${duplicate}" is specified twice`);
    for (const run of runs) run.cellFailure ??= await this.#prepareImages(run);
    const { jobs, shard } = this.#options;
    const capacity = await measureCapacity(engine, jobs);
    const prefix = shard ? `shard ${shard.index} of ${shard.of}: ` : '';
    note(`${prefix}${pluralize(runs.length, 'lab')}, ${capacity.description}`);
    // Several labs already share the CPUs and the memory.
    const jobsPerLab = runs.length > 1 ? 1 : jobs;
    const getSize = ({ lab }: LabRun) => lab.scenario.length + lab.services.length;
    const test = (run: LabRun, waitUntilAlone: () => Promise<void>) => {
      const report = prepareOutputPath(join(this.#folder, run.lab.name));
      // The final summary lists skipped labs.
      const emitBriefly = run.skipReason === undefined ? createBriefEmitter(emit) : () => undefined;
      return this.#testRepeatedly(
        { ...run, waitUntilAlone, compressEvidence: true, report, jobs: jobsPerLab },
        emitBriefly,
      );
    };
    const largestFirst = runs.toSorted((a, b) => getSize(b) - getSize(a));
    const getDemand = ({ lab }: LabRun) => estimateResourceDemand(lab);
    const outcomes = (await runWithinCapacity(largestFirst, getDemand, capacity, test, signal)).flat();
    this.untested.push(...names.filter((name) => !outcomes.some(({ report }) => report.lab === name)));
    return outcomes;
  }

  #testRepeatedly({ upArguments, ...run }: LabRun, show: EventSink): Promise<readonly TestOutcome[]> {
    const { engine, signal } = this.#session;
    const { lab, alreadyRunning } = run;
    const summarize = createSummarizer({ alreadyRunning, upArguments, lints: true });
    const emit = alreadyRunning ? show : withCompleteCommands(show, lab, upArguments);
    const onRunEnd = (outcome: TestOutcome) => {
      this.#hasFailed ||= hasRunFailed(outcome);
    };
    const stop = { signal, onRunEnd, shouldStop: this.#shouldStop };
    const policy = getRepeatPolicy(this.#options);
    return testRepeatedly(engine, { ...run, summarize, ...getRunSettings(this.#options) }, policy, emit, stop);
  }

  /** Implements `--fail-fast`. */
  readonly #shouldStop = (): boolean => this.#hasFailed && this.#options.failFast === true;

  /** Resolves a target. If the lab is invalid only with its matrix cell, returns the error instead of throwing it. */
  async #planRun(target: TestTarget) {
    const { argument, cell } = target;
    let cellFailure: Failure | undefined;
    const { lab, alreadyRunning } = await resolveLabToTest(this.#session, target).catch((error: unknown) => {
      if (cell === undefined || !(error instanceof Failure) || error.reason !== 'invalid-lab-file') throw error;
      cellFailure = error;
      const { kernel: _, driver: __, ...baseTarget } = target;
      return resolveLabToTest(this.#session, baseTarget);
    });
    const skipReason = skipsAbsentDrivers(this.#options) && !alreadyRunning ? describeAbsentDriver(lab) : undefined;
    const upArguments = listTargetUpArguments(target);
    return { argument, ...(cell !== undefined && { cell }), lab, alreadyRunning, cellFailure, skipReason, upArguments };
  }

  /**
   * Pulls or builds a lab's node images (not kernel images). Returns the error if a build fails for a matrix cell. A
   * missing custom program is reported later, when the lab starts.
   */
  async #prepareImages({ lab, cell }: LabRun): Promise<Failure | undefined> {
    try {
      await ensureImages(this.#session.engine, getLabImages(lab), this.#session.note);
      return undefined;
    } catch (error) {
      if (error instanceof UnsupportedLabError) return undefined;
      if (cell === undefined || !(error instanceof Failure) || error.reason !== 'image-not-built') throw error;
      return error;
    }
  }
}

/** Finds a target's lab and filters its steps by `--grep`. */
export async function resolveLabToTest(session: CommandSession, target: TestTarget, printWarnings = true) {
  const { grep } = target;
  const found = await findLab(session, target.argument, { ...target, printWarnings });
  const lab = grep && !found.lab.proxyRejection ? grepLab(found.lab, grep) : found.lab;
  if (!lab) throw createNoMatchFailure(grep?.source ?? '', 1);
  return { ...found, lab };
}

function listTargetUpArguments(target: TestTarget): readonly string[] {
  return listUpArguments(target.sources ?? [target.argument], target);
}

/** What differs between the labs of a batch. */
type LabRun = Omit<TestRun, keyof ReturnType<typeof getRunSettings>> & { readonly upArguments: readonly string[] };

/** Filters a lab's events for multi-lab output. Failures are buffered and emitted after the lab's summary. */
export function createBriefEmitter(emit: EventSink): EventSink {
  const buffered: Event[] = [];
  let step: Event | undefined;
  return (event) => {
    if (event.type === 'retry' || event.type === 'cleanup-failed' || event.type === 'run') emit(event);
    if (event.type === 'retry') buffered.length = 0;
    if (event.type === 'step') step = event;
    if (event.type === 'check' && (event.result.verdict === 'failed' || event.result.verdict === 'inconclusive')) {
      if (step && !buffered.includes(step)) buffered.push(step);
      buffered.push(event);
    }
    if (event.type !== 'summary') return;
    emit(event);
    for (const bufferedEvent of buffered.splice(0)) emit(bufferedEvent);
  };
}
