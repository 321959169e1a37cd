import { addAbortListener, EventEmitter, on } from 'node:events';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { Failure, INTERRUPTED } from '../../core/errors/failure.ts';
import type { Event, EventSink } from '../../core/events.ts';
import { createSharedController } from '../../core/util/abort.ts';
import { PACKAGE_ROOT } from '../../core/util/folders.ts';

/** Where a part runs and reports. */
export interface PartContext {
  /** Counts from 0. The parts of one job run one after another. */
  readonly job: number;
  readonly emit: EventSink;
  readonly signal: AbortSignal;
}

interface PartHandlers<T> {
  run(part: number, context: PartContext): Promise<T>;
  /** Returns whether the test ends with this part. The later ones are then stopped, and nothing of them is reported. */
  endsTest(outcome: T): boolean;
  onEvent(event: Event, part: number): void;
  onEnd(outcome: T, part: number): void;
}

/** Runs the parts of a scenario, `jobs` at a time, and reports them as if they had run one after another. */
export async function runParts<T>(count: number, jobs: number, handlers: PartHandlers<T>, signal: AbortSignal) {
  const parts = Array.from({ length: count }, (_, index) => {
    const emitter = new EventEmitter();
    const controller = createSharedController();
    const messages = on(emitter, 'message') as AsyncIterable<[PartMessage<T> | { readonly error: unknown }]>;
    return { index, emitter, controller, messages };
  });
  const waiting = [...parts];
  const startedJobs: Promise<void>[] = [];
  const stopFrom = (index: number, reason: unknown = INTERRUPTED) => {
    for (const { controller } of parts.slice(index)) controller.abort(reason);
  };
  const runPart = async ({ index, emitter, controller }: (typeof parts)[number], job: number) => {
    const emit: EventSink = (event) => {
      emitter.emit('message', { event });
      // By now, the first part has built any image that only its guest needs.
      if (event.type === 'plan') startJobs(jobs);
    };
    try {
      controller.signal.throwIfAborted();
      const outcome = await handlers.run(index, { job, emit, signal: controller.signal });
      if (handlers.endsTest(outcome)) stopFrom(index + 1);
      emitter.emit('message', { outcome });
    } catch (error) {
      stopFrom(index + 1);
      emitter.emit('message', { error });
    }
  };
  const runJob = async (job: number) => {
    for (let part = waiting.shift(); part; part = waiting.shift()) await runPart(part, job);
  };
  const startJobs = (total: number) => {
    while (startedJobs.length < total) startedJobs.push(Promise.resolve(startedJobs.length).then(runJob));
  };
  const interruption = addAbortListener(signal, () => stopFrom(0, signal.reason));
  startJobs(1);
  try {
    for (const { index, messages } of parts)
      for await (const [message] of messages) {
        if ('error' in message) throw message.error;
        if ('event' in message) {
          handlers.onEvent(message.event, index);
          continue;
        }
        handlers.onEnd(message.outcome, index);
        if (handlers.endsTest(message.outcome)) return;
        break;
      }
  } finally {
    interruption[Symbol.dispose]();
    stopFrom(0);
    await Promise.all(startedJobs);
  }
}

type PartMessage<T> = { readonly event: Event } | { readonly outcome: T };

/** An error loses its class and its own properties between threads, so those of a Failure are sent beside it. */
export type WorkerMessage<T> = PartMessage<T> & { readonly failure?: ConstructorParameters<typeof Failure> };

/** Runs a part in part-worker.ts. A guest stands still while its thread works, so guests that shared one would delay each other. */
export function runInWorker<T>(run: object, { emit, signal }: PartContext): Promise<T> {
  const worker = new Worker(join(PACKAGE_ROOT, 'dist', 'part-worker.js'), { workerData: run, execArgv: [] });
  const interruption = addAbortListener(signal, () => worker.postMessage('interrupt'));
  const outcome = new Promise<T>((resolve, reject) => {
    worker.on('message', ({ failure, ...message }: WorkerMessage<T>) => {
      if ('event' in message) emit(message.event);
      else resolve({ ...message.outcome, ...(failure && { failure: new Failure(...failure) }) });
    });
    worker.on('error', reject);
    worker.on('exit', (code) => reject(new Error(`the thread of a guest exited with code ${code}`)));
  });
  return outcome.finally(() => {
    interruption[Symbol.dispose]();
    return worker.terminate();
  });
}
