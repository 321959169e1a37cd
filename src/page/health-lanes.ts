import { parseTableChange } from '../drivers/keepalived-words.ts';
import type { Lab } from '../model/lab.ts';
import { getDirectors } from '../model/lookup.ts';
import type { LaneData } from './data.ts';

/** A real server being added to or removed from a director's service table. */
export interface HealthChange {
  readonly at: number;
  readonly director: string;
  readonly service: string;
  readonly real: string;
  readonly serves: boolean;
}

/** Extracts the table changes made by health checks. `readLog` returns a node's log with timestamps. */
export function parseHealthChanges(lab: Lab, readLog: (node: string) => string): readonly HealthChange[] {
  return getDirectors(lab).flatMap(({ name: director }) =>
    readLog(director)
      .split('\n')
      .flatMap((line): HealthChange[] => {
        const change = parseTableChange(line);
        const service = lab.services.find((s) => s.vip === change?.vip && s.port === change.vipPort);
        const realServer = service?.reals.find((r) => r.address === change?.address && r.port === change.port);
        if (!change || !service || !realServer) return [];
        const timeUs = 1000 * Date.parse(line.slice(0, line.indexOf(' ')));
        return [{ at: timeUs, director, service: service.name, real: realServer.node, serves: change.serves }];
      }),
  );
}

/**
 * Builds a lane for each real server that health checks removed or restored in the time range, showing when it was in
 * the table.
 */
export function buildHealthLanes(
  changes: readonly HealthChange[],
  { from: startUs, to: endUs }: { readonly from: number; readonly to: number },
  toTimelineMs: (timeUs: number) => number,
): readonly LaneData[] {
  const changesInRange = changes.filter((c) => c.at >= startUs && c.at <= endUs);
  const isSameLane = (c: HealthChange, other: HealthChange) =>
    c.service === other.service && c.director === other.director && c.real === other.real;
  const firstChanges = changesInRange.filter((c, i) => changesInRange.findIndex((other) => isSameLane(other, c)) === i);
  return firstChanges.map((first): LaneData => {
    const laneChanges = changesInRange.filter((c) => isSameLane(c, first));
    const startTimesUs = [...(first.serves ? [] : [startUs]), ...laneChanges.filter((c) => c.serves).map((c) => c.at)];
    const activeIntervals = startTimesUs.map((startUs) => ({
      from: toTimelineMs(startUs),
      to: toTimelineMs(laneChanges.find((c) => !c.serves && c.at >= startUs)?.at ?? endUs),
    }));
    const instance = `${first.service} on ${first.director}`;
    return {
      node: first.real,
      instance,
      serves: true,
      adverts: [],
      resigned: [],
      announced: [],
      reigns: activeIntervals,
    };
  });
}
