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

const home = join(dirname(fileURLToPath(import.meta.url)), '..');
const text = { type: 'string' };
const { values } = parseArgs({
  options: { durations: text, runs: text, slots: text, overhead: text, measured: { type: 'string', multiple: true } },
});
const say = (line) => process.stdout.write(`${line}\n`);
const number = (name, standard) => {
  const n = Number(values[name] ?? standard);
  if (!(n > 0)) throw new Error(`--${name} must be a number above 0, not ${values[name]}`);
  return n;
};
if (!values.durations) throw new Error('--durations is required: pass a report folder or a durations.json file');

const outfile = join(home, `bench/.policy-${process.pid}.mjs`);
await build({ entryPoints: [join(home, 'src/fleet/policy.ts')], outfile, bundle: true, format: 'esm' });
const { lowerBound, makespan } = await import(pathToFileURL(outfile).href).finally(() => rmSync(outfile));

const path = statSync(values.durations).isDirectory() ? join(values.durations, 'durations.json') : values.durations;
const seconds = Object.values(JSON.parse(readFileSync(path, 'utf8')));
const runs = number('runs', 768);
const durations = Array.from({ length: runs }, (_, i) => seconds[i % seconds.length] * 1000).sort((a, b) => b - a);
const [slots, overheadMs] = [number('slots', 3), number('overhead', 3) * 1000];
const measured = new Map((values.measured ?? []).map((pair) => pair.split('=').map(Number)));
const words = (ms) => (ms >= 600_000 ? `${(ms / 60_000).toFixed(1)} min` : `${(ms / 1000).toFixed(1)} s`);

say(`${runs} runs of ${seconds.length} labs, ${slots} slots per machine, ${overheadMs / 1000} s overhead per task`);
say('');
say('| machines | lower bound | simulated | ratio | measured |');
say('| ---: | ---: | ---: | ---: | ---: |');
for (const machines of [...new Set([1, 2, 3, 4, 8, 16, 32, 64, ...measured.keys()])].sort((a, b) => a - b)) {
  const fleet = { machines, slots, overheadMs };
  const [least, took] = [lowerBound(durations, fleet), makespan(durations, fleet)];
  const seen = measured.get(machines);
  say(
    `| ${machines} | ${words(least)} | ${words(took)} | ${(took / least).toFixed(2)} | ${seen === undefined ? '' : words(seen * 1000)} |`,
  );
}
