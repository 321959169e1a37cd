import type { LiveNode } from '../../src/app/live/messages.ts';
import { Scroll } from '../components/Scroll.tsx';
import type { LiveConnection } from './connection.ts';
import type { PageActions } from './page-props.ts';

export interface NodesProps {
  readonly lab: string;
  readonly nodes: readonly LiveNode[];
  readonly active: readonly string[];
  readonly output: { readonly node: string; readonly text: string } | undefined;
  readonly page: PageActions;
}

/** Lists nodes and their states, with buttons to open a shell, view logs and inject node faults. */
export function Nodes({ lab, nodes, active, output, page }: NodesProps) {
  const { send, openShell } = page;
  return (
    <section aria-labelledby="nodes-title">
      <h2 id="nodes-title">Nodes</h2>
      <Scroll label={`Nodes of ${lab}`}>
        <table class="nodes">
          <thead>
            <tr>
              <th scope="col">Node</th>
              <th scope="col">Kind</th>
              <th scope="col">State</th>
              <th scope="col">Actions</th>
            </tr>
          </thead>
          <tbody>
            {nodes.map((node) => (
              <tr key={node.name}>
                <th scope="row">{node.name}</th>
                <td>{node.kind}</td>
                <td class={node.state === 'running' ? undefined : 'state-bad'}>{node.state}</td>
                <td>
                  <span class="buttons">
                    <button
                      type="button"
                      class="button"
                      disabled={node.state !== 'running'}
                      onClick={() => openShell(node.name)}
                    >
                      Shell<span class="visually-hidden"> in {node.name}</span>
                    </button>
                    <button type="button" class="button" onClick={() => send({ type: 'logs', lab, node: node.name })}>
                      Logs<span class="visually-hidden"> of {node.name}</span>
                    </button>
                    {['kill', 'pause', 'cut'].map((kind) => (
                      <FaultButton key={kind} text={`${kind}:${node.name}`} active={active} lab={lab} send={send} />
                    ))}
                  </span>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </Scroll>
      {output && (
        <figure aria-label={`Output of ${output.node}`}>
          <figcaption>
            Output of <strong>{output.node}</strong>
          </figcaption>
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable by keyboard (WCAG 2.1.1) */}
          <pre class="output" tabIndex={0}>
            {output.text}
          </pre>
        </figure>
      )}
    </section>
  );
}

interface FaultButtonProps extends Pick<NodesProps, 'lab' | 'active'> {
  readonly send: LiveConnection['send'];
  readonly text: string;
}

/** A button that injects a fault, or heals it while it is active. */
function FaultButton({ text, active, lab, send }: FaultButtonProps) {
  const isActive = active.includes(text);
  return (
    <button
      type="button"
      class="button"
      aria-pressed={isActive}
      onClick={() => send({ type: isActive ? 'heal' : 'fault', lab, fault: text })}
    >
      {isActive ? 'Heal ' : ''}
      {text}
    </button>
  );
}
