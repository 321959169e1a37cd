// Uses the running container engine, or installs and starts Debian's docker.io.
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { $ } from 'zx';

const CONFIG = '/etc/docker/daemon.json';
const START_DEADLINE_MS = 30_000;
/** Seconds to wait for another apt-get or dpkg. */
const LOCK_DEADLINE_S = 300;

/** Returns the active Docker context, or undefined for the default one. */
export function contextOf(env) {
  if (env.DOCKER_HOST) return undefined;
  let name = env.DOCKER_CONTEXT;
  try {
    name ||= JSON.parse(
      readFileSync(join(env.DOCKER_CONFIG || join(homedir(), '.docker'), 'config.json'), 'utf8'),
    ).currentContext;
  } catch {
    // No readable Docker configuration.
  }
  return name === 'default' ? undefined : name || undefined;
}

/** Returns whether an engine responds at DOCKER_HOST or the default socket. */
function answers() {
  const host = process.env.DOCKER_HOST || 'unix:///var/run/docker.sock';
  if (host.startsWith('ssh://') || process.env.DOCKER_TLS_VERIFY || contextOf(process.env))
    return Promise.resolve(true); // `lab` checks it
  const url = host.startsWith('unix://') ? undefined : new URL(host);
  const target = url ? { host: url.hostname, port: url.port || 2375 } : { socketPath: host.slice('unix://'.length) };
  return new Promise((resolve) => {
    const req = request({ ...target, path: '/_ping', timeout: 5000 }, (res) => {
      res.resume();
      resolve(res.statusCode === 200);
    });
    req.once('error', () => resolve(false));
    req.once('timeout', () => req.destroy());
    req.end();
  });
}

function isDebian() {
  return (
    existsSync('/etc/os-release') && /^ID(_LIKE)?=.*\b(debian|ubuntu)\b/m.test(readFileSync('/etc/os-release', 'utf8'))
  );
}

function stop(say, text) {
  say(text);
  process.exit(3);
}

async function has(command) {
  return (await $({ nothrow: true, quiet: true })`command -v ${command}`).exitCode === 0;
}

/** Installs required and optional packages. Waits for the apt lock, since new machines often run automatic updates. */
async function install(say, packages, more = []) {
  const all = [...packages, ...more];
  if (all.length === 0) return;
  say(`installing ${all.join(' ')} from the Debian or Ubuntu archive (apt-get)`);
  const apt = $({ quiet: true, nothrow: true, env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' } });
  const wait = ['-o', `DPkg::Lock::Timeout=${LOCK_DEADLINE_S}`];
  const get = (names) => apt`apt-get ${wait} ${['install', '-yq', '--no-install-recommends', ...names]}`;
  let { exitCode, stderr } = await apt`apt-get ${wait} ${['-o', 'Acquire::Check-Valid-Until=false', 'update', '-q']}`;
  if (exitCode === 0) ({ exitCode, stderr } = await get(all));
  if (exitCode !== 0 && more.length > 0) {
    say(`skipping ${more.join(' ')}: ${stderr.trim()}`);
    exitCode = 0;
    if (packages.length > 0) ({ exitCode, stderr } = await get(packages));
  }
  if (exitCode !== 0) stop(say, `apt-get cannot install ${packages.join(' ')}:\n${stderr.trim()}`);
}

/**
 * Adds crun as an extra runtime if the engine has no configuration yet, because it starts containers with less overhead
 * (docs/decisions.md).
 */
async function offerCrun() {
  if (existsSync(CONFIG) || !(await has('crun'))) return;
  mkdirSync(dirname(CONFIG), { recursive: true });
  writeFileSync(CONFIG, `${JSON.stringify({ runtimes: { crun: { path: '/usr/bin/crun' } } }, null, 2)}\n`);
}

async function start(say) {
  if (existsSync('/run/systemd/system')) {
    say('starting the engine with systemctl');
    // The package may have started the engine before the configuration was written.
    await $({ quiet: true })`systemctl restart docker`;
  } else {
    say('starting dockerd (log: /var/log/dockerd.log)');
    const { spawn } = await import('node:child_process');
    const log = openSync('/var/log/dockerd.log', 'a');
    spawn('dockerd', [], { detached: true, stdio: ['ignore', log, log] }).unref();
  }
  for (const deadline = Date.now() + START_DEADLINE_MS; Date.now() < deadline; await delay(100))
    if (await answers()) return;
  stop(say, 'the engine started but is not responding; see /var/log/dockerd.log');
}

/** Waits until an engine responds, installing and starting one if needed. Exits the process on failure. */
export async function ensureEngine(say) {
  const root = process.getuid?.() === 0;
  const canInstall = root && isDebian();
  if (!(await answers())) {
    if (process.env.DOCKER_HOST) stop(say, `cannot connect to the engine at ${process.env.DOCKER_HOST} (DOCKER_HOST)`);
    if (!canInstall)
      stop(
        say,
        'cannot connect to a container engine. Install Docker (on Debian or Ubuntu: apt-get install docker.io), start it, and make sure you can access its socket',
      );
    const lacks = existsSync(CONFIG) || (await has('crun')) ? [] : ['crun'];
    await install(say, (await has('dockerd')) ? [] : ['docker.io', 'iptables'], lacks);
    await offerCrun();
    await start(say);
  }
  // Only needed if no registry has the base image; the installation takes a second.
  if (canInstall && !process.env.DOCKER_HOST && !(await has('mmdebstrap')))
    await install(say, ['mmdebstrap', 'debian-archive-keyring']);
}
