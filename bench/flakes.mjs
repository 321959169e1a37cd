// Finds flaky checks by running the catalogue, and optionally the negative tests, repeatedly. Writes a summary table
// and keeps the evidence of runs that did not pass. Progress is saved in runs.ndjson, so rerunning with the same folder
// resumes. Ctrl-C stops the run and removes its labs.
//
// Usage: node bench/flakes.mjs [--rounds N] [--for 90m] [--jobs N] [--load N] [--negative|--only-negative] [--out DIR]
// [--clock CLOCK] [LAB...]
import { createHash } from 'node:crypto';
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';
import { $ } from 'zx';

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    /** Total number of runs per lab. */
    rounds: { type: 'string', default: '1' },
    /** Real time is where a busy machine makes checks flaky. */
    clock: { type: 'string', default: 'real' },
    /** After this many minutes or hours, no new run starts. */
    for: { type: 'string' },
    /** Number of concurrent labs. */
    jobs: { type: 'string', default: '3' },
    /** Number of busy-loop threads, for testing under CPU load. */
    load: { type: 'string', default: '0' },
    negative: { type: 'boolean', default: false },
    /** Run only the negative tests. */
    'only-negative': { type: 'boolean', default: false },
    out: { type: 'string', default: 'flakes' },
  },
});
const outputDir = resolve(options.out);
process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'));
const [rounds, jobs, load] = [options.rounds, options.jobs, options.load].map(Number);
const [, amount, unit] = /^(\d+(?:\.\d+)?)([mh])$/.exec(options.for ?? '') ?? [];
if (![rounds, jobs, load].every(Number.isInteger) || rounds < 1 || jobs < 1 || (options.for && !unit)) {
  process.stderr.write(
    'bench/flakes: --rounds, --jobs and --load must be integers, and --for must be a duration such as 90m or 2h\n',
  );
  process.exit(2);
}
const deadlineMs = unit ? Date.now() + Number(amount) * { m: 60_000, h: 3_600_000 }[unit] : Number.POSITIVE_INFINITY;

const PREFIX = 'flakes-';
const RUNS_FILE = join(outputDir, 'runs.ndjson');
mkdirSync(outputDir, { recursive: true });

/** All recorded runs, oldest first. */
const runs = existsSync(RUNS_FILE)
  ? readFileSync(RUNS_FILE, 'utf8')
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => JSON.parse(line))
  : [];

const commit = (await $({ nothrow: true, quiet: true })`git rev-parse --short HEAD`).stdout.trim();
const interrupt = new AbortController();
process.once('SIGINT', () => interrupt.abort());
process.once('SIGTERM', () => interrupt.abort());

/** Runs a command in its own process group; forwards an interruption to the whole group, and waits for it. */
async function run(command, args) {
  const running = $({ detached: true, nothrow: true, quiet: true })`exec ${command} ${args} </dev/null`;
  const forwardInterrupt = () => process.kill(-running.pid, 'SIGINT');
  interrupt.signal.addEventListener('abort', forwardInterrupt, { once: true });
  const { exitCode, stdout, stderr } = await running;
  interrupt.signal.removeEventListener('abort', forwardInterrupt);
  return { code: exitCode, stdout, stderr };
}

/** Identifies a check across runs. */
const getCheckKey = (result) => `${result.step} | ${result.id} ${result.subject}`;

/** Tests a lab once; returns nothing if every check was skipped. */
async function testLab(lab, folder) {
  const args = [
    'bin/lab',
    'test',
    `labs/${lab}/lab.yaml`,
    '--name',
    `${PREFIX}${lab}`,
    '--clock',
    options.clock,
    '--json',
    '--report',
    folder,
  ];
  const { code, stdout, stderr } = await run(process.execPath, args);
  writeFileSync(join(folder, 'stderr.txt'), stderr);
  const results = stdout === '' ? [] : JSON.parse(stdout).results;
  // This machine cannot run the lab, for example because it has no DPVS build.
  if (results.length > 0 && results.every((r) => r.verdict === 'skipped')) return undefined;
  const problems = results
    .filter((r) => r.verdict === 'failed' || r.verdict === 'inconclusive')
    .map(({ id, subject, verdict, actual, expected, stalled }) => ({
      id,
      subject,
      verdict,
      actual,
      expected,
      stalled,
    }));
  if (code !== 0 && problems.length === 0)
    problems.push({ id: 'lab test', verdict: 'inconclusive', actual: stderr.trim() });
  return { code, checks: results.length, list: results.map(getCheckKey), problems };
}

/** Each negative test breaks a lab in a way that a check must detect. */
const NEGATIVE_TEST_FILES = ['test/e2e/negative/', 'test/release/known-behaviour/dpvs-limits.test.ts'];

/** Runs every live negative test once, with the same concurrency as the test suite. */
async function runNegativeTests(_, folder) {
  const results = join(folder, 'vitest.json');
  const args = ['vitest', 'run', ...NEGATIVE_TEST_FILES, '--reporter=json', `--outputFile=${results}`];
  const { code, stderr } = await run('npx', args);
  writeFileSync(join(folder, 'stderr.txt'), stderr);
  const all = existsSync(results)
    ? JSON.parse(readFileSync(results, 'utf8')).testResults.flatMap((f) => f.assertionResults)
    : [];
  // DPVS tests are skipped if there is no DPVS build.
  const tests = all.filter((t) => t.status === 'passed' || t.status === 'failed');
  const list = tests.map((t) => t.fullName).sort();
  const problems = tests
    .filter((t) => t.status === 'failed')
    .map((t) => ({ id: t.fullName, verdict: 'failed', actual: t.failureMessages.join('\n') }));
  if (code !== 0 && problems.length === 0)
    problems.push({ id: 'negative', verdict: 'inconclusive', actual: stderr.trim() });
  return { code, checks: tests.length, list, problems };
}

/** Runs a target once and keeps the evidence if anything did not pass. */
async function recordRun(target, runTest) {
  const n = runs.filter((r) => r.target === target).length + 1;
  const name = `${target.replaceAll('/', '-')}-${n}`;
  const folder = join(outputDir, name);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const startMs = Date.now();
  const outcome = await runTest(target, folder);
  if (interrupt.signal.aborted || !outcome) return rmSync(folder, { recursive: true, force: true });
  const { list, problems, ...summary } = outcome;
  const hash = createHash('sha256').update(list.join('\n')).digest('hex').slice(0, 8);
  writeFileSync(join(outputDir, `list-${target.replaceAll('/', '-')}-${hash}.txt`), `${list.join('\n')}\n`);
  const row = {
    target,
    n,
    commit,
    load,
    startedAt: new Date(startMs).toISOString(),
    ms: Date.now() - startMs,
    ...summary,
    hash,
    problems,
  };
  runs.push(row);
  appendFileSync(RUNS_FILE, `${JSON.stringify(row)}\n`);
  writeFileSync(join(outputDir, 'table.md'), renderTable());
  if (problems.length === 0) rmSync(folder, { recursive: true, force: true });
  const details = problems
    .map((p) => `\n  ${p.verdict} ${p.id} ${p.subject ?? ''}: ${p.actual.split('\n')[0]}`)
    .join('');
  process.stdout.write(
    `${problems.length > 0 ? 'LOOK' : 'pass'}  ${name}  ${(row.ms / 1000).toFixed(1)} s${details}\n`,
  );
}

/** Renders one row per lab and one for the negative tests. The cause column is filled in manually. */
function renderTable() {
  const rows = [...new Set(runs.map((r) => r.target))].sort().map((target) => {
    const targetRuns = runs.filter((r) => r.target === target);
    const failed = targetRuns.filter((r) => r.problems.some((p) => p.verdict === 'failed'));
    const inconclusive = targetRuns.filter((r) => r.problems.length > 0 && !failed.includes(r));
    // An aborted run has fewer checks, which its verdict already reflects.
    const lists = new Set(targetRuns.filter((r) => r.checks > 0).map((r) => r.hash)).size;
    const ids = [...new Set(targetRuns.flatMap((r) => r.problems.map((p) => p.id)))].join(', ');
    return `| ${target} | ${targetRuns.length} | ${failed.length} | ${inconclusive.length} | ${lists} | ${ids} | |`;
  });
  const countRuns = (predicate) => runs.filter(predicate).length;
  const failed = (r) => r.problems.some((p) => p.verdict === 'failed');
  return `${[
    '| target | runs | failed | inconclusive | distinct check lists | checks that did not pass | cause |',
    '| --- | --- | --- | --- | --- | --- | --- |',
    ...rows,
    `| all | ${runs.length} | ${countRuns(failed)} | ${countRuns((r) => r.problems.length > 0 && !failed(r))} | | | |`,
  ].join('\n')}\n`;
}

/** Removes labs left behind by an aborted run, such as after a power failure. */
async function removeLeftoverLabs() {
  const { stdout } = await run(process.execPath, ['bin/lab', 'ls', '--json']);
  const runningLabs = JSON.parse(stdout || '[]').map((lab) => lab.name);
  const benchLabs = runningLabs.filter((name) => name.startsWith(PREFIX));
  if (benchLabs.length > 0) await run(process.execPath, ['bin/lab', 'down', ...benchLabs]);
}

/** Runs each target once. */
async function runRound(targets, runTest, concurrency) {
  const queue = [...targets];
  const worker = async () => {
    for (let next = queue.shift(); next; next = queue.shift()) {
      if (interrupt.signal.aborted || Date.now() > deadlineMs) return;
      await recordRun(next, runTest);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}

const loadWorkers = Array.from({ length: load }, () => new Worker('for (;;);', { eval: true }));
const labs = positionals.length > 0 ? positionals : readdirSync('labs');
try {
  await removeLeftoverLabs();
  const filterPending = (all, n) => all.filter((target) => runs.filter((r) => r.target === target).length < n);
  for (let n = 1; n <= rounds; n++) {
    if (!options['only-negative']) await runRound(filterPending(labs, n), testLab, jobs);
    // Negative tests compare the host state before and after, so no other lab may run at the same time.
    if (options.negative || options['only-negative'])
      await runRound(filterPending(['negative'], n), runNegativeTests, 1);
  }
} finally {
  await Promise.all(loadWorkers.map((worker) => worker.terminate()));
}
process.stdout.write(`\n${renderTable()}`);
if (interrupt.signal.aborted) process.exitCode = 130;
else process.exitCode = runs.some((r) => r.problems.length > 0) ? 1 : 0;
