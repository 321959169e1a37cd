import { type ChildProcess, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { constants, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { environmentError, type Failure } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';
import { attempt, statPath } from '../../core/util/safe-read.ts';

/** The address of an engine and, for TLS, the folder with ca.pem, cert.pem and key.pem. */
export interface EngineEndpoint {
  /** Such as unix:///var/run/docker.sock, tcp://HOST:PORT or ssh://USER@HOST; undefined: the default socket. */
  readonly address: string | undefined;
  /** Not set for DOCKER_HOST, where DOCKER_CERT_PATH applies instead. */
  readonly tlsFolder?: string;
}

/** The fields used from a context's meta.json (docker context export). */
interface ContextMetadata {
  readonly Endpoints?: { readonly docker?: { readonly Host?: string } };
}

/** The fields used from the `docker` CLI's config.json. */
interface DockerConfig {
  readonly currentContext?: string;
  readonly auths?: Readonly<Record<string, { readonly auth?: string }>>;
}

/**
 * Locates the engine in the same order as the `docker` CLI: DOCKER_HOST, DOCKER_CONTEXT, then the context selected with
 * `docker context use`.
 */
export function resolveEngineEndpoint(env: NodeJS.ProcessEnv): EngineEndpoint {
  if (env['DOCKER_HOST']) return { address: env['DOCKER_HOST'] };
  const folder = env['DOCKER_CONFIG'] || join(homedir(), '.docker');
  const envContext = env['DOCKER_CONTEXT'];
  const name = envContext || tryReadJson<DockerConfig>(join(folder, 'config.json'))?.currentContext;
  if (!name || name === 'default') return { address: undefined };
  const id = createHash('sha256').update(name).digest('hex');
  const address = tryReadJson<ContextMetadata>(join(folder, 'contexts', 'meta', id, 'meta.json'))?.Endpoints?.docker
    ?.Host;
  if (!address)
    throw environmentError(
      'no-context',
      `no endpoint found for Docker context "${name}" (set in ${envContext ? 'DOCKER_CONTEXT' : join(folder, 'config.json')})`,
      '`docker context ls` lists contexts; DOCKER_HOST takes precedence over them',
    );
  const tlsFolder = join(folder, 'contexts', 'tls', id, 'docker');
  return { address, ...(existsSync(tlsFolder) ? { tlsFolder } : {}) };
}

/**
 * Returns the credentials that `docker login` saved for an image's registry in config.json ($DOCKER_CONFIG or
 * ~/.docker), if any, as options for dockerode. Credential helpers are not supported.
 */
export function getRegistryCredentials(reference: string) {
  const registry = reference.split('/')[0] ?? '';
  const file = join(process.env['DOCKER_CONFIG'] ?? join(homedir(), '.docker'), 'config.json');
  const auth = tryReadJson<DockerConfig>(file)?.auths?.[registry]?.auth ?? '';
  const [, username, password = ''] = /^([^:]+):(.*)$/s.exec(Buffer.from(auth, 'base64').toString()) ?? [];
  return username === undefined ? {} : { authconfig: { username, password, serveraddress: registry } };
}

/** Returns undefined if the file is missing or malformed. */
function tryReadJson<T>(file: string): T | undefined {
  return attempt(() => JSON.parse(readFileSync(file, 'utf8')) as T);
}

/** Creates the error for an engine that cannot be reached. `code` is that of the system error, such as `ENOENT`. */
export function createConnectionFailure(address: string, code: string): Failure {
  const message = `cannot connect to the container engine at ${address} (${code})`;
  return environmentError('no-engine', message, getConnectionHint(code, findSocketGroup(address)));
}

function getConnectionHint(code: string, socketGroup: string | undefined): string {
  if (code === 'ENOENT')
    return 'start Docker or Podman, or set DOCKER_HOST to its socket; to install one, see https://docs.docker.com/engine/install/';
  if (code !== 'EACCES') return 'start the engine, or point DOCKER_HOST at another one';
  return socketGroup === undefined
    ? 'you may not use this socket; run as its owner, or point DOCKER_HOST at a rootless engine'
    : `the socket belongs to the group ${socketGroup}; join it with \`sudo usermod -aG ${socketGroup} $USER\` and log in again`;
}

/** Returns the name of the group whose members may use an engine's Unix socket. Undefined if that is none or root's. */
function findSocketGroup(address: string): string | undefined {
  const socket = attempt(() => statPath(address.replace(/^unix:\/\//, '')));
  if (!socket || socket.gid === 0 || (socket.mode & constants.S_IWGRP) === 0) return undefined;
  const groups = attempt(() => readFileSync('/etc/group', 'utf8')) ?? '';
  return new RegExp(`^([^:\\n]+):[^:\\n]*:${socket.gid}:`, 'm').exec(groups)?.[1];
}

/** Long enough for the user to type a password. */
const CONNECT_TIMEOUT_MS = 60_000;
const DEFAULT_REMOTE_SOCKET = '/var/run/docker.sock';

/**
 * Forwards a remote engine's socket with the system `ssh`, so the user's keys, known hosts and configuration apply. All
 * requests share one SSH connection, because servers reject bursts of new connections.
 */
export class SshTunnel {
  readonly #address: URL;
  readonly #folder = mkdtempSync(join(tmpdir(), 'lvslab-ssh-'));
  readonly #remove = () => rmSync(this.#folder, { recursive: true, force: true });
  #child: ChildProcess | undefined;
  #opened: Promise<void> | undefined;
  /** The local socket path. It exists once `open` has resolved. */
  readonly socket = join(this.#folder, 'docker.sock');

  /** `address`: ssh://[USER@]HOST[:PORT][/PATH/OF/ITS/SOCKET]. */
  constructor(address: string) {
    this.#address = new URL(address);
    process.once('exit', this.#remove);
  }

  /**
   * Connects if not already connected.
   * @throws Failure with the `ssh` error message.
   */
  open(): Promise<void> {
    this.#opened ??= this.#connect();
    return this.#opened;
  }

  async #connect(): Promise<void> {
    const { username, hostname, port, pathname, href } = this.#address;
    const socket = pathname.length > 1 ? decodeURIComponent(pathname) : DEFAULT_REMOTE_SOCKET;
    const options = ['-T', '-o', 'ExitOnForwardFailure=yes', '-L', `${this.socket}:${socket}`];
    if (username !== '') options.push('-l', decodeURIComponent(username));
    if (port !== '') options.push('-p', port);
    // `cat` exits when stdin closes, so the connection closes even if this process is killed.
    const child = spawn('ssh', [...options, '--', hostname, 'cat'], { stdio: ['pipe', 'ignore', 'pipe'] });
    this.#child = child;
    let stderr = '';
    let hasExited = false;
    child.stderr.on('data', (chunk: Buffer) => {
      stderr = `${stderr}${chunk}`.slice(-1000);
    });
    child.once('error', (error) => {
      stderr = error.message;
      hasExited = true;
    });
    child.once('close', () => {
      hasExited = true;
      this.#opened = undefined;
      rmSync(this.socket, { force: true });
    });
    child.stdin.on('error', () => undefined); // handled by the `close` listener
    const getOutcome = () => (hasExited || existsSync(this.socket) ? !hasExited : undefined);
    if (await realClock.pollUntil(getOutcome, { timeoutMs: CONNECT_TIMEOUT_MS, intervalMs: 20 })) {
      for (const handle of [child, child.stdin as Socket, child.stderr as Socket]) handle.unref();
      return;
    }
    child.kill();
    throw environmentError(
      'no-ssh',
      `cannot reach the engine at ${href} over SSH: ${stderr.trim().split('\n').at(-1) || 'ssh failed to connect'}`,
      'check that `ssh` can connect and that the server allows socket forwarding (AllowStreamLocalForwarding)',
    );
  }

  close(): void {
    this.#child?.kill();
    process.off('exit', this.#remove);
    this.#remove();
  }
}
