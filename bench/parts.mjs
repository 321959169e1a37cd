// Measures how soon a large keepalived and HAProxy pair gets its verdicts. Nothing else should run on the machine.
//
// Usage: npm run bench -- parts [--only failover|jobs] [--baseline COMMIT] [--listeners N] [--grep PATTERN]
//   failover  the time until the end of the first step in which another director takes over, against the baseline
//   jobs      the time of the whole test, against `--jobs 1`. It exits with 1 if their verdicts differ
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { isDeepStrictEqual, parseArgs } from 'node:util';
import { writeProxyPair } from './common/proxy-pair.mjs';
import { buildCommit, root, run } from './common/trees.mjs';

const { values: options } = parseArgs({
  options: {
    grep: { type: 'string' },
    only: { type: 'string' },
    baseline: { type: 'string', default: 'c5a782b2' },
    listeners: { type: 'string', default: '20' },
  },
});
const print = (line) => process.stdout.write(`${line}\n`);
const folder = mkdtempSync(join(tmpdir(), 'lvslab-parts-'));
const files = writeProxyPair(folder, Number(options.listeners));
const seed = String(Math.floor(Date.now() / 1000));

/** Tests the pair. `until` interrupts the test: at `start`, or after the first `failover`. */
async function measure(tree, { flags = [], until }) {
  const report = mkdtempSync(join(folder, 'report-'));
  const args = ['bin/lab', 'test', ...files, '--verbose', '--seed', seed, '--report', report, ...flags];
  if (options.grep) args.push('--grep', options.grep);
  const env = { ...process.env, LAB_JOBS: '' };
  const startMs = performance.now();
  const lab = spawn(process.execPath, args, { cwd: tree, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const [errors, exit] = [lab.stderr.toArray(), once(lab, 'exit')];
  let hasFailedOver = false;
  let failoverMs;
  for await (const line of createInterface(lab.stdout)) {
    // The check has a duration only if the master has changed.
    hasFailedOver ||= /failover\.master \S+ +\d/.test(line);
    const beginsStep = /^\[\d+\/\d+\] /.test(line);
    if (!beginsStep) continue;
    if (hasFailedOver) failoverMs ??= performance.now() - startMs;
    if (!lab.killed && (until === 'start' || (until === 'failover' && hasFailedOver))) lab.kill('SIGINT');
  }
  const [code] = await exit;
  const totalMs = performance.now() - startMs;
  const isComplete = until ? lab.killed : code === 0 || code === 1;
  if (!isComplete) throw new Error(`lab exited with code ${code} in ${tree}:\n${(await errors).join('')}`);
  const { results } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8'));
  rmSync(report, { recursive: true });
  return {
    failoverMs,
    totalMs,
    verdicts: results.map(({ step, id, subject, verdict }) => [step, id, subject, verdict]),
  };
}

/** Builds the images, and lets the tree remember what the proxy serves, so that all timed runs start alike. */
const warmUp = (tree) => measure(tree, { until: 'start' });

function printRatio(title, ms, other, otherMs, goal) {
  const format = (timeMs) => `${(timeMs / 1000).toFixed(1)} s`;
  print(`${title}: ${format(ms)}, ${other} ${format(otherMs)}, ratio ${(ms / otherMs).toFixed(2)} (goal: ${goal})`);
}

async function compare() {
  await run(root, 'npm', 'run', 'build');
  await warmUp(root);
  const current = await measure(root, options.only === 'failover' ? { until: 'failover' } : {});
  if (options.only !== 'failover') {
    const serial = await measure(root, { flags: ['--jobs', '1'] });
    const title = `whole test on ${availableParallelism()} CPUs`;
    printRatio(title, current.totalMs, '--jobs 1', serial.totalMs, '0.7 on two');
    const areEqual = isDeepStrictEqual(current.verdicts, serial.verdicts);
    print(`${current.verdicts.length} verdicts with seed ${seed}: ${areEqual ? 'the same' : 'DIFFERENT'}`);
    if (!areEqual) process.exitCode = 1;
  }
  if (options.only === 'jobs') return;
  const tree = join(folder, 'baseline');
  await buildCommit(options.baseline, tree);
  await warmUp(tree);
  const baseline = await measure(tree, { until: 'failover' });
  printRatio('first failover', current.failoverMs, options.baseline, baseline.failoverMs, '0.25');
}

await compare().finally(() => rmSync(folder, { recursive: true, force: true }));
