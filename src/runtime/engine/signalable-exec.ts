import { randomUUID } from 'node:crypto';
import { constants } from 'node:os';
import type { Engine, ExecStream } from './engine.ts';

/** A command running in a container that can receive signals. */
export interface SignalableExec extends ExecStream {
  /** Sends a signal. Does nothing if the command has already exited. */
  signal(signal: NodeJS.Signals): Promise<void>;
}

/**
 * Starts a command in a container, with a terminal of type `term` if `tty` is set. The engine API cannot signal an
 * exec, so a second exec finds the process by its LAB_EXEC ID and signals it.
 */
export async function startSignalableExec(
  engine: Engine,
  container: string,
  argv: readonly string[],
  { tty, term }: { readonly tty: boolean; readonly term: string },
): Promise<SignalableExec> {
  const id = randomUUID();
  const run = await engine.execStream(container, argv, { tty, env: [`TERM=${term}`, `LAB_EXEC=${id}`] });
  const signal = async (name: NodeJS.Signals) => {
    const command = ['nodectl', 'signal', id, String(constants.signals[name])];
    await engine.exec(container, command).catch(() => undefined); // already exited
  };
  return { ...run, signal };
}
