import { LOAD_DISCLAIMER, type LoadSecond } from '../../src/core/model/load.ts';
import { formatMs } from './format.ts';
import { Scroll } from './Scroll.tsx';
import { createLinearScale, getAxisTicks, px, type Scale } from './scale.ts';

const WIDTH = 1040;
const LEFT = 190;
const RIGHT = WIDTH - 20;
const PANEL_HEIGHT = 90;
const GAP = 24;
const BOTTOM = 2 * (PANEL_HEIGHT + GAP);

/** Plots the responses, errors and latency of a load for each second. */
export function LoadPlot({ series }: { series: readonly LoadSecond[] }) {
  const x = createLinearScale(0, series.length, LEFT, RIGHT);
  const maxCount = Math.max(1, ...series.map((s) => s.responses + s.errors));
  const maxMs = Math.max(1, ...series.map((s) => s.p99Ms ?? 0));
  const count = createLinearScale(0, maxCount, GAP + PANEL_HEIGHT, GAP);
  const latency = createLinearScale(0, maxMs, BOTTOM, BOTTOM - PANEL_HEIGHT);
  const bar = (kind: string, second: number, y: Scale, from: number, to: number) => (
    <rect
      class={`load-${kind}`}
      x={px(x(second + 0.1))}
      width={px(x(0.8) - LEFT)}
      y={px(y(to))}
      height={px(y(from) - y(to))}
    />
  );
  return (
    <figure class="load">
      <Scroll label="Load over time">
        <svg
          class="dots"
          viewBox={`0 0 ${WIDTH} ${BOTTOM + 24}`}
          role="img"
          aria-label="Responses, errors and latency per second"
        >
          <Panel name="Requests per second" legend={['responses', 'errors']} y={count} max={maxCount} format={String} />
          <Panel name="Latency" legend={['p50', 'p99']} y={latency} max={maxMs} format={formatMs} />
          {series.map(({ responses, errors, p50Ms = 0, p99Ms = 0 }, second) => (
            <g>
              <title>{`${second} s: ${responses} responses, ${errors} errors, p50 ${formatMs(p50Ms)}, p99 ${formatMs(p99Ms)}`}</title>
              {bar('responses', second, count, 0, responses)}
              {bar('errors', second, count, responses, responses + errors)}
              {bar('p50', second, latency, 0, p50Ms)}
              {bar('p99', second, latency, p50Ms, p99Ms)}
            </g>
          ))}
          <g class="axis">
            {getAxisTicks(0, series.length, Math.min(10, series.length)).map((second) => (
              <text x={px(x(second))} y={BOTTOM + 16} text-anchor="middle">{`${second} s`}</text>
            ))}
          </g>
        </svg>
      </Scroll>
      <figcaption class="muted">Note: {LOAD_DISCLAIMER}.</figcaption>
    </figure>
  );
}

interface PanelProps {
  readonly name: string;
  readonly legend: readonly string[];
  readonly y: Scale;
  readonly max: number;
  readonly format: (value: number) => string;
}

function Panel({ name, legend, y, max, format }: PanelProps) {
  return (
    <g>
      <text class="lane-name" x="8" y={px(y(max) + 8)}>
        {name}
      </text>
      {legend.map((kind, i) => (
        <g>
          <rect class={`load-${kind}`} x="8" y={px(y(max) + 20 + 18 * i)} width="10" height="10" />
          <text class="lane-details" x="24" y={px(y(max) + 29 + 18 * i)}>
            {kind}
          </text>
        </g>
      ))}
      {getAxisTicks(0, max, 3).map((value) => (
        <g class="axis">
          <line x1={LEFT} x2={RIGHT} y1={px(y(value))} y2={px(y(value))} />
          <text x={LEFT - 6} y={px(y(value) + 4)} text-anchor="end">
            {format(value)}
          </text>
        </g>
      ))}
    </g>
  );
}
