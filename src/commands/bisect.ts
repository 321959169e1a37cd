import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { EXIT, Failure } from '../failure.ts';
import { type LabOptions, loadLab, useBuild } from '../library/load-lab.ts';
import type { Lab } from '../model/lab.ts';
import { nearest } from '../nearest.ts';
import { resolveDeprecatedName } from '../output/deprecation-warnings.ts';
import { print } from '../output/print.ts';
import { ownImagesOf, runsOwn } from '../plan/choose-kernels.ts';
import type { Report } from '../report/report-types.ts';
import { promisesOf } from '../scenario/run.ts';
import { testUntilJudged } from '../scenario/test-lab.ts';
import { visibleLine } from '../visible.ts';
import { endOf, GitRepository } from './git.ts';
import { type CommandSession, INTERRUPTED, withSession } from './session.ts';
import { findLab } from './test-how.ts';

export interface BisectOptions extends LabOptions {
  readonly check: string;
  readonly good: string;
  readonly bad: string;
  readonly repo?: string;
  /** Follow only the first parent of merge commits. */
  readonly firstParent?: boolean;
  readonly timeout: number;
}

/** The `git bisect` verdict on a commit, with the reason. */
interface CommitResult {
  readonly verdict: 'good' | 'bad' | 'skip';
  readonly why: string;
}

/** The lab that tests each commit, and the user's build command with its repository. */
interface BisectJob {
  readonly argument: string;
  readonly command: readonly string[];
  readonly folder: string;
  readonly options: BisectOptions;
}

/** How often to rerun a lab when a stalled node makes the result inconclusive. */
const AGAIN = 2;
/** Pseudo check ID that passes if the lab starts. */
const UP = 'up';

/**
 * `lab bisect`: uses `git bisect` to find the first commit at which a check fails. Each commit is built with the user's
 * command and tested with the lab. Returns 3 if no commit is found.
 */
export async function bisect(argument: string, command: readonly string[], flags: BisectOptions): Promise<number> {
  const options = { ...flags, check: resolveDeprecatedName('checkId', flags.check) };
  const lab = upTo(loadLab(argument, options), options.check); // report lab file errors first
  if (!runsOwn(lab)) throw new Failure('nothing-bisected', { lab: lab.name });
  const repository = new GitRepository(resolve(options.repo ?? '.'));
  const trial = { argument, command, folder: repository.folder, options };
  return withSession({ quiet: true }, async (session) => {
    const images = new Set<string>();
    const judged = new Map<string, CommitResult['verdict']>();
    const next = async () => {
      const { verdict, why } = await judge(session, trial, images);
      if (session.signal.aborted) throw INTERRUPTED;
      judged.set(repository.id('HEAD'), verdict);
      print(`${verdict.padEnd(4)}  ${visibleLine(repository.describe('HEAD'))}: ${why}`);
      return verdict;
    };
    let printed = repository.start(options.good, options.bad, options.firstParent);
    try {
      let end = endOf(printed);
      for (; !end; end = endOf(printed)) {
        if (session.signal.aborted) throw INTERRUPTED;
        printed = repository.say(await next());
      }
      return await tell(repository, end.first, options, judged, next);
    } finally {
      if (session.signal.aborted) print(goOn(judged, options));
      repository.reset();
      for (const tag of images) await session.engine.store.remove(tag);
    }
  });
}

/**
 * Drops the scenario steps after the last one that reports `check`, to save time.
 * @throws Failure if no step reports it.
 */
export function upTo(lab: Lab, check: string): Lab {
  if (check === UP) return { ...lab, scenario: [] };
  const checks = lab.scenario.map((step) => promisesOf(lab, step).map(({ id }) => id));
  const last = checks.findLastIndex((ids) => ids.includes(check));
  if (last >= 0) return { ...lab, scenario: lab.scenario.slice(0, last + 1) };
  const there = [...new Set(checks.flat())].sort();
  throw new Failure('no-such-check', { lab: lab.name, check, near: nearest(check, there), there });
}

/** Returns the options that resume an interrupted bisection. */
function goOn(judged: ReadonlyMap<string, CommitResult['verdict']>, options: BisectOptions): string {
  const last = (verdict: 'good' | 'bad') => [...judged].findLast(([, is]) => is === verdict)?.[0] ?? options[verdict];
  return `to resume, use: --good ${last('good')} --bad ${last('bad')}`;
}

/**
 * Prints the first bad commit. If the result depends on an untested `--good` or `--bad` revision, tests that revision
 * first.
 */
async function tell(
  repository: GitRepository,
  first: string | undefined,
  { check, good, bad }: BisectOptions,
  judged: ReadonlyMap<string, CommitResult['verdict']>,
  next: () => Promise<CommitResult['verdict']>,
): Promise<number> {
  if (first === undefined) {
    print(`the first commit that fails ${check} is one of the skipped commits`);
    return EXIT.environment;
  }
  const ends = [
    ...(judged.has(first) ? [] : [['bad', bad] as const]),
    ...([...judged.values()].includes('good') ? [] : [['good', good] as const]),
  ];
  for (const [said, revision] of ends) {
    repository.visit(revision);
    const is = await next();
    if (is === said) continue;
    const seen = is === 'skip' ? 'cannot be evaluated' : is === 'good' ? 'passes' : 'fails';
    print(`no commit found: ${check} ${seen} at --${said} ${revision}`);
    return EXIT.environment;
  }
  print(`first commit that fails ${check}: ${visibleLine(repository.describe(first))}`);
  return EXIT.ok;
}

/** Builds and tests the current commit. Adds the tags of newly built images to `images`. */
async function judge(
  session: CommandSession,
  { argument, command, folder, options }: BisectJob,
  images: Set<string>,
): Promise<CommitResult> {
  const failed = await build(folder, command, session.signal);
  if (failed !== undefined) return { verdict: 'skip', why: failed };
  useBuild(options);
  const found = await findLab(session, argument, options);
  const lab = upTo(found.lab, options.check);
  const { runs } = found;
  if (runs) throw new Failure('bisected-lab-runs', { lab: lab.name });
  for (const tag of ownImagesOf(lab)) if (!(await session.engine.hasImage(tag))) images.add(tag);
  const report = mkdtempSync(join(tmpdir(), 'lvslab-bisect-'));
  try {
    const run = { lab, argument, runs, report, keep: false, bail: false, bootDeadline: options.timeout };
    const tested = await testUntilJudged(session.engine, run, AGAIN, () => undefined, session.signal);
    return judgedBy(tested.report, options.check);
  } finally {
    rmSync(report, { recursive: true, force: true });
  }
}

/**
 * Classifies a commit from its report: bad if the check failed in any step, skipped if it neither passed nor failed.
 */
export function judgedBy(
  { results, error, errorKind: ending }: Pick<Report, 'results' | 'error' | 'errorKind'>,
  check: string,
): CommitResult {
  const because = visibleLine((error ?? '').split('\n')[0] ?? '');
  if (check === UP) {
    if (error === undefined) return { verdict: 'good', why: 'the lab started' };
    return { verdict: ending === 'failed' ? 'bad' : 'skip', why: because };
  }
  const own = results.filter((r) => r.id === check);
  const failed = own.find((r) => r.verdict === 'failed');
  if (failed) return { verdict: 'bad', why: `${failed.subject}: ${visibleLine(failed.actual)}` };
  const open = own.find((r) => r.verdict !== 'passed');
  if (open) return { verdict: 'skip', why: `${check} is ${open.verdict}: ${visibleLine(open.actual)}` };
  if (own.length > 0) return { verdict: 'good', why: `${check} passed` };
  return { verdict: 'skip', why: `the test did not reach ${check}${because === '' ? '' : `: ${because}`}` };
}

/** Runs the user's build command with its output on stderr. Returns an error message if the build fails. */
async function build(
  folder: string,
  [program = '', ...args]: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const child = spawn(program, args, { cwd: folder, stdio: ['ignore', 2, 2], signal });
  return new Promise((ended) => {
    child.once('error', (error) => ended(`cannot run ${program}: ${error.message}`));
    child.once('close', (code, killed) =>
      ended(code === 0 ? undefined : `build failed: ${program} exited with ${code ?? killed}`),
    );
  });
}
