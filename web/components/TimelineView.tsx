import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { LOAD_DISCLAIMER } from '../../src/core/model/step.ts';
import type { OutageViewModel, Period, ProbeLine, Timeline } from '../../src/report/page/data.ts';
import { formatCountWithNoun, formatTime } from './format.ts';
import { chooseLabelWidth, fitText, measureName } from './labels.ts';
import { describeMoment } from './moment.ts';
import { createLinearScale, getAxisTicks, px } from './scale.ts';
import { FAULT_ROW, listRows, type TimelineStep } from './TimelineRows.tsx';

export interface TimelineViewProps {
  readonly timeline: Timeline;
  readonly steps?: readonly TimelineStep[];
  readonly outages?: readonly OutageViewModel[];
  /** The timeline zooms to this period whenever it changes. */
  readonly zoomTo?: Period | undefined;
  readonly cursorMs: number;
  /** `hit` is set for a click on a row of requests, with the time that a few pixels stand for. */
  readonly onSelect: (timeMs: number, hit?: { readonly probe: ProbeLine; readonly toleranceMs: number }) => void;
}

const RIGHT_MARGIN = 14;
const AXIS_HEIGHT = 20;
/** A narrower timeline scrolls. */
const MIN_WIDTH = 720;
const MIN_SPAN_MS = 5;
/** A pointer that moves less has clicked, not dragged. */
const CLICK_PIXELS = 5;
const NONE = [] as const;

/** Faults, requests, load, masters, routes and weights on one time axis, with a cursor and zoom. */
export function TimelineView({
  timeline,
  steps = NONE,
  outages = NONE,
  zoomTo,
  cursorMs,
  onSelect,
}: TimelineViewProps) {
  const container = useRef<HTMLDivElement>(null);
  const width = Math.max(MIN_WIDTH, useElementWidth(container));
  const [zoom, setZoom] = useState(zoomTo);
  const [drag, setDrag] = useState<{ readonly from: number; readonly to: number }>();
  useEffect(() => setZoom(zoomTo), [zoomTo]);

  const view = clampPeriod(zoom ?? timeline, timeline);
  const spanMs = view.endMs - view.startMs;
  const isZoomed = spanMs < timeline.endMs - timeline.startMs;
  const right = width - RIGHT_MARGIN;
  const rows = useMemo(() => {
    let bottom = 0;
    return listRows(timeline, steps, outages).map((row) => {
      bottom += row.height;
      return { ...row, top: bottom - row.height, bottom };
    });
  }, [timeline, steps, outages]);
  const labelWidth = chooseLabelWidth(rows, width);
  const x = createLinearScale(view.startMs, view.endMs, labelWidth, right);
  const toTimeMs = createLinearScale(labelWidth, right, view.startMs, view.endMs);
  const height = rows.at(-1)?.bottom ?? 0;
  // Moving the cursor must not redraw tens of thousands of requests.
  const drawing = useMemo(
    () =>
      rows.map(({ name, details, top, draw }) => (
        <g transform={`translate(0 ${top})`}>
          <text class="lane-name" x="0" y="15">
            <title>{`${name} ${details}`}</title>
            {fitText(name, labelWidth - 30)}{' '}
            <tspan class="lane-details">{fitText(details, labelWidth - measureName(name))}</tspan>
          </text>
          {draw(x, view)}
        </g>
      )),
    [rows, view.startMs, view.endMs, width],
  );

  const isVisible = (timeMs: number) => timeMs >= view.startMs && timeMs <= view.endMs;
  const panTo = (startMs: number) => setZoom({ startMs, endMs: startMs + spanMs });
  const zoomBy = (factor: number, aroundMs = isVisible(cursorMs) ? cursorMs : view.startMs + spanMs / 2) => {
    const newSpanMs = Math.max(MIN_SPAN_MS, spanMs * factor);
    const startMs = aroundMs - ((aroundMs - view.startMs) * newSpanMs) / spanMs;
    setZoom({ startMs, endMs: startMs + newSpanMs });
  };
  const moveTo = (timeMs: number) => onSelect(Math.min(Math.max(timeMs, timeline.startMs), timeline.endMs));
  // The cursor stays in view, whoever moves it.
  useEffect(() => {
    if (!isVisible(cursorMs)) panTo(cursorMs - spanMs / 2);
  }, [cursorMs]);
  const jump = (direction: 1 | -1) => {
    const timesMs = listEventTimesMs(timeline, steps).filter((timeMs) => direction * (timeMs - cursorMs) > 0);
    moveTo(timesMs.at(direction > 0 ? 0 : -1) ?? direction * Number.POSITIVE_INFINITY);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const stepMs = spanMs / (event.shiftKey ? 10 : 100);
    const action = {
      ArrowLeft: () => moveTo(cursorMs - stepMs),
      ArrowRight: () => moveTo(cursorMs + stepMs),
      PageUp: () => jump(-1),
      PageDown: () => jump(1),
      Home: () => moveTo(timeline.startMs),
      End: () => moveTo(timeline.endMs),
      '+': () => zoomBy(0.5),
      '=': () => zoomBy(0.5),
      '-': () => zoomBy(2),
      '0': () => setZoom(undefined),
    }[event.key];
    if (!action || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    action();
  };
  const locate = (event: MouseEvent & { currentTarget: Element }) => {
    const { left, top } = event.currentTarget.getBoundingClientRect();
    return { x: Math.min(Math.max(event.clientX - left, labelWidth), right), y: event.clientY - top };
  };
  const onPointerUp = (event: PointerEvent & { currentTarget: Element }) => {
    if (!drag) return;
    setDrag(undefined);
    const point = locate(event);
    const timesMs = [drag.from, point.x].map(toTimeMs);
    if (Math.abs(point.x - drag.from) >= CLICK_PIXELS)
      return setZoom({ startMs: Math.min(...timesMs), endMs: Math.max(...timesMs) });
    const probe = rows.find(({ bottom }) => point.y < bottom)?.probe;
    onSelect(toTimeMs(point.x), probe && { probe, toleranceMs: (CLICK_PIXELS * spanMs) / (right - labelWidth) });
  };
  const onWheel = (event: WheelEvent & { currentTarget: Element }) => {
    const isPan = isZoomed && Math.abs(event.deltaX) > Math.abs(event.deltaY);
    if (event.ctrlKey) zoomBy(2 ** (event.deltaY / 200), toTimeMs(locate(event).x));
    else if (isPan) panTo(toTimeMs(labelWidth + event.deltaX));
    if (event.ctrlKey || isPan) event.preventDefault();
  };

  const ticks = getAxisTicks(view.startMs, view.endMs, (right - labelWidth) / 90);
  // Lines through the rows above would cross their labels.
  const markerTop = rows.find(({ name }) => name === FAULT_ROW)?.top;
  const drawLine = (kind: string, timeMs: number, top = 0) =>
    isVisible(timeMs) && <line class={kind} x1={px(x(timeMs))} x2={px(x(timeMs))} y1={top} y2={height} />;
  const readout = [formatTime(cursorMs), describeMoment(timeline, cursorMs)].filter(Boolean).join(': ');
  const buttons = [
    ['Previous event', '‹', 'Page Up', () => jump(-1)],
    ['Next event', '›', 'Page Down', () => jump(1)],
    ['Zoom in', '+', '+, or drag across a period', () => zoomBy(0.5)],
    ['Zoom out', '−', '-', () => zoomBy(2)],
    ['Show all', 'Show all', '0', () => setZoom(undefined)],
  ] as const;
  return (
    <figure class="timeline" aria-label="Timeline">
      <div class="timeline-head">
        <span class="readout">{readout}</span>
        {isZoomed && (
          <input
            type="range"
            aria-label="Start of the visible period"
            min={timeline.startMs}
            max={timeline.endMs - spanMs}
            step={spanMs / 20}
            value={view.startMs}
            onInput={(event) => panTo(event.currentTarget.valueAsNumber)}
          />
        )}
        {buttons.map(([label, symbol, key, action]) => (
          <button type="button" class="button" title={`${label} (${key})`} onClick={action}>
            <span aria-hidden="true">{symbol}</span>
            <span class="visually-hidden">{label}</span>
          </button>
        ))}
      </div>
      <div
        class="timeline-body"
        ref={container}
        role="slider"
        tabIndex={0}
        aria-label="Selected moment"
        aria-valuemin={timeline.startMs}
        aria-valuemax={timeline.endMs}
        aria-valuenow={px(cursorMs)}
        aria-valuetext={readout}
        onKeyDown={onKeyDown}
      >
        <svg class="axis" width={width} height={AXIS_HEIGHT} aria-hidden="true">
          {ticks.map((timeMs) => (
            <text x={px(x(timeMs))} y="13" text-anchor="middle">{`${Number((timeMs / 1000).toFixed(4))} s`}</text>
          ))}
        </svg>
        <svg
          class="rows"
          width={width}
          height={height}
          aria-hidden="true"
          onPointerDown={(event) => {
            if (event.button !== 0) return;
            event.currentTarget.setPointerCapture(event.pointerId);
            setDrag({ from: locate(event).x, to: locate(event).x });
          }}
          onPointerMove={(event) => drag && setDrag({ ...drag, to: locate(event).x })}
          onPointerUp={onPointerUp}
          onPointerCancel={() => setDrag(undefined)}
          onWheel={onWheel}
        >
          <g class="axis">{ticks.map((timeMs) => drawLine('grid', timeMs))}</g>
          <g>{drawing}</g>
          <g>{timeline.markers.map(({ kind, timeMs }) => drawLine(`marker marker-${kind}`, timeMs, markerTop))}</g>
          {drag && (
            <rect
              class="brush"
              x={Math.min(drag.from, drag.to)}
              width={Math.abs(drag.to - drag.from)}
              height={height}
            />
          )}
          {drawLine('cursor', cursorMs)}
        </svg>
      </div>
      <Legend timeline={timeline} />
    </figure>
  );
}

function useElementWidth(element: { readonly current: HTMLElement | null }): number {
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const measure = () => setWidth(element.current?.clientWidth ?? 0);
    const observer = new ResizeObserver(measure);
    if (element.current) observer.observe(element.current);
    measure();
    return () => observer.disconnect();
  }, [element]);
  return width;
}

/** Moves a period into its bounds, and shortens it if it does not fit. */
function clampPeriod(period: Period, bounds: Period): Period {
  const spanMs = Math.max(MIN_SPAN_MS, period.endMs - period.startMs);
  if (spanMs >= bounds.endMs - bounds.startMs) return { startMs: bounds.startMs, endMs: bounds.endMs };
  const startMs = Math.min(Math.max(period.startMs, bounds.startMs), bounds.endMs - spanMs);
  return { startMs, endMs: startMs + spanMs };
}

/** Returns when a step, fault or lane changed, in time order. */
function listEventTimesMs({ markers, lanes }: Timeline, steps: readonly Period[]): readonly number[] {
  const periods = [...steps, ...lanes.flatMap(({ intervals }) => intervals)];
  return [...markers.map(({ timeMs }) => timeMs), ...periods.flatMap((p) => [p.startMs, p.endMs])].sort(
    (a, b) => a - b,
  );
}

function Legend({ timeline: { pauses, lanes, loads, omittedRows } }: Pick<TimelineViewProps, 'timeline'>) {
  const hasVrrp = lanes.some(({ kind }) => kind === 'master');
  const keys = [
    ['responded', 'response (height shows latency, open connections below)', true],
    ['lost', 'lost or wrong response (height shows the share)', true],
    ['pause', 'probe paused for other checks', pauses.length > 0],
    ['drained', 'out of service', lanes.some(({ kind }) => kind === 'weight')],
    ['advert', 'advert', hasVrrp],
    ['garp', 'gratuitous ARP', hasVrrp],
  ] as const;
  return (
    <ul class="legend" aria-label="Legend">
      {keys.map(
        ([kind, text, isShown]) =>
          isShown && (
            <li>
              <i class={`key key-${kind}`} /> {text}
            </li>
          ),
      )}
      {loads.length > 0 && <li>Note: {LOAD_DISCLAIMER}.</li>}
      {omittedRows > 0 && <li>{formatCountWithNoun(omittedRows, 'more row')} not shown</li>}
    </ul>
  );
}
