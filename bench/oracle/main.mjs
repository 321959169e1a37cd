// Tests generated labs and compares each verdict with an independent witness. With tshark, it also compares outages.
// Exits with code 1 on a false pass, or if an outage differs from the capture by more than its stated error.
//
// Usage: npm run bench -- oracle [--from SEED] [--count N] [--jobs N] [--out FOLDER]
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { stringify } from 'yaml';
import { $, echo, sleep } from 'zx';
import { generateCase, SETTLE_MS } from './generate.mjs';
import { findFailures, readOutage } from './witness.mjs';

const { values: options } = parseArgs({
  options: {
    from: { type: 'string', default: '1' },
    count: { type: 'string', default: '80' },
    jobs: { type: 'string', default: '2' },
    out: { type: 'string' },
  },
});
const out = options.out ?? mkdtempSync(join(tmpdir(), 'lvslab-oracle-'));
const VERDICTS = { 0: 'passed', 1: 'failed', 3: 'inconclusive' };
$.quiet = true;
const hasTshark = (await $`tshark --version`.nothrow()).ok;

/** Returns the outage of a run's fault as reported and as captured, or undefined if the run reports none. */
async function compareOutage(report) {
  const { results } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8'));
  const isOutage = (r) => /^(fault|failover)\./.test(r?.id) && r.subject === 'web, client';
  const reported = results.find(isOutage)?.metrics;
  if (!hasTshark || reported?.outageMs === undefined) return undefined;
  const events = readFileSync(join(report, 'events.ndjson'), 'utf8').trim().split('\n').map(JSON.parse);
  const injected = events.find((event) => event.type === 'fault');
  const evaluated = events.find((event) => isOutage(event.result));
  const captured = await readOutage(join(report, 'wan.pcap'), injected.timeUs / 1e6, Date.parse(evaluated.at) / 1000);
  return { reported, captured, agrees: Math.abs(reported.outageMs - captured.outageMs) <= reported.errorMs };
}

/** Goes through the states again, so that the result does not depend on how long `lab test` chose to watch. */
async function findFirstFailure(lab, fault) {
  for (const command of [undefined, ...(fault ? ['fault', 'heal'] : [])]) {
    if (command) await $`bin/lab ${command} ${lab} ${fault}`;
    await sleep(command ? SETTLE_MS : 0);
    const failures = await findFailures(lab);
    if (failures[0]) return `${failures.join(', ')} failed${command ? ` after lab ${command}` : ''}`;
  }
  return undefined;
}

async function runCase(seed) {
  const { lab, script, fault, limitMs = Infinity, description } = generateCase(seed);
  const folder = join(out, lab.lab);
  const report = join(folder, 'report');
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'lab.yaml'), stringify(lab, { aliasDuplicateObjects: false }));
  if (script) writeFileSync(join(folder, 'setup.sh'), `${script}\n`);
  try {
    const { exitCode, stderr } = await $`bin/lab test ${folder} --keep --evidence all --report ${report}`.nothrow();
    const verdict = VERDICTS[exitCode];
    if (!verdict) throw new Error(`${lab.lab}: lab test exited with code ${exitCode}: ${stderr}`);
    const failure = await findFirstFailure(lab.lab, fault);
    const outage = await compareOutage(report);
    const works = !failure && (outage?.captured.outageMs ?? 0) <= limitMs;
    const figures =
      outage &&
      `; outage ${outage.reported.outageMs.toFixed(0)} ms, captured ${outage.captured.outageMs.toFixed(0)} ms`;
    echo(
      `${seed} ${description}: ${verdict}, witness: ${works ? 'works' : (failure ?? 'over the limit')}${figures ?? ''}`,
    );
    return { seed, verdict, works, outage };
  } finally {
    await $`bin/lab down ${lab.lab}`.nothrow();
  }
}

const seeds = Array.from({ length: Number(options.count) }, (_, i) => Number(options.from) + i).values();
const runs = [];
await Promise.all(
  Array.from({ length: Number(options.jobs) }, async () => {
    for (const seed of seeds) runs.push(await runCase(seed));
  }),
);

/** Prints the seeds of the runs that match, and returns their number. */
function printSeeds(label, matches) {
  const matching = runs.filter(matches).map((run) => run.seed);
  echo(`${label}: ${matching.length}${matching.length > 0 ? ` (seeds ${matching.join(', ')})` : ''}`);
  return matching.length;
}

echo(
  `\n${runs.length} labs, ${runs.filter((run) => !run.works).length} broken, ${runs.filter((run) => run.outage).length} outages compared; reports: ${out}`,
);
const falsePasses = printSeeds('passed although broken', (run) => run.verdict === 'passed' && !run.works);
const wrongOutages = printSeeds('outage outside the stated error', (run) => run.outage?.agrees === false);
printSeeds('different count of lost connections', ({ outage }) => outage?.reported.lost !== outage?.captured.lost);
// Not always wrong: a contract also fails if a health check hides a broken real server from clients.
printSeeds('failed although clients were served', (run) => run.verdict === 'failed' && run.works);
printSeeds('inconclusive', (run) => run.verdict === 'inconclusive');
process.exitCode = falsePasses + wrongOutages > 0 ? 1 : 0;
