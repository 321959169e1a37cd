import { useState } from 'preact/hooks';
import type { ChangePage } from '../../src/report/page/data.ts';
import { TimelineView } from '../components/TimelineView.tsx';
import { VerdictMark } from '../components/VerdictMark.tsx';

/** The answer of `lab test --since`, and both versions on one timeline. */
export function Change({ change: { since, verdict, summary, sections, timeline } }: { change: ChangePage }) {
  const [cursorMs, setCursorMs] = useState(0);
  return (
    <>
      <h1>
        <VerdictMark verdict={verdict} /> Since {since}: {summary}
      </h1>
      {sections.map(({ section, heading, rows }) => (
        <section aria-labelledby={`change-${section}`}>
          <h2 id={`change-${section}`}>{heading}</h2>
          <ul class="change">
            {rows.map(({ kind, mark, text, details }) => (
              <li>
                <span>
                  {kind === 'passed' || kind === 'failed' || kind === 'inconclusive' ? (
                    <VerdictMark verdict={kind} />
                  ) : (
                    mark
                  )}
                </span>
                <div>
                  {text}
                  {details.map((line) => (
                    <div class="muted">{line}</div>
                  ))}
                </div>
              </li>
            ))}
          </ul>
        </section>
      ))}
      {timeline && (
        <section aria-labelledby="change-timeline">
          <h2 id="change-timeline">Both versions</h2>
          <TimelineView timeline={timeline} cursorMs={cursorMs} onSelect={setCursorMs} />
        </section>
      )}
    </>
  );
}
