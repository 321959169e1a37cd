import { useEffect, useState } from 'preact/hooks';
import type { LiveConnection } from './connection.ts';
import type { OpenShell, Terminals } from './shells.ts';
import { Terminal } from './Terminal.tsx';

export interface DockProps {
  readonly shells: readonly OpenShell[];
  readonly terminals: Terminals;
  readonly ask: LiveConnection['ask'];
  readonly close: (shell: number) => void;
}

/** Shell tabs docked at the bottom of the page. They stay open when the user switches labs. */
export function Dock({ shells, terminals, ask, close }: DockProps) {
  const newest = shells.at(-1)?.shell;
  const [chosen, choose] = useState(newest);
  useEffect(() => choose(newest), [newest]);
  const seen = shells.some((s) => s.shell === chosen) ? chosen : newest;
  return (
    <section class="dock" aria-label="Shells">
      <ul class="dock-tabs">
        {shells.map(({ shell, lab, node }) => (
          <li key={shell} class={shell === seen ? 'dock-tab seen' : 'dock-tab'}>
            <button type="button" aria-pressed={shell === seen} onClick={() => choose(shell)}>
              {node} <span class="muted">{lab}</span>
            </button>
            <button type="button" aria-label={`Close the shell in ${node}`} onClick={() => close(shell)}>
              ×
            </button>
          </li>
        ))}
      </ul>
      {shells.map((s) => (
        <Terminal key={s.shell} {...s} terminals={terminals} ask={ask} seen={s.shell === seen} />
      ))}
    </section>
  );
}
