// Simulates a job on 1 to 64 machines from recorded durations and compares it with the theoretical lower bound. The
// scheduler assigns the longest lab to the first free slot. Labs are repeated, as in a matrix, to reach --runs.
//
// Usage: node bench/fleet.mjs --durations REPORT|durations.json [--runs 768] [--slots 3] [--overhead 3] [--measured
// MACHINES=SECONDS]
import { readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';

const projectRoot = join(dirname(fileURLToPath(import.meta.url)), '..');
const stringOption = { type: 'string' };
const { values } = parseArgs({
  options: {
    durations: stringOption,
    runs: stringOption,
    slots: stringOption,
    overhead: stringOption,
    measured: { type: 'string', multiple: true },
  },
});
const print = (line) => process.stdout.write(`${line}\n`);
const getPositiveOption = (name, defaultValue) => {
  const n = Number(values[name] ?? defaultValue);
  if (!(n > 0)) throw new Error(`--${name} must be a number above 0, not ${values[name]}`);
  return n;
};
if (!values.durations) throw new Error('--durations is required: pass a report folder or a durations.json file');

const outfile = join(projectRoot, `bench/.policy-${process.pid}.mjs`);
await build({ entryPoints: [join(projectRoot, 'bench/fleet/policy.ts')], outfile, bundle: true, format: 'esm' });
const { minMakespanMs, makespanMs } = await import(pathToFileURL(outfile).href).finally(() => rmSync(outfile));

const path = statSync(values.durations).isDirectory() ? join(values.durations, 'durations.json') : values.durations;
const recordedSeconds = Object.values(JSON.parse(readFileSync(path, 'utf8')));
const runs = getPositiveOption('runs', 768);
const durationsMs = Array.from({ length: runs }, (_, i) => recordedSeconds[i % recordedSeconds.length] * 1000).sort(
  (a, b) => b - a,
);
const slots = getPositiveOption('slots', 3);
const overheadMs = getPositiveOption('overhead', 3) * 1000;
const measured = new Map((values.measured ?? []).map((pair) => pair.split('=').map(Number)));
const formatDuration = (ms) => (ms >= 600_000 ? `${(ms / 60_000).toFixed(1)} min` : `${(ms / 1000).toFixed(1)} s`);

print(
  `${runs} runs of ${recordedSeconds.length} labs, ${slots} slots per machine, ${overheadMs / 1000} s overhead per task`,
);
print('');
print('| machines | lower bound | simulated | ratio | measured |');
print('| ---: | ---: | ---: | ---: | ---: |');
for (const machines of [...new Set([1, 2, 3, 4, 8, 16, 32, 64, ...measured.keys()])].sort((a, b) => a - b)) {
  const fleet = { machines, slots, overheadMs };
  const lowerBoundMs = minMakespanMs(durationsMs, fleet);
  const simulatedMs = makespanMs(durationsMs, fleet);
  const measuredSeconds = measured.get(machines);
  print(
    `| ${machines} | ${formatDuration(lowerBoundMs)} | ${formatDuration(simulatedMs)} | ${(simulatedMs / lowerBoundMs).toFixed(2)} | ${measuredSeconds === undefined ? '' : formatDuration(measuredSeconds * 1000)} |`,
  );
}
