// Compares the work of three labs in virtual time with the figures in counts.json.
// With one seed, these counts hardly depend on the machine or its load, unlike any time. They are a measurement and no gate:
// a recovery that falls on either side of a timer changes them by about 5 %, and another build of an image by up to 10 %.
//
// Usage: node bench/counts.mjs [--update]
//   --update  saves the current figures
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { $ } from 'zx';

const LABS = ['fnat-keepalived', 'fnat-ospf', 'haproxy-keepalived'];
const SEED = 1_800_000_000;

const { values: options } = parseArgs({ options: { update: { type: 'boolean' } } });
const root = fileURLToPath(new URL('..', import.meta.url));
const savedPath = join(root, 'bench/counts.json');
const run = $({ cwd: root, quiet: true });
const printRow = (label, ...cells) =>
  process.stdout.write(`${label.padEnd(22)}${cells.map((cell) => String(cell).padStart(12)).join('')}\n`);

/** @throws If the lab does not pass. */
async function countWork(lab) {
  const report = mkdtempSync(join(tmpdir(), 'lvslab-counts-'));
  try {
    const args = [lab, '--name', `counts-${lab}`, '--seed', SEED, '--json', '--report', report];
    const { virtualTime } = await run`${process.execPath} bin/lab test ${args}`.json();
    return virtualTime.counts;
  } finally {
    rmSync(report, { recursive: true, force: true });
  }
}

await run`npm run build`;
const saved = JSON.parse(readFileSync(savedPath, 'utf8'));
const current = {};
for (const lab of LABS) {
  current[lab] = await countWork(lab);
  printRow(lab, 'saved', 'now', 'ratio');
  for (const [name, count] of Object.entries(current[lab])) {
    const ratio = count / saved[lab]?.[name];
    printRow(`  ${name}`, saved[lab]?.[name] ?? 'none', count, ratio.toFixed(2));
  }
}
if (options.update) writeFileSync(savedPath, `${JSON.stringify(current, null, 2)}\n`);
