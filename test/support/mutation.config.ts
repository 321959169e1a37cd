import { defineConfig } from 'vitest/config';

// The tests that Stryker runs for each mutant.
export default defineConfig({
  test: { include: ['test/unit/verify/*.test.ts'], isolate: false, testTimeout: 120_000 },
});
