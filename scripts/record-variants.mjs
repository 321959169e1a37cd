// Usage: node scripts/record-variants.mjs [PATTERN...]
// Runs variants in real labs and records those that pass: the ones without a current recording, or all whose name matches a
// regular expression. It also updates their snapshots. Each recording is saved at once, so an interrupted run resumes.
// See CONTRIBUTING.md.
import { runVitest } from './run-vitest.mjs';
import { logStep, setup } from './setup.mjs';

const patterns = process.argv.slice(2);
await setup();
const filter = patterns.length > 0 ? ['--testNamePattern', patterns.join('|')] : [];
const { count } = await runVitest(['--project', 'replay', ...filter, '--update'], {
  env: { LAB_RECORD_VARIANTS: patterns.length > 0 ? 'all' : 'missing' },
});
if (count.passed + count.failed === 0) logStep(`no variant matches ${patterns.join(' or ')}`);
process.exitCode = count.failed === 0 && count.passed > 0 ? 0 : 1;
