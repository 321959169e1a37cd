// Measures how soon `lab test` shows progress, and how soon a signal ends it. The goals are 3 s and 5 s, with no container left.
//
// Usage: npm run bench -- interrupt [--services N] [--servers N] [--mode DR|TUN|NAT] [--after SECONDS,...]
//                                   [--signal SIGINT|SIGTERM] [--since] [-- OPTION...]
// It starts one test for each time in --after. The options after `--` are those of `lab test`.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { describeLvsPair, writeChangedLvsPair, writeLvsPair } from './common/lvs-pair.mjs';
import { root, run } from './common/trees.mjs';

const PROGRESS_GOAL_SECONDS = 3;
const EXIT_GOAL_SECONDS = 5;
const LAB = 'bench-interrupt';

const { values: options, positionals: testOptions } = parseArgs({
  allowPositionals: true,
  options: {
    services: { type: 'string', default: '200' },
    servers: { type: 'string', default: '4' },
    mode: { type: 'string', default: 'DR' },
    after: { type: 'string', default: '2,5,10,20,40' },
    signal: { type: 'string', default: 'SIGINT' },
    since: { type: 'boolean' },
  },
});

const getSeconds = () => performance.now() / 1000;
const printRow = (...cells) => process.stdout.write(`${cells.map((cell) => String(cell).padStart(20)).join('')}\n`);

async function countContainers() {
  const { stdout } = await run(root, 'docker', 'ps', '--all', '--quiet', '--filter', `name=${LAB}`);
  return stdout.split('\n').filter(Boolean).length;
}

/** Starts a test and signals it. `exitSeconds` counts from the signal, and is absent if the test has ended before. */
async function measure(args, afterSeconds, folder) {
  const env = { ...process.env, XDG_STATE_HOME: join(folder, 'state') };
  const command = [join(root, 'bin/lab'), 'test', ...args, '--name', LAB, ...testOptions];
  const startSeconds = getSeconds();
  const lab = spawn(process.execPath, command, { cwd: join(folder, 'new'), env, stdio: ['ignore', 'pipe', 'inherit'] });
  let progressSeconds;
  let signalSeconds;
  lab.stdout.on('data', () => {
    progressSeconds ??= getSeconds() - startSeconds;
  });
  const timer = setTimeout(() => {
    signalSeconds = getSeconds();
    lab.kill(options.signal);
  }, 1000 * afterSeconds);
  const [code, signal] = await once(lab, 'exit');
  clearTimeout(timer);
  const exitSeconds = signalSeconds && getSeconds() - signalSeconds;
  return { progressSeconds, exitSeconds, status: code ?? signal, containers: await countContainers() };
}

const folder = mkdtempSync(join(tmpdir(), 'lvslab-interrupt-'));
try {
  const pair = describeLvsPair(Number(options.services), Number(options.servers), options.mode);
  const args = options.since ? writeChangedLvsPair(folder, pair) : writeLvsPair(join(folder, 'new'), pair);
  printRow('signal after (s)', 'first output (s)', 'exit after (s)', 'exit status', 'containers left');
  for (const afterSeconds of options.after.split(',').map(Number)) {
    const { progressSeconds, exitSeconds, status, containers } = await measure(args, afterSeconds, folder);
    printRow(afterSeconds, progressSeconds?.toFixed(1) ?? '-', exitSeconds?.toFixed(1) ?? '-', status, containers);
    const isLate = (progressSeconds ?? afterSeconds) > PROGRESS_GOAL_SECONDS || exitSeconds > EXIT_GOAL_SECONDS;
    if (isLate || containers > 0) process.exitCode = 1;
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
