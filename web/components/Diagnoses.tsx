import type { Diagnosis } from '../../src/core/events.ts';

export interface DiagnosesProps {
  readonly diagnoses: readonly Diagnosis[];
  /** Set on pages that show several labs. */
  readonly lab?: { readonly name: string; readonly href: string } | undefined;
}

/** Shows the causes of a failed run: what is wrong, on which node, any confirmed fix and the evidence. */
export function Diagnoses({ diagnoses, lab }: DiagnosesProps) {
  return (
    <>
      {diagnoses.map(({ cause, summary, nodes, evidence, fix, confirmation, path, source, quote, hint }) => (
        <div class="diagnosis">
          <p class="diagnosis-label">
            {confirmation === undefined ? cause !== 'unknown' && 'Observed' : 'Confirmed'}
            {confirmation !== undefined && <span class="confirmation">: {confirmation}</span>}
            {lab && <a href={lab.href}>{lab.name}</a>}
          </p>
          <p class="diagnosis-summary">{summary}</p>
          <dl class="outcome">
            {nodes.length > 0 && (
              <div>
                <dt>{nodes.length === 1 ? 'Node' : 'Nodes'}</dt>
                <dd>{nodes.join(', ')}</dd>
              </div>
            )}
            {Object.entries({ Path: path, Line: source, Reported: quote, Hint: !fix && hint, Fix: fix })
              .filter(([, text]) => text)
              .map(([label, text]) => (
                <div>
                  <dt>{label}</dt>
                  <dd>{text}</dd>
                </div>
              ))}
            {evidence.length > 0 && (
              <div>
                <dt>Evidence</dt>
                <dd>
                  {evidence.map((line) => (
                    <p>{line}</p>
                  ))}
                </dd>
              </div>
            )}
          </dl>
        </div>
      ))}
    </>
  );
}
