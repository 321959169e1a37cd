// Calibrates the faults. Injects each into five clusters, in virtual time and on real-time kernels, and compares what the client
// sees: between those, and with the figure of the protocol's RFC. Exits with 1 if there is an unexplained difference.
//
// Usage: node bench/clocks/main.mjs [--clusters NAME,...] [--faults PATTERN] [--kernels NAME,...] [--all] [--jobs N]
// Each fault and cluster run in virtual time and on one kernel, chosen so that every fault and every cluster meet every kernel.
// --all runs them on every kernel. The reports of the differences are kept. The rows `work:NAME` compare the cost of work.
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { stringify } from 'yaml';
import { $ } from 'zx';
import { buildLabFile, CLUSTERS, listFaults } from './clusters.mjs';
import { DELAYING_FAULT, findDifferences, findKnownDifference } from './compare.mjs';
import { findUnprovenFault, observeFault } from './observe.mjs';
import { buildWorkLab, MAX_GAP_RATIO, measureGaps, WORKLOADS } from './work.mjs';

const { values: options } = parseArgs({
  options: {
    clusters: { type: 'string', default: Object.keys(CLUSTERS).join() },
    faults: { type: 'string', default: '' },
    kernels: { type: 'string', default: 'uml,qemu,host' },
    all: { type: 'boolean' },
    jobs: { type: 'string', default: '1' },
  },
});
const LAB = fileURLToPath(new URL('../../bin/lab', import.meta.url));
const EXIT_USAGE = 2;
const folder = mkdtempSync(join(tmpdir(), 'lvslab-clocks-'));
const print = (line) => process.stdout.write(`${line}\n`);
const runLab = (...args) => $({ nothrow: true, quiet: true })`${process.execPath} ${LAB} ${args}`;

function writeLab(cluster, platform) {
  const labFolder = mkdtempSync(join(folder, 'lab-'));
  const files = { 'lab.yaml': stringify(buildLabFile(cluster, platform)), ...CLUSTERS[cluster].files };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(labFolder, name), text);
  return labFolder;
}

async function withLab(cluster, platform, work) {
  const lab = writeLab(cluster, platform);
  return work(lab).finally(() => rmSync(lab, { recursive: true }));
}

/** Returns the kernels that can run a cluster on this engine. */
async function listKernels(cluster) {
  const usable = [];
  for (const kernel of options.kernels.split(','))
    if ((await withLab(cluster, kernel, (lab) => runLab('doctor', lab))).ok) usable.push(kernel);
  return usable;
}

let runCount = 0;

/** Returns what the client saw, or why the fault cannot run there: `skipped` if lvslab refuses it, and otherwise `error`. */
async function measure({ cluster, fault }, platform) {
  const report = join(folder, `${cluster} ${fault.replaceAll('/', ' ')} ${platform}`);
  mkdirSync(report);
  const clock = platform === 'virtual' ? platform : 'real';
  const name = `clocks-${process.pid}-${runCount++}`;
  // With --flows, the probe waits for the retransmissions of its open connections before it gives up on them.
  const args = ['--fault', fault, '--runs', '1', '--flows', '2', '--clock', clock, '--name', name, '--report', report];
  const { exitCode, stderr } = await withLab(cluster, platform, (lab) => runLab('measure', lab, ...args));
  const message = stderr.match(/^lab: .*/m)?.[0] ?? stderr.trim().split('\n').at(-1);
  if (exitCode === EXIT_USAGE || /needs real time|does not run a guest kernel/.test(stderr))
    return { platform, report, skipped: message };
  if (!existsSync(join(report, 'results.json'))) return { platform, report, error: message };
  const observed = observeFault(report);
  const unproven = findUnprovenFault(report);
  // lvslab could not inject the fault there, and has said so.
  if (unproven && !observed) return { platform, report, skipped: unproven };
  return { platform, report, ...observed, ...((unproven || !observed) && { error: unproven ?? message }) };
}

function formatResult(fault, { platform, skipped, error, outageMs, lostShare, latencyMs, failures, breaks }) {
  if (skipped ?? error) return `${platform}: ${skipped ? 'cannot run' : error}`;
  const outage = Number.isFinite(outageMs) ? `${Math.round(outageMs)} ms` : `${Math.round(100 * lostShare)} % lost`;
  const latency = DELAYING_FAULT.test(fault) ? [`latency ${Math.round(latencyMs)} ms`] : [];
  const details = [...latency, ...failures, ...breaks.map((why) => `open: ${why}`)];
  return `${platform}: ${outage}${details.length > 0 ? ` (${details.join(', ')})` : ''}`;
}

/** Runs one fault on one cluster, and prints a line. Returns `same`, `known`, `different` or `skipped`. */
async function compare(row) {
  const { cluster, fault, kernels, otherKernels } = row;
  const results = [];
  const listMeasured = () => results.filter(({ skipped }) => !skipped);
  for (const platform of ['virtual', ...kernels]) results.push(await measure(row, platform));
  // Other kernels stand in for those that cannot run the fault.
  for (const kernel of otherKernels) if (listMeasured().length < 2) results.push(await measure(row, kernel));
  const measured = listMeasured();
  const { figures, intervalMs } = CLUSTERS[cluster];
  const figure = figures[fault];
  const differences = findDifferences(fault, measured, figure, intervalMs);
  const explanation = findKnownDifference(cluster, fault, measured, differences);
  const isCompared = measured.length + (figure ? 1 : 0) > 1;
  let verdict = isCompared ? 'same' : 'skipped';
  if (differences.length > 0) verdict = explanation ? 'known' : 'different';
  if (verdict !== 'different') for (const { report } of results) rmSync(report, { recursive: true });
  if (verdict === 'skipped') return verdict;
  const expected = figure
    ? [`expected ${Math.round(figure.minMs)} to ${Math.round(figure.maxMs)} ms (${figure.source})`]
    : [];
  const notes =
    differences.length > 0 ? [`differs in ${differences.join(', ')}${explanation ? `: ${explanation}` : ''}`] : [];
  print(
    [
      `${verdict.padEnd(9)} ${cluster} ${fault}`,
      ...results.map((result) => formatResult(fault, result)),
      ...expected,
      ...notes,
    ].join(' | '),
  );
  return verdict;
}

/** Returns the gap that each workload causes on a platform, in milliseconds. */
async function measureWork(names, platform) {
  const lab = mkdtempSync(join(folder, 'work-'));
  writeFileSync(join(lab, 'lab.yaml'), stringify(buildWorkLab(names, platform)));
  const clock = platform === 'virtual' ? platform : 'real';
  // Every step fails, because requests are lost.
  await runLab('test', lab, '--clock', clock, '--name', `clocks-${process.pid}-work`, '--report', join(lab, 'report'));
  return measureGaps(join(lab, 'report'));
}

/** Prints a line for each workload, and returns the verdicts. The host's kernel has the speed of a real machine. */
async function compareWork() {
  const names = Object.keys(WORKLOADS).filter((name) => new RegExp(options.faults).test(`work:${name}`));
  if (names.length === 0) return [];
  const [virtualMs, hostMs] = [await measureWork(names, 'virtual'), await measureWork(names, 'host')];
  const umlMs = options.kernels.includes('uml') ? await measureWork(names, 'uml') : undefined;
  return names.map((name, i) => {
    const ratio = virtualMs[i] / hostMs[i];
    const verdict = ratio <= MAX_GAP_RATIO && ratio >= 1 / MAX_GAP_RATIO ? 'same' : 'different';
    const gaps = Object.entries({ virtual: virtualMs, host: hostMs, ...(umlMs && { uml: umlMs }) });
    const cells = gaps.map(([platform, gapsMs]) => `${platform}: ${Math.round(gapsMs[i])} ms`);
    print([`${verdict.padEnd(9)} work:${name}`, ...cells, `${ratio.toFixed(2)} × the host`].join(' | '));
    return verdict;
  });
}

const rows = [];
for (const [clusterIndex, cluster] of options.clusters.split(',').entries()) {
  if (!CLUSTERS[cluster]) throw new Error(`--clusters: expected ${Object.keys(CLUSTERS).join(', ')}, not "${cluster}"`);
  if (!listFaults(cluster).some((fault) => new RegExp(options.faults).test(fault))) continue;
  const usable = await listKernels(cluster);
  if (usable.length === 0) throw new Error(`none of the kernels ${options.kernels} can run ${cluster}`);
  for (const [faultIndex, fault] of listFaults(cluster).entries()) {
    const kernels = options.all ? usable : [usable[(clusterIndex + faultIndex) % usable.length]];
    const otherKernels = usable.filter((kernel) => !kernels.includes(kernel));
    if (new RegExp(options.faults).test(fault)) rows.push({ cluster, fault, kernels, otherKernels });
  }
}
const counts = { same: 0, known: 0, different: 0, skipped: 0 };
const work = async () => {
  for (let row = rows.shift(); row; row = rows.shift()) {
    const verdict = await compare(row);
    counts[verdict]++;
  }
};
await Promise.all(Array.from({ length: Number(options.jobs) }, work));
for (const verdict of await compareWork()) counts[verdict]++;
print(
  `${counts.same} agree, ${counts.known} differ as documented, ${counts.different} differ, ${counts.skipped} cannot be compared`,
);
if (counts.different > 0) print(`reports: ${folder}`);
else rmSync(folder, { recursive: true });
process.exitCode = counts.different > 0 ? 1 : 0;
