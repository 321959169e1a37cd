// Usage: node scripts/record-variants.mjs [PATTERN...]
// Runs variants live, two at a time, and records those that pass: the ones without a current recording, or all whose name
// matches a regular expression. Each recording is saved at once, so an interrupted run resumes. See CONTRIBUTING.md.
import { runOrExit, setup } from './setup.mjs';

const patterns = process.argv.slice(2);
await setup();
const options = ['--reporter=verbose', '--passWithNoTests', ...(patterns[0] ? ['-t', patterns.join('|')] : [])];
runOrExit('node_modules/.bin/vitest', ['run', 'test/e2e/negative/variants-', ...options], {
  env: { ...process.env, LAB_RECORD_VARIANTS: patterns[0] ? 'all' : 'missing' },
});
