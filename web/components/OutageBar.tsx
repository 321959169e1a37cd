import type { OutageViewModel } from '../../src/report/page/data.ts';
import { formatMs } from './format.ts';
import { px, type Scale } from './scale.ts';

export interface OutageBarProps {
  readonly outage: OutageViewModel;
  readonly x: Scale;
  readonly top: number;
  readonly right: number;
}

/** Draws an outage as a bar, with its budget line and tolerance. */
export function OutageBar({ outage, x, top, right }: OutageBarProps) {
  const startMs = outage.startMs ?? 0;
  const deadlineMs = outage.budgetMs === undefined ? undefined : startMs + outage.budgetMs;
  const toClippedX = (value: number) => px(Math.min(right, x(value)));
  const labelX =
    toClippedX(Math.max(startMs + outage.outageMs, deadlineMs === undefined ? 0 : deadlineMs + outage.toleranceMs)) + 6;
  const isLabelInside = labelX > right - 190;
  return (
    <g class={`outage outage-${outage.verdict}`}>
      <text class="lane-name" x="8" y={top + 18}>
        outage
      </text>
      <text class="lane-details" x="8" y={top + 32}>
        {outage.subject}
      </text>
      {deadlineMs !== undefined && (
        <rect
          class="margin"
          x={toClippedX(deadlineMs)}
          y={top + 8}
          width={px(Math.max(0, toClippedX(deadlineMs + outage.toleranceMs) - toClippedX(deadlineMs)))}
          height="24"
        />
      )}
      <rect
        class="outage-bar"
        x={toClippedX(startMs)}
        y={top + 12}
        width={px(Math.max(2, toClippedX(startMs + outage.outageMs) - toClippedX(startMs)))}
        height="16"
        rx="3"
      />
      {deadlineMs !== undefined && x(deadlineMs) <= right && (
        <line class="budget" x1={toClippedX(deadlineMs)} x2={toClippedX(deadlineMs)} y1={top + 4} y2={top + 36} />
      )}
      <text
        class="outage-label"
        x={isLabelInside ? right : labelX}
        y={top + 24}
        text-anchor={isLabelInside ? 'end' : 'start'}
      >
        {`${formatMs(outage.outageMs)}${outage.budgetMs === undefined ? '' : ` of ${formatMs(outage.budgetMs)}`}`}
      </text>
    </g>
  );
}
