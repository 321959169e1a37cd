import type { Readable, Writable } from 'node:stream';
import { dockerEngine } from '../engine/docker.ts';
import type { Engine, ExecStream } from '../engine/engine.ts';
import { type SignalableExec, startSignalled } from '../engine/signalled.ts';
import { Failure } from '../failure.ts';
import { endWithReader } from '../output/print.ts';
import { upCommand } from '../plan/broken.ts';
import { mustHaveNode, mustRun } from '../plan/observe.ts';

const FORWARDED = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const;

/**
 * `lab exec`: runs a command in a node (in its guest kernel, if any), passing streams and signals through. Returns the
 * command's exit code.
 */
export async function exec(name: string, node: string, command: readonly string[]): Promise<number> {
  const engine = dockerEngine();
  try {
    const running = await mustRun(engine, name);
    const container = await mustHaveNode(running, node);
    if (!container.running) throw new Failure('node-ended', { lab: name, node, up: upCommand(running) });
    const tty = process.stdin.isTTY === true && process.stdout.isTTY === true;
    const argv = command[0] === '--' ? command.slice(1) : command;
    return await runIn(engine, container.id, ['nodectl', 'exec', '--', ...argv], { tty });
  } finally {
    engine.close();
  }
}

/**
 * Runs a command in a container with this process's streams and signals; its output can be redirected. Returns its exit
 * code.
 */
export async function runIn(
  engine: Engine,
  container: string,
  argv: readonly string[],
  options: { tty: boolean; to?: Writable; errorsTo?: Writable },
): Promise<number> {
  endWithReader();
  const run = await startSignalled(engine, container, argv, {
    tty: options.tty,
    term: process.env['TERM'] ?? 'xterm',
  });
  const undo = options.tty ? attachTerminal(run) : forwardSignals(run);
  try {
    process.stdin.pipe(run.stdin);
    await Promise.all([
      forward(run.stdout, options.to ?? process.stdout),
      forward(run.stderr, options.errorsTo ?? process.stderr),
    ]);
    return await run.exit;
  } finally {
    undo();
    process.stdin.unpipe(run.stdin);
    process.stdin.destroy();
    run.stdin.destroy();
  }
}

/** Copies a stream to its end, with backpressure. */
async function forward(from: Readable, to: Writable): Promise<void> {
  for await (const chunk of from) {
    if (!to.write(chunk)) await new Promise((resolve) => to.once('drain', resolve));
  }
}

/** Switches the terminal to raw mode and forwards resizes. Returns a function that restores it. */
function attachTerminal(run: ExecStream): () => void {
  const resize = () => {
    run.resize(process.stdout.rows, process.stdout.columns).catch(() => undefined); // the command has just exited
  };
  process.stdin.setRawMode(true);
  process.stdout.on('resize', resize);
  resize();
  return () => {
    process.stdin.setRawMode(false);
    process.stdout.off('resize', resize);
  };
}

/** Forwards this process's signals to a command. */
function forwardSignals(run: SignalableExec): () => void {
  const send = (signal: NodeJS.Signals) => void run.signal(signal);
  for (const s of FORWARDED) process.on(s, send);
  return () => {
    for (const s of FORWARDED) process.off(s, send);
  };
}
