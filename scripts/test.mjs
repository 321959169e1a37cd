// Sets up the machine, runs one test tier and prints `N passed, N failed, N skipped`. Before that line, the longer
// tiers print where their time went.
//
//   npm test [-- VITEST_OPTION...]
//   npm run test:full [-- AREA... VITEST_OPTION...]       by default, all areas
//   npm run test:release -- AREA... [VITEST_OPTION...]
import { readdirSync } from 'node:fs';
import { formatDurations } from './durations.mjs';
import { runVitest } from './run-vitest.mjs';
import { logStep, runOrExit, setup } from './setup.mjs';

const FAST_FILTERS = ['test/unit/', 'test/cli/', 'test/web/', '.smoke.test.ts'];
const STATIC_CHECKS = ['types', 'lint', 'lint:imports', 'lint:unused'];

/** Makes an area of each subfolder. */
function listAreas(folder) {
  return Object.fromEntries(readdirSync(folder).map((area) => [area, [`${folder}/${area}/`]]));
}

/** The vitest file filters of each area, by tier. */
const TIERS = {
  fast: { fast: FAST_FILTERS },
  full: { fast: FAST_FILTERS, replay: ['test/replay/'], ...listAreas('test/e2e') },
  release: listAreas('test/release'),
};

/** Debian packages without which some tests are skipped: those that every run installs, and those of an area. */
const COMMON_TOOLS = ['chromium', 'docker-compose', 'fish', 'zsh'];
const AREA_TOOLS = {
  tutorials: ['ansible-core', 'rsync'],
  copies: ['ansible-core', 'rsync'],
  podman: ['podman', 'uidmap'],
};

function exitWithUsageError(message) {
  logStep(message);
  process.exit(2);
}

function parseArguments([tier, ...args]) {
  const firstOption = args.findIndex((arg) => arg.startsWith('-'));
  const areas = firstOption < 0 ? args : args.slice(0, firstOption);
  const known = Object.keys(TIERS[tier]);
  const unknown = areas.find((area) => !known.includes(area));
  if (unknown !== undefined) exitWithUsageError(`unknown test area "${unknown}"; expected one of: ${known.join(', ')}`);
  if (tier === 'release' && areas.length === 0)
    exitWithUsageError(`name an area, as in \`npm run test:release -- podman\`: ${known.join(', ')}`);
  return { tier, areas: areas.length > 0 ? areas : known, vitestOptions: args.slice(areas.length) };
}

/** Runs an npm script and counts it as one test. Its output is printed at the end, since several run at once. */
async function runStaticCheck(script) {
  const { ok, stdall } = await $({ nothrow: true, quiet: true })`npm run --silent ${script}`;
  logStep(script);
  process.stdout.write(stdall);
  return ok ? { passed: 1 } : { failed: 1 };
}

const { tier, areas, vitestOptions } = parseArguments(process.argv.slice(2));
const setupStartMs = Date.now();
await setup();
// Imported late because they need the npm packages that setup() installs.
const { $ } = await import('zx');
const { installOptionalTools } = await import('./engine.mjs');
await installOptionalTools(logStep, [...COMMON_TOOLS, ...areas.flatMap((area) => AREA_TOOLS[area] ?? [])]);

const needsAllImages = areas.some((area) => !['fast', 'replay'].includes(area));
// Otherwise the first test that needs one of these images would spend its time limit building it.
if (needsAllImages) runOrExit(process.execPath, ['bin/lab', 'images', 'build', '--all']);

const staticStartMs = Date.now();
const counts = await Promise.all(areas.includes('fast') ? STATIC_CHECKS.map(runStaticCheck) : []);
const stages = [
  { area: 'setup and images', startMs: setupStartMs, endMs: staticStartMs },
  { area: 'types and lint', startMs: staticStartMs, endMs: Date.now() },
];
logStep('tests');
// Replays only compute, so they can use the CPU time that is left while labs wait for their timers.
const replayAreas = areas.filter((area) => area === 'replay');
const otherAreas = areas.filter((area) => area !== 'replay');
const runAreas = (names, options) =>
  names.length > 0 ? [runVitest([...names.flatMap((area) => TIERS[tier][area]), ...vitestOptions], options)] : [];
const runs = await Promise.all([...runAreas(otherAreas), ...runAreas(replayAreas, { isBackground: true })]);
counts.push(...runs.map(({ count }) => count));
if (tier !== 'fast') process.stdout.write(formatDurations([...stages, ...runs.flatMap(({ spans }) => spans)]));

const sum = (outcome) => counts.reduce((total, count) => total + (count[outcome] ?? 0), 0);
const hasOnlySkipped = runs.every(({ count }) => count.passed === 0 && count.failed === 0);
if (hasOnlySkipped) logStep('no test ran: the filter matches none, or this machine lacks what they need');
process.stdout.write(`${sum('passed')} passed, ${sum('failed')} failed, ${sum('skipped')} skipped\n`);
process.exitCode = sum('failed') > 0 || hasOnlySkipped ? 1 : 0;
