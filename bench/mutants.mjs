// Mutation testing: changes one thing in a running lab, tests the lab, and reports which checks detect the change.
//
// Usage: node bench/mutants.mjs [--labs a,b] [--only KIND] [--max N] [--jobs N] [--out FILE] [--survivors] [--full]
// [--list] [--table]
//
// By default only the contracts of each scenario run. After each mutation, the change is undone or the lab is
// recreated. The unmodified lab must pass after each group of mutations; otherwise the group is repeated on fresh labs.
//
// --max N tries N mutations per lab, spread across kinds.
// --full retries survivors with the complete scenario; --survivors retries them with the contracts.
// --out appends results as JSON lines. Mutations already in the file are skipped.
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';
import { parse, stringify } from 'yaml';
import { $ } from 'zx';
import { equivalent } from './mutants/equivalent.mjs';
import { listMutations, sampleEvenly } from './mutants/mutations.mjs';
import { renderMutationTable } from './mutants/table.mjs';

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'));
const { values: options } = parseArgs({
  options: {
    labs: { type: 'string' },
    only: { type: 'string' },
    max: { type: 'string' },
    jobs: { type: 'string', default: '2' },
    out: { type: 'string', default: 'mutants.jsonl' },
    full: { type: 'boolean', default: false },
    survivors: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
    table: { type: 'boolean', default: false },
  },
});
/** Number of mutations after which the unaltered lab must pass. */
const GROUP_SIZE = 5;
/** Long enough for a complete scenario. */
const COMMAND_TIMEOUT_MS = 900_000;

const print = (line) => process.stdout.write(`${line}\n`);
const folder = mkdtempSync(join(tmpdir(), 'lvslab-mutants-'));
const names = options.labs?.split(',') ?? readdirSync('labs').sort();
const previousResults = existsSync(options.out)
  ? readFileSync(options.out, 'utf8')
      .trim()
      .split('\n')
      .filter(Boolean)
      .map((line) => JSON.parse(line))
  : [];

/** Runs `lab` and returns its exit code and its output. */
function runLab(...args) {
  return $({ timeout: COMMAND_TIMEOUT_MS, nothrow: true, quiet: true })`${process.execPath} bin/lab ${args}`;
}

/** Builds and imports the lab file reader. */
async function buildLabReader() {
  const outfile = join(folder, 'read.mjs');
  const banner = { js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);" };
  await build({
    entryPoints: ['src/config/read.ts'],
    bundle: true,
    platform: 'node',
    format: 'esm',
    outfile,
    banner,
    logLevel: 'error',
  });
  return (await import(pathToFileURL(outfile).href)).readLab;
}

/** Copies a lab folder under a new name. Keeps only the contract steps unless `fullScenario` is set. */
function copyLab(name, fullScenario) {
  const copyDir = join(folder, `${fullScenario ? 'full' : 'contracts'}-${name}`);
  cpSync(join('labs', name), copyDir, { recursive: true });
  const path = join(copyDir, 'lab.yaml');
  const file = parse(readFileSync(path, 'utf8'), { merge: true });
  file.lab = `mut-${name}`;
  const hasContracts = file.scenario?.some((s) => s.contract);
  // The contracts of dr-host-route depend on routes that its run steps add.
  if (hasContracts && !fullScenario)
    file.scenario = file.scenario.filter((s) => s.contract || (s.run && name === 'dr-host-route'));
  writeFileSync(path, stringify(file, { aliasDuplicateObjects: false }));
  return { name: file.lab, path };
}

/** Recreates a lab and waits until it is ready. */
async function recreateLab({ name, path }) {
  await runLab('down', name);
  const { ok, stderr } = await runLab('up', path);
  if (!ok) throw new Error(`${name} failed to start: ${stderr.slice(-400)}`);
}

/** Tests the lab and returns the outcome with the IDs of any failed checks. */
async function testLab({ name }) {
  const { ok, stdout, stderr } = await runLab('test', name, '--json', '--bail', '--retries', '1');
  let report;
  try {
    report = JSON.parse(stdout);
  } catch {
    return { result: 'no verdict', failedChecks: [], details: stderr.slice(-300) };
  }
  const failed = report.results.filter((r) => r.verdict === 'failed');
  const failedChecks = [...new Set(failed.map((r) => r.id))];
  if (failedChecks.length > 0) return { result: 'caught', failedChecks };
  const inconclusive = report.results.filter((r) => r.verdict === 'inconclusive').map((r) => `${r.id}: ${r.actual}`);
  return inconclusive.length > 0 || !ok
    ? { result: 'inconclusive', failedChecks: [], details: inconclusive.join('; ').slice(0, 300) }
    : { result: 'survived', failedChecks: [] };
}

const execInNode = (runningLab, node, line) => runLab('exec', runningLab.name, node, '--', 'sh', '-c', line);

/** Tries one mutation on a running lab, and undoes it; `dirty` means that the lab must be recreated. */
async function tryMutation(runningLab, mutation) {
  const applied = await execInNode(runningLab, mutation.node, mutation.apply);
  if (!applied.ok)
    return {
      outcome: { result: 'not applicable', failedChecks: [], details: applied.stderr.slice(-200) },
      dirty: mutation.undo === undefined,
    };
  const outcome = await testLab(runningLab);
  const undone = mutation.undo === undefined ? undefined : await execInNode(runningLab, mutation.node, mutation.undo);
  return { outcome, dirty: !undone?.ok };
}

function record(mutation, outcome, stage) {
  const { apply: _apply, undo: _undo, ...rest } = mutation;
  appendFileSync(options.out, `${JSON.stringify({ ...rest, stage, ...outcome })}\n`);
  print(
    `${outcome.result.padEnd(14)} ${mutation.id}${outcome.failedChecks.length > 0 ? `: ${outcome.failedChecks.slice(0, 3).join(', ')}` : ''}`,
  );
}

/** Tries all mutations of one lab, in groups; before and after each group the unaltered lab must pass. */
async function mutate(name, mutations, fullScenario) {
  const stage = fullScenario ? 'scenario' : 'contract';
  const runningLab = copyLab(name, fullScenario);
  const passesWhenRecreated = async () => {
    await recreateLab(runningLab);
    return (await testLab(runningLab)).result === 'survived';
  };
  if (fullScenario) await recreateLab(runningLab);
  else if (!((await passesWhenRecreated()) || (await passesWhenRecreated())))
    return print(`skipping ${name}: it does not pass without mutations`);
  for (let i = 0; i < mutations.length; i += GROUP_SIZE) {
    const group = mutations.slice(i, i + GROUP_SIZE);
    const results = [];
    for (const mutation of group) {
      const { outcome, dirty } = await tryMutation(runningLab, mutation);
      results.push(outcome);
      if (dirty || fullScenario) await recreateLab(runningLab);
    }
    // A mutation that was not undone would be detected instead of the next ones.
    const baselinePasses = fullScenario || (await testLab(runningLab)).result === 'survived';
    for (const [j, mutation] of group.entries()) {
      if (!baselinePasses) {
        await recreateLab(runningLab);
        results[j] = (await tryMutation(runningLab, mutation)).outcome;
      }
      record(mutation, results[j], stage);
    }
    if (!baselinePasses) await recreateLab(runningLab);
  }
  await runLab('down', runningLab.name);
}

async function main() {
  if (options.table) return print(renderMutationTable(previousResults, equivalent));
  const readLab = await buildLabReader();
  const work = names.map((name) => {
    const read = readLab(`labs/${name}/lab.yaml`);
    if (!read.ok) throw new Error(`labs/${name} is invalid`);
    const matching = listMutations(read.value).filter(
      (mutation) => options.only === undefined || mutation.kind.includes(options.only),
    );
    const all = options.max === undefined ? matching : sampleEvenly(matching, Number(options.max));
    const findLastResult = (mutation) => [...previousResults].reverse().find((k) => k.id === mutation.id);
    const survived = (mutation) =>
      findLastResult(mutation)?.result === 'survived' && findLastResult(mutation).stage === 'contract';
    const pending = all.filter((mutation) =>
      options.full || options.survivors ? survived(mutation) : !findLastResult(mutation),
    );
    return { name, all, pending };
  });
  if (options.list) for (const mutation of work.flatMap((w) => w.all)) print(mutation.id);
  print(
    `${work.flatMap((w) => w.all).length} mutations of ${work.length} labs, ${work.flatMap((w) => w.pending).length} to be tried`,
  );
  if (options.list) return;
  const queue = work.filter((w) => w.pending.length > 0);
  const worker = async () => {
    for (let next = queue.shift(); next; next = queue.shift())
      await mutate(next.name, next.pending, options.full).catch((error) => print(`${error.message}`));
  };
  await Promise.all(Array.from({ length: Number(options.jobs) }, worker));
}

try {
  await main();
} finally {
  rmSync(folder, { recursive: true, force: true });
}
