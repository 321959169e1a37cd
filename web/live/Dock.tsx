import { useEffect, useState } from 'preact/hooks';
import type { LiveConnection } from './connection.ts';
import type { OpenShell, Terminals } from './shells.ts';
import { Terminal } from './Terminal.tsx';

export interface DockProps {
  readonly shells: readonly OpenShell[];
  readonly terminals: Terminals;
  readonly send: LiveConnection['send'];
  readonly onClose: (shell: number) => void;
}

/** Shell tabs docked at the bottom of the page. They stay open when the user switches labs. */
export function Dock({ shells, terminals, send, onClose }: DockProps) {
  const newest = shells.at(-1)?.shell;
  const [selected, setSelected] = useState(newest);
  useEffect(() => setSelected(newest), [newest]);
  const visibleShell = shells.some((s) => s.shell === selected) ? selected : newest;
  return (
    <section class="dock" aria-label="Shells">
      <ul class="dock-tabs">
        {shells.map(({ shell, lab, node }) => (
          <li key={shell} class={shell === visibleShell ? 'dock-tab active' : 'dock-tab'}>
            <button type="button" aria-pressed={shell === visibleShell} onClick={() => setSelected(shell)}>
              {node} <span class="muted">{lab}</span>
            </button>
            <button type="button" aria-label={`Close the shell in ${node}`} onClick={() => onClose(shell)}>
              ×
            </button>
          </li>
        ))}
      </ul>
      {shells.map((s) => (
        <Terminal key={s.shell} {...s} terminals={terminals} send={send} isVisible={s.shell === visibleShell} />
      ))}
    </section>
  );
}
