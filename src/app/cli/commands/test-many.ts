import { join, resolve } from 'node:path';
import { commandError, EXIT_CODES, Failure } from '../../../core/errors/failure.ts';
import type { Event, EventSink } from '../../../core/events.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { pluralize } from '../../../core/text/format.ts';
import { prepareOutputPath } from '../../../core/util/safe-files.ts';
import { getLabImages, UnsupportedLabError } from '../../../deploy/kernels/choose-kernels.ts';
import { estimateResourceDemand, measureCapacity, runWithinCapacity } from '../../../deploy/pool.ts';
import { describeAbsentDriver } from '../../../nodes/drivers/index.ts';
import { saveLastRuns, toLastRuns } from '../../../report/saved-reports.ts';
import type { ShardManifest } from '../../../report/shards.ts';
import { writeSummaryFile } from '../../../report/summary.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { ensureImages } from '../../../runtime/images/ensure-images.ts';
import { groupReportsByLab, type Report } from '../../../verify/results/history.ts';
import { formatJunit } from '../../../verify/results/report.ts';
import { type StopCondition, testRepeatedly } from '../../../verify/scenario/repeat.ts';
import type { TestOutcome } from '../../../verify/scenario/test-lab.ts';
import { applyBuildOverrides, loadLab } from '../../library/load-lab.ts';
import { type Annotator, appendSummary } from '../ci.ts';
import { expandMatrix, type MatrixAxis } from '../matrix.ts';
import { tryWriteHtmlReport } from '../report-folder.ts';
import type { TestTarget } from '../select.ts';
import type { CommandSession } from '../session.ts';
import {
  createStopCondition,
  getRepeatPolicy,
  getRunSettings,
  resolveLabToTest,
  skipsAbsentDrivers,
  type TestCommandOptions,
} from './test-options.ts';

/** Tests several labs in parallel, as CPUs and memory allow. Prints only failures and each lab's summary. */
export async function testMultipleLabs(
  session: CommandSession,
  targets: readonly TestTarget[],
  options: TestCommandOptions,
  sharding: ShardManifest | undefined,
): Promise<readonly TestOutcome[]> {
  const context: BatchContext = {
    options,
    shardPrefix: sharding ? `shard ${sharding.shard.index} of ${sharding.shard.of}: ` : '',
    stop: createStopCondition(options),
  };
  const { results, untested } = options.matrix
    ? await testMatrix(session, targets, options.matrix, context)
    : await testAll(session, targets, context);
  const reports = results.map((t) => t.report);
  if (options.report !== undefined) writeSummaryFile(options.report, 'junit.xml', formatJunit(reports));
  if (options.json) printJson(reports);
  else if (untested.length > 0) print(`not tested: ${untested.join(', ')}`);
  return results;
}

/** Settings shared by all labs in a batch. */
interface BatchContext {
  readonly options: TestCommandOptions;
  /** For example `shard 2 of 8: `; empty without sharding. */
  readonly shardPrefix: string;
  readonly stop: StopCondition;
}

/** The results, and the names of labs that did not run because testing stopped early. */
interface BatchResult {
  readonly results: readonly TestOutcome[];
  readonly untested: readonly string[];
}

/**
 * Tests the labs with each matrix cell. Cells run sequentially because custom builds are selected through process-wide
 * environment variables. Instance names end in the cell number.
 */
async function testMatrix(
  session: CommandSession,
  targets: readonly TestTarget[],
  matrix: readonly MatrixAxis[],
  context: BatchContext,
): Promise<BatchResult> {
  const cells = expandMatrix(matrix, context.options);
  const originalQemu = process.env['LAB_QEMU'];
  const batches: BatchResult[] = [];
  for (const { number, label, options } of cells) {
    const copies = targets.map((target) => {
      const { name: _, ...copy } = { ...target, ...options };
      return { ...copy, cell: label, name: `${loadLab(target.argument, target).name}-${number}` };
    });
    if (session.signal.aborted || context.stop.shouldStop()) {
      batches.push({ results: [], untested: copies.map(({ name }) => name) });
      continue;
    }
    session.emit({ type: 'note', text: `${number} of ${cells.length}: ${label}` });
    // Reset it, because not every cell sets a kernel version.
    if (originalQemu === undefined) delete process.env['LAB_QEMU'];
    else process.env['LAB_QEMU'] = originalQemu;
    applyBuildOverrides(options);
    batches.push(await testAll(session, copies, context));
  }
  return { results: batches.flatMap((a) => a.results), untested: batches.flatMap((a) => a.untested) };
}

/** A lab with its overrides applied, and the error if it cannot run with its matrix cell. */
interface ResolvedTarget {
  readonly lab: Lab;
  readonly alreadyRunning: boolean;
  cellFailure?: Failure | undefined;
}

/** Resolves a target. If the lab is invalid only with this matrix cell, returns the error instead of throwing it. */
async function resolveMatrixTarget(
  session: CommandSession,
  target: TestTarget,
  options: TestCommandOptions,
): Promise<ResolvedTarget> {
  try {
    return await resolveLabToTest(session, target, options);
  } catch (error) {
    if (target.cell === undefined || !(error instanceof Failure) || error.reason !== 'invalid-lab-file') throw error;
    const { kernel: _, driver: __, ...baseTarget } = target;
    return { ...(await resolveLabToTest(session, baseTarget, options)), cellFailure: error };
  }
}

/**
 * Pulls or builds a lab's node images (not kernel images). Returns the error if a build fails for a matrix cell. A
 * missing custom program is reported later, when the lab starts.
 */
async function prepareImages(
  { engine, emit }: CommandSession,
  { lab, cell }: { readonly lab: Lab; readonly cell?: string },
): Promise<Failure | undefined> {
  try {
    await ensureImages(engine, getLabImages(lab), (text) => emit({ type: 'note', text }));
  } catch (error) {
    if (error instanceof UnsupportedLabError) return undefined;
    if (cell === undefined || !(error instanceof Failure) || error.reason !== 'image-not-built') throw error;
    return error;
  }
  return undefined;
}

/** Tests labs in parallel, without a final summary. */
export async function testAll(
  session: CommandSession,
  targets: readonly TestTarget[],
  { options, shardPrefix, stop }: BatchContext,
): Promise<BatchResult> {
  const { engine, emit, signal } = session;
  const runs = await Promise.all(
    targets.map(async (target) => {
      const resolved = await resolveMatrixTarget(session, target, options);
      const { argument, cell } = target;
      return {
        argument,
        ...(cell === undefined ? {} : { cell }),
        ...resolved,
        skipReason:
          skipsAbsentDrivers(options) && !resolved.alreadyRunning ? describeAbsentDriver(resolved.lab) : undefined,
      };
    }),
  );
  const duplicates = runs.filter((r, i) => runs.findIndex((o) => o.lab.name === r.lab.name) !== i);
  if (duplicates[0]) throw commandError(`lab "${duplicates[0].lab.name}" is specified twice`);
  for (const run of runs) run.cellFailure ??= await prepareImages(session, run);
  const capacity = await measureCapacity(engine, options.jobs);
  emit({ type: 'note', text: `${shardPrefix}${pluralize(runs.length, 'lab')}, ${capacity.description}` });
  const resultsByLab = await runWithinCapacity(
    [...runs].sort(
      (a, b) => b.lab.scenario.length + b.lab.services.length - a.lab.scenario.length - a.lab.services.length,
    ),
    (run) => estimateResourceDemand(run.lab),
    capacity,
    (run, alone) =>
      testRepeatedly(
        engine,
        {
          ...run,
          waitUntilAlone: alone,
          compressEvidence: true,
          report: options.report === undefined ? undefined : prepareOutputPath(join(options.report, run.lab.name)),
          ...getRunSettings(options),
        },
        getRepeatPolicy(options),
        // The final summary lists skipped labs.
        run.skipReason === undefined ? createBriefEmitter(emit) : () => undefined,
        { signal, ...stop },
      ),
    signal,
  );
  const allResults = resultsByLab.flat();
  const missed = runs.map(({ lab }) => lab.name).filter((name) => !allResults.some((t) => t.report.lab === name));
  return { results: allResults, untested: missed };
}

/** Filters a lab's events for multi-lab output. Failures are buffered and emitted after the lab's summary. */
export function createBriefEmitter(emit: EventSink): EventSink {
  const buffered: Event[] = [];
  let step: Event | undefined;
  return (event) => {
    if (event.type === 'retry' || event.type === 'cleanup-failed' || event.type === 'run') emit(event);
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

interface ReportOutput {
  /** The report folder in which to write report.html, if any. */
  readonly pageFolder: string | undefined;
  /** The file for the Markdown summary. */
  readonly summary: string | undefined;
  readonly isMatrix: boolean;
  readonly github: Annotator | undefined;
}

/** Records a test for `--last-failed`, and writes its page, annotations and summary. Returns 3 if a file cannot be written. */
export function publishReports(reports: readonly Report[], output: ReportOutput, emit: EventSink): number {
  // Matrix instances cannot be rerun by name, so they are not recorded.
  const historyError = output.isMatrix ? undefined : saveLastRuns(resolve(), toLastRuns(groupReportsByLab(reports)));
  if (historyError !== undefined)
    emit({ type: 'note', text: `cannot record this run for --last-failed: ${historyError}` });
  const isPageWritten = tryWriteHtmlReport(output.pageFolder, emit);
  output.github?.annotate(reports);
  const summaryError = appendSummary(reports, output.summary);
  if (summaryError !== undefined) emit({ type: 'note', text: summaryError });
  return isPageWritten && summaryError === undefined ? EXIT_CODES.ok : EXIT_CODES.environment;
}
