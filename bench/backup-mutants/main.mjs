// Changes or deletes one line of a backup's files, and compares the default test with what curl sees.
// Exits with code 1 if a mutant that behaves differently passes without a listed difference, or if less than 90 % of
// those that behave differently are rejected.
//
// Usage: npm run bench -- backup-mutants [--seed N] [--from INDEX] [--count N] [--out FOLDER] [--all] [--list]
//
// A mutant that looks the same to curl is tested only with --all, because it counts for neither condition.
// Results that are already in the folder are reused, so an interrupted run can continue.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { $, echo } from 'zx';
import { generateMutants } from './generate.mjs';
import { PAIRS } from './pairs.mjs';
import { observe } from './witness.mjs';

const { values: options } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    from: { type: 'string', default: '0' },
    count: { type: 'string', default: '100' },
    out: { type: 'string' },
    all: { type: 'boolean' },
    list: { type: 'boolean' },
  },
});
const VERDICTS = { 0: 'passed', 1: 'failed', 2: 'refused', 3: 'inconclusive' };
const LAB_NAME = `mutant-${process.pid}`;
const readJson = (path) => (existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined);

/** Returns the relative paths. A deleted line stays as an empty one, so that the others keep their numbers. */
function writeFiles(folder, pair, mutant) {
  return [1, 2].flatMap((n) => {
    mkdirSync(join(folder, `lb${n}`), { recursive: true });
    return Object.entries(pair.render(n)).map(([file, text]) => {
      const lines = text.split('\n');
      if (n === 2 && file === mutant?.file) lines[mutant.line - 1] = mutant.after;
      writeFileSync(join(folder, `lb${n}`, file), lines.join('\n'));
      return `lb${n}/${file}`;
    });
  });
}

/** Has the witness observe a pair in the network of the original files, and tests it. */
async function run(cwd, pair, mutant, original) {
  const saved = readJson(join(cwd, 'result.json'));
  if (saved) return saved;
  rmSync(cwd, { recursive: true, force: true });
  const lab = (...args) => $({ cwd, quiet: true })`${resolve('bin/lab')} ${args}`;
  await lab('import', ...writeFiles(cwd, pair), '--dir', '.');
  const files = writeFiles(cwd, pair, mutant);
  const seen = await observe(lab, './lab.yaml', LAB_NAME, pair);
  const isSkipped = !options.all && seen.join() === original?.seen.join();
  const result = { seen, ...(isSkipped ? { verdict: 'not tested' } : await testFiles(lab, cwd, files)) };
  writeFileSync(join(cwd, 'result.json'), JSON.stringify(result));
  return result;
}

async function testFiles(lab, cwd, files) {
  const test = await lab('test', ...files, '--name', LAB_NAME, '--bail', '--report', 'report').nothrow();
  writeFileSync(join(cwd, 'test.log'), test.text());
  const differences = readJson(join(cwd, 'report/lab.json'))?.sourceMap?.differences ?? [];
  return { verdict: VERDICTS[test.exitCode], isListed: differences.length > 0 };
}

function describe({ pair, file, line, before, after }) {
  return `${pair} ${file}:${line} "${before.trim()}" → "${after.trim()}"`;
}

async function testMutants(mutants, out) {
  const rows = [];
  for (const [index, mutant] of mutants) {
    const pair = PAIRS.find(({ name }) => name === mutant.pair);
    const original = await run(join(out, pair.name), pair);
    if (original.verdict !== 'passed' || !original.seen[0].includes(' 200 '))
      throw new Error(`the original files do not work; see ${join(out, pair.name)}`);
    const result = await run(join(out, `${options.seed}-${index}`), pair, mutant, original);
    const differs = result.seen.join() !== original.seen.join();
    rows.push({ ...result, differs });
    echo`${index} ${result.verdict}, ${differs ? 'differs' : 'same'}: ${describe(mutant)}`;
  }
  return rows;
}

function summarize(rows) {
  const tally = (some) => Object.values(VERDICTS).map((v) => `${some.filter((row) => row.verdict === v).length} ${v}`);
  const [different, same] = [true, false].map((value) => rows.filter(({ differs }) => differs === value));
  const passed = rows.filter(({ verdict }) => verdict === 'passed');
  const unnoticed = passed.filter(({ differs, isListed }) => differs && !isListed);
  const rejected = different.filter(({ verdict }) => verdict === 'failed' || verdict === 'refused');
  echo`${different.length} behave differently: ${tally(different).join(', ')}`;
  echo`${same.length} look the same to the witness: ${tally(same).join(', ')}`;
  echo`${unnoticed.length} behave differently and pass without a listed difference`;
  if (unnoticed[0] || rejected.length < 0.9 * different.length) process.exitCode = 1;
}

const sample = [...generateMutants(options.seed).entries()].slice(Number(options.from)).slice(0, Number(options.count));
if (options.list) for (const [index, mutant] of sample) echo`${index} ${describe(mutant)}`;
else summarize(await testMutants(sample, options.out ?? mkdtempSync(join(tmpdir(), 'lvslab-mutants-'))));
