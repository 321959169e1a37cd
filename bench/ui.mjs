// Benchmarks `lab ui` in Debian's Chromium: page load time, latency from a lab event to the page, and CPU usage.
//
// Usage: node bench/ui.mjs [ROUNDS [EXTRA_LABS]]
//
// EXTRA_LABS starts that many small labs for a second measurement. Set ENGINE_PID if the engine's PID is not in
// /var/run/docker.pid.
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import Docker from 'dockerode';
import { chromium } from 'playwright-core';

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'));
const ROUNDS = Number(process.argv[2] ?? 10);
const MORE = Number(process.argv[3] ?? 0);
const LAB = 'bench-ui';
const AT_ONCE = 2;
/** Duration of a CPU measurement. */
const IDLE_MS = 20_000;
/** Delay before a CPU measurement, so that compilation, garbage collection and initial rendering can finish. */
const LOADED_MS = 10_000;
const say = (line) => process.stdout.write(`${line}\n`);
const docker = new Docker();
const ENGINE = Number(process.env.ENGINE_PID ?? readFileSync('/var/run/docker.pid', 'utf8'));

/** Runs `lab` and rejects if it fails. */
const lab = (...args) => promisify(execFile)(process.execPath, ['bin/lab', ...args]);

function write(folder, name, text) {
  const path = join(folder, name, 'lab.yaml');
  mkdirSync(dirname(path));
  writeFileSync(path, `lab: ${name}\n${text}\nscenario: []\n`);
  return path;
}

/** One client is killed per round. The main lab is otherwise `fnat-keepalived` with fast health checks. */
const CLIENTS = Array.from({ length: ROUNDS + 1 }, (_, i) => `  c${i}: { kind: client, lan: 10.9.0.${100 + i} }\n`);
const WHOLE = `segments: { lan: 10.9.0.0/24 }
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
const SMALL = `segments: { lan: 10.9.0.0/24 }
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
const shown = (page, text, ever = false) =>
  page.evaluate(
    ([wanted, any]) =>
      new Promise((found) => {
        const count = () =>
          [...document.querySelectorAll('.log li')].filter((li) => li.textContent.includes(wanted)).length;
        const before = any ? 0 : count();
        const look = () => {
          if (count() <= before) return;
          observer.disconnect();
          found(performance.timeOrigin + performance.now());
        };
        const observer = new MutationObserver(look);
        observer.observe(document.body, { childList: true, subtree: true, characterData: true });
        look();
      }),
    [text, ever],
  );

/** proc(5) reports CPU time in ticks of 10 ms. */
function cpuOf(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

/** Includes the engine's containerd child process. */
function engineTime() {
  const children = readFileSync(`/proc/${ENGINE}/task/${ENGINE}/children`, 'utf8').trim();
  return [ENGINE, ...children.split(' ').filter((pid) => pid !== '')].reduce((sum, pid) => sum + cpuOf(pid), 0);
}

/** Sums the CPU time of the lab's containers. */
async function nodesTime() {
  const all = await docker.listContainers({ filters: { label: [`lvslab.lab=${LAB}`] } });
  const stats = await Promise.all(all.map((c) => docker.getContainer(c.Id).stats({ stream: false, 'one-shot': true })));
  return stats.reduce((sum, s) => sum + s.cpu_stats.cpu_usage.total_usage / 1e6, 0);
}

/** Waits for a director to log `text` after `sinceMs` and returns the line's time in epoch milliseconds. */
async function wroteAt(director, text, since) {
  const container = docker.getContainer(`lvslab.${LAB}.${director}`);
  const options = { stdout: true, stderr: true, timestamps: true, follow: true, since: Math.floor(since / 1000) };
  const log = await container.logs(options);
  for await (const chunk of log)
    for (const line of String(chunk).split('\n')) {
      const at = Date.parse(/\d{4}-\S+/.exec(line)?.[0] ?? '');
      if (at < since || !line.includes(text)) continue;
      log.destroy();
      return at;
    }
  throw new Error(`${director} exited`);
}

/** Waits for the timeline to show a connection lost in the last second and returns the time in epoch milliseconds. */
const lostShown = async (page) => {
  const look = () => {
    const strokes = document.querySelector('.probe path.lost').getAttribute('d') ?? '';
    const newest = Number(strokes.slice(strokes.lastIndexOf('M') + 1).split(' ')[0]);
    return newest > 1000 && performance.timeOrigin + performance.now(); // x = 1024 is the present
  };
  return (await page.waitForFunction(look, undefined, { timeout: 30_000 })).jsonValue();
};

/** Returns the displayed timestamp of the latest event containing `text`. */
const toldAt = async (page, text) => {
  const time = page.locator('.log li').filter({ hasText: text }).first().locator('time');
  return Date.parse(await time.getAttribute('datetime'));
};

const table = (what, values, unit, asked) => {
  const sorted = [...values].sort((a, b) => a - b);
  const [median, max] = [sorted[Math.floor(sorted.length / 2)], sorted.at(-1)];
  say(
    `| ${what} | ${median.toFixed(unit === '%' ? 1 : 0)} ${unit} | ${max.toFixed(unit === '%' ? 1 : 0)} ${unit} | ${asked} |`,
  );
};

const folder = mkdtempSync(join(tmpdir(), 'lvslab-bench-'));
const small = Array.from({ length: MORE }, (_, i) => `${LAB}-${i + 1}`);
let ui;
let browser;
try {
  await lab('up', write(folder, LAB, WHOLE));
  ui = spawn(process.execPath, ['bin/lab', 'ui', '--no-open'], { stdio: ['ignore', 'pipe', 'inherit'] });
  const address = String(await new Promise((told) => ui.stdout.once('data', told))).trim();
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox', '--disable-gpu'] });

  const session = await browser.newBrowserCDPSession();
  const browserTime = async () =>
    (await session.send('SystemInfo.getProcessInfo')).processInfo.reduce((sum, p) => sum + p.cpuTime * 1000, 0);
  const times = async () => [cpuOf(ui.pid), engineTime(), await nodesTime(), await browserTime()];
  /** Returns the idle CPU usage of the server, engine, nodes and browser, in percent of one core. */
  const idle = async () => {
    await new Promise((over) => setTimeout(over, LOADED_MS));
    const before = await times();
    await new Promise((over) => setTimeout(over, IDLE_MS));
    return (await times()).map((time, i) => (time - before[i]) / (IDLE_MS / 100));
  };
  /** Opens the lab in a new page and returns the milliseconds to first paint and to the rendered topology. */
  const opened = async () => {
    const context = await browser.newContext();
    const fresh = await context.newPage();
    await fresh.goto(`${address}/${LAB}`);
    const drawing = await fresh.waitForFunction(() => document.querySelector('.topology') && performance.now());
    const drawn = await drawing.jsonValue();
    const paint = await fresh.evaluate(() => performance.getEntriesByName('first-contentful-paint')[0].startTime);
    await context.close();
    return [paint, drawn];
  };
  /** Changes a real server's weight and returns the milliseconds until the page shows it. */
  const weighed = async (page, weight) => {
    const seen = shown(page, `lb1 gives rs1 in web weight ${weight}, before`);
    const change = ['sh', '-c', `ipvsadm -e -t 10.9.0.10:80 -r 10.9.0.3:80 -m -w ${weight} && date +%s%3N`];
    const at = Number(await run('lb1', change));
    return (await seen) - at;
  };

  const page = await browser.newPage();
  const none = await idle();
  await page.goto(address);
  await page.getByRole('heading', { name: 'Labs' }).waitFor();
  const list = await idle();
  await page.goto(`${address}/${LAB}`);
  await shown(page, 'the lab runs', true);
  const open = await idle();

  const opens = [];
  for (let round = 0; round < ROUNDS; round++) opens.push(await opened());

  const [weights, ends, faults, losses] = [[], [], [], []];
  for (let round = 0; round < ROUNDS; round++) {
    weights.push(await weighed(page, 10 + round));

    // The page only detects injected faults through the journal.
    const fault = `cut:c${round + 1}`;
    const injected = shown(page, `${fault} is active`);
    const journal = (what) => `/usr/local/lib/lab/journal.sh ${what} '{"fault":"${fault}"}'`;
    const noted = await run('fabric', ['sh', '-c', `date +%s%3N; ${journal('add')}`]);
    faults.push((await injected) - Number.parseInt(noted, 10));
    await run('fabric', ['sh', '-c', journal('remove')]);

    const ended = shown(page, `c${round + 1} is ended`);
    const container = docker.getContainer(`lvslab.${LAB}.c${round + 1}`);
    await container.kill();
    const { State } = await container.inspect();
    ends.push((await ended) - Date.parse(State.FinishedAt));

    await page.getByText('c0 asks once a second').waitFor();
    const lost = lostShown(page);
    const told = shown(page, 'c0 gets no answer');
    await run('c0', ['ip', 'route', 'add', 'unreachable', '10.9.0.10']);
    await told;
    losses.push((await lost) - (await toldAt(page, 'c0 gets no answer')));
    const again = shown(page, 'c0 is answered again');
    await run('c0', ['ip', 'route', 'del', 'unreachable', '10.9.0.10']);
    await again;
  }

  const checks = [];
  for (let round = 0; round < ROUNDS; round++) {
    const seen = shown(page, 'lb1 gives rs1 in web weight 0');
    const since = Date.now();
    await run('rs1', ['svc', 'stop', 'nginx']);
    checks.push((await seen) - (await wroteAt('lb1', 'Disabling service [10.9.0.3]', since)));
    const back = shown(page, 'lb1 gives rs1 in web weight 1, before 0');
    await run('rs1', ['svc', 'start', 'nginx']);
    await back;
  }

  const masters = [];
  for (let round = 0; round < ROUNDS; round++)
    for (const [command, master] of [
      ['stop', 'lb2'],
      ['start', 'lb1'],
    ]) {
      // Let the lab settle. An immediate restart would briefly produce two masters.
      await page.getByText('c0 asks once a second').waitFor();
      // Also matches a dual-master event, in case the adverts of the old and new masters overlap.
      const seen = shown(page, 'of VI_1');
      const since = Date.now();
      await run('lb1', ['svc', command, 'keepalived']);
      masters.push((await seen) - (await wroteAt(master, 'Entering MASTER STATE', since)));
    }

  say(`load average: ${loadavg()[0].toFixed(1)}\n`);
  const head = () => say('| metric | median | max | target |\n| --- | --- | --- | --- |');
  const firsts = (all) => {
    const [paints, drawn] = [0, 1].map((which) => all.map((times) => times[which]));
    table('first paint', paints, 'ms', '1000 ms');
    table('the lab is drawn', drawn, 'ms', '');
  };
  const costs = (rows) => {
    say('\n| CPU usage | server | engine | nodes | browser | total |\n| --- | --- | --- | --- | --- | --- |');
    for (const [what, shares] of rows) {
      const all = [...shares, shares.reduce((sum, share) => sum + share, 0)];
      say(`| ${what} | ${all.map((share) => `${share.toFixed(1)} %`).join(' | ')} |`);
    }
  };
  const over = (shares, base) => shares.map((share, i) => share - base[i]);
  head();
  firsts(opens);
  table('a weight changes in a director', weights, 'ms', '250 ms');
  table('a health check takes a real server out', checks, 'ms', '250 ms');
  table('a director becomes master', masters, 'ms', '250 ms');
  table('a fault is injected', faults, 'ms', '250 ms');
  table('a connection is lost', losses, 'ms', '250 ms');
  table('a node exits', ends, 'ms', '250 ms');
  costs([
    ['baseline (no page open)', none],
    ['lab list, above baseline', over(list, none)],
    ['lab view, above baseline', over(open, none)],
  ]);

  if (MORE > 0) {
    await page.close();
    const file = write(folder, `${LAB}-small`, SMALL);
    for (let i = 0; i < MORE; i += AT_ONCE)
      await Promise.all(small.slice(i, i + AT_ONCE).map((name) => lab('up', file, '--name', name)));
    const before = await idle();
    const other = await browser.newPage();
    await other.goto(`${address}/${LAB}`);
    await other.getByRole('link', { name: small.at(-1) }).waitFor();
    const beside = await idle();
    const [again, changes] = [[], []];
    for (let round = 0; round < ROUNDS; round++) {
      again.push(await opened());
      changes.push(await weighed(other, 100 + round));
    }
    say(`\nwith ${MORE} other labs running; load average: ${loadavg()[0].toFixed(1)}\n`);
    head();
    firsts(again);
    table('a weight changes in a director', changes, 'ms', '250 ms');
    costs([['lab view, above baseline', over(beside, before)]]);
  }
} finally {
  await browser?.close();
  ui?.kill('SIGINT');
  const all = await docker.listContainers({ all: true, filters: { label: ['lvslab.lab'] } });
  const names = new Set(all.map((c) => c.Labels['lvslab.lab']));
  await lab('down', ...[LAB, ...small].filter((name) => names.has(name)));
  rmSync(folder, { recursive: true });
}
