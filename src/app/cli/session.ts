import { setMaxListeners } from 'node:events';
import { Failure, INTERRUPTED } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import { drivers } from '../../programs/drivers/index.ts';
import { type DisplayOptions, openDisplay, silentDisplay } from '../../report/terminal/display.ts';
import type { OutputChannel } from '../../report/terminal/print.ts';
import { createDockerEngine } from '../../runtime/engine/docker.ts';
import type { Engine } from '../../runtime/engine/engine.ts';

/** The engine, event sink and abort signal of a running command. */
export interface CommandSession {
  readonly engine: Engine;
  readonly emit: EventSink;
  /** Emits a line of text. */
  readonly note: (text: string) => void;
  readonly signal: AbortSignal;
}

/**
 * Runs a command with an engine and a display. The first SIGINT, SIGTERM or SIGHUP aborts it so that it can clean up.
 * Later signals are ignored, because an incomplete cleanup is worse than a slow one.
 */
export async function withSession<T>(
  options: DisplayOptions & { quiet?: boolean | undefined; stream?: OutputChannel },
  work: (session: CommandSession) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  const engine = createDockerEngine(controller.signal);
  const display = options.quiet ? silentDisplay : await openDisplay(options.stream ?? 'stderr', options);
  setMaxListeners(0, controller.signal); // every concurrent operation adds a listener
  const interrupt = () => controller.abort(INTERRUPTED);
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  for (const s of signals) process.on(s, interrupt);
  try {
    for (const driver of Object.values(drivers)) await driver.inspectBuild?.(engine);
    const { emit } = display;
    return await work({ engine, emit, note: (text) => emit({ type: 'note', text }), signal: controller.signal });
  } catch (error) {
    // Report any error after an interrupt as "interrupted". An existing interruption error is kept: it lists what could
    // not be undone.
    const interrupted = error instanceof Failure && error.kind === 'interrupted';
    throw controller.signal.aborted && !interrupted ? INTERRUPTED : error;
  } finally {
    display.close();
    engine.close();
    for (const s of signals) process.off(s, interrupt);
  }
}
