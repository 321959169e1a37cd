// Tests labs with several kernel and keepalived versions and prints a table of verdicts.
//
// Usage: node bench/versions.mjs [--labs LAB,LAB] [--kernels uml,5.10,6.1,6.12] [--keepalived 2.2.7,image,2.3.4]
//
// Pass '' to skip an axis. Kernels are tested with the image's keepalived, and keepalived versions with the `auto`
// kernel. Unsupported combinations show a reason, and inconclusive checks are counted separately.
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { $ } from 'zx';

/** The labs to test by default. */
const LABS = [
  'dr-one-arm',
  'tun-one-arm',
  'nat-one-arm',
  'vrrp-equal',
  'dr-two-arm',
  'dr-host-route',
  'tun-gre-gue',
  'fwmark',
  'udp-flow',
  'vlan',
  'snat-gre',
  'persistence',
];

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'));
const { values } = parseArgs({
  options: {
    labs: { type: 'string', default: LABS.join() },
    kernels: { type: 'string', default: 'uml,5.10,6.1,6.12' },
    keepalived: { type: 'string', default: '2.2.7,image,2.3.4' },
  },
});
const labs = values.labs.split(',');

/** Tests the labs with each value of an axis; returns the reports. Progress goes to stderr. */
async function runMatrix(axis, axisValues) {
  const args = [
    ...labs,
    '--matrix',
    `${axis}=${axisValues}`,
    '--clock',
    'real',
    '--timeout',
    '300s',
    '--retries',
    '1',
    '--json',
  ];
  const { stdout } = await $({ nothrow: true })`${process.execPath} bin/lab test ${args}`;
  return JSON.parse(stdout);
}

/** Summarizes a lab's verdict and failed checks. */
function describeResult({ counts, results, error }) {
  const failed = [...new Set(results.filter((r) => r.verdict === 'failed').map((r) => r.id))];
  const inconclusiveNote = counts.inconclusive > 0 ? `, ${counts.inconclusive} inconclusive` : '';
  if (failed.length > 0) return `**failed**: ${failed.join(', ')}${inconclusiveNote}`;
  if (counts.passed === 0) return `not run: ${(error ?? '').split('\n')[0].replaceAll('|', '/')}`;
  return `passed (${counts.passed})${inconclusiveNote}`;
}

/** For `image`, looks up the actual keepalived version in the reports. */
function getColumnTitle(axis, value, reports) {
  if (value !== 'image') return `${axis} ${value}`;
  const line = reports.flatMap((r) => r.software).find((s) => s.startsWith('keepalived ')) ?? '';
  return `${axis} ${/(?:\d+:)?([\d.]+)/.exec(line.slice('keepalived '.length))?.[1] ?? value} (default)`;
}

const columns = [];
for (const [axis, axisValues] of [
  ['kernel', values.kernels],
  ['keepalived', values.keepalived],
]) {
  if (axisValues === '') continue;
  const reports = await runMatrix(axis, axisValues);
  for (const value of axisValues.split(',')) {
    const columnReports = reports.filter((r) => r.cell === `${axis}=${value}`);
    const cells = labs.map((lab) => columnReports.find((r) => r.file === lab));
    columns.push([
      getColumnTitle(axis, value, columnReports),
      ...cells.map((r) => (r ? describeResult(r) : 'not run')),
    ]);
  }
}
const printRow = (cells) => process.stdout.write(`| ${cells.join(' | ')} |\n`);
printRow(['lab', ...columns.map(([title]) => title)]);
printRow(['---', ...columns.map(() => '---')]);
for (const [i, lab] of labs.entries()) printRow([lab, ...columns.map((cells) => cells[i + 1])]);
