// Prints two tables: outage durations per lab and fault, and the percentage of open connections
// that a route change breaks.
//
// Usage: node bench/outages.mjs [RUNS] [JOBS]
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'));
const print = (line) => process.stdout.write(`${line}\n`);

const ROWS = [
  ['fnat-ospf', 'kill:lb1'],
  ['fnat-keepalived', 'kill:lb1'],
  ['fnat-keepalived', 'pause:lb1'],
  ['fnat-keepalived', 'stop:lb1/keepalived'],
  ['fnat-keepalived', 'stop:rs1/nginx'],
  ['fnat-keepalived-two-arm', 'kill:lb1'],
  ['dr-keepalived', 'kill:c2'],
  ['dr-keepalived-persistent', 'kill:lb1'],
  ['nat-keepalived', 'kill:lb1'],
  ['tun-keepalived', 'kill:lb1'],
  ['nat-mysql', 'kill:director1'],
  ['tun-mysql', 'kill:director1'],
  ['vrrp', 'kill:lb1'],
  ['fnat-ospf-bfd', 'kill:lb1'],
];

/** Number of connections to hold open. Results differ by service, so each is measured separately. */
const FLOWS = 64;
const FLOW_ROWS = [
  ['dr-ospf', 'kill:lb1', 'rr'],
  ['dr-ospf', 'kill:lb1', 'mh'],
  ['dr-ospf', 'withdraw:lb1', 'rr'],
  ['dr-ospf', 'withdraw:lb1', 'mh'],
];

const [runs = '10', jobs = '1'] = process.argv.slice(2);
const formatDuration = (ms) => (ms >= 1000 ? `${(ms / 1000).toFixed(2)} s` : `${Math.round(ms)} ms`);

/** Runs `lab measure` and returns its JSON; throws with its output if there is none. */
async function measure(lab, fault, name, extraArgs = []) {
  const args = [lab, '--name', name, '--fault', fault, '--runs', runs, '--clock', 'real', '--json', ...extraArgs];
  const { stdout, stderr } = await $({ nothrow: true, quiet: true })`${process.execPath} bin/lab measure ${args}`;
  if (stdout === '') throw new Error(`${lab} ${fault}: ${stderr}`);
  return JSON.parse(stdout);
}

const outages = new Array(ROWS.length);
const shares = new Array(FLOW_ROWS.length);
const formatPercent = (share) => `${Math.round(share)} %`;

/** Reports the result of a row on stderr. */
function report(row, result, summary) {
  const notPassed = result.counts.failed + result.counts.inconclusive + result.counts.blocked;
  process.stderr.write(`${row.join(' ')}: ${summary}${notPassed > 0 ? `, ${notPassed} checks did not pass` : ''}\n`);
}

const queue = [
  ...ROWS.map((row, i) => async () => {
    const [lab, fault] = row;
    const result = await measure(lab, fault, `outages-${i}`);
    if (result.unrecovered > 0 || !result.metrics.outage) {
      outages[i] = `| ${lab} | \`${fault}\` | no recovery observed in some runs | | | | |`;
      return report(row, result, 'no recovery observed');
    }
    const { min, median, max } = result.metrics.outage;
    const budget = result.budgetMs === undefined ? '' : formatDuration(result.budgetMs);
    outages[i] =
      `| ${lab} | \`${fault}\` | ${formatDuration(min)} | ${formatDuration(median)} | ${formatDuration(max)} | ${budget} | ± ${formatDuration(result.uncertaintyMs)} |`;
    report(row, result, formatDuration(median));
  }),
  ...FLOW_ROWS.map((row, i) => async () => {
    const [lab, fault, service] = row;
    const result = await measure(lab, fault, `flows-${i}`, ['--service', service, '--flows', String(FLOWS)]);
    const onFault = result.metrics['open connections broken'];
    const onRecovery = result.metrics['open connections broken on recovery'];
    const formatRange = ({ min, median, max }) => [min, median, max].map(formatPercent).join(' / ');
    shares[i] = `| ${lab} | ${service} | \`${fault}\` | ${formatRange(onFault)} | ${formatRange(onRecovery)} |`;
    report(row, result, formatPercent(onFault.median));
  }),
];
await Promise.all(
  Array.from({ length: Number(jobs) }, async () => {
    for (let next = queue.shift(); next; next = queue.shift()) await next();
  }),
);
print('| lab | fault | min | median | max | budget | probe |\n| --- | --- | --- | --- | --- | --- | --- |');
print(outages.join('\n'));
print(`\n| lab | service | fault | broken connections (of ${FLOWS}), min / median / max | on recovery |`);
print('| --- | --- | --- | --- | --- |');
print(shares.join('\n'));
