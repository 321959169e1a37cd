import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import { startAuthzPlugin } from './authz.mjs';

const ENGINE_SCRIPT = join(dirname(fileURLToPath(import.meta.url)), 'engine-sandbox.sh');
/** Allows time for Podman to create its database on first start. */
const START_TIMEOUT_MS = 60_000;

/**
 * Runs a program and appends its output to a file.
 * @throws Error with the last output line if the program fails.
 */
async function runLogged(file, program, args) {
  const { ok } = await $`${program} ${args} </dev/null >>${file} 2>&1`.nothrow();
  if (!ok) throw new Error(`${program} ${args[0]}: ${readLastLine(file)}`);
}

const readLastLine = (file) => readFileSync(file, 'utf8').trim().split('\n').at(-1);

/** Returns whether an engine responds on a socket. */
function pingEngine(socketPath) {
  return new Promise((done) => {
    const ping = request({ socketPath, path: '/_ping', timeout: 2000 }, (response) => {
      response.resume();
      done(response.statusCode === 200);
    });
    ping.on('timeout', () => ping.destroy());
    ping.on('error', () => done(false));
    ping.end();
  });
}

/**
 * Starts an engine (such as `podman-rootless`) from a Debian release (such as `trixie`), unpacking the release if
 * needed. Returns its socket and a `stop` function. With an authorisation plugin, `forbid` makes it read-only.
 */
export async function startTestEngine(kind, suite, folder) {
  const root = join(folder, suite);
  mkdirSync(folder, { recursive: true });
  const log = join(folder, `${suite}-${kind}.log`);
  if (!existsSync(join(root, 'home/lab')))
    await runLogged(join(folder, `${suite}.log`), 'sh', [ENGINE_SCRIPT, 'unpack', suite, root]);
  const plugin = kind === 'docker-authz' ? await startAuthzPlugin(root) : undefined;
  writeFileSync(log, '');
  // With exec, the child is the script itself and not a shell around it.
  const server = $({ nothrow: true })`exec sh ${ENGINE_SCRIPT} serve ${root} ${kind} </dev/null >>${log} 2>&1`;
  const stop = async () => {
    server.child.kill('SIGKILL');
    await server;
    plugin?.close();
    await runLogged(log, 'sh', [ENGINE_SCRIPT, 'cleanup']);
  };
  const socket = join(root, 'run/engine/docker.sock');
  const deadlineMs = Date.now() + START_TIMEOUT_MS;
  while (!(await pingEngine(socket))) {
    if (Date.now() > deadlineMs || server.child.exitCode !== null) {
      await stop();
      throw new Error(`the engine failed to start: ${readLastLine(log)}`);
    }
    await delay(200);
  }
  return { socket, pid: server.pid, root, stop, forbid: plugin?.forbid };
}

/**
 * Returns the environment variables for reaching an engine over SSH. sshd runs as a ProxyCommand, so no port is opened.
 * Keys and settings are stored in `folder`.
 */
export async function exposeOverSsh({ pid, root }, folder) {
  const key = join(folder, 'key');
  await runLogged(join(folder, 'log'), 'ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
  const sshDir = join(root, 'root/.ssh');
  mkdirSync(sshDir, { recursive: true, mode: 0o700 });
  writeFileSync(join(sshDir, 'authorized_keys'), readFileSync(`${key}.pub`), { mode: 0o600 });
  const initPid = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
  const sshd = `nsenter --target ${initPid} --all sh -c "mkdir -p /run/sshd && exec /usr/sbin/sshd -i"`;
  const settings = [
    'Host sandbox',
    `ProxyCommand ${sshd}`,
    `IdentityFile ${key}`,
    `UserKnownHostsFile ${folder}/known`,
  ];
  writeFileSync(
    join(folder, 'config'),
    `${[...settings, 'StrictHostKeyChecking accept-new', 'User root'].join('\n  ')}\n`,
  );
  writeFileSync(join(folder, 'ssh'), `#!/bin/sh\nexec /usr/bin/ssh -F ${folder}/config "$@"\n`);
  chmodSync(join(folder, 'ssh'), 0o755);
  return { DOCKER_HOST: 'ssh://sandbox/run/engine/docker.sock', PATH: `${folder}:${process.env.PATH}` };
}
