import type { PageMessage } from '../../src/live/data.ts';

/** An open shell, identified by a number that the page assigns. */
export interface OpenShell {
  readonly shell: number;
  readonly lab: string;
  readonly node: string;
}

type ShellMessage = Extract<PageMessage, { shell: number }>;

/** Routes shell output directly to the terminals, bypassing the page state. */
export class Terminals {
  readonly #terminals = new Map<number, (message: ShellMessage) => void>();

  /** Subscribes to a shell's messages and returns a function that unsubscribes. */
  join(shell: number, listener: (message: ShellMessage) => void): () => void {
    this.#terminals.set(shell, listener);
    return () => this.#terminals.delete(shell);
  }

  tell(message: ShellMessage): void {
    this.#terminals.get(message.shell)?.(message);
  }

  /** Marks all shells as ended after the server connection is lost. */
  lost(): void {
    for (const [shell, listener] of this.#terminals) listener({ type: 'shell-ended', shell, text: 'connection lost' });
  }
}
