import type { PageMessage } from '../../src/app/live/messages.ts';

/** An open shell, identified by a number that the page assigns. */
export interface OpenShell {
  readonly shell: number;
  readonly lab: string;
  readonly node: string;
}

type ShellMessage = Extract<PageMessage, { shell: number }>;

/** Routes shell output directly to the terminals, bypassing the page state. */
export class Terminals {
  readonly #listeners = new Map<number, (message: ShellMessage) => void>();

  /** Subscribes to a shell's messages and returns a function that unsubscribes. */
  subscribe(shell: number, listener: (message: ShellMessage) => void): () => void {
    this.#listeners.set(shell, listener);
    return () => this.#listeners.delete(shell);
  }

  dispatch(message: ShellMessage): void {
    this.#listeners.get(message.shell)?.(message);
  }

  /** Marks all shells as ended after the server connection is lost. */
  notifyDisconnected(): void {
    for (const [shell, listener] of this.#listeners) listener({ type: 'shell-exited', shell, text: 'connection lost' });
  }
}
