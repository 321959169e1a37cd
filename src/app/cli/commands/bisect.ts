import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { commandError, EXIT_CODES, INTERRUPTED } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { escapeToSingleLine } from '../../../core/text/escape.ts';
import { findClosestMatch } from '../../../core/text/suggest.ts';
import { withTemporaryFolder } from '../../../core/util/folders.ts';
import { getCustomImageTags, usesCustomBuild } from '../../../deploy/kernels/choose-kernels.ts';
import { print } from '../../../report/terminal/print.ts';
import type { Report } from '../../../verify/results/history.ts';
import { testUntilConclusive } from '../../../verify/scenario/repeat.ts';
import { declareStepChecks } from '../../../verify/steps/plan.ts';
import { loadLab } from '../../library/load-lab.ts';
import { commonFlags, defineCommand, flag, type ParsedValues, positional } from '../define-command.ts';
import { GitRepository } from '../git.ts';
import { type CommandSession, withSession } from '../session.ts';
import { findLab } from './test-options.ts';

const flags = {
  check: flag('--check <id>', 'ID of the check to bisect, or `up` to test whether the lab starts').required(),
  good: flag('--good <revision>', 'Commit at which the check passes').required(),
  bad: flag('--bad <revision>', 'Later commit at which the check fails').required(),
  repo: flag('--repo <dir>', 'Git repository of the program (default: current folder)', 'folder'),
  firstParent: flag('--first-parent', 'Follow only the first parent of merge commits'),
  ...commonFlags.lab(),
  allowOutside: commonFlags.allowOutside(),
  timeout: commonFlags.timeout(),
  clock: commonFlags.clock().clock,
};

/**
 * `lab bisect`: uses `git bisect` to find the first commit at which a check fails. Each commit is built with the user's
 * command and tested with the lab. Returns 3 if no commit is found.
 */
export const bisectCommand = defineCommand({
  arguments: {
    lab: positional('<lab>', 'Lab name (a folder in labs/) or path to a lab file', 'lab'),
    command: positional('<command...>', 'Command that builds the program (after --)', 'command'),
  },
  flags,
  notes: [
    'The build command runs in the repository once per commit. A commit is skipped if the build fails or the check neither',
    'passes nor fails. The repository must have no uncommitted changes. Changes that a build makes to tracked files are',
    'discarded, and the original checkout is restored at the end. If interrupted, the last line shows how to resume.',
    'Exit codes: 0 commit found; 2 usage error; 3 commit not found; 130 interrupted.',
  ],
  examples: [
    'lab bisect vrrp --check failover.outage --good v2.2.8 --bad master --repo ~/keepalived --keepalived ~/keepalived/bin/keepalived -- make -j4',
    'lab bisect fnat-two-arm --driver dpvs --check fnat.toa --good v1.9.8 --bad master --repo ~/dpvs --dpvs ~/dpvs/bin -- make all install',
  ],
  async run({ lab: argument, command }, options) {
    const lab = truncateScenario(loadLab(argument, options), options.check); // report lab file errors first
    if (!usesCustomBuild(lab))
      throw commandError(
        `no node in ${lab.name} uses the build that is being bisected`,
        'specify the build output with --keepalived, --frr, --dpvs or --qemu; it does not have to exist yet',
      );
    const repository = new GitRepository(resolve(options.repo ?? '.'));
    return withSession({ quiet: true }, (session) =>
      bisect({ session, repository, argument, command, options, images: new Set(), verdicts: new Map() }),
    );
  },
});

/** The `git bisect` verdict on a commit, with the reason. */
interface CommitResult {
  readonly verdict: 'good' | 'bad' | 'skip';
  readonly reason: string;
}

/** The lab that tests each commit, the user's build command with its repository, and the progress so far. */
interface Bisection {
  readonly session: CommandSession;
  readonly repository: GitRepository;
  readonly argument: string;
  readonly command: readonly string[];
  readonly options: ParsedValues<typeof flags>;
  /** The tags of the images that were built for its commits. */
  readonly images: Set<string>;
  /** By commit hash, in the order of testing. */
  readonly verdicts: Map<string, CommitResult['verdict']>;
}

/** How often to rerun a lab when a stalled node makes the result inconclusive. */
const INCONCLUSIVE_RETRIES = 2;
/** Pseudo check ID that passes if the lab starts. */
const STARTUP_CHECK = 'up';

/**
 * Drops the scenario steps after the last one that reports `check`, to save time.
 * @throws Failure if no step reports it.
 */
export function truncateScenario(lab: Lab, check: string): Lab {
  if (check === STARTUP_CHECK) return { ...lab, scenario: [] };
  const checks = lab.scenario.map((step) => declareStepChecks(lab, step).map(({ id }) => id));
  const last = checks.findLastIndex((ids) => ids.includes(check));
  if (last >= 0) return { ...lab, scenario: lab.scenario.slice(0, last + 1) };
  const available = [...new Set(checks.flat())].sort();
  const suggestion = findClosestMatch(check, available);
  throw commandError(
    `no step of ${lab.name} has check ${check}${suggestion === undefined ? '' : `; did you mean ${suggestion}?`}`,
    `available checks: ${available.join(', ')}; use \`up\` for lab start-up`,
  );
}

/** Tests the commits that git selects. If interrupted, prints the options that resume the bisection. */
async function bisect(bisection: Bisection): Promise<number> {
  const { session, repository, options, images, verdicts } = bisection;
  let outcome = repository.start(options.good, options.bad, options.firstParent);
  try {
    while (!outcome) {
      if (session.signal.aborted) throw INTERRUPTED;
      outcome = repository.mark(await testCurrentCommit(bisection));
    }
    return await reportFirstBadCommit(bisection, outcome.firstBad);
  } finally {
    const last = (verdict: 'good' | 'bad') =>
      [...verdicts].findLast(([, actual]) => actual === verdict)?.[0] ?? options[verdict];
    if (session.signal.aborted) print(`to resume, use: --good ${last('good')} --bad ${last('bad')}`);
    repository.reset();
    for (const tag of images) await session.engine.store.remove(tag);
  }
}

/**
 * Prints the first bad commit. If the result depends on an untested `--good` or `--bad` revision, tests that revision
 * first.
 */
async function reportFirstBadCommit(bisection: Bisection, firstBad: string | undefined): Promise<number> {
  const { repository, options, verdicts } = bisection;
  const { check } = options;
  if (firstBad === undefined) {
    print(`the first commit that fails ${check} is one of the skipped commits`);
    return EXIT_CODES.environment;
  }
  const isTested = { bad: verdicts.has(firstBad), good: [...verdicts.values()].includes('good') };
  for (const expected of (['bad', 'good'] as const).filter((end) => !isTested[end])) {
    repository.checkout(options[expected]);
    const actual = await testCurrentCommit(bisection);
    if (actual === expected) continue;
    const description = { good: 'passes', bad: 'fails', skip: 'cannot be evaluated' }[actual];
    print(`no commit found: ${check} ${description} at --${expected} ${options[expected]}`);
    return EXIT_CODES.environment;
  }
  print(`first commit that fails ${check}: ${escapeToSingleLine(repository.describe(firstBad))}`);
  return EXIT_CODES.ok;
}

/** Tests the current commit, and prints and records its verdict. */
async function testCurrentCommit(bisection: Bisection): Promise<CommitResult['verdict']> {
  const { session, repository, verdicts } = bisection;
  const { verdict, reason } = await buildAndTest(bisection);
  if (session.signal.aborted) throw INTERRUPTED;
  verdicts.set(repository.resolveCommit('HEAD'), verdict);
  print(`${verdict.padEnd(4)}  ${escapeToSingleLine(repository.describe('HEAD'))}: ${reason}`);
  return verdict;
}

async function buildAndTest(bisection: Bisection): Promise<CommitResult> {
  const { session, repository, argument, command, options, images } = bisection;
  const buildError = await build(repository.folder, command, session.signal);
  if (buildError !== undefined) return { verdict: 'skip', reason: buildError };
  const { lab: wholeLab, alreadyRunning } = await findLab(session, argument, options);
  const lab = truncateScenario(wholeLab, options.check);
  if (alreadyRunning)
    throw commandError(
      `lab ${lab.name} is already running and would not use the new builds`,
      `run \`lab down ${lab.name}\`, or test a separate instance with --name`,
    );
  for (const tag of getCustomImageTags(lab)) if (!(await session.engine.hasImage(tag))) images.add(tag);
  const { report } = await withTemporaryFolder('bisect', (report) => {
    const { clock, timeout: bootTimeoutMs } = options;
    const run = { lab, argument, alreadyRunning, report, keep: false, bail: false, clock, bootTimeoutMs };
    return testUntilConclusive(session.engine, run, INCONCLUSIVE_RETRIES, () => undefined, session.signal);
  });
  return classifyCommit(report, options.check);
}

/**
 * Classifies a commit from its report: bad if the check failed in any step, skipped if it neither passed nor failed.
 */
export function classifyCommit(
  { results, error, errorKind }: Pick<Report, 'results' | 'error' | 'errorKind'>,
  check: string,
): CommitResult {
  const errorSummary = escapeToSingleLine((error ?? '').split('\n')[0] ?? '');
  if (check === STARTUP_CHECK) {
    if (error === undefined) return { verdict: 'good', reason: 'the lab started' };
    return { verdict: errorKind === 'failed' ? 'bad' : 'skip', reason: errorSummary };
  }
  const checkResults = results.filter((r) => r.id === check);
  const failed = checkResults.find((r) => r.verdict === 'failed');
  if (failed) return { verdict: 'bad', reason: `${failed.subject}: ${escapeToSingleLine(failed.actual)}` };
  // A measurement says nothing about the commit, so it only matters if no result has a limit.
  const hasPassed = checkResults.some((r) => r.verdict === 'passed');
  const undecided = checkResults.find(
    (r) => r.verdict !== 'passed' && !(hasPassed && ['measured', 'unprotected'].includes(r.verdict)),
  );
  if (undecided)
    return { verdict: 'skip', reason: `${check} is ${undecided.verdict}: ${escapeToSingleLine(undecided.actual)}` };
  if (checkResults.length > 0) return { verdict: 'good', reason: `${check} passed` };
  return { verdict: 'skip', reason: `the test did not reach ${check}${errorSummary && `: ${errorSummary}`}` };
}

/** Runs the user's build command with its output on stderr. Returns an error message if the build fails. */
function build(cwd: string, [program = '', ...args]: readonly string[], signal: AbortSignal) {
  const child = spawn(program, args, { cwd, stdio: ['ignore', 2, 2], signal });
  return new Promise<string | undefined>((settle) => {
    child.once('error', (error) => settle(`cannot run ${program}: ${error.message}`));
    child.once('close', (code, signalName) =>
      settle(code === 0 ? undefined : `build failed: ${program} exited with ${code ?? signalName}`),
    );
  });
}
