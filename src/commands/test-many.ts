import { join } from 'node:path';
import { counted } from '../counted.ts';
import { ensureImages } from '../engine/ready-images.ts';
import { type Event, type EventSink, sumCounts } from '../events.ts';
import { Failure } from '../failure.ts';
import { loadLab, useBuild } from '../library/load-lab.ts';
import type { Lab } from '../model/lab.ts';
import { allText, matrixText } from '../output/lines.ts';
import { print, printJson } from '../output/print.ts';
import { ownPath } from '../own-file.ts';
import { imagesOf, UnsupportedLabError } from '../plan/choose-kernels.ts';
import { capacityOf, inParallel, takenBy } from '../plan/pool.ts';
import { junit } from '../report/report.ts';
import type { ShardManifest } from '../report/shard-file.ts';
import { writeSummaryFile } from '../report/write-summary.ts';
import { type StopCondition, testRepeatedly } from '../scenario/repeat.ts';
import type { TestOutcome } from '../scenario/test-lab.ts';
import { cellsOf, type MatrixAxis } from './matrix.ts';
import type { TestTarget } from './select.ts';
import type { CommandSession } from './session.ts';
import { chosen, repeatsOf, stopOf, type TestCommandOptions } from './test-how.ts';

/** Tests several labs in parallel, as CPUs and memory allow. Prints only failures and each lab's summary. */
export async function many(
  session: CommandSession,
  named: readonly TestTarget[],
  options: TestCommandOptions,
  divided: ShardManifest | undefined,
): Promise<readonly TestOutcome[]> {
  const began = performance.now();
  const how: BatchContext = {
    options,
    shard: divided ? `shard ${divided.shard.index} of ${divided.shard.of}: ` : '',
    stop: stopOf(options),
  };
  const { tested, missed } = options.matrix
    ? await inCells(session, named, options.matrix, how)
    : await testAll(session, named, how);
  const reports = tested.map((t) => t.report);
  if (options.report !== undefined) writeSummaryFile(options.report, 'junit.xml', junit(reports));
  if (options.json) printJson(reports);
  else {
    if (missed.length > 0) print(`not tested: ${missed.join(', ')}`);
    const [counts, ms] = [sumCounts(reports.map((r) => r.counts)), performance.now() - began];
    print(options.matrix ? matrixText(reports, counts, ms) : allText(reports, counts, ms));
  }
  return tested;
}

/** Settings shared by all labs in a batch. */
interface BatchContext {
  readonly options: TestCommandOptions;
  /** For example `shard 2 of 8: `; empty without sharding. */
  readonly shard: string;
  readonly stop: StopCondition;
}

/** The results, and the names of labs that did not run because testing stopped early. */
interface BatchResult {
  readonly tested: readonly TestOutcome[];
  readonly missed: readonly string[];
}

/**
 * Tests the labs with each matrix cell. Cells run sequentially because custom builds are selected through process-wide
 * environment variables. Instance names end in the cell number.
 */
async function inCells(
  session: CommandSession,
  named: readonly TestTarget[],
  matrix: readonly MatrixAxis[],
  how: BatchContext,
): Promise<BatchResult> {
  const cells = cellsOf(matrix, how.options);
  const kernel = process.env['LAB_QEMU'];
  const all: BatchResult[] = [];
  for (const { number, words, options } of cells) {
    const copies = named.map((wanted) => {
      const { name: _, ...copy } = { ...wanted, ...options };
      return { ...copy, cell: words, name: `${loadLab(wanted.argument, wanted).name}-${number}` };
    });
    if (session.signal.aborted || how.stop.enough()) {
      all.push({ tested: [], missed: copies.map(({ name }) => name) });
      continue;
    }
    session.emit({ type: 'note', text: `${number} of ${cells.length}: ${words}` });
    // Reset it, because not every cell sets a kernel version.
    if (kernel === undefined) delete process.env['LAB_QEMU'];
    else process.env['LAB_QEMU'] = kernel;
    useBuild(options);
    all.push(await testAll(session, copies, how));
  }
  return { tested: all.flatMap((a) => a.tested), missed: all.flatMap((a) => a.missed) };
}

/** A lab with its overrides applied, and the error if it cannot run with its matrix cell. */
interface ResolvedTarget {
  readonly lab: Lab;
  readonly runs: boolean;
  cannot?: Failure | undefined;
}

/** Resolves a target. If the lab is invalid only with this matrix cell, returns the error instead of throwing it. */
async function chosenFor(
  session: CommandSession,
  wanted: TestTarget,
  options: TestCommandOptions,
): Promise<ResolvedTarget> {
  try {
    return await chosen(session, wanted, options);
  } catch (error) {
    if (wanted.cell === undefined || !(error instanceof Failure) || error.reason !== 'invalid-lab-file') throw error;
    const { kernel: _, driver: __, ...plain } = wanted;
    return { ...(await chosen(session, plain, options)), cannot: error };
  }
}

/**
 * Pulls or builds a lab's node images (not kernel images). Returns the error if a build fails for a matrix cell. A
 * missing custom program is reported later, when the lab starts.
 */
async function whyNoImages(
  { engine, emit }: CommandSession,
  { lab, cell }: { readonly lab: Lab; readonly cell?: string },
): Promise<Failure | undefined> {
  try {
    await ensureImages(engine, imagesOf(lab), (text) => emit({ type: 'note', text }));
  } catch (error) {
    if (error instanceof UnsupportedLabError) return undefined;
    if (cell === undefined || !(error instanceof Failure) || error.reason !== 'image-not-built') throw error;
    return error;
  }
  return undefined;
}

async function testAll(
  session: CommandSession,
  named: readonly TestTarget[],
  { options, shard, stop }: BatchContext,
): Promise<BatchResult> {
  const { engine, emit, signal } = session;
  const runs = await Promise.all(
    named.map(async (wanted) => ({
      argument: wanted.argument,
      ...(wanted.cell === undefined ? {} : { cell: wanted.cell }),
      ...(await chosenFor(session, wanted, options)),
    })),
  );
  const twins = runs.filter((r, i) => runs.findIndex((o) => o.lab.name === r.lab.name) !== i);
  if (twins[0]) throw new Failure('lab-named-twice', { lab: twins[0].lab.name });
  for (const run of runs) run.cannot ??= await whyNoImages(session, run);
  const capacity = await capacityOf(engine, options.jobs);
  emit({ type: 'note', text: `${shard}${counted(runs.length, 'lab')}, ${capacity.words}` });
  const tested = await inParallel(
    [...runs].sort(
      (a, b) => b.lab.scenario.length + b.lab.services.length - a.lab.scenario.length - a.lab.services.length,
    ),
    (run) => takenBy(run.lab),
    capacity,
    (run, alone) =>
      testRepeatedly(
        engine,
        {
          ...run,
          alone,
          report: options.report === undefined ? undefined : ownPath(join(options.report, run.lab.name)),
          keep: options.keep ?? false,
          bail: options.bail ?? false,
          bootDeadline: options.timeout,
        },
        repeatsOf(options),
        brief(emit),
        { signal, ...stop },
      ),
    signal,
  );
  const all = tested.flat();
  const missed = runs.map(({ lab }) => lab.name).filter((name) => !all.some((t) => t.report.lab === name));
  return { tested: all, missed };
}

/** Filters a lab's events for multi-lab output. Failures are buffered and emitted after the lab's summary. */
export function brief(emit: EventSink): EventSink {
  const wrong: Event[] = [];
  let step: Event | undefined;
  return (event) => {
    if (event.type === 'retry' || event.type === 'cleanup-failed' || event.type === 'run') emit(event);
    if (event.type === 'step') step = event;
    if (event.type === 'check' && (event.result.verdict === 'failed' || event.result.verdict === 'inconclusive')) {
      if (step && wrong.at(-1) !== step) wrong.push(step);
      wrong.push(event);
    }
    if (event.type !== 'summary') return;
    emit(event);
    for (const held of wrong.splice(0)) emit(held);
  };
}
