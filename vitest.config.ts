import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';

/** End-to-end tests that need the engine to themselves: they test labs in parallel, or compare all its images. */
const EXCLUSIVE = [
  'test/e2e/catalogue/{labs,matrix}.test.ts',
  'test/e2e/clock/parts.test.ts',
  'test/e2e/negative/variants.test.ts',
  'test/release/fuzz/templates.test.ts',
  'test/release/registry/*.test.ts',
];

/** These files keep a typed lab running while they test its copy, so each runs up to two labs. */
const WITH_COPIES = 'test/release/copies/*.test.ts';

/** Labs in real time mostly wait, so three keep two cores busy. With more, their nodes stall. */
const MAX_LABS = 3;

const cpus = availableParallelism();

// Projects decide how files run. scripts/test.mjs decides which files belong to a tier.
export default defineConfig({
  test: {
    testTimeout: 120_000,
    // A hook may test a whole lab on a busy machine.
    hookTimeout: 300_000,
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
          maxConcurrency: cpus,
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
          name: 'replay',
          include: ['test/replay/*.test.ts'],
          isolate: false,
          maxWorkers: cpus,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: 'e2e',
          include: ['test/{e2e,release}/**/*.test.ts'],
          exclude: [...EXCLUSIVE, WITH_COPIES],
          globalSetup: ['test/support/host-state.ts'],
          // Each file runs one lab at a time.
          maxWorkers: MAX_LABS,
          maxConcurrency: 1,
          env: { LAB_JOBS: '1' },
          sequence: { groupOrder: 2 },
        },
      },
      {
        extends: true,
        test: {
          name: 'e2e-copies',
          include: [WITH_COPIES],
          globalSetup: ['test/support/host-state.ts'],
          maxWorkers: 2,
          maxConcurrency: 1,
          env: { LAB_JOBS: '1' },
          sequence: { groupOrder: 3 },
        },
      },
      {
        extends: true,
        test: {
          name: 'e2e-exclusive',
          include: EXCLUSIVE,
          globalSetup: ['test/support/host-state.ts'],
          fileParallelism: false,
          maxConcurrency: MAX_LABS,
          // The catalogue covers the most features, so a regression shows early in a full run.
          sequence: { groupOrder: 1 },
        },
      },
    ],
  },
});
