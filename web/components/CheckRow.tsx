import type { CheckViewModel } from '../../src/report/page/data.ts';
import { Frames } from './Frames.tsx';
import { formatCheckName, formatMs } from './format.ts';
import { VerdictMark } from './VerdictMark.tsx';

export interface CheckRowProps {
  readonly check: CheckViewModel;
  /** Element ID for deep links. Omit on pages that have none. */
  readonly anchor?: string;
  readonly open: boolean;
  /** Whether the page was opened at this check. */
  readonly current: boolean;
  readonly onSelect?: () => void;
}

/** A one-line check result that expands to show the expected and actual values and the evidence. */
export function CheckRow({ check, anchor, open, current, onSelect }: CheckRowProps) {
  const name = formatCheckName(check);
  return (
    <li id={anchor} class={`check check-${check.verdict}${current ? ' current' : ''}`}>
      <details open={open}>
        {/* biome-ignore lint/a11y/noStaticElementInteractions: a summary is a button, also for the keyboard */}
        <summary onClick={onSelect}>
          <VerdictMark verdict={check.verdict} />
          <span class="check-summary">{check.summary}</span>
          <span class="check-subject">{check.subject}</span>
          <span class="check-actual">{check.actual}</span>
          <span class="check-value">{check.value}</span>
        </summary>
        <div class="check-body">
          <dl class="outcome">
            <div>
              <dt>Expected</dt>
              <dd>{check.expected}</dd>
            </div>
            <div>
              <dt>Actual</dt>
              <dd class="actual">{check.actual}</dd>
            </div>
            {check.reproduce !== undefined && check.verdict !== 'passed' && (
              <div>
                <dt>Reproduce</dt>
                <dd>
                  <code>{check.reproduce}</code>
                </dd>
              </div>
            )}
            {check.evidence.length > 0 && (
              <div>
                <dt>Evidence</dt>
                <dd>
                  <ul class="evidence">
                    {check.evidence.map((e) => (
                      <li>
                        {e.href === undefined ? <code>{e.name}</code> : <a href={e.href}>{e.name}</a>}
                        {e.detail !== '' && <code class="muted"> {e.detail}</code>}
                      </li>
                    ))}
                  </ul>
                </dd>
              </div>
            )}
            <Metrics metrics={check.metrics} />
            <div>
              <dt>Check</dt>
              <dd>
                <code class="check-id">{check.id}</code>
              </dd>
            </div>
          </dl>
          <Frames frames={check.frames} name={name} />
          {anchor !== undefined && (
            <a class="permalink" href={`#${anchor}`}>
              Link to this check<span class="visually-hidden">, {name}</span>
            </a>
          )}
        </div>
      </details>
    </li>
  );
}

/** Converts `firstLossMs` to `first loss`. */
function humanize(name: string): string {
  return name.replace(/Ms$/, '').replace(/[A-Z]/g, (c) => ` ${c.toLowerCase()}`);
}

function Metrics({ metrics }: Pick<CheckViewModel, 'metrics'>) {
  const entries = Object.entries(metrics);
  if (entries.length === 0) return null;
  return (
    <div>
      <dt>Metrics</dt>
      <dd>
        <ul class="metrics">
          {entries.map(([name, value]) => (
            <li>
              <span class="muted">{humanize(name)}</span> {name.endsWith('Ms') ? formatMs(value) : value}
            </li>
          ))}
        </ul>
      </dd>
    </div>
  );
}
