// The part of a report that `lab test --since` adds: its answer, and both versions on one timeline.

import type { Versions } from '../../core/model/change.ts';
import { listGroups, uniqueBy } from '../../core/util/lists.ts';
import type { ChangeReport } from '../change/entries.ts';
import { listSections } from '../change/format.ts';
import type { ChangePage, LabPage, PackedSamples, Period, Timeline } from './data.ts';

type Shift = (timeMs: number) => number;

export function buildChangePage(change: ChangeReport, labs: readonly LabPage[]): ChangePage {
  const [old, current] = ['old', 'new'].map((name) => labs.find(({ folder }) => folder === name)?.trace?.timeline);
  const { entries: _, ...verdict } = change;
  return {
    ...verdict,
    sections: listSections(change),
    ...(old && current && { timeline: mergeTimelines({ old, new: current }) }),
  };
}

/** Puts the rows of two runs below each other. Whichever reaches a fault first waits there, so that both outages begin together. */
function mergeTimelines(timelines: Versions<Timeline>): Timeline {
  const delays = [{ old: { fromMs: -Infinity, ms: 0 }, new: { fromMs: -Infinity, ms: 0 } }];
  const createShift =
    (version: keyof typeof timelines): Shift =>
    (timeMs) =>
      timeMs + (delays.findLast((delay) => delay[version].fromMs <= timeMs)?.[version].ms ?? 0);
  const [shiftOld, shiftNew] = [createShift('old'), createShift('new')];
  for (const { spec, kind, timeMs } of timelines.new.markers) {
    const lastMs = delays.at(-1)?.old.fromMs ?? 0;
    const oldMs = timelines.old.markers.find((m) => m.spec === spec && m.kind === kind && m.timeMs > lastMs)?.timeMs;
    if (oldMs === undefined) continue;
    const commonMs = Math.max(shiftOld(oldMs), shiftNew(timeMs));
    delays.push({ old: { fromMs: oldMs, ms: commonMs - oldMs }, new: { fromMs: timeMs, ms: commonMs - timeMs } });
  }
  const old = shiftTimeline(timelines.old, shiftOld, 'old');
  const current = shiftTimeline(timelines.new, shiftNew, 'new');
  const markers = uniqueBy([...old.markers, ...current.markers], ({ spec, timeMs }) => `${spec} ${timeMs.toFixed(1)}`);
  const interleave = <T>(rows: readonly T[], getName: (row: T) => string) =>
    listGroups(rows, (row) => getName(row).replace(/ \((old|new)\)/, '')).flat();
  return {
    startMs: 0,
    endMs: Math.max(old.endMs, current.endMs),
    probes: interleave([...old.probes, ...current.probes], ({ service, client }) => `${service} ${client}`),
    lanes: interleave([...old.lanes, ...current.lanes], ({ node, subject }) => `${node} ${subject}`),
    omittedRows: timelines.old.omittedRows + timelines.new.omittedRows,
    markers: markers.sort((a, b) => a.timeMs - b.timeMs),
    pauses: [],
    loads: [],
  };
}

function shiftTimeline({ endMs, probes, lanes, markers }: Timeline, shift: Shift, version: string) {
  const shiftPeriod = <P extends Period>(period: P): P => ({
    ...period,
    startMs: shift(period.startMs),
    endMs: shift(period.endMs),
  });
  return {
    endMs: shift(endMs),
    markers: markers.map((marker) => ({ ...marker, timeMs: shift(marker.timeMs) })),
    probes: probes.map(({ client, service, newConnections, heldConnections }) => ({
      client,
      service: `${service} (${version})`,
      newConnections: shiftSamples(newConnections, shift),
      heldConnections: shiftSamples(heldConnections, shift),
    })),
    lanes: lanes.map(({ kind, node, subject, intervals }) => ({
      kind,
      subject,
      node: `${node} (${version})`,
      intervals: intervals.map(shiftPeriod),
      endMs: shift(endMs),
    })),
  };
}

function shiftSamples(samples: PackedSamples, shift: Shift): PackedSamples {
  let startTenthMs = 0;
  const starts = samples.startDeltasTenthMs.map((delta) => {
    startTenthMs += delta;
    return Math.round(10 * shift(startTenthMs / 10));
  });
  return { ...samples, startDeltasTenthMs: starts.map((start, i) => start - (starts[i - 1] ?? 0)) };
}
