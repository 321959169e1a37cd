import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { type CliResult, type CliRunOptions, succeeded } from './lab.ts';

const PROGRAM = resolve('test/warm-lab.mjs');

let standing: ChildProcess | undefined;
let earlier: Promise<unknown> = Promise.resolve();

/** Returns the worker process, starting it if needed. It does not keep its parent alive and exits with it. */
function started(): ChildProcess {
  if (standing) return standing;
  const child = fork(PROGRAM, { execArgv: [], stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  child.unref();
  child.channel?.unref();
  child.once('exit', () => (standing = undefined));
  standing = child;
  return child;
}

async function call(args: readonly string[], { cwd, env, deadline }: CliRunOptions): Promise<CliResult> {
  const child = started();
  const over = new AbortController();
  const timer = deadline === undefined ? undefined : setTimeout(() => child.kill('SIGKILL'), deadline);
  child.send({ args, cwd: cwd ?? process.cwd(), env: { ...process.env, NO_COLOR: '1', ...env } });
  try {
    return await Promise.race([
      once(child, 'message', over).then(([outcome]) => outcome as CliResult),
      once(child, 'exit', over).then(([code, signal]) => ({ code, signal, stdout: '', stderr: '' })),
    ]);
  } finally {
    clearTimeout(timer);
    over.abort();
  }
}

/**
 * Like `runLab` in lab.ts, but reuses one process. Starting Node takes about a third of a second of CPU time, ten times
 * more than most calls need.
 * Use it to test arguments, files and messages, but not signals, stdin or cleanup on exit.
 */
export function lab(args: readonly string[], options: Omit<CliRunOptions, 'input'> = {}): Promise<CliResult> {
  const outcome = earlier.then(() => call(args, options));
  earlier = outcome.catch(() => undefined);
  return outcome;
}

/** Like `runLab`, but throws with the output if the exit code is not 0. */
export async function labOk(args: readonly string[], options: Omit<CliRunOptions, 'input'> = {}): Promise<CliResult> {
  return succeeded(args, await lab(args, options));
}
