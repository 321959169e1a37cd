import { StringDecoder } from 'node:string_decoder';
import { realClock } from '../../core/util/clock.ts';
import { requireNodeContainer, requireRunningLab } from '../../deploy/observe.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { type SignalableExec, startSignalableExec } from '../../runtime/engine/exec-runner.ts';
import type { PageMessage, ShellRequest } from './messages.ts';

/** Output is paused when the page falls this far behind, so that Ctrl-C stays responsive. */
const MAX_UNRENDERED_CHARS = 256 * 1024;
/** How long to wait for the engine to create the terminal. */
const RESIZE_TIMEOUT_MS = 5000;

/** `run` is a promise so that keys typed during startup are queued in order. */
interface Shell {
  readonly run: Promise<SignalableExec>;
  unrenderedChars: number;
}

/** The shells of one page, keyed by the IDs that the page assigns. */
export class ShellSessions {
  readonly #engine: Engine;
  readonly #send: (message: PageMessage) => void;
  readonly #shells = new Map<number, Shell>();

  constructor(engine: Engine, send: (message: PageMessage) => void) {
    this.#engine = engine;
    this.#send = send;
  }

  /** Requests for a shell that has exited are ignored. */
  async handleRequest(request: ShellRequest): Promise<void> {
    const { shell: shellId } = request;
    if (request.type === 'shell') {
      if (!this.#shells.has(shellId)) await this.#open(request);
      return;
    }
    const shell = this.#shells.get(shellId);
    const run = await shell?.run.catch(() => undefined); // the startup error was already sent to the page
    if (!shell || !run) return;
    if (request.type === 'shell-input') run.stdin.write(request.text);
    if (request.type === 'shell-resize') await resize(run, request);
    if (request.type === 'shell-close') await hangUp(run);
    if (request.type === 'shell-ack') {
      shell.unrenderedChars -= request.length;
      if (shell.unrenderedChars < MAX_UNRENDERED_CHARS) run.stdout.resume();
    }
  }

  async #open(request: Extract<ShellRequest, { type: 'shell' }>): Promise<void> {
    const { shell: shellId } = request;
    const shell: Shell = { run: this.#start(request), unrenderedChars: 0 };
    this.#shells.set(shellId, shell);
    let exitMessage: string;
    try {
      const run = await shell.run;
      await resize(run, request);
      const decoder = new StringDecoder('utf8');
      run.stdout.on('data', (chunk: Buffer) => {
        const output = decoder.write(chunk);
        shell.unrenderedChars += output.length;
        if (shell.unrenderedChars >= MAX_UNRENDERED_CHARS) run.stdout.pause();
        this.#send({ type: 'shell', shell: shellId, text: output });
      });
      exitMessage = `the shell exited with code ${await run.exit}`;
    } catch (error) {
      exitMessage = (error as Error).message;
    }
    this.#shells.delete(shellId);
    this.#send({ type: 'shell-exited', shell: shellId, text: exitMessage });
  }

  async #start({ lab, node }: Extract<ShellRequest, { type: 'shell' }>): Promise<SignalableExec> {
    const container = await requireNodeContainer(await requireRunningLab(this.#engine, lab), node);
    const bash = ['nodectl', 'exec', '--', 'bash', '-i'];
    const run = await startSignalableExec(this.#engine, container.id, bash, { tty: true, term: 'xterm-256color' });
    run.stdin.on('error', () => undefined); // keystrokes may arrive after the shell has exited
    return run;
  }

  /** Sends SIGHUP to all shells. */
  async close(): Promise<void> {
    await Promise.allSettled([...this.#shells.values()].map(async ({ run }) => hangUp(await run)));
  }
}

/** Retries, because the engine rejects a resize until the command has started. */
async function resize(run: SignalableExec, { rows, columns }: { rows: number; columns: number }): Promise<void> {
  const tryResize = () =>
    run.resize(rows, columns).then(
      () => true,
      () => undefined,
    );
  await realClock.pollUntil(tryResize, { timeoutMs: RESIZE_TIMEOUT_MS, intervalMs: 20 });
}

/** The engine does not signal a command when its terminal closes, so send SIGHUP explicitly. */
async function hangUp(run: SignalableExec): Promise<void> {
  run.stdout.resume();
  await run.signal('SIGHUP');
}
