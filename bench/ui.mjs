// Benchmarks `lab ui` in Debian's Chromium: page load time, latency from a lab event to the page, and CPU usage.
//
// Usage: node bench/ui.mjs [ROUNDS [EXTRA_LABS]]
//
// EXTRA_LABS starts that many small labs for a second measurement. Set ENGINE_PID if the engine's PID is not in
// /var/run/docker.pid.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import Docker from 'dockerode';
import { chromium } from 'playwright-core';
import { $ } from 'zx';

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'));
const ROUNDS = Number(process.argv[2] ?? 10);
const EXTRA_LABS = Number(process.argv[3] ?? 0);
const LAB = 'bench-ui';
const START_CONCURRENCY = 2;
/** Duration of a CPU measurement. */
const IDLE_MS = 20_000;
/** Delay before a CPU measurement, so that compilation, garbage collection and initial rendering can finish. */
const SETTLE_MS = 10_000;
const print = (line) => process.stdout.write(`${line}\n`);
const docker = new Docker();
const ENGINE_PID = Number(process.env.ENGINE_PID ?? readFileSync('/var/run/docker.pid', 'utf8'));

/** Runs `lab` and rejects if it fails. */
const runLab = (...args) => $({ quiet: true })`${process.execPath} bin/lab ${args}`;

function writeLabFile(folder, name, text) {
  const path = join(folder, name, 'lab.yaml');
  mkdirSync(dirname(path));
  writeFileSync(path, `lab: ${name}\n${text}\nscenario: []\n`);
  return path;
}

/** One client is killed per round. The main lab is otherwise `fnat-keepalived` with fast health checks. */
const CLIENTS = Array.from({ length: ROUNDS + 1 }, (_, i) => `  c${i}: { kind: client, lan: 10.9.0.${100 + i} }\n`);
const MAIN_LAB = `segments: { lan: 10.9.0.0/24 }
nodes:
  lb1: { kind: director, lan: 10.9.0.2, lips: [10.9.0.20] }
  lb2: { kind: director, lan: 10.9.0.5, lips: [10.9.0.21] }
  rs1: { kind: realserver, lan: 10.9.0.3 }
  rs2: { kind: realserver, lan: 10.9.0.4 }
${CLIENTS.join('')}services:
  web:
    { vip: 10.9.0.10, port: 80, mode: fnat, scheduler: rr, reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 1s, inhibit: true } }
vrrp:
  VI_1: { on: lan, id: 1, advert: 1s, priorities: { lb1: 100, lb2: 80 }, addresses: [web] }`;
const SMALL_LAB = `segments: { lan: 10.9.0.0/24 }
nodes:
  c0: { kind: client, lan: 10.9.0.2 }
  rs1: { kind: realserver, lan: 10.9.0.3 }`;

/** Runs a command in a node, and returns what it prints. */
async function run(node, command) {
  const exec = await docker
    .getContainer(node === 'fabric' ? `lvslab.${LAB}` : `lvslab.${LAB}.${node}`)
    .exec({ Cmd: ['nodectl', 'exec', '--', ...command], AttachStdout: true, Tty: true });
  let out = '';
  for await (const chunk of await exec.start({ Tty: true })) out += chunk;
  return out;
}

/**
 * Waits for the page to show a new event containing `text` and returns the time in epoch milliseconds. With
 * `includeExisting`, an event that is already shown also counts.
 */
const waitForEvent = (page, text, includeExisting = false) =>
  page.evaluate(
    ([wanted, any]) =>
      new Promise((resolve) => {
        const count = () =>
          [...document.querySelectorAll('.log li')].filter((li) => li.textContent.includes(wanted)).length;
        const before = any ? 0 : count();
        const poll = () => {
          if (count() <= before) return;
          observer.disconnect();
          resolve(performance.timeOrigin + performance.now());
        };
        const observer = new MutationObserver(poll);
        observer.observe(document.body, { childList: true, subtree: true, characterData: true });
        poll();
      }),
    [text, includeExisting],
  );

/** proc(5) reports CPU time in ticks of 10 ms. */
function getProcessCpuMs(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

/** Includes the engine's containerd child process. */
function getEngineCpuMs() {
  const children = readFileSync(`/proc/${ENGINE_PID}/task/${ENGINE_PID}/children`, 'utf8').trim();
  return [ENGINE_PID, ...children.split(' ').filter((pid) => pid !== '')].reduce(
    (sum, pid) => sum + getProcessCpuMs(pid),
    0,
  );
}

/** Sums the CPU time of the lab's containers. */
async function getNodesCpuMs() {
  const all = await docker.listContainers({ filters: { label: [`lvslab.lab=${LAB}`] } });
  const stats = await Promise.all(all.map((c) => docker.getContainer(c.Id).stats({ stream: false, 'one-shot': true })));
  return stats.reduce((sum, s) => sum + s.cpu_stats.cpu_usage.total_usage / 1e6, 0);
}

/** Waits for a director to log `text` after `sinceMs` and returns the line's time in epoch milliseconds. */
async function waitForLogLine(director, text, sinceMs) {
  const container = docker.getContainer(`lvslab.${LAB}.${director}`);
  const options = { stdout: true, stderr: true, timestamps: true, follow: true, since: Math.floor(sinceMs / 1000) };
  const log = await container.logs(options);
  for await (const chunk of log)
    for (const line of String(chunk).split('\n')) {
      const timeMs = Date.parse(/\d{4}-\S+/.exec(line)?.[0] ?? '');
      if (timeMs < sinceMs || !line.includes(text)) continue;
      log.destroy();
      return timeMs;
    }
  throw new Error(`${director} exited`);
}

/** Waits for the timeline to show a connection lost in the last second and returns the time in epoch milliseconds. */
const waitForLossMarker = async (page) => {
  const poll = () => {
    const path = document.querySelector('.probe path.lost');
    const strokes = path.getAttribute('d') ?? '';
    const newest = Number(strokes.slice(strokes.lastIndexOf('M') + 1).split(' ')[0]);
    // The right edge is the present, and a second is about 35 pixels.
    return newest > path.ownerSVGElement.clientWidth - 50 && performance.timeOrigin + performance.now();
  };
  return (await page.waitForFunction(poll, undefined, { timeout: 30_000 })).jsonValue();
};

/** Returns the displayed timestamp of the latest event containing `text`. */
const getEventTimeMs = async (page, text) => {
  const time = page.locator('.log li').filter({ hasText: text }).first().locator('time');
  return Date.parse(await time.getAttribute('datetime'));
};

const printRow = (label, values, unit, target) => {
  const sorted = [...values].sort((a, b) => a - b);
  const median = sorted[Math.floor(sorted.length / 2)];
  const max = sorted.at(-1);
  print(
    `| ${label} | ${median.toFixed(unit === '%' ? 1 : 0)} ${unit} | ${max.toFixed(unit === '%' ? 1 : 0)} ${unit} | ${target} |`,
  );
};

const folder = mkdtempSync(join(tmpdir(), 'lvslab-bench-'));
const small = Array.from({ length: EXTRA_LABS }, (_, i) => `${LAB}-${i + 1}`);
let ui;
let browser;
try {
  await runLab('up', writeLabFile(folder, LAB, MAIN_LAB));
  ui = $({ nothrow: true })`exec ${process.execPath} bin/lab ui --no-open`;
  const address = String(await new Promise((resolve) => ui.stdout.once('data', resolve))).trim();
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox', '--disable-gpu'] });

  const session = await browser.newBrowserCDPSession();
  const getBrowserCpuMs = async () =>
    (await session.send('SystemInfo.getProcessInfo')).processInfo.reduce((sum, p) => sum + p.cpuTime * 1000, 0);
  const sampleCpuMs = async () => [
    getProcessCpuMs(ui.pid),
    getEngineCpuMs(),
    await getNodesCpuMs(),
    await getBrowserCpuMs(),
  ];
  /** Returns the idle CPU usage of the server, engine, nodes and browser, in percent of one core. */
  const measureIdleCpu = async () => {
    await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
    const before = await sampleCpuMs();
    await new Promise((resolve) => setTimeout(resolve, IDLE_MS));
    return (await sampleCpuMs()).map((time, i) => (time - before[i]) / (IDLE_MS / 100));
  };
  /** Opens the lab in a new page and returns the milliseconds to first paint and to the rendered topology. */
  const measurePageLoad = async () => {
    const context = await browser.newContext();
    const newPage = await context.newPage();
    await newPage.goto(`${address}/${LAB}`);
    const drawing = await newPage.waitForFunction(() => document.querySelector('.topology') && performance.now());
    const drawn = await drawing.jsonValue();
    const paint = await newPage.evaluate(() => performance.getEntriesByName('first-contentful-paint')[0].startTime);
    await context.close();
    return [paint, drawn];
  };
  /** Changes a real server's weight and returns the milliseconds until the page shows it. */
  const measureWeightChange = async (page, weight) => {
    const displayed = waitForEvent(page, 'lb1 changed the weight of rs1 in web');
    const change = ['sh', '-c', `ipvsadm -e -t 10.9.0.10:80 -r 10.9.0.3:80 -m -w ${weight} && date +%s%3N`];
    const timeMs = Number(await run('lb1', change));
    return (await displayed) - timeMs;
  };

  const page = await browser.newPage();
  const baselineCpu = await measureIdleCpu();
  await page.goto(address);
  await page.getByRole('heading', { name: 'Labs' }).waitFor();
  const listCpu = await measureIdleCpu();
  await page.goto(`${address}/${LAB}`);
  await waitForEvent(page, 'the lab is running', true);
  const labCpu = await measureIdleCpu();

  const pageLoads = [];
  for (let round = 0; round < ROUNDS; round++) pageLoads.push(await measurePageLoad());

  const weights = [];
  const exits = [];
  const faults = [];
  const losses = [];
  for (let round = 0; round < ROUNDS; round++) {
    weights.push(await measureWeightChange(page, 10 + round));

    // The page only detects injected faults through the journal.
    const fault = `cut:c${round + 1}`;
    const injected = waitForEvent(page, `${fault} is active`);
    const journal = (label) => `/usr/local/lib/lab/journal.sh ${label} '{"fault":"${fault}"}'`;
    const noted = await run('fabric', ['sh', '-c', `date +%s%3N; ${journal('add')}`]);
    faults.push((await injected) - Number.parseInt(noted, 10));
    await run('fabric', ['sh', '-c', journal('remove')]);

    const ended = waitForEvent(page, `c${round + 1} has exited`);
    const container = docker.getContainer(`lvslab.${LAB}.c${round + 1}`);
    await container.kill();
    const { State } = await container.inspect();
    exits.push((await ended) - Date.parse(State.FinishedAt));

    await page.getByText('c0 sends a request once a second').waitFor();
    const lost = waitForLossMarker(page);
    const logged = waitForEvent(page, 'c0 is getting no response');
    await run('c0', ['ip', 'route', 'add', 'unreachable', '10.9.0.10']);
    await logged;
    losses.push((await lost) - (await getEventTimeMs(page, 'c0 is getting no response')));
    const recovered = waitForEvent(page, 'c0 is getting responses again');
    await run('c0', ['ip', 'route', 'del', 'unreachable', '10.9.0.10']);
    await recovered;
  }

  const checks = [];
  for (let round = 0; round < ROUNDS; round++) {
    const weight = round === 0 ? 10 + ROUNDS - 1 : 1; // left by the weight measurements, then reset by keepalived
    const displayed = waitForEvent(page, `lb1 changed the weight of rs1 in web from ${weight} to 0`);
    const sinceMs = Date.now();
    await run('rs1', ['svc', 'stop', 'nginx']);
    checks.push((await displayed) - (await waitForLogLine('lb1', 'Disabling service [10.9.0.3]', sinceMs)));
    const restored = waitForEvent(page, 'lb1 changed the weight of rs1 in web from 0 to 1');
    await run('rs1', ['svc', 'start', 'nginx']);
    await restored;
  }

  const masters = [];
  for (let round = 0; round < ROUNDS; round++)
    for (const [command, master] of [
      ['stop', 'lb2'],
      ['start', 'lb1'],
    ]) {
      // Let the lab settle. An immediate restart would briefly produce two masters.
      await page.getByText('c0 sends a request once a second').waitFor();
      // Also matches a dual-master event, in case the adverts of the old and new masters overlap.
      const displayed = waitForEvent(page, 'of VI_1');
      const sinceMs = Date.now();
      await run('lb1', ['svc', command, 'keepalived']);
      masters.push((await displayed) - (await waitForLogLine(master, 'Entering MASTER STATE', sinceMs)));
    }

  print(`load average: ${loadavg()[0].toFixed(1)}\n`);
  const printHeader = () => print('| metric | median | max | target |\n| --- | --- | --- | --- |');
  const printPageLoads = (all) => {
    const [paints, drawn] = [0, 1].map((which) => all.map((times) => times[which]));
    printRow('first paint', paints, 'ms', '1000 ms');
    printRow('the lab is drawn', drawn, 'ms', '');
  };
  const printCpuTable = (rows) => {
    print('\n| CPU usage | server | engine | nodes | browser | total |\n| --- | --- | --- | --- | --- | --- |');
    for (const [label, shares] of rows) {
      const all = [...shares, shares.reduce((sum, share) => sum + share, 0)];
      print(`| ${label} | ${all.map((share) => `${share.toFixed(1)} %`).join(' | ')} |`);
    }
  };
  const subtract = (shares, base) => shares.map((share, i) => share - base[i]);
  printHeader();
  printPageLoads(pageLoads);
  printRow('a weight changes in a director', weights, 'ms', '250 ms');
  printRow('a health check takes a real server out', checks, 'ms', '250 ms');
  printRow('a director becomes master', masters, 'ms', '250 ms');
  printRow('a fault is injected', faults, 'ms', '250 ms');
  printRow('a connection is lost', losses, 'ms', '250 ms');
  printRow('a node exits', exits, 'ms', '250 ms');
  printCpuTable([
    ['baseline (no page open)', baselineCpu],
    ['lab list, above baseline', subtract(listCpu, baselineCpu)],
    ['lab view, above baseline', subtract(labCpu, baselineCpu)],
  ]);

  if (EXTRA_LABS > 0) {
    await page.close();
    const file = writeLabFile(folder, `${LAB}-small`, SMALL_LAB);
    for (let i = 0; i < EXTRA_LABS; i += START_CONCURRENCY)
      await Promise.all(small.slice(i, i + START_CONCURRENCY).map((name) => runLab('up', file, '--name', name)));
    const before = await measureIdleCpu();
    const other = await browser.newPage();
    await other.goto(`${address}/${LAB}`);
    await other.getByRole('link', { name: small.at(-1) }).waitFor();
    const busyCpu = await measureIdleCpu();
    const busyPageLoads = [];
    const changes = [];
    for (let round = 0; round < ROUNDS; round++) {
      busyPageLoads.push(await measurePageLoad());
      changes.push(await measureWeightChange(other, 100 + round));
    }
    print(`\nwith ${EXTRA_LABS} other labs running; load average: ${loadavg()[0].toFixed(1)}\n`);
    printHeader();
    printPageLoads(busyPageLoads);
    printRow('a weight changes in a director', changes, 'ms', '250 ms');
    printCpuTable([['lab view, above baseline', subtract(busyCpu, before)]]);
  }
} finally {
  await browser?.close();
  ui?.child.kill('SIGINT');
  const all = await docker.listContainers({ all: true, filters: { label: ['lvslab.lab'] } });
  const names = new Set(all.map((c) => c.Labels['lvslab.lab']));
  await runLab('down', ...[LAB, ...small].filter((name) => names.has(name)));
  rmSync(folder, { recursive: true });
}
