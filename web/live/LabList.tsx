import { useState } from 'preact/hooks';
import type { LabRow } from '../../src/app/live/messages.ts';
import type { LiveConnection } from './connection.ts';

export interface LabListProps {
  readonly labs: readonly LabRow[];
  readonly availableLabs: readonly string[];
  readonly current: string | undefined;
  readonly token: string;
  readonly send: LiveConnection['send'];
}

/** Lists running labs, with a form to start or view another one. */
export function LiveLabList({ labs, availableLabs, current, token, send }: LabListProps) {
  const stoppedLabs = availableLabs.filter((name) => !labs.some((l) => l.name === name));
  const [selected, setSelected] = useState('');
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
          if (selected === '') return;
          send({ type: 'up', lab: selected });
          location.hash = `${token}/${selected}`;
        }}
      >
        <select aria-label="Lab to start" value={selected} onChange={(event) => setSelected(event.currentTarget.value)}>
          <option value="">another lab</option>
          {stoppedLabs.map((name) => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
        <span class="choice">
          <button type="submit" class="button" disabled={selected === ''}>
            Start
          </button>
          <button
            type="button"
            class="button"
            disabled={selected === ''}
            onClick={() => {
              location.hash = `${token}/${selected}`;
            }}
          >
            View
          </button>
        </span>
      </form>
    </nav>
  );
}
