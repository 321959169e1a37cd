import { useState } from 'preact/hooks';
import type { AvailableLab, LabRow } from '../../src/app/live/messages.ts';
import { groupBy } from '../../src/core/util/lists.ts';
import type { LiveConnection } from './connection.ts';

export interface StartPageProps {
  readonly deployed: readonly LabRow[];
  readonly available: readonly AvailableLab[];
  readonly token: string;
  readonly send: LiveConnection['send'];
}

/** Lists the running labs, the user's other labs and each group of bundled ones in a section. */
export function StartPage({ deployed, available, token, send }: StartPageProps) {
  const [filter, setFilter] = useState('');
  const terms = filter.toLowerCase().match(/\S+/g) ?? [];
  const labs = [...new Set([...deployed, ...available].map(({ name }) => name))]
    .map((name) => ({
      name,
      state: deployed.find((lab) => lab.name === name)?.state,
      description: '',
      ...available.find((lab) => lab.name === name),
    }))
    .filter(({ name, description }) => terms.every((term) => `${name} ${description}`.toLowerCase().includes(term)));
  const stopped = labs.filter(({ state }) => state === undefined);
  const bundled = stopped.filter(({ isBundled }) => isBundled);
  const sections = Object.entries({
    Running: labs.filter(({ state }) => state !== undefined),
    Yours: stopped.filter(({ isBundled }) => !isBundled),
    ...Object.fromEntries(groupBy(bundled, ({ group }) => group ?? 'Bundled')),
  }).filter(([, members]) => members.length > 0);
  const start = (lab: string) => {
    send({ type: 'up', lab });
    location.hash = `${token}/${lab}`;
  };
  return (
    <div class="start-page">
      <div class="head-row">
        <h1>Labs</h1>
        <input
          type="search"
          aria-label="Search labs"
          placeholder="Search labs"
          value={filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
      </div>
      {sections.map(([heading, members]) => (
        <section key={heading} aria-label={heading}>
          <h2>{heading}</h2>
          <ul class="lab-list">
            {members.map(({ name, state, description }) => (
              <li key={name}>
                <div>
                  <a href={`#${token}/${name}`}>{name}</a>
                  <p class="muted">{description}</p>
                </div>
                {state === undefined ? (
                  <button type="button" class="button" aria-label={`Start ${name}`} onClick={() => start(name)}>
                    Start
                  </button>
                ) : (
                  <strong class={state === 'running' ? 'text-passed' : 'state-bad'}>{state}</strong>
                )}
              </li>
            ))}
          </ul>
        </section>
      ))}
    </div>
  );
}
