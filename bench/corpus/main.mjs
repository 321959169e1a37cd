// Runs every set-up in a folder, and ranks the first obstacles by how often they occur.
//
// Usage: npm run bench -- corpus FOLDER [--readers] [--only PATTERN] [--out FOLDER]
//
//   --readers  Only start each set-up, and compare the lab's model with the running nodes. Exits with code 1 if they differ,
//              or if lvslab does not start a file that the plain program accepts.
//   --only     Take only the set-ups whose path matches this regular expression.
//   --out      Keep each set-up's output here. Results that are already there are reused, so an interrupted run can continue.
//
// A set-up is a folder, at any depth, with the files of one cluster and a setup.json:
//
//   { "source": "where it is from", "arguments": ["lb1/keepalived.conf", "haproxy.cfg"], "tags": ["lvs", "real"] }
//
// `arguments` are what its owner would type after `lab test`. The summary counts each tag. Whether an answer is true is
// for a person to judge, from the output.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { echo } from 'zx';
import { rankObstacles } from './obstacles.mjs';
import { compareWithRunningNodes } from './readers.mjs';
import { testSetUp } from './set-ups.mjs';

const USAGE = 'usage: npm run bench -- corpus FOLDER [--readers] [--only PATTERN] [--out FOLDER]';
const DESCRIPTION_FILE = 'setup.json';

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

/** Returns the folders that have a setup.json, without looking inside them. */
function findSetUpFolders(folder) {
  if (existsSync(join(folder, DESCRIPTION_FILE))) return [folder];
  const subfolders = readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  return subfolders.flatMap(({ name }) => findSetUpFolders(join(folder, name))).sort();
}

/** @throws Error if the folder's setup.json has no arguments. */
function readSetUp(corpus, folder) {
  const path = join(folder, DESCRIPTION_FILE);
  const description = readJson(path);
  if (!Array.isArray(description.arguments) || description.arguments.length === 0)
    throw new Error(`${path}: expected "arguments", a list such as ["keepalived.conf"]`);
  return { tags: [], ...description, folder, name: relative(corpus, folder) || '.' };
}

/** Returns `{ outcome, obstacle }`, from an earlier run if there was one. */
async function getResult(setUp, out, run) {
  const folder = join(out, setUp.name);
  const path = join(folder, 'result.json');
  if (existsSync(path)) return readJson(path);
  mkdirSync(folder, { recursive: true });
  const { output, ...result } = await run(setUp, folder);
  writeFileSync(join(folder, 'output.txt'), output);
  writeFileSync(path, JSON.stringify(result));
  return result;
}

function countOutcomes(results) {
  const outcomes = [...new Set(results.map(({ outcome }) => outcome))].sort();
  const count = (outcome) => results.filter((result) => result.outcome === outcome).length;
  return outcomes.map((outcome) => `${count(outcome)} ${outcome}`).join(', ');
}

function printSummary(results) {
  echo`\n${results.length} set-ups: ${countOutcomes(results)}`;
  for (const tag of new Set(results.flatMap(({ tags }) => tags))) {
    const tagged = results.filter(({ tags }) => tags.includes(tag));
    echo`  ${tagged.length} ${tag}: ${countOutcomes(tagged)}`;
  }
  const ranking = rankObstacles(results);
  if (ranking.length > 0) echo`\nFirst obstacles:`;
  for (const { pattern, names } of ranking) {
    echo`${String(names.length).padStart(4)}  ${pattern}`;
    echo`      ${names.join(' ')}`;
  }
}

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { readers: { type: 'boolean' }, only: { type: 'string', default: '' }, out: { type: 'string' } },
});
// npm runs scripts in the package's folder, and names the user's in INIT_CWD.
const resolveArgument = (path) => resolve(process.env.INIT_CWD ?? '.', path);
const corpus = positionals.length === 1 ? resolveArgument(positionals[0]) : undefined;
const setUps = (corpus && existsSync(corpus) ? findSetUpFolders(corpus) : [])
  .map((folder) => readSetUp(corpus, folder))
  .filter(({ name }) => new RegExp(options.only).test(name));
if (setUps.length === 0) {
  process.stderr.write(`found no folder with a ${DESCRIPTION_FILE}\n${USAGE}\n`);
  process.exit(2);
}

const out = options.out ? resolveArgument(options.out) : mkdtempSync(join(tmpdir(), 'lvslab-corpus-'));
const results = [];
for (const setUp of setUps) {
  const result = await getResult(setUp, out, options.readers ? compareWithRunningNodes : testSetUp);
  results.push({ ...setUp, ...result });
  echo`${setUp.name}: ${result.outcome}${result.obstacle ? `: ${result.obstacle}` : ''}`;
}
printSummary(results);
echo`\nThe outputs are in ${out}`;
if (options.readers && results.some(({ obstacle }) => obstacle)) process.exitCode = 1;
