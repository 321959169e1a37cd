// Usage: node scripts/record-variants.mjs [PATTERN...]
// Runs variants in real labs and records those that pass: the ones without a current recording, or all whose name matches a
// regular expression. It also updates their snapshots. Each recording is saved at once, so an interrupted run resumes.
// See CONTRIBUTING.md.
import { runOrExit, setup } from './setup.mjs';

const patterns = process.argv.slice(2);
await setup();
const filter = patterns.length > 0 ? ['--testNamePattern', patterns.join('|')] : [];
runOrExit('node_modules/.bin/vitest', ['run', '--project', 'replay', '--reporter=verbose', ...filter, '--update'], {
  env: { ...process.env, LAB_RECORD_VARIANTS: patterns.length > 0 ? 'all' : 'missing' },
});
