import type { LaneData } from '../../src/report/page/data.ts';
import { px, type Scale } from './scale.ts';
import { drawVerticalLines } from './timeline-path.ts';

export interface TimelineLaneProps {
  readonly lane: LaneData;
  readonly x: Scale;
  readonly top: number;
  readonly right: number;
}

/**
 * Draws a director's master intervals, adverts and address announcements, or the intervals when a real server was in
 * the service table.
 */
export function TimelineLane({ lane, x, top, right }: TimelineLaneProps) {
  const middle = top + 15;
  return (
    <g class="lane">
      <text class="lane-name" x="8" y={middle + 4}>
        {lane.node} <tspan class="lane-details">{lane.instance}</tspan>
      </text>
      <line class="baseline" x1="132" x2={right} y1={middle} y2={middle} />
      {lane.activeIntervals.map((r) => (
        <rect
          class={lane.isRealServer ? 'interval interval-serving' : 'interval'}
          x={px(x(r.startMs))}
          y={middle - 7}
          width={px(Math.max(2, x(r.endMs) - x(r.startMs)))}
          height="14"
          rx="3"
        />
      ))}
      <path class="advert" d={drawVerticalLines(lane.advertTimesMs, x, middle - 7, middle + 7)} />
      <path class="lost" d={drawVerticalLines(lane.resignTimesMs, x, middle - 9, middle + 9)} />
      <path
        class="garp"
        d={lane.announcements.map(({ timeMs }) => `M${px(x(timeMs))} ${middle - 6}l3.5 -6h-7z`).join('')}
      />
    </g>
  );
}
