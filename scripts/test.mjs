// Sets up the machine, runs one test tier and prints `N passed, N failed, N skipped`. Before that line, the full
// tier prints where its time went.
//
//   npm test [-- VITEST_OPTION...]                      the fast tier
//   npm run test:full [-- AREA... VITEST_OPTION...]     everything, or the given areas
import { readdirSync } from 'node:fs';
import { formatDurations } from './durations.mjs';
import { runVitest } from './run-vitest.mjs';
import { logStep, runOrExit, setup } from './setup.mjs';

/** The vitest file filters of each area. Every folder of test/e2e is an area. */
const AREAS = new Map([
  ['fast', ['test/unit/', 'test/cli/', 'test/web/', '.smoke.test.ts']],
  ['replay', ['test/replay/']],
  ...readdirSync('test/e2e').map((area) => [area, [`test/e2e/${area}/`]]),
]);

/** Debian packages for the browser, Compose and shell completion tests, which are skipped without them. */
const TEST_TOOLS = ['chromium', 'docker-compose', 'fish', 'zsh'];

function parseArguments(args) {
  const firstOption = args.findIndex((arg) => arg.startsWith('-'));
  const areas = firstOption < 0 ? args : args.slice(0, firstOption);
  const unknown = areas.find((area) => !AREAS.has(area));
  if (unknown !== undefined) {
    logStep(`unknown test area "${unknown}"; expected one of: ${[...AREAS.keys()].join(', ')}`);
    process.exit(2);
  }
  return { areas: areas.length > 0 ? areas : [...AREAS.keys()], vitestOptions: args.slice(areas.length) };
}

/** Runs an npm script and counts it as one test. Its output is printed at the end, since several run at once. */
async function runStaticCheck(script) {
  const { ok, stdall } = await $({ nothrow: true, quiet: true })`npm run --silent ${script}`;
  logStep(script);
  process.stdout.write(stdall);
  return ok ? { passed: 1 } : { failed: 1 };
}

const { areas, vitestOptions } = parseArguments(process.argv.slice(2));
const setupStartMs = Date.now();
await setup();
// Imported late because they need the npm packages that setup() installs.
const { $ } = await import('zx');
const { installOptionalTools } = await import('./engine.mjs');
await installOptionalTools(logStep, [...TEST_TOOLS, ...(areas.includes('tutorials') ? ['ansible-core', 'rsync'] : [])]);
if (areas.includes('podman')) await installOptionalTools(logStep, ['podman', 'uidmap']);

const isFullTier = areas.some((area) => !['fast', 'replay'].includes(area));
// Otherwise the first test that needs one of these images would spend its time limit building it.
if (isFullTier) runOrExit(process.execPath, ['bin/lab', 'images', 'build', '--all']);

const staticChecks = areas.includes('fast') ? ['types', 'lint', 'lint:imports', 'lint:unused'] : [];
const staticStartMs = Date.now();
const counts = await Promise.all(staticChecks.map(runStaticCheck));
const stages = [
  { area: 'setup and images', startMs: setupStartMs, endMs: staticStartMs },
  { area: 'types and lint', startMs: staticStartMs, endMs: Date.now() },
];
logStep('tests');
const tests = await runVitest([...areas.flatMap((area) => AREAS.get(area)), ...vitestOptions]);
counts.push(tests.count);
if (isFullTier) process.stdout.write(formatDurations([...stages, ...tests.spans]));
const sum = (outcome) => counts.reduce((total, count) => total + (count[outcome] ?? 0), 0);
process.stdout.write(`${sum('passed')} passed, ${sum('failed')} failed, ${sum('skipped')} skipped\n`);
process.exitCode = sum('failed') > 0 ? 1 : 0;
