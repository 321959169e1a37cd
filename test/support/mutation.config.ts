/** The tests that Stryker runs for each mutant, set up to reach the first failure quickly. */
import { basename } from 'node:path';
import { defineConfig } from 'vitest/config';
import {
  BaseSequencer,
  type PoolOptions,
  type TestSpecification,
  ThreadsPoolWorker,
  type WorkerRequest,
} from 'vitest/node';

/** These files cover most mutants, but are slow. */
const RUN_LAST = ['replay.test.ts', 'expectations.test.ts'];

/** Starts with the file that failed last, since neighbouring mutants tend to fail the same test. */
class LikelyFailureFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]) {
    const getRank = ({ moduleId }: TestSpecification) => RUN_LAST.indexOf(basename(moduleId));
    return (await super.sort(files)).sort((a, b) => getRank(a) - getRank(b));
  }
}

const idleWorkers = new Set<ReusedWorker>();

/** A thread that stays alive for the next mutant. Importing the sources takes much longer than most tests. */
class ReusedWorker extends ThreadsPoolWorker {
  #listeners: Parameters<ThreadsPoolWorker['on']>[] = [];
  #state: 'new' | 'running' | 'exited' = 'new';

  override async start() {
    if (this.#state !== 'new') return;
    await super.start();
    this.#state = 'running';
    super.on('exit', () => {
      this.#state = 'exited';
      idleWorkers.delete(this);
    });
  }

  override on(...listener: Parameters<ThreadsPoolWorker['on']>) {
    this.#listeners.push(listener);
    super.on(...listener);
  }

  /** A thread stops listening when it is asked to stop, so that request is answered here. */
  override send(message: WorkerRequest) {
    if (message.type !== 'stop') return super.send(message);
    for (const [event, callback] of this.#listeners)
      if (event === 'message') callback({ type: 'stopped', __vitest_worker_response__: true });
  }

  override async stop() {
    for (const listener of this.#listeners.splice(0)) this.off(...listener);
    if (this.#state === 'running') idleWorkers.add(this);
  }
}

function createPoolWorker(options: PoolOptions): ThreadsPoolWorker {
  // The initial run and static mutants, which take effect during import, need a new thread.
  const context = options.project.getProvidedContext() as { mutantActivation?: string };
  if (context.mutantActivation !== 'runtime') return new ThreadsPoolWorker(options);
  const [worker = new ReusedWorker(options)] = idleWorkers;
  idleWorkers.delete(worker);
  return worker;
}

export default defineConfig({
  plugins: [
    {
      name: 'reuse-threads',
      // Stryker overrides the `pool` option, so it is set afterwards.
      configureVitest: ({ project }) =>
        void Object.assign(project.config, { pool: 'reused', poolRunner: { name: 'reused', createPoolWorker } }),
    },
  ],
  test: {
    include: ['test/unit/verify/*.test.ts'],
    isolate: false,
    testTimeout: 120_000,
    sequence: { sequencer: LikelyFailureFirst },
  },
});
