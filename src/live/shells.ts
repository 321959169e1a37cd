import { StringDecoder } from 'node:string_decoder';
import type { Engine } from '../engine/engine.ts';
import { type SignalableExec, startSignalled } from '../engine/signalled.ts';
import { eventually } from '../eventually.ts';
import { mustHaveNode, mustRun } from '../plan/observe.ts';
import type { ShellRequest } from './asked.ts';
import type { PageMessage } from './data.ts';

/** Output is paused when the page falls this far behind, so that Ctrl-C stays responsive. */
const MOST_UNDRAWN = 256 * 1024;
/** How long to wait for the engine to create the terminal. */
const TERMINAL_MS = 5000;

/** `run` is a promise so that keys typed during startup are queued in order. */
interface Shell {
  readonly run: Promise<SignalableExec>;
  undrawn: number;
}

/** The shells of one page, keyed by the IDs that the page assigns. */
export class ShellSessions {
  readonly #engine: Engine;
  readonly #tell: (message: PageMessage) => void;
  readonly #shells = new Map<number, Shell>();

  constructor(engine: Engine, tell: (message: PageMessage) => void) {
    this.#engine = engine;
    this.#tell = tell;
  }

  /** Requests for a shell that has exited are ignored. */
  async hear(asked: ShellRequest): Promise<void> {
    const { shell: number } = asked;
    if (asked.type === 'shell') {
      if (!this.#shells.has(number)) await this.#open(asked);
      return;
    }
    const shell = this.#shells.get(number);
    const run = await shell?.run.catch(() => undefined); // the startup error was already sent to the page
    if (!shell || !run) return;
    switch (asked.type) {
      case 'shell-keys':
        run.stdin.write(asked.text);
        break;
      case 'shell-size':
        await resize(run, asked);
        break;
      case 'shell-drawn':
        shell.undrawn -= asked.length;
        if (shell.undrawn < MOST_UNDRAWN) run.stdout.resume();
        break;
      case 'shell-close':
        await hangUp(run);
    }
  }

  async #open(asked: Extract<ShellRequest, { type: 'shell' }>): Promise<void> {
    const { shell: number } = asked;
    const shell: Shell = { run: this.#start(asked), undrawn: 0 };
    this.#shells.set(number, shell);
    let ended: string;
    try {
      const run = await shell.run;
      await resize(run, asked);
      const text = new StringDecoder('utf8');
      run.stdout.on('data', (chunk: Buffer) => {
        const said = text.write(chunk);
        shell.undrawn += said.length;
        if (shell.undrawn >= MOST_UNDRAWN) run.stdout.pause();
        this.#tell({ type: 'shell', shell: number, text: said });
      });
      ended = `the shell exited with code ${await run.exit}`;
    } catch (error) {
      ended = (error as Error).message;
    }
    this.#shells.delete(number);
    this.#tell({ type: 'shell-ended', shell: number, text: ended });
  }

  async #start({ lab, node }: Extract<ShellRequest, { type: 'shell' }>): Promise<SignalableExec> {
    const container = await mustHaveNode(await mustRun(this.#engine, lab), node);
    const bash = ['nodectl', 'exec', '--', 'bash', '-i'];
    const run = await startSignalled(this.#engine, container.id, bash, { tty: true, term: 'xterm-256color' });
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
  const set = () =>
    run.resize(rows, columns).then(
      () => true,
      () => undefined,
    );
  await eventually(set, { within: TERMINAL_MS, every: 20 });
}

/** The engine does not signal a command when its terminal closes, so send SIGHUP explicitly. */
async function hangUp(run: SignalableExec): Promise<void> {
  run.stdout.resume();
  await run.signal('SIGHUP');
}
