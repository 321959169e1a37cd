import { useState } from 'preact/hooks';
import type { LabRow } from '../../src/live/data.ts';
import type { LiveConnection } from './connection.ts';

export interface LabListProps {
  readonly labs: readonly LabRow[];
  readonly known: readonly string[];
  readonly current: string | undefined;
  readonly token: string;
  readonly ask: LiveConnection['ask'];
}

/** Lists running labs, with a form to start or view another one. */
export function LabList({ labs, known, current, token, ask }: LabListProps) {
  const idle = known.filter((name) => !labs.some((l) => l.name === name));
  const [chosen, setChosen] = useState('');
  return (
    <nav class="sidebar" aria-label="Labs">
      <ul>
        {labs.map((l) => (
          <li key={l.name}>
            <a href={`#${token}/${l.name}`} aria-current={l.name === current ? 'page' : undefined}>
              <span>{l.name}</span> {l.state !== 'running' && <span class="muted">{l.state}</span>}
            </a>
          </li>
        ))}
      </ul>
      {labs.length === 0 && <p class="muted">No labs are running.</p>}
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (chosen === '') return;
          ask({ type: 'up', lab: chosen });
          location.hash = `${token}/${chosen}`;
        }}
      >
        <select aria-label="Lab to start" value={chosen} onChange={(event) => setChosen(event.currentTarget.value)}>
          <option value="">another lab</option>
          {idle.map((name) => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
        <span class="choice">
          <button type="submit" class="button" disabled={chosen === ''}>
            Start
          </button>
          <button
            type="button"
            class="button"
            disabled={chosen === ''}
            onClick={() => {
              location.hash = `${token}/${chosen}`;
            }}
          >
            View
          </button>
        </span>
      </form>
    </nav>
  );
}
