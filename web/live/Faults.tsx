import { useState } from 'preact/hooks';
import type { LiveConnection } from './connection.ts';

export interface FaultsProps {
  readonly lab: string;
  /** All faults that can be injected into the lab. */
  readonly faults: readonly string[];
  readonly active: readonly string[];
  readonly send: LiveConnection['send'];
}

/** Lists active faults, with controls to heal them or inject another. */
export function Faults({ lab, faults, active, send }: FaultsProps) {
  const [text, setText] = useState('');
  return (
    <section aria-labelledby="faults-title">
      <div class="head-row">
        <h2 id="faults-title">Faults</h2>
        <form
          class="buttons"
          onSubmit={(event) => {
            event.preventDefault();
            if (text !== '') send({ type: 'fault', lab, fault: text });
            setText('');
          }}
        >
          <input
            aria-label="Fault to inject"
            list="every-fault"
            placeholder="kill:lb1"
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
          <datalist id="every-fault">
            {faults.map((fault) => (
              <option key={fault} value={fault} />
            ))}
          </datalist>
          <button type="submit" class="button">
            Inject
          </button>
          <button
            type="button"
            class="button"
            disabled={active.length === 0}
            onClick={() => send({ type: 'heal', lab })}
          >
            Heal all
          </button>
        </form>
      </div>
      {active.length === 0 && <p class="muted">None. Select a node or a link to inject one.</p>}
      <ul>
        {active.map((fault) => (
          <li key={fault} class="buttons">
            <code>{fault}</code>
            {faults.includes(fault) && (
              <button type="button" class="button" onClick={() => send({ type: 'heal', lab, fault })}>
                Heal<span class="visually-hidden"> {fault}</span>
              </button>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
}
