import type { Clock } from '../core/util/clock.ts';

/** Runs commands in a lab, to record and undo temporary changes. */
export interface CommandRunner {
  readonly signal: AbortSignal;
  readonly clock: Clock;
  /** Runs a command on a node and returns its output. */
  run(node: string, command: readonly string[]): Promise<string>;
  /** Runs a command in the fabric container, which holds the lab's network segments, and returns its output. */
  runInFabric(command: readonly string[]): Promise<string>;
}

/** A command runner that can be copied with another abort signal, so that clean-up can continue after an abort. */
export interface AbortableRunner<Self> extends CommandRunner {
  withSignal(signal: AbortSignal): Self;
}
