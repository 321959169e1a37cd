import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { STANDARD_DRIVER } from '../drivers/index.ts';
import { EXIT, Failure } from '../failure.ts';
import { labNames } from '../lab/names.ts';
import { loadLab, useBuild } from '../library/load-lab.ts';
import { DRIVERS } from '../model/words.ts';
import { historyText } from '../output/lines.ts';
import { print, printJson } from '../output/print.ts';
import { ownPath } from '../own-file.ts';
import { exitOf } from '../report/exit.ts';
import { byLab } from '../report/history.ts';
import { remember, runsIn } from '../report/last-runs.ts';
import { junit } from '../report/report.ts';
import { noteShard, type ShardManifest } from '../report/shard-file.ts';
import { writeSummaryFile } from '../report/write-summary.ts';
import { repeats, testRepeatedly } from '../scenario/repeat.ts';
import type { TestOutcome } from '../scenario/test-lab.ts';
import { annotator, summarise } from './ci.ts';
import { FITS, flagText } from './on.places.ts';
import { pageOrTrouble } from './report-page.ts';
import { failedEarlier, select, type TestTarget } from './select.ts';
import { type CommandSession, INTERRUPTED, withSession } from './session.ts';
import { chosen, repeatsOf, stopOf, type TestCommandOptions } from './test-how.ts';
import { many } from './test-many.ts';

/**
 * `lab test`: starts labs that are not running, runs their scenarios, writes reports, and removes the labs it started.
 * A running lab is tested as deployed, even if its file has changed since.
 */
export async function test(given: readonly string[], options: TestCommandOptions): Promise<number> {
  mustFit(options);
  if (options.attach !== undefined) {
    if (given.length > 0 || options.all || options.on === 'array') throw new Failure('attach-alone', {});
    return (await import('./on.ts')).attach(options.attach, options);
  }
  const failed = failedEarlier(options);
  let named = given;
  if (options.all) named = labNames();
  else if (given.length === 0) named = failed?.map((run) => run.argument) ?? [];
  if (named.length === 0 && !failed) throw new Failure('no-lab-named', { command: 'test' });
  if (options.all && given.length > 0) throw new Failure('all-and-named', {});
  if ((named.length > 1 || options.matrix) && options.name !== undefined) throw new Failure('name-for-several', {});
  const { driver, ...rest } = options;
  const asked = named.flatMap((argument) =>
    driver === 'both'
      ? withEveryDriver(argument, rest)
      : [{ ...rest, argument, ...(driver === undefined ? {} : { driver }) }],
  );
  const { wanted, divided } = select(asked, options, failed);
  if (options.on && wanted.length > 0) return (await import('./on.ts')).testOn(options.on, wanted, options);
  if (divided && options.report !== undefined) noteShard(options.report, divided);
  if (wanted.length === 0) return nothing(options, divided);
  const [only] = wanted;
  useBuild(options);
  const github = annotator(options);
  const alone = only && named.length === 1 && driver !== 'both' && !divided && !options.matrix;
  const shown = options.json ? { quiet: true } : ({ to: 'stdout', verbose: options.verbose } as const);
  return withSession(shown, async (session) => {
    const tested = alone ? await one(session, only, options) : await many(session, wanted, options, divided);
    const reports = tested.map((t) => t.report);
    // Matrix instances cannot be rerun by name, so they are not recorded.
    const trouble = options.matrix ? undefined : remember(resolve(), runsIn(byLab(reports)));
    if (trouble !== undefined)
      session.emit({ type: 'note', text: `cannot record this run for --last-failed: ${trouble}` });
    const unpaged = reports.length > 0 ? pageOrTrouble(options.report, session.emit) : undefined;
    github?.annotate(reports);
    const unwritten = [unpaged, summarise(reports, options.summary)].flatMap((text) => text ?? []);
    for (const text of unwritten) session.emit({ type: 'note', text });
    const [first] = tested;
    if (alone && !repeats(repeatsOf(options)) && first?.failure) throw first.failure;
    if (session.signal.aborted) throw INTERRUPTED;
    return exitCode(tested) || (unwritten.length === 0 ? EXIT.ok : EXIT.environment);
  });
}

/** @throws Failure if a flag would have no effect in this mode. */
function mustFit(options: TestCommandOptions): void {
  let place = '';
  if (options.attach !== undefined) place = '--attach';
  else if (options.on) place = `--on ${options.on}`;
  for (const flag of Object.keys(FITS) as (keyof typeof FITS)[]) {
    const fits: readonly string[] = FITS[flag];
    if (options[flag] !== undefined && !fits.includes(place))
      throw new Failure('flag-does-not-fit', { flag: flagText(flag), place, fits: fits.filter((f) => f !== '') });
  }
}

function nothing({ json, report }: TestCommandOptions, divided: ShardManifest | undefined): number {
  if (report !== undefined && divided) writeFileSync(ownPath(join(report, 'junit.xml')), junit([]));
  if (json) printJson([]);
  else if (divided) {
    const { shard, all } = divided;
    print(`shard ${shard.index} of ${shard.of} has no labs (${all.length} in total)`);
  } else print('nothing to test: every lab passed when it was last tested');
  return EXIT.ok;
}

/**
 * Returns one target per driver that supports the lab. Targets for non-default drivers get the driver as a name suffix.
 * @throws The first validation error if no driver supports it.
 */
function withEveryDriver(argument: string, options: Omit<TestCommandOptions, 'driver'>): readonly TestTarget[] {
  const found: TestTarget[] = [];
  let wrong: unknown;
  for (const driver of DRIVERS) {
    try {
      const { name } = loadLab(argument, { ...options, driver });
      const own = driver === STANDARD_DRIVER ? name : `${name}-${driver}`;
      found.push({ ...options, argument, driver, name: own });
    } catch (error) {
      wrong ??= error;
    }
  }
  if (found.length === 0) throw wrong;
  return found;
}

/** Tests one lab with full output. */
async function one(
  session: CommandSession,
  wanted: TestTarget,
  options: TestCommandOptions,
): Promise<readonly TestOutcome[]> {
  const { engine, emit, signal } = session;
  const tested = await testRepeatedly(
    engine,
    {
      ...(await chosen(session, wanted, options)),
      argument: wanted.argument,
      report: options.report,
      keep: options.keep ?? false,
      bail: options.bail ?? false,
      bootDeadline: options.timeout,
    },
    repeatsOf(options),
    emit,
    { signal, ...stopOf(options) },
  );
  const reports = tested.map((t) => t.report);
  const [first] = reports;
  const several = repeats(repeatsOf(options));
  if (several && options.report !== undefined) writeSummaryFile(options.report, 'junit.xml', junit(reports));
  if (options.json) printJson(several ? reports : first);
  else if (several) print(historyText(reports));
  else if (!tested[0]?.failure && first?.results.length === 0) print('nothing was tested: the scenario is empty');
  return tested;
}

/** Returns 1 if a check failed, 3 if a test was inconclusive or could not run, and 0 otherwise. */
export function exitCode(tested: readonly TestOutcome[]): number {
  const code = exitOf(tested.map((t) => t.report));
  return code === EXIT.ok && tested.some((t) => t.failure !== undefined) ? EXIT.environment : code;
}
