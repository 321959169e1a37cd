// Tests six different labs on each of several container engines and prints a table of results.
//
// Usage: node bench/engines.mjs [KIND@SUITE]... [NAME=DOCKER_HOST]... [--tls NAME=SOCKET] [--labs LAB,LAB] [--cache DIR]
//
// KIND@SUITE, such as podman-rootless@trixie, starts an engine from a Debian release (requires root and mmdebstrap).
// NAME=DOCKER_HOST uses a running engine, which must have the images (`lab images build` or `lab images load FILE`).
// --tls serves a socket over TCP with TLS and tests it there. Without any of these, DEFAULT_ENGINES are tested.
// --cache keeps the unpacked releases for the next run.
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { $ } from 'zx';
import { exposeOverSsh, startTestEngine } from './engines/sandbox.mjs';
import { exposeOverTls } from './engines/tls.mjs';

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'));
const print = (line) => process.stdout.write(`${line}\n`);
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { tls: { type: 'string', multiple: true }, labs: { type: 'string' }, cache: { type: 'string' } },
});
const LABS = ['dr-keepalived', 'fnat-ospf', 'fnat-bond', 'snat-gre', 'nat-one-arm', 'dr-one-arm --kernel host'];
const labs = values.labs?.split(',') ?? LABS;
const DEFAULT_ENGINES = [
  'docker@bookworm',
  'docker@trixie',
  'docker@forky',
  'docker-containerd@forky',
  'docker-userns@trixie',
  'docker-authz@trixie',
  'docker-rootless@trixie',
  'docker-tls@trixie',
  'docker-ssh@trixie',
  'podman@bookworm',
  'podman-rootless@bookworm',
  'podman@trixie',
  'podman-rootless@trixie',
];
/** A standard Docker engine reached over a different transport. */
const TRANSPORT_VARIANTS = ['docker-tls', 'docker-ssh'];
const folder = mkdtempSync(join(tmpdir(), 'lvslab-engines-'));
const splitPair = (text) => [text.slice(0, text.indexOf('=')), text.slice(text.indexOf('=') + 1)];

/** Runs `lab` and returns its output regardless of the exit code. */
const runLab = (args, env) =>
  $({
    env: { ...process.env, ...env },
    timeout: '15m',
    nothrow: true,
    quiet: true,
  })`${process.execPath} bin/lab ${args}`;

const firstLine = (text) => (text ?? '').trim().split('\n')[0];

function describeResult({ counts, ms, error }) {
  if (counts.passed + counts.failed === 0 && error) return firstLine(error);
  const others = counts.inconclusive + counts.blocked + counts.skipped;
  const summary = `${counts.passed} passed${counts.failed ? `, ${counts.failed} FAILED` : ''}${others ? `, ${others} inconclusive, blocked or skipped` : ''}`;
  return `${summary}, ${(ms / 1000).toFixed(1)} s${error ? `: ${firstLine(error)}` : ''}`;
}

/** Tests the labs and returns a summary of each. Labs without extra flags run concurrently. */
async function testLabs(env) {
  const plain = labs.filter((text) => !text.includes(' '));
  const results = new Map();
  for (const args of [plain, ...labs.filter((text) => text.includes(' ')).map((text) => text.split(' '))]) {
    if (args.length === 0) continue;
    const { stdout, stderr } = await runLab(['test', '--clock', 'real', ...args, '--timeout', '4m', '--json'], env);
    const names = args === plain ? plain : [args.join(' ')];
    try {
      const reports = [JSON.parse(stdout)].flat();
      for (const name of names) results.set(name, describeResult(reports.find((r) => r.lab === name.split(' ')[0])));
    } catch {
      for (const name of names) results.set(name, firstLine(stderr) || 'no output');
    }
  }
  return labs.map((text) => results.get(text));
}

/** Tests all labs on an engine, and prints its row. */
async function testEngine(name, env) {
  const row = [name];
  try {
    const { engine } = JSON.parse((await runLab(['doctor', '--json'], env)).stdout);
    row.push(`${engine.name} ${engine.version}, API ${engine.apiVersion}`);
  } catch {
    print(`| ${name} | ${firstLine((await runLab(['doctor'], env)).stderr)} |${' |'.repeat(labs.length)}`);
    return;
  }
  row.push(...(await testLabs(env)));
  print(`| ${row.join(' | ')} |`);
}

/** Starts an engine from a Debian release, loads the host's images into it, and tests it. */
async function startAndTestEngine(name, releasesDir, images) {
  const [kind, suite] = name.split('@');
  const workDir = join(folder, name);
  mkdirSync(workDir);
  const engine = await startTestEngine(TRANSPORT_VARIANTS.includes(kind) ? 'docker' : kind, suite, releasesDir);
  try {
    const localEnv = { DOCKER_HOST: `unix://${engine.socket}` };
    const loaded = await runLab(['images', 'load', images], localEnv);
    if (!loaded.ok) throw new Error(firstLine(loaded.stderr));
    engine.forbid?.();
    if (kind === 'docker-ssh') return await testEngine(name, await exposeOverSsh(engine, workDir));
    if (kind !== 'docker-tls') return await testEngine(name, localEnv);
    const { env, close } = await exposeOverTls(engine.socket, workDir);
    await testEngine(name, env).finally(close);
  } finally {
    await engine.stop();
  }
}

try {
  const externalEngines = positionals.filter((text) => text.includes('='));
  const toStart =
    positionals.length + (values.tls ?? []).length > 0
      ? positionals.filter((text) => !text.includes('='))
      : DEFAULT_ENGINES;
  print(`| engine | version | ${labs.join(' | ')} |`);
  print(`| --- | --- | ${labs.map(() => '---').join(' | ')} |`);
  for (const text of externalEngines) await testEngine(splitPair(text)[0], { DOCKER_HOST: splitPair(text)[1] });
  for (const text of values.tls ?? []) {
    const { env, close } = await exposeOverTls(splitPair(text)[1], folder);
    await testEngine(splitPair(text)[0], env).finally(close);
  }
  const images = join(folder, 'images.tar');
  if (toStart.length > 0) {
    const saved = await runLab(['images', 'save', images], {});
    if (!existsSync(images)) throw new Error(`cannot save the images: ${firstLine(saved.stderr)}`);
  }
  for (const name of toStart)
    await startAndTestEngine(name, values.cache ?? folder, images).catch((error) =>
      print(`| ${name} | not tried: ${error.message} |${' |'.repeat(labs.length)}`),
    );
} finally {
  rmSync(folder, { recursive: true, force: true });
}
