import { useState } from 'preact/hooks';
import type { OutageViewModel, Timeline } from '../../src/report/page/data.ts';
import { formatMs } from './format.ts';
import { OutageBar } from './OutageBar.tsx';
import { Scroll } from './Scroll.tsx';
import { createLinearScale, getAxisTicks, px } from './scale.ts';
import { TimelineLane } from './TimelineLane.tsx';
import { TimelineProbe } from './TimelineProbe.tsx';
import { unpackSamples } from './timeline-path.ts';

const WIDTH = 1040;
const LEFT = 132;
const RIGHT = WIDTH - 16;
const TOP = 46;
const PROBE_HEIGHT = 76;
const OUTAGE_HEIGHT = 40;
const LANE_HEIGHT = 30;
/** Maximum distance from the pointer to a connection. A live client may send only one request per second. */
const HOVER_TOLERANCE_MS = 500;

/** The timeline of a fault: client requests, director activity, and the outage compared with its budget. */
export function TimelineView({ timeline, name }: { timeline: Timeline; name: string }) {
  const [hoverMs, setHoverMs] = useState<number>();
  const { probes, lanes, outages, markers, pauses = [], omittedRows } = timeline;
  const x = createLinearScale(timeline.startMs, timeline.endMs, LEFT, RIGHT);
  const visibleOutages = outages.filter((outage) => outage.startMs !== undefined);
  const outageTop = TOP + probes.length * PROBE_HEIGHT;
  const laneTop = outageTop + visibleOutages.length * OUTAGE_HEIGHT;
  const bottom = laneTop + lanes.length * LANE_HEIGHT + 6;
  const hoverText = hoverMs === undefined ? undefined : describeNearestAttempt(timeline, hoverMs);
  return (
    <figure class="timeline">
      <figcaption>
        <strong>{timeline.title}</strong>
        {outages.map((outage) => (
          <OutageSummary outage={outage} />
        ))}
        {omittedRows && <span class="muted">{omittedRows} more clients or services are only listed in the checks</span>}
      </figcaption>
      <Scroll label={`Timeline of ${name}`}>
        <svg
          viewBox={`0 0 ${WIDTH} ${bottom + 30}`}
          role="img"
          aria-label={describeTimeline(timeline)}
          onPointerMove={(event) => setHoverMs(getPointerTimeMs(event, timeline))}
          onPointerLeave={() => setHoverMs(undefined)}
        >
          {getAxisTicks(timeline.startMs, timeline.endMs, 12).map((t) => (
            <g class="axis">
              <line x1={px(x(t))} x2={px(x(t))} y1={TOP - 8} y2={bottom} />
              <text x={px(x(t))} y={bottom + 18} text-anchor="middle">
                {`${Number((t / 1000).toFixed(2))} s`}
              </text>
            </g>
          ))}
          {pauses.map(({ startMs, endMs }) => (
            <rect class="pause" x={px(x(startMs))} y={TOP} width={px(x(endMs) - x(startMs))} height={outageTop - TOP} />
          ))}
          {probes.map((probe, i) => (
            <TimelineProbe probe={probe} x={x} top={TOP + i * PROBE_HEIGHT} right={RIGHT} />
          ))}
          {visibleOutages.map((outage, i) => (
            <OutageBar outage={outage} x={x} top={outageTop + i * OUTAGE_HEIGHT} right={RIGHT} />
          ))}
          {lanes.map((lane, i) => (
            <TimelineLane lane={lane} x={x} top={laneTop + i * LANE_HEIGHT} right={RIGHT} />
          ))}
          {markers
            .filter((marker) => marker.kind !== 'wait')
            .map((marker, i) => {
              const markerX = px(x(marker.timeMs));
              const alignEnd = markerX > WIDTH - 220;
              return (
                <g class={`event event-${marker.kind}`}>
                  <line x1={markerX} x2={markerX} y1={TOP - 12} y2={bottom} />
                  <text
                    x={alignEnd ? markerX - 5 : markerX + 5}
                    y={i % 2 === 0 ? 14 : 30}
                    text-anchor={alignEnd ? 'end' : 'start'}
                  >
                    {marker.text}
                  </text>
                </g>
              );
            })}
          {hoverMs !== undefined && (
            <line class="crosshair" x1={px(x(hoverMs))} x2={px(x(hoverMs))} y1={TOP - 8} y2={bottom} />
          )}
        </svg>
      </Scroll>
      <div class="timeline-foot">
        <Legend
          lanes={lanes.some((l) => !l.isRealServer)}
          tables={lanes.some((l) => l.isRealServer)}
          outage={visibleOutages.length > 0}
          pauses={pauses.length > 0}
        />
        <output class="readout">
          {hoverMs === undefined ? '' : `${formatOffset(hoverMs)}: ${hoverText ?? 'no connection'}`}
        </output>
      </div>
    </figure>
  );
}

/** Shows an outage, its budget, and how the budget is calculated. */
function OutageSummary({ outage }: { outage: OutageViewModel }) {
  const checkId = outage.check.split(':')[0] ?? '';
  return (
    <span class="outage-summary">
      <code>{checkId}</code> {outage.subject}
      {outage.change && ` (${outage.change})`}:{' '}
      <strong class={`text-${outage.verdict}`}>{formatMs(outage.outageMs)}</strong>
      <span class="muted">
        {' '}
        · expected: {outage.expected}
        {outage.toleranceMs > 0 && `, tolerance ${formatMs(outage.toleranceMs)}`}
      </span>
    </span>
  );
}

function Legend({ lanes, tables, outage, pauses }: Record<'lanes' | 'tables' | 'outage' | 'pauses', boolean>) {
  return (
    <ul class="legend" aria-label="Legend">
      <li>
        <i class="key key-responded" /> response (height shows latency)
      </li>
      <li>
        <i class="key key-lost" /> lost or wrong response
      </li>
      {pauses && (
        <li>
          <i class="key key-pause" /> probe paused for other checks
        </li>
      )}
      {outage && (
        <li>
          <i class="key key-budget" /> budget and tolerance
        </li>
      )}
      {lanes && (
        <>
          <li>
            <i class="key key-master" /> master
          </li>
          <li>
            <i class="key key-advert" /> advert
          </li>
          <li>
            <i class="key key-garp" /> gratuitous ARP
          </li>
        </>
      )}
      {tables && (
        <li>
          <i class="key key-serving" /> real server in the table
        </li>
      )}
    </ul>
  );
}

function formatOffset(ms: number): string {
  return `${ms < 0 ? '−' : '+'}${Math.abs(ms / 1000).toFixed(3)} s`;
}

/** Returns undefined if the pointer is outside the time axis. */
function getPointerTimeMs(
  event: PointerEvent & { currentTarget: SVGSVGElement },
  { startMs, endMs }: Timeline,
): number | undefined {
  const box = event.currentTarget.getBoundingClientRect();
  if (box.width === 0) return undefined;
  const pointerX = ((event.clientX - box.left) / box.width) * WIDTH;
  return pointerX < LEFT || pointerX > RIGHT
    ? undefined
    : startMs + ((pointerX - LEFT) / (RIGHT - LEFT)) * (endMs - startMs);
}

/** Describes the connection that started closest to the given time. */
function describeNearestAttempt({ probes }: Timeline, timeMs: number): string | undefined {
  const all = probes.flatMap((p) => unpackSamples(p.newConnections));
  const [closest] = [...all].sort((a, b) => Math.abs(a.timeMs - timeMs) - Math.abs(b.timeMs - timeMs));
  if (!closest || Math.abs(closest.timeMs - timeMs) > HOVER_TOLERANCE_MS) return undefined;
  return closest.ok ? `response in ${formatMs(closest.durationMs)}` : `lost after ${formatMs(closest.durationMs)}`;
}

/** Builds the text alternative for screen readers. */
function describeTimeline({ title, markers, lanes, outages }: Timeline): string {
  const events = markers
    .filter((marker) => marker.kind !== 'wait')
    .map((marker) => `${formatOffset(marker.timeMs)} ${marker.text}`);
  const masters = lanes.flatMap((l) =>
    l.activeIntervals.map(
      (r) =>
        `${l.node} is ${l.isRealServer ? 'in the table of' : 'master of'} ${l.instance} from ${formatOffset(r.startMs)} to ${formatOffset(r.endMs)}`,
    ),
  );
  const outageTexts = outages.map((outage) => `outage ${formatMs(outage.outageMs)}`);
  return [title, ...events, ...masters, ...outageTexts].join('; ');
}
