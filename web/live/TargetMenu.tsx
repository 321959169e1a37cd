import { useLayoutEffect, useRef } from 'preact/hooks';
import { type FaultTarget, isFaultOn } from '../components/moment.ts';
import type { LiveConnection } from './connection.ts';

/** What most tests begin with: a dead machine, a stopped program, a broken or bad link, and a server out of service. */
const COMMON_FAULT = /^(kill:[^/]+$|(stop|cut|loss|delay|drain):)/;

export interface TargetMenuProps {
  readonly lab: string;
  readonly target: FaultTarget;
  /** All faults that can be injected into the lab. */
  readonly faults: readonly string[];
  readonly active: readonly string[];
  readonly send: LiveConnection['send'];
  readonly onLogs: () => void;
  readonly onClose: () => void;
}

/** The faults of the selected node or link, and a node's log. It takes the focus, and returns it on Escape. */
export function TargetMenu({ lab, target, faults, active, send, onLogs, onClose }: TargetMenuProps) {
  const { node, segment } = target;
  const heading = useRef<HTMLHeadingElement>(null);
  const opener = useRef<Element | null>(null);
  useLayoutEffect(() => {
    opener.current = document.activeElement;
    heading.current?.focus();
  }, [target]);
  const close = () => {
    (opener.current as HTMLElement | null)?.focus();
    onClose();
  };
  const own = faults.filter((fault) => isFaultOn(fault, target));
  const others = own.filter((fault) => !COMMON_FAULT.test(fault));
  const renderButtons = (group: readonly string[]) => (
    <div class="buttons fault-buttons">
      {group.map((fault) => (
        <button
          key={fault}
          type="button"
          class="button"
          aria-pressed={active.includes(fault)}
          onClick={() => send({ type: active.includes(fault) ? 'heal' : 'fault', lab, fault })}
        >
          {fault}
        </button>
      ))}
    </div>
  );
  return (
    <section class="target-menu" aria-labelledby="target-title" onKeyDown={({ key }) => key === 'Escape' && close()}>
      <div class="head-row">
        <h2 id="target-title" ref={heading} tabIndex={-1}>
          {segment === undefined ? node : `${node} on ${segment}`}
        </h2>
        <span class="buttons">
          {segment === undefined && (
            <button type="button" class="button" onClick={onLogs}>
              Logs<span class="visually-hidden"> of {node}</span>
            </button>
          )}
          <button type="button" class="button" aria-label="Close the menu" onClick={close}>
            ×
          </button>
        </span>
      </div>
      {renderButtons(own.filter((fault) => COMMON_FAULT.test(fault)))}
      {others.length > 0 && (
        <details>
          <summary>More faults ({others.length})</summary>
          {renderButtons(others)}
        </details>
      )}
    </section>
  );
}
