import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';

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
    const isConnected = await realClock.pollUntil(
      () => (hasExited || existsSync(this.socket) ? !hasExited : undefined),
      {
        timeoutMs: CONNECT_TIMEOUT_MS,
        intervalMs: 20,
      },
    );
    if (isConnected) {
      child.unref();
      (child.stdin as unknown as { unref(): void }).unref();
      (child.stderr as unknown as { unref(): void }).unref();
      return;
    }
    child.kill();
    throw new Failure('no-ssh', { address: href, output: stderr.trim().split('\n').at(-1) || 'ssh failed to connect' });
  }

  close(): void {
    this.#child?.kill();
    process.off('exit', this.#remove);
    this.#remove();
  }
}
