// Compares the working tree with a commit. Runs each workload on both in turn, and prints the medians and their ratio.
// CPU time is that of the whole machine, so nothing else should run. Linux only, with a local engine.
//
// Usage: node bench/regression.mjs COMMIT [--rounds N] [--only NAME,...] [--labs LAB,...] [--clock CLOCK]
// The clock applies only to the working tree.
//   catalogue  the labs that both trees have and that need no DPVS, or those in --labs
//   single     fnat-keepalived
//   ospf       fnat-ospf
//   imported   an imported pair with `delay_loop 6`
//   services   the contracts of a lab with 300 services
//   images     building the node image; only with --only, because it removes all of lvslab's images first
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { $ } from 'zx';

const SERVICE_COUNT = 300;
/** USER_HZ, the unit of /proc/stat (proc(5)). */
const TICKS_PER_SECOND = 100;

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '1' },
    only: { type: 'string', default: 'catalogue,single,services' },
    labs: { type: 'string' },
    clock: { type: 'string' },
  },
});
const [commit] = positionals;
const root = fileURLToPath(new URL('..', import.meta.url));
const print = (line) => process.stdout.write(`${line}\n`);
const run = (cwd, program, ...args) => $({ cwd, quiet: true })`${program} ${args}`;

function listCommonLabs(trees) {
  const listLabs = (tree) =>
    readdirSync(join(tree, 'labs')).filter(
      (name) => !/driver: dpvs/.test(readFileSync(join(tree, 'labs', name, 'lab.yaml'), 'utf8')),
    );
  return trees.map(listLabs).reduce((common, names) => common.filter((name) => names.includes(name)));
}

function writeServicesLab(folder) {
  const names = Array.from({ length: SERVICE_COUNT }, (_, i) => `s${i}`);
  const formatService = (name, i) =>
    `  ${name}: { vip: 10.0.${1 + (i >> 7)}.${1 + (i & 127)}, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 } }`;
  const file = join(folder, 'services.yaml');
  writeFileSync(
    file,
    `lab: bench-services
segments: { lan: 10.0.0.0/16 }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.2 }
  rs2: { kind: realserver, lan: 10.0.0.3 }
services:
${names.map(formatService).join('\n')}
scenario:
${names.map((name) => `  - contract: ${name}`).join('\n')}
`,
  );
  return file;
}

function writeKeepalivedPair(folder) {
  const formatServer = (host) =>
    `  real_server 10.0.0.${host} 80 {\n    TCP_CHECK {\n      connect_timeout 3\n    }\n  }\n`;
  return [100, 90].map((priority, i) => {
    const file = join(folder, `lb${i + 1}.conf`);
    writeFileSync(
      file,
      `vrrp_instance VI_1 {
  interface eth0
  virtual_router_id 51
  priority ${priority}
  virtual_ipaddress {
    10.0.0.100
  }
}
virtual_server 10.0.0.100 80 {
  delay_loop 6
  lb_algo rr
  lb_kind DR
  protocol TCP
${[21, 22].map(formatServer).join('')}}
`,
    );
    return file;
  });
}

function readMachineCounters() {
  const stat = readFileSync('/proc/stat', 'utf8');
  const [user, nice, system, , , irq, softirq, steal] = stat.split(/\s+/).slice(1).map(Number);
  return {
    timeSeconds: performance.now() / 1000,
    cpuSeconds: (user + nice + system + irq + softirq) / TICKS_PER_SECOND,
    stolenSeconds: steal / TICKS_PER_SECOND,
    forks: Number(/^processes (\d+)/m.exec(stat)[1]),
  };
}

function measureFolderMb(folder) {
  const sizes = readdirSync(folder, { recursive: true }).map((name) => statSync(join(folder, name)).size);
  return sizes.reduce((sum, size) => sum + size, 0) / 1e6;
}

/** Runs `lab` in a tree. `buildArgs` gets an empty folder for the report, which is kept if `lab` fails. */
async function measure(tree, buildArgs) {
  const report = mkdtempSync(join(tmpdir(), 'lvslab-regression-report-'));
  const args = await buildArgs(report, tree);
  const before = readMachineCounters();
  // With exec, the child is `lab` itself and not a shell around it.
  const lab = $({ cwd: tree, nothrow: true, quiet: true })`exec ${process.execPath} bin/lab ${args}`;
  let peakMb = 0;
  const timer = setInterval(() => {
    // The process stays in /proc until its exit has been handled, but without its memory figures.
    const status = lab.child.exitCode === null ? readFileSync(`/proc/${lab.pid}/status`, 'utf8') : '';
    peakMb = Math.max(peakMb, Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1] ?? 0) / 1024);
  }, 250);
  const { exitCode: code, stdall: output } = await lab;
  clearInterval(timer);
  const after = readMachineCounters();
  if (code !== 0) print(`lab exited with code ${code} in ${tree}:\n${output}`);
  const figures = {
    'wall time (s)': after.timeSeconds - before.timeSeconds,
    'CPU time (s)': after.cpuSeconds - before.cpuSeconds,
    'stolen by the hypervisor (s)': after.stolenSeconds - before.stolenSeconds,
    'processes and threads': after.forks - before.forks,
    'peak memory of lab (MB)': peakMb,
    'report (MB)': measureFolderMb(report),
  };
  if (code === 0) rmSync(report, { recursive: true });
  return figures;
}

function printComparison(name, results) {
  const getMedian = (runs, key) => runs.map((r) => r[key]).sort((a, b) => a - b)[runs.length >> 1];
  const formatRow = (label, ...cells) => label.padEnd(32) + cells.map((cell) => cell.padStart(14)).join('');
  print(formatRow(name, commit.slice(0, 12), 'working tree', 'ratio'));
  for (const key of Object.keys(results[0][0])) {
    const [old, current] = results.map((runs) => getMedian(runs, key));
    if (old > 0) print(formatRow(`  ${key}`, old.toFixed(1), current.toFixed(1), (current / old).toFixed(2)));
  }
}

async function removeImages() {
  const tags = await run(root, 'docker', 'images', '--format', '{{.Repository}}:{{.Tag}}', 'lvslab/*').lines();
  if (tags[0]) await run(root, 'docker', 'rmi', ...tags);
}

function defineWorkloads(trees, folder) {
  const test =
    (...labs) =>
    (report, tree) => [
      'test',
      ...labs,
      '--report',
      report,
      ...(tree === root && options.clock ? ['--clock', options.clock] : []),
    ];
  return {
    catalogue: test(...(options.labs?.split(',') ?? listCommonLabs(trees))),
    single: test('fnat-keepalived'),
    ospf: test('fnat-ospf'),
    imported: async (report, tree) => {
      const lab = mkdtempSync(join(folder, 'imported-'));
      await run(
        tree,
        process.execPath,
        'bin/lab',
        'import',
        ...writeKeepalivedPair(folder),
        '--dir',
        join(lab, 'pair'),
      );
      return test(join(lab, 'pair'))(report, tree);
    },
    services: test(writeServicesLab(folder)),
    images: async () => {
      await removeImages();
      return ['images', 'build'];
    },
  };
}

async function compare(folder) {
  const trees = [join(folder, 'baseline'), root];
  await run(root, 'git', 'clone', '--quiet', root, trees[0]);
  await run(trees[0], 'git', 'checkout', '--quiet', (await run(root, 'git', 'rev-parse', commit)).stdout.trim());
  await run(trees[0], 'npm', 'ci', '--ignore-scripts');
  for (const tree of trees) await run(tree, 'npm', 'run', 'build');
  const workloads = defineWorkloads(trees, folder);
  for (const name of options.only.split(',')) {
    if (!workloads[name]) throw new Error(`--only: expected ${Object.keys(workloads).join(', ')}, not "${name}"`);
    // Images and kernel probes must not count as part of a test.
    for (const tree of name === 'images' ? [] : trees)
      await run(tree, process.execPath, 'bin/lab', 'test', name === 'catalogue' ? 'nat-mysql' : 'dr-one-arm');
    const results = trees.map(() => []);
    for (let round = 0; round < Number(options.rounds); round++)
      for (const [i, tree] of trees.entries()) results[i].push(await measure(tree, workloads[name]));
    printComparison(name, results);
  }
}

if (!commit) throw new Error('usage: node bench/regression.mjs COMMIT [--rounds N] [--only NAME,...] [--labs LAB,...]');
const folder = mkdtempSync(join(tmpdir(), 'lvslab-regression-'));
await compare(folder).finally(() => rmSync(folder, { recursive: true, force: true }));
