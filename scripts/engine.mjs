// Uses the running container engine, or installs and starts Debian's docker.io.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { $ } from 'zx';

const DAEMON_CONFIG = '/etc/docker/daemon.json';
const START_TIMEOUT_MS = 30_000;
/** Seconds to wait for another apt-get or dpkg. */
const APT_LOCK_TIMEOUT_SECONDS = 300;

/** Returns the active Docker context, or undefined for the default one. */
export function getDockerContext(env) {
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
function pingEngine() {
  const host = process.env.DOCKER_HOST || 'unix:///var/run/docker.sock';
  if (host.startsWith('ssh://') || process.env.DOCKER_TLS_VERIFY || getDockerContext(process.env))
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

function exitWithError(report, text) {
  report(text);
  process.exit(3);
}

async function hasCommand(command) {
  return (await $({ nothrow: true, quiet: true })`command -v ${command}`).exitCode === 0;
}

/** Installs required and optional packages. Waits for the apt lock, since new machines often run automatic updates. */
async function install(report, packages, optionalPackages = []) {
  const all = [...packages, ...optionalPackages];
  if (all.length === 0) return;
  report(`installing ${all.join(' ')} from the Debian or Ubuntu archive (apt-get)`);
  const apt = $({ quiet: true, nothrow: true, env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' } });
  const lockArgs = ['-o', `DPkg::Lock::Timeout=${APT_LOCK_TIMEOUT_SECONDS}`];
  const aptInstall = (names) => apt`apt-get ${lockArgs} ${['install', '-yq', '--no-install-recommends', ...names]}`;
  let { exitCode, stderr } =
    await apt`apt-get ${lockArgs} ${['-o', 'Acquire::Check-Valid-Until=false', 'update', '-q']}`;
  if (exitCode === 0) ({ exitCode, stderr } = await aptInstall(all));
  if (exitCode !== 0 && optionalPackages.length > 0) {
    report(`skipping ${optionalPackages.join(' ')}: ${stderr.trim()}`);
    exitCode = 0;
    if (packages.length > 0) ({ exitCode, stderr } = await aptInstall(packages));
  }
  if (exitCode !== 0) exitWithError(report, `apt-get cannot install ${packages.join(' ')}:\n${stderr.trim()}`);
}

/**
 * Adds crun as an extra runtime if the engine has no configuration yet, because it starts containers with less overhead
 * (docs/explanation/decisions.md).
 */
async function registerCrun() {
  if (existsSync(DAEMON_CONFIG) || !(await hasCommand('crun'))) return;
  mkdirSync(dirname(DAEMON_CONFIG), { recursive: true });
  writeFileSync(DAEMON_CONFIG, `${JSON.stringify({ runtimes: { crun: { path: '/usr/bin/crun' } } }, null, 2)}\n`);
}

/**
 * Without systemd, Docker puts all containers in one cgroup, which gets as much CPU time as a single process beside it.
 * At the root, the CPU weight of a lab under test also counts against the engine, `lab` and other work (docs/explanation/reliability.md).
 */
function getDaemonFlags() {
  // dockerd refuses an option that is also in its configuration.
  const isConfigured = existsSync(DAEMON_CONFIG) && readFileSync(DAEMON_CONFIG, 'utf8').includes('cgroup');
  return isConfigured ? [] : ['--cgroup-parent=/'];
}

async function start(report) {
  if (existsSync('/run/systemd/system')) {
    report('starting the engine with systemctl');
    // The package may have started the engine before the configuration was written.
    await $({ quiet: true })`systemctl restart docker`;
  } else {
    report('starting dockerd (log: /var/log/dockerd.log)');
    await $`setsid --fork dockerd ${getDaemonFlags()} </dev/null >>/var/log/dockerd.log 2>&1`;
  }
  for (const deadlineMs = Date.now() + START_TIMEOUT_MS; Date.now() < deadlineMs; await delay(100))
    if (await pingEngine()) return;
  exitWithError(report, 'the engine started but is not responding; see /var/log/dockerd.log');
}

/** Waits until an engine responds, installing and starting one if needed. Exits the process on failure. */
export async function ensureEngine(report) {
  const isRoot = process.getuid?.() === 0;
  const canInstall = isRoot && isDebian();
  if (!(await pingEngine())) {
    if (process.env.DOCKER_HOST)
      exitWithError(report, `cannot connect to the engine at ${process.env.DOCKER_HOST} (DOCKER_HOST)`);
    if (!canInstall)
      exitWithError(
        report,
        'cannot connect to a container engine. Install Docker (on Debian or Ubuntu: apt-get install docker.io), start it, and make sure you can access its socket',
      );
    const optionalPackages = existsSync(DAEMON_CONFIG) || (await hasCommand('crun')) ? [] : ['crun'];
    await install(report, (await hasCommand('dockerd')) ? [] : ['docker.io', 'iptables'], optionalPackages);
    await registerCrun();
    await start(report);
  }
  // Only needed if no registry has the base image; the installation takes a second.
  if (canInstall && !process.env.DOCKER_HOST && !(await hasCommand('mmdebstrap')))
    await install(report, ['mmdebstrap', 'debian-archive-keyring']);
}

/** A program of each Debian package that has none of its own name. */
const PACKAGE_PROGRAMS = { 'ansible-core': 'ansible-playbook', uidmap: 'newuidmap' };

/** Installs the Debian packages whose program is missing. Only warns if that is not possible. */
export async function installOptionalTools(logStep, packages) {
  for (const name of packages) {
    if (await hasCommand(PACKAGE_PROGRAMS[name] ?? name)) continue;
    if (process.getuid?.() === 0 && isDebian()) await install(logStep, [], [name]);
    else logStep(`${name} is not installed; tests that need it may be skipped`);
  }
}
