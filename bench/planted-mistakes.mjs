// Plants one mistake at a time in a random service of a large LVS pair, and in a pair with two services. The tests of both
// must report the same exit code, failed checks, warnings and causes, and name the planted line.
//
// Usage: npm run bench -- planted-mistakes [--seed N] [--count N] [--services N] [--mode DR|TUN|NAT] [--only NAME|NUMBER,...]
//                                          [--out FOLDER] [-- OPTION...]
// --only selects kinds of mistakes, or rows of the table. --out keeps the files, the outputs and the reports.
// The options after `--` are those of `lab test`, such as --bail.
import { createHash } from 'node:crypto';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { diffLines } from 'diff';
import { $ } from 'zx';
import { describeLvsPair, PAIR_FILES, renderDirector, writeLvsPair } from './common/lvs-pair.mjs';
import { root } from './common/trees.mjs';

const SMALL_SERVICE_COUNT = 2;
const SERVERS_PER_SERVICE = 4;

/**
 * Each changes one director's description. In both files, most of these would be a choice and not a mistake, because the
 * lab's servers adapt to the files.
 */
const MISTAKES = {
  port({ service }) {
    service.port = 8080;
  },
  'check-path'({ server }) {
    server.checkPath = '/helth';
  },
  mode({ service }) {
    service.mode = service.mode === 'NAT' ? 'DR' : 'NAT';
  },
  weight({ server }) {
    server.weight = 0;
  },
  // No firewall rule sets this mark.
  mark({ service }) {
    service.mark = 7;
  },
  'missing-check'({ server }) {
    server.checkPath = undefined;
  },
  'vip-outside'({ director, service }) {
    director.vips = director.vips.filter((vip) => vip !== service.vip);
  },
  'missing-server'({ service, server }) {
    service.servers = service.servers.filter((other) => other !== server);
  },
};

const { values: options, positionals: testOptions } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '20' },
    services: { type: 'string', default: '200' },
    mode: { type: 'string', default: 'DR' },
    only: { type: 'string' },
    out: { type: 'string' },
  },
});
const print = (line) => process.stdout.write(`${line}\n`);

/** Returns an integer below `limit` that depends only on the seed and the keys, so that --only changes no row. */
function chooseBelow(limit, ...keys) {
  return (
    createHash('sha256')
      .update([options.seed, ...keys].join())
      .digest()
      .readUInt32BE() % limit
  );
}

/** Returns the mistake of a row, counted from 1. */
function planMistake(number) {
  const kinds = Object.keys(MISTAKES);
  const kind = kinds[(number - 1) % kinds.length];
  const isOnBackup = kind === 'missing-server' || chooseBelow(2, number, 'director') === 1;
  const serviceCount = Number(options.services);
  // Without its first VIP, an instance would advertise another address, which is a second mistake.
  const serviceIndex =
    kind === 'vip-outside'
      ? 1 + chooseBelow(serviceCount - 1, number, 'service')
      : chooseBelow(serviceCount, number, 'service');
  const serverIndex = chooseBelow(SERVERS_PER_SERVICE, number, 'server');
  return { number, kind, directorName: isOnBackup ? 'lb2' : 'lb1', serviceIndex, serverIndex };
}

/** Lists the lines that differ, counted from 1: those that only the old text has, and those that only the new one has. */
function listChangedLines(oldText, newText) {
  const lines = { old: [], new: [] };
  const next = { old: 1, new: 1 };
  for (const { added, removed, count } of diffLines(oldText, newText))
    for (const version of [...(added ? [] : ['old']), ...(removed ? [] : ['new'])]) {
      if (added || removed) lines[version].push(...Array.from({ length: count }, (_, i) => next[version] + i));
      next[version] += count;
    }
  return lines;
}

/** Returns a pair with the mistake, and the places that count as its line, each as `FILE:LINE`. */
function plant({ kind, directorName, serviceIndex, serverIndex }, serviceCount) {
  const pair = describeLvsPair(serviceCount, SERVERS_PER_SERVICE, options.mode);
  const director = pair[directorName];
  const service = director.services[Math.min(serviceIndex, serviceCount - 1)];
  const server = service.servers[serverIndex];
  const soundText = renderDirector(director);
  MISTAKES[kind]({ director, service, server });
  const text = renderDirector(director);
  const changed = listChangedLines(soundText, text);
  const toPlaces = (name, lines) => lines.map((line) => `${name}/keepalived.conf:${line}`);
  const peerName = directorName === 'lb1' ? 'lb2' : 'lb1';
  // What is missing has no line, so the block that lacks it counts.
  const findLine = (start) => text.split('\n').findIndex((line) => line.trimStart().startsWith(start)) + 1;
  const blockLines = [`virtual_server ${service.vip} `, `real_server ${server.address} `].map(findLine);
  const ownLines = changed.new.length > 0 ? changed.new : blockLines.filter((line) => line > 0);
  // A difference between the files may be named in either, and the peer's file has the lines of the sound one.
  return { pair, places: [...toPlaces(directorName, ownLines), ...toPlaces(peerName, changed.old)] };
}

function formatSet(values) {
  return [...new Set(values)].sort().join(' ') || '-';
}

/** Tests a pair with the mistake in a new folder. Returns what the test has reported, each value as text. */
async function testMistake(mistake, serviceCount, folder) {
  const { pair, places } = plant(mistake, serviceCount);
  rmSync(folder, { recursive: true, force: true });
  writeLvsPair(folder, pair);
  const env = { ...process.env, XDG_STATE_HOME: join(folder, 'state') };
  const command = [process.execPath, join(root, 'bin/lab'), 'test', ...PAIR_FILES, ...testOptions];
  const { exitCode, stdall } = await $({ cwd: folder, env, nothrow: true, quiet: true })`${command}`;
  writeFileSync(join(folder, 'output.txt'), `${stdall}\nplanted: ${places.join(' ')}\n`);
  const [resultsFile] = globSync(join(folder, 'state/lvslab/reports/*/results.json'));
  const { results = [], diagnoses = [] } = resultsFile ? JSON.parse(readFileSync(resultsFile, 'utf8')) : {};
  const listIds = (verdict) => results.filter((result) => result.verdict === verdict).map(({ id }) => id);
  const namedPlaces = stdall.match(/lb\d\/keepalived\.conf:\d+/g) ?? [];
  if (options.out === undefined) rmSync(folder, { recursive: true });
  return {
    'exit code': String(exitCode),
    failed: formatSet(listIds('failed')),
    inconclusive: formatSet(listIds('inconclusive')),
    warnings: formatSet(results.flatMap(({ warning }) => warning ?? [])),
    causes: formatSet(diagnoses.map(({ cause }) => cause)),
    'names the line': namedPlaces.some((place) => places.includes(place)) ? 'yes' : 'no',
  };
}

function printRow(...cells) {
  const widths = [4, 16, 10, 9, 7, 7, 7];
  print(cells.map((cell, i) => String(cell).padEnd(widths[i] ?? 0)).join(''));
}

/** Prints the row of a mistake, and below it each value that differs. Returns whether both tests agree and name the line. */
async function compareSizes(mistake, folder) {
  const { number, kind, directorName, serviceIndex } = mistake;
  const small = await testMistake(mistake, SMALL_SERVICE_COUNT, join(folder, `${number}-${kind}-small`));
  const large = await testMistake(mistake, Number(options.services), join(folder, `${number}-${kind}-large`));
  const differing = Object.keys(small).filter((key) => small[key] !== large[key]);
  const findings = `${large.failed}; ${large.causes}`;
  const isSame = differing.length === 0;
  const outcome = [large['exit code'], isSame ? 'yes' : 'NO', large['names the line'], findings];
  printRow(number, kind, directorName, serviceIndex + 1, ...outcome);
  for (const key of differing) print(`      ${key}: ${small[key]} in the small pair, ${large[key]} in the large one`);
  return isSame && large['names the line'] === 'yes';
}

const selection = options.only?.split(',');
const mistakes = Array.from({ length: Number(options.count) }, (_, i) => planMistake(i + 1)).filter(
  ({ number, kind }) => !selection || selection.includes(kind) || selection.includes(String(number)),
);
if (mistakes.length === 0) throw new Error(`--only: expected numbers of rows, or ${Object.keys(MISTAKES).join(', ')}`);
const folder = options.out === undefined ? mkdtempSync(join(tmpdir(), 'lvslab-mistakes-')) : resolve(options.out);
mkdirSync(folder, { recursive: true });
try {
  printRow('', 'mistake', 'director', 'service', 'exit', 'same', 'line', 'failed checks; causes');
  let agreeing = 0;
  for (const mistake of mistakes) if (await compareSizes(mistake, folder)) agreeing++;
  print(`${agreeing} of ${mistakes.length} mistakes are reported alike, with their line`);
  if (agreeing < mistakes.length) process.exitCode = 1;
} finally {
  if (options.out === undefined) rmSync(folder, { recursive: true, force: true });
}
