import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { assertCliSuccess, type CliResult, type CliRunOptions } from './cli.ts';

const WORKER_SCRIPT = resolve('test/support/warm-lab.mjs');

let worker: ChildProcess | undefined;
let queue: Promise<unknown> = Promise.resolve();

/** Returns the worker process, starting it if needed. It does not keep its parent alive and exits with it. */
function getWorker(): ChildProcess {
  if (worker) return worker;
  const child = fork(WORKER_SCRIPT, { execArgv: [], stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  child.unref();
  child.channel?.unref();
  child.once('exit', () => (worker = undefined));
  worker = child;
  return child;
}

async function callWorker(args: readonly string[], { cwd, env, timeoutMs }: CliRunOptions): Promise<CliResult> {
  const child = getWorker();
  const controller = new AbortController();
  const timer = timeoutMs === undefined ? undefined : setTimeout(() => child.kill('SIGKILL'), timeoutMs);
  child.send({ args, cwd: cwd ?? process.cwd(), env: { ...process.env, NO_COLOR: '1', ...env } });
  try {
    return await Promise.race([
      once(child, 'message', controller).then(([outcome]) => outcome as CliResult),
      once(child, 'exit', controller).then(([code, signal]) => ({ code, signal, stdout: '', stderr: '' })),
    ]);
  } finally {
    clearTimeout(timer);
    controller.abort();
  }
}

/**
 * Like `runLab` in cli.ts, but reuses one process. Starting Node takes about a third of a second of CPU time, ten times
 * more than most calls need.
 * Use it to test arguments, files and messages, but not signals, stdin or cleanup on exit.
 */
export function runLab(args: readonly string[], options: Omit<CliRunOptions, 'input'> = {}): Promise<CliResult> {
  const outcome = queue.then(() => callWorker(args, options));
  queue = outcome.catch(() => undefined);
  return outcome;
}

/** Like `runLab`, but throws with the output if the exit code is not 0. */
export async function runLabOk(
  args: readonly string[],
  options: Omit<CliRunOptions, 'input'> = {},
): Promise<CliResult> {
  return assertCliSuccess(args, await runLab(args, options));
}
