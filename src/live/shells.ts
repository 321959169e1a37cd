import { StringDecoder } from 'node:string_decoder';
import type { Engine } from '../engine/engine.ts';
import { type Signalled, startSignalled } from '../engine/signalled.ts';
import { eventually } from '../eventually.ts';
import { mustHaveNode, mustRun } from '../plan/observe.ts';
import type { ShellAsked } from './asked.ts';
import type { PageMessage } from './data.ts';

/** Characters that a page may have to draw yet: a node that prints faster waits, so that Ctrl-C still reaches it. */
const MOST_UNDRAWN = 256 * 1024;
/** Milliseconds in which the engine has made the terminal of a shell whose size is to be set. */
const TERMINAL_MS = 5000;

/** A shell as the page has it: what is typed while it starts is kept in order. */
interface Shell {
  readonly run: Promise<Signalled>;
  undrawn: number;
}

/** The shells of one page, by the page's own numbers. */
export class Shells {
  readonly #engine: Engine;
  readonly #tell: (message: PageMessage) => void;
  readonly #shells = new Map<number, Shell>();

  constructor(engine: Engine, tell: (message: PageMessage) => void) {
    this.#engine = engine;
    this.#tell = tell;
  }

  /** Opens a shell, or does with an open one what the page asks; what concerns one that has ended is nothing. */
  async hear(asked: ShellAsked): Promise<void> {
    const { shell: number } = asked;
    if (asked.type === 'shell') {
      if (!this.#shells.has(number)) await this.#open(asked);
      return;
    }
    const shell = this.#shells.get(number);
    const run = await shell?.run.catch(() => undefined); // the page was told why it did not start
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

  async #open(asked: Extract<ShellAsked, { type: 'shell' }>): Promise<void> {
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
      ended = `the shell has ended with ${await run.exit}`;
    } catch (error) {
      ended = (error as Error).message;
    }
    this.#shells.delete(number);
    this.#tell({ type: 'shell-ended', shell: number, text: ended });
  }

  async #start({ lab, node }: Extract<ShellAsked, { type: 'shell' }>): Promise<Signalled> {
    const container = await mustHaveNode(await mustRun(this.#engine, lab), node);
    const bash = ['nodectl', 'exec', '--', 'bash', '-i'];
    const run = await startSignalled(this.#engine, container.id, bash, { tty: true, term: 'xterm-256color' });
    run.stdin.on('error', () => undefined); // keystrokes may arrive after the shell has exited
    return run;
  }

  /** Ends them all, as a terminal does that is closed. */
  async close(): Promise<void> {
    await Promise.allSettled([...this.#shells.values()].map(async ({ run }) => hangUp(await run)));
  }
}

/** Sets the size of a terminal; the engine refuses it until the command has begun. */
async function resize(run: Signalled, { rows, columns }: { rows: number; columns: number }): Promise<void> {
  const set = () =>
    run.resize(rows, columns).then(
      () => true,
      () => undefined,
    );
  await eventually(set, { within: TERMINAL_MS, every: 20 });
}

/** The engine leaves a command alone whose terminal is gone, so it is told. */
async function hangUp(run: Signalled): Promise<void> {
  run.stdout.resume();
  await run.signal('SIGHUP');
}
