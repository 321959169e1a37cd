// The rows of a timeline. Each is drawn at y = 0, between `x(view.startMs)` and `x(view.endMs)`.

import type { ComponentChild } from 'preact';
import type { Verdict } from '../../src/core/events.ts';
import type {
  LaneData,
  OutageViewModel,
  PackedSamples,
  Period,
  ProbeLine,
  Timeline,
} from '../../src/report/page/data.ts';
import { formatMs } from './format.ts';
import { chooseLabel, fitsWidth, fitText } from './labels.ts';
import { px, type Scale } from './scale.ts';

export interface TimelineStep extends Period {
  readonly number: number;
  readonly title: string;
  readonly verdict: Verdict;
  readonly failures: readonly { readonly timeMs: number; readonly label: string }[];
}

export interface TimelineRow {
  readonly name: string;
  readonly details: string;
  readonly height: number;
  /** Set if the row shows requests. */
  readonly probe?: ProbeLine;
  readonly draw: (x: Scale, view: Period) => ComponentChild;
}

/** One probe request on a timeline. */
interface Attempt {
  readonly timeMs: number;
  readonly durationMs: number;
  readonly ok: boolean;
}

/** The latency at which a bar reaches full height. */
const MAX_LATENCY_MS = 1000;
/** The share of lost requests is measured over so many before and after each. */
const SHARE_RADIUS = 20;
export const FAULT_ROW = 'Faults';
const LANE_DETAILS = { master: 'master of', weight: 'weight in', nexthop: 'next hop to' } as const;

export function listRows(
  { probes, loads, lanes, pauses, markers }: Timeline,
  steps: readonly TimelineStep[],
  outages: readonly OutageViewModel[],
): readonly TimelineRow[] {
  const failures = steps.flatMap((step) => step.failures).sort((a, b) => a.timeMs - b.timeMs);
  return [
    ...(steps.length > 0 ? [createStepRow(steps)] : []),
    ...(failures.length > 0 ? [createFailureRow(failures)] : []),
    createFaultRow(markers),
    ...probes.flatMap((probe) => {
      const own = outages.filter(
        (o) => o.startMs !== undefined && o.service === probe.service && (o.client ?? probe.client) === probe.client,
      );
      return [createProbeRow(probe, pauses), ...(own.length > 0 ? [createOutageRow(own)] : [])];
    }),
    ...(loads.length > 0 ? createLoadRows(loads) : []),
    ...lanes.map(createLaneRow),
  ];
}

interface BarProps {
  readonly period: Period;
  readonly x: Scale;
  readonly view: Period;
  readonly kind: string;
  readonly label?: string;
  /** Returns what to show instead of a label that does not fit. */
  readonly shorten?: (width: number) => string;
  readonly y?: number;
  readonly height?: number;
}

/** The visible part of a period, with its label. */
function Bar({ period, x, view, kind, label = '', shorten, y = 3, height = 16 }: BarProps) {
  if (period.endMs < view.startMs || period.startMs > view.endMs) return null;
  const left = x(Math.max(period.startMs, view.startMs));
  const width = Math.max(2, x(Math.min(period.endMs, view.endMs)) - left - 1);
  return (
    <g class={`bar bar-${kind}`}>
      {label !== '' && <title>{label}</title>}
      <rect x={px(left)} y={y} width={px(width)} height={height} rx="3" />
      <text x={px(left + 5)} y={y + 12}>
        {fitsWidth(label, width - 6) ? label : shorten?.(width - 6)}
      </text>
    </g>
  );
}

function createStepRow(steps: readonly TimelineStep[]): TimelineRow {
  return {
    name: 'Steps',
    details: '',
    height: 22,
    draw: (x, view) => (
      <g class="step-bars">
        {steps.map((step) => {
          const label = `${step.number}. ${step.title}`;
          const shorten = (width: number) => fitText(label, width) || fitText(`${step.number}`, width);
          return <Bar period={step} x={x} view={view} kind={step.verdict} label={label} shorten={shorten} />;
        })}
      </g>
    ),
  };
}

function createFailureRow(failures: TimelineStep['failures']): TimelineRow {
  return {
    name: 'Failed checks',
    details: '',
    height: 22,
    draw: (x, view) =>
      failures
        .filter(({ timeMs }) => timeMs >= view.startMs && timeMs <= view.endMs)
        .map(({ timeMs, label }, i, visible) => {
          const roomAfter = x(visible[i + 1]?.timeMs ?? view.endMs) - x(timeMs) - 16;
          // A run tends to end soon after its first failure, which leaves the room on the left.
          const roomBefore = i === 0 ? x(timeMs) - x(view.startMs) - 16 : 0;
          const isBefore = roomBefore > roomAfter;
          return (
            <g class="failure">
              <title>{label}</title>
              <circle cx={px(x(timeMs))} cy="11" r="5" />
              <text x={px(x(timeMs) + (isBefore ? -9 : 9))} y="15" text-anchor={isBefore ? 'end' : 'start'}>
                {fitText(label, Math.max(roomBefore, roomAfter))}
              </text>
            </g>
          );
        }),
  };
}

function createFaultRow(markers: Timeline['markers']): TimelineRow {
  return {
    name: FAULT_ROW,
    details: '',
    height: 22,
    draw: (x, view) =>
      markers.map(({ timeMs, kind, text }, i) => {
        if (timeMs < view.startMs || timeMs > view.endMs) return null;
        const room = x(Math.min(markers[i + 1]?.timeMs ?? view.endMs, view.endMs)) - x(timeMs);
        return (
          <text class={`event event-${kind}`} x={px(x(timeMs) + 5)} y="15">
            <title>{text}</title>
            {kind === 'heal' ? chooseLabel([text, 'heal'], room - 8) : fitText(text, room - 8)}
          </text>
        );
      }),
  };
}

function unpackSamples({ startDeltasTenthMs, durationsTenthMs, lostIndexes }: PackedSamples): readonly Attempt[] {
  const lost = new Set(lostIndexes);
  let timeTenthMs = 0;
  return startDeltasTenthMs.map((delta, i) => {
    timeTenthMs += delta;
    return { timeMs: timeTenthMs / 10, durationMs: (durationsTenthMs[i] ?? 0) / 10, ok: !lost.has(i) };
  });
}

/** Returns an SVG path of vertical lines from `bottom` upwards: for each pixel column, the highest of its values. */
function drawColumns(
  values: readonly (readonly [timeMs: number, height: number])[],
  x: Scale,
  view: Period,
  bottom: number,
) {
  const heights = new Map<number, number>();
  for (const [timeMs, height] of values) {
    if (timeMs < view.startMs || timeMs > view.endMs) continue;
    const column = Math.round(x(timeMs));
    heights.set(column, Math.max(height, heights.get(column) ?? 0));
  }
  return [...heights].map(([column, height]) => `M${column} ${bottom}v${px(-height)}`).join('');
}

/** Returns the share of lost requests around one, within the burst of losses to which it belongs. */
export function measureLostShare(attempts: readonly Pick<Attempt, 'ok'>[], index: number): number {
  const nearby = attempts.slice(Math.max(0, index - SHARE_RADIUS), index + SHARE_RADIUS + 1).map(({ ok }) => ok);
  const burst = nearby.slice(nearby.indexOf(false), nearby.lastIndexOf(false) + 1);
  return burst.filter((ok) => !ok).length / burst.length;
}

/**
 * A bar for each new connection, with the held connections underneath. The height shows the latency of a response on a
 * logarithmic scale, and for a lost request the share of its neighbours that were lost too.
 */
function createProbeRow(probe: ProbeLine, pauses: readonly Period[]): TimelineRow {
  const opened = unpackSamples(probe.newConnections);
  const getHeight = ({ ok, durationMs }: Attempt, index: number) => {
    const latency = Math.min(1, Math.log(1 + 9 * durationMs) / Math.log(1 + 9 * MAX_LATENCY_MS));
    return ok ? Math.max(3, 28 * latency) : Math.max(6, 28 * measureLostShare(opened, index));
  };
  const held = unpackSamples(probe.heldConnections);
  const series = [true, false].map((ok) => ({
    kind: ok ? 'responded' : 'lost',
    opened: opened.flatMap((a, i) => (a.ok === ok ? [[a.timeMs, getHeight(a, i)] as const] : [])),
    held: held.filter((a) => a.ok === ok).map((a) => [a.timeMs + (ok ? 0 : a.durationMs), 6] as const),
  }));
  return {
    name: probe.service,
    details: `from ${probe.client}`,
    height: 42,
    probe,
    draw: (x, view) => (
      <g class="probe">
        {pauses.map((pause) => (
          <Bar period={pause} x={x} view={view} kind="pause" height={28} />
        ))}
        {series.map(({ kind, opened, held }) => (
          <path class={kind} d={drawColumns(held, x, view, 40) + drawColumns(opened, x, view, 31)} />
        ))}
      </g>
    ),
  };
}

function createOutageRow(outages: readonly OutageViewModel[]): TimelineRow {
  return {
    name: '',
    details: 'outage and limit',
    height: 22,
    draw: (x, view) =>
      outages.map(({ startMs = 0, outageMs, budgetMs, toleranceMs, verdict }, i) => {
        const endMs = startMs + Math.max(outageMs, (budgetMs ?? 0) + toleranceMs);
        if (endMs < view.startMs || startMs > view.endMs) return null;
        const label = `${formatMs(outageMs)}${budgetMs === undefined ? '' : ` of ${formatMs(budgetMs)}`}`;
        const room = x(Math.min(outages[i + 1]?.startMs ?? view.endMs, view.endMs)) - x(endMs) - 8;
        const kind = verdict === 'failed' ? 'outage-failed' : 'outage';
        return (
          <g class="outage">
            <title>{label}</title>
            <Bar period={{ startMs, endMs }} x={x} view={view} kind="budget" />
            <Bar period={{ startMs, endMs: startMs + outageMs }} x={x} view={view} kind={kind} y={6} height={10} />
            {budgetMs !== undefined && <path class="budget" d={drawColumns([[startMs + budgetMs, 20]], x, view, 21)} />}
            <text class="outage-label" x={px(x(endMs) + 5)} y="15">
              {chooseLabel([label, formatMs(outageMs)], room)}
            </text>
          </g>
        );
      }),
  };
}

function createLoadRows(loads: Timeline['loads']): readonly TimelineRow[] {
  const seconds = loads.flatMap(({ startMs, seconds }) =>
    seconds.map((second, i) => ({ ...second, startMs: startMs + 1000 * i, endMs: startMs + 1000 * (i + 1) })),
  );
  /** Stacks two values for each second. */
  const createRow = (
    name: string,
    kinds: readonly [string, string],
    getValues: (second: (typeof seconds)[number]) => readonly [lower: number, total: number],
    describeMax: (max: number) => string,
  ): TimelineRow => {
    const max = seconds.reduce((highest, second) => Math.max(highest, getValues(second)[1]), 0);
    return {
      name,
      details: describeMax(max),
      height: 42,
      draw: (x, view) =>
        seconds.map((second) => {
          const { responses, errors, p50Ms = 0, p99Ms = 0 } = second;
          const [lower = 0, total = 0] = getValues(second).map((value) => px((36 * value) / (max || 1)));
          return (
            <g class="load">
              <title>{`${responses} responses, ${errors} errors, p50 ${formatMs(p50Ms)}, p99 ${formatMs(p99Ms)}`}</title>
              <Bar period={second} x={x} view={view} kind={kinds[1]} y={40 - total} height={total} />
              <Bar period={second} x={x} view={view} kind={kinds[0]} y={40 - lower} height={lower} />
            </g>
          );
        }),
    };
  };
  return [
    createRow(
      'Load',
      ['responses', 'errors'],
      (s) => [s.responses, s.responses + s.errors],
      (max) => `up to ${max} requests/s`,
    ),
    createRow(
      'Latency',
      ['p50', 'p99'],
      (s) => [s.p50Ms ?? 0, s.p99Ms ?? 0],
      (max) => `p50, p99 to ${formatMs(max)}`,
    ),
  ];
}

function drawWeights({ intervals, endMs }: LaneData, x: Scale, view: Period): ComponentChild {
  return intervals.map(({ weight, ...period }, i) => {
    const gap = { startMs: period.endMs, endMs: intervals[i + 1]?.startMs ?? endMs ?? view.endMs };
    const kind = weight === 0 ? 'drained' : 'weight';
    return (
      <>
        <Bar
          period={period}
          x={x}
          view={view}
          kind={kind}
          label={`weight ${weight}`}
          shorten={(width) => fitText(`${weight}`, width)}
        />
        {gap.endMs > gap.startMs && (
          <Bar
            period={gap}
            x={x}
            view={view}
            kind="drained"
            label="not in the table"
            shorten={(width) => fitText('out', width)}
          />
        )}
      </>
    );
  });
}

function createLaneRow(lane: LaneData): TimelineRow {
  const { kind, node, subject, intervals, advertTimesMs = [], resignTimesMs = [], announcementTimesMs = [] } = lane;
  return {
    name: node,
    details: `${LANE_DETAILS[kind]} ${subject}`,
    height: 22,
    draw: (x, view) => {
      const drawTicks = (timesMs: readonly number[], height: number, bottom: number) =>
        drawColumns(
          timesMs.map((timeMs) => [timeMs, height]),
          x,
          view,
          bottom,
        );
      return (
        <g class="lane">
          {kind === 'weight'
            ? drawWeights(lane, x, view)
            : intervals.map((period) => <Bar period={period} x={x} view={view} kind={kind} />)}
          <path class="advert" d={drawTicks(advertTimesMs, 8, 19)} />
          <path class="garp" d={drawTicks(announcementTimesMs, 8, 10)} />
          <path class="lost" d={drawTicks(resignTimesMs, 18, 20)} />
        </g>
      );
    },
  };
}
