// Mutation testing of the evaluators: npm run test:mutation [-- --mutate FILE]
export default {
  mutate: ['src/verify/checks/*.ts'],
  testRunner: 'vitest',
  vitest: { configFile: 'test/support/mutation.config.ts', related: false },
  // Stryker would rewrite tsconfig.json with TypeScript's JavaScript API, which version 7 does not have.
  tsconfigFile: 'none',
  disableTypeChecks: false,
  reporters: ['progress', 'clear-text', 'json'],
  clearTextReporter: { logTests: false, reportTests: false },
  jsonReporter: { fileName: 'coverage/mutation.json' },
  thresholds: { high: 90, low: 90, break: 90 },
};
