import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { EXIT_CODES, Failure } from '../../../core/errors/failure.ts';
import { DRIVERS } from '../../../core/model/keywords.ts';
import { prepareOutputPath } from '../../../core/util/safe-files.ts';
import { DEFAULT_DRIVER } from '../../../nodes/drivers/index.ts';
import { getReportsExitCode } from '../../../report/exit.ts';
import { saveLastRuns, toLastRuns } from '../../../report/last-runs.ts';
import { type ShardManifest, writeShardManifest } from '../../../report/shard-file.ts';
import { formatBatchSummary, formatRunHistory, formatRunSummary } from '../../../report/terminal/format.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { printVerdict } from '../../../report/terminal/verdict.ts';
import { writeSummaryFile } from '../../../report/write-summary.ts';
import { findUntestedFailure, groupReportsByLab } from '../../../verify/results/history.ts';
import { formatJunit } from '../../../verify/results/report.ts';
import type { Report } from '../../../verify/results/report-types.ts';
import { isRepeated, testRepeatedly } from '../../../verify/scenario/repeat.ts';
import type { TestOutcome } from '../../../verify/scenario/test-lab.ts';
import { applyBuildOverrides, loadLab } from '../../library/load-lab.ts';
import { appendSummary, createAnnotator } from '../ci.ts';
import { isReportFolderFull, tryWriteHtmlReport, withReportFolder } from '../report-folder.ts';
import { findPreviousFailures, listAllLabs, selectTestTargets, type TestTarget } from '../select.ts';
import { type CommandSession, INTERRUPTED, withSession } from '../session.ts';
import { importArguments } from './import.ts';
import { MODES_BY_FLAG, toFlagName } from './remote-targets.ts';
import { testMultipleLabs } from './test-many.ts';
import {
  createStopCondition,
  getRepeatPolicy,
  getRunSettings,
  resolveLabToTest,
  type TestCommandOptions,
} from './test-options.ts';
import { watchLab } from './test-watch.ts';

/**
 * `lab test`: starts labs that are not running, runs their scenarios, writes reports, and removes the labs it started.
 * A running lab is tested only if it still matches its files, apart from the scenario.
 */
export async function runTest(args: readonly string[], options: TestCommandOptions): Promise<number> {
  validateFlagsForMode(options);
  const all = options.all || options.bundled;
  if (options.attach !== undefined) {
    if (args.length > 0 || all || options.on === 'array') throw new Failure('attach-conflict', {});
    return (await import('./test-remote.ts')).attachToJob(options.attach, options);
  }
  if (all && args.length > 0) throw new Failure('all-with-lab-names', {});
  const failed = findPreviousFailures(options);
  let labArguments = importArguments(args, options);
  if (all) labArguments = listAllLabs(options);
  else if (args.length === 0) labArguments = failed?.map((run) => run.argument) ?? [];
  if (labArguments.length === 0 && !failed) throw new Failure('no-lab-specified', { command: 'test' });
  if ((labArguments.length > 1 || options.matrix) && options.name !== undefined)
    throw new Failure('name-with-multiple-labs', {});
  const { driver, ...rest } = options;
  const requested = labArguments.flatMap((argument) =>
    driver === 'both'
      ? expandDrivers(argument, rest)
      : [{ ...rest, argument, ...(driver === undefined ? {} : { driver }) }],
  );
  const { targets, sharding } = selectTestTargets(requested, options, failed);
  if (options.watch && (targets.length !== 1 || all || sharding || options.on || options.matrix || options.json))
    throw new Failure('watch-conflict', {});
  if (options.on && targets.length > 0)
    return (await import('./test-remote.ts')).testRemotely(options.on, targets, options);
  if (sharding && options.report !== undefined) writeShardManifest(options.report, sharding);
  if (targets.length === 0) return reportNothingToTest(options, sharding);
  const [firstTarget] = targets;
  applyBuildOverrides(options);
  const github = createAnnotator(options);
  const isSingleLab =
    firstTarget && labArguments.length === 1 && !all && driver !== 'both' && !sharding && !options.matrix;
  const isSingleRun = isSingleLab && !isRepeated(getRepeatPolicy(options));
  const displayOptions = options.json
    ? { quiet: true }
    : ({ stream: 'stdout', verbose: options.verbose, omitsSummary: isSingleRun } as const);
  const testTargets = async (session: CommandSession) => {
    const startMs = performance.now();
    const results = await withReportFolder(options.report, session.emit, (folder) =>
      isSingleLab
        ? testSingleLab(session, firstTarget, { ...options, ...folder })
        : testMultipleLabs(session, targets, { ...options, ...folder }, sharding),
    );
    const reports = results.map((t) => t.report);
    // Matrix instances cannot be rerun by name, so they are not recorded.
    const historyError = options.matrix ? undefined : saveLastRuns(resolve(), toLastRuns(groupReportsByLab(reports)));
    if (historyError !== undefined)
      session.emit({ type: 'note', text: `cannot record this run for --last-failed: ${historyError}` });
    const folderFull = results.map(({ failure }) => failure).find(isReportFolderFull);
    const pageError = reports.length > 0 && !folderFull ? tryWriteHtmlReport(options.report, session.emit) : undefined;
    github?.annotate(reports);
    const writeErrors = [pageError, appendSummary(reports, options.summary)].flatMap((text) => text ?? []);
    for (const text of writeErrors) session.emit({ type: 'note', text });
    const testExitCode =
      getTestExitCode(results) || (writeErrors.length === 0 ? EXIT_CODES.ok : EXIT_CODES.environment);
    const failure = [
      isSingleRun ? results[0]?.failure : undefined,
      session.signal.aborted ? INTERRUPTED : undefined,
      ...[folderFull, ...reports.map(findUntestedFailure)].filter((error) => error?.exitCode === testExitCode),
    ].find((error) => error !== undefined);
    if (!options.json) {
      const summary = formatSummary(reports, { isSingleLab, isSingleRun }, performance.now() - startMs);
      printVerdict(reports, summary, failure instanceof Failure ? failure.exitCode : testExitCode);
    }
    if (failure) throw failure;
    return testExitCode;
  };
  return withSession(displayOptions, (session) =>
    options.watch && firstTarget ? watchLab(session, firstTarget, options, testTargets) : testTargets(session),
  );
}

function formatSummary(
  reports: readonly Report[],
  {
    isSingleLab,
    isSingleRun,
  }: { readonly isSingleLab: boolean | undefined; readonly isSingleRun: boolean | undefined },
  elapsedMs: number,
): string {
  if (isSingleRun && reports[0]) return formatRunSummary(reports[0]);
  return isSingleLab ? formatRunHistory(reports) : formatBatchSummary(reports, elapsedMs);
}

/** @throws Failure if a flag would have no effect in this mode. */
function validateFlagsForMode(options: TestCommandOptions): void {
  let mode = '';
  if (options.attach !== undefined) mode = '--attach';
  else if (options.on) mode = `--on ${options.on}`;
  for (const flag of Object.keys(MODES_BY_FLAG) as (keyof typeof MODES_BY_FLAG)[]) {
    const validModes: readonly string[] = MODES_BY_FLAG[flag];
    if (options[flag] !== undefined && !validModes.includes(mode))
      throw new Failure('flag-not-applicable', {
        flag: toFlagName(flag),
        target: mode,
        validTargets: validModes.filter((f) => f !== ''),
      });
  }
}

/**
 * A shard may be empty because there are more shards than labs.
 * @throws Failure if no shard has a lab.
 */
function reportNothingToTest({ json, report }: TestCommandOptions, sharding: ShardManifest | undefined): number {
  if (report !== undefined && sharding) writeFileSync(prepareOutputPath(join(report, 'junit.xml')), formatJunit([]));
  if (json) printJson([]);
  if (!sharding?.all[0]) throw new Failure('no-failed-labs', {});
  if (!json)
    print(`shard ${sharding.shard.index} of ${sharding.shard.of} has no labs (${sharding.all.length} in total)`);
  return EXIT_CODES.ok;
}

/**
 * Returns one target per driver that supports the lab. Targets for non-default drivers get the driver as a name suffix.
 * @throws The first validation error if no driver supports it.
 */
function expandDrivers(argument: string, options: Omit<TestCommandOptions, 'driver'>): readonly TestTarget[] {
  const targets: TestTarget[] = [];
  let firstError: unknown;
  for (const driver of DRIVERS) {
    try {
      const { name } = loadLab(argument, { ...options, driver });
      const instanceName = driver === DEFAULT_DRIVER ? name : `${name}-${driver}`;
      targets.push({ ...options, argument, driver, name: instanceName });
    } catch (error) {
      firstError ??= error;
    }
  }
  if (targets.length === 0) throw firstError;
  return targets;
}

/** Tests one lab with full output. */
async function testSingleLab(
  session: CommandSession,
  target: TestTarget,
  options: TestCommandOptions,
): Promise<readonly TestOutcome[]> {
  const { engine, emit, signal } = session;
  const results = await testRepeatedly(
    engine,
    {
      ...(await resolveLabToTest(session, target, options)),
      argument: target.argument,
      report: options.report,
      ...getRunSettings(options),
    },
    getRepeatPolicy(options),
    emit,
    { signal, ...createStopCondition(options) },
  );
  const reports = results.map((t) => t.report);
  const [first] = reports;
  const several = isRepeated(getRepeatPolicy(options));
  if (several && options.report !== undefined) writeSummaryFile(options.report, 'junit.xml', formatJunit(reports));
  if (options.json) printJson(several ? reports : first);
  return results;
}

/** Also accounts for errors that occurred after a report was written. */
export function getTestExitCode(results: readonly TestOutcome[]): number {
  const code = getReportsExitCode(results.map((t) => t.report));
  return code === EXIT_CODES.ok && results.some((t) => t.failure !== undefined) ? EXIT_CODES.environment : code;
}
