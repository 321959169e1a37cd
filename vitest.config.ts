import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';

/** End-to-end tests that need the engine to themselves: they use catalogue lab names, fill the machine or remove images. */
const EXCLUSIVE = ['test/e2e/{catalogue,registry,swarm,kubernetes}/*.test.ts', 'test/e2e/dpvs/{labs,checklist}.test.ts'];

const cpus = availableParallelism();

// Projects decide how files run. scripts/test.mjs decides which files belong to a tier.
export default defineConfig({
  test: {
    testTimeout: 120_000,
    // A hook may test a whole lab on a busy machine.
    hookTimeout: 300_000,
    maxConcurrency: cpus,
    globalSetup: ['test/support/temp-dir.ts'],
    coverage: { include: ['src/**/*.ts'], reporter: ['text-summary', 'html', 'lcovonly'] },
    projects: [
      {
        extends: true,
        test: {
          name: 'quick',
          include: ['test/{unit,cli}/**/*.test.ts'],
          // Sharing imported modules between the files of a worker halves the run time.
          isolate: false,
          maxWorkers: cpus,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: { name: 'web', include: ['test/web/**/*.test.ts'], maxWorkers: cpus, sequence: { groupOrder: 0 } },
      },
      {
        extends: true,
        test: {
          name: 'e2e',
          include: ['test/e2e/**/*.test.ts'],
          exclude: EXCLUSIVE,
          globalSetup: ['test/support/host-state.ts'],
          // Labs spend half their time waiting for protocol timers, so two files run in parallel.
          maxWorkers: 2,
          sequence: { groupOrder: 2 },
        },
      },
      {
        extends: true,
        test: {
          name: 'e2e-exclusive',
          include: EXCLUSIVE,
          globalSetup: ['test/support/host-state.ts'],
          fileParallelism: false,
          // The catalogue covers the most features, so a regression shows early in a full run.
          sequence: { groupOrder: 1 },
        },
      },
    ],
  },
});
