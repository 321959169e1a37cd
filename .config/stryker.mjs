// Mutation testing of the evaluators: npm run test:mutation [-- --mutate FILE]
export default {
  mutate: ['src/verify/{analysis,prediction,checks}/**/*.ts'],
  testRunner: 'vitest',
  vitest: { configFile: 'test/support/mutation.config.ts', related: false },
  // Stryker would rewrite tsconfig.json with TypeScript's JavaScript API, which version 7 does not have.
  tsconfigFile: 'none',
  disableTypeChecks: false,
  // A timeout counts as a kill, so a busy machine must not cause one.
  timeoutMS: 60_000,
  // A reused thread gains a listener with every mutant.
  maxTestRunnerReuse: 500,
  reporters: ['progress', 'clear-text', 'json'],
  clearTextReporter: { logTests: false, reportTests: false },
  jsonReporter: { fileName: 'coverage/mutation.json' },
  thresholds: { high: 90, low: 90, break: 90 },
};
