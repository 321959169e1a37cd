import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import { parseTableChange } from '../../nodes/keepalived/log.ts';
import type { LaneData } from './data.ts';

/** A real server being added to or removed from a director's service table. */
export interface HealthChange {
  readonly timeUs: number;
  readonly director: string;
  readonly service: string;
  readonly realServer: string;
  readonly isServing: boolean;
}

/** Extracts the table changes made by health checks. `readLog` returns a node's log with timestamps. */
export function parseHealthChanges(lab: Lab, readLog: (node: string) => string): readonly HealthChange[] {
  return getDirectors(lab).flatMap(({ name: director }) =>
    readLog(director)
      .split('\n')
      .flatMap((line): HealthChange[] => {
        const change = parseTableChange(line);
        const service = lab.services.find((s) => s.vip === change?.vip && s.port === change.vipPort);
        const realServer = service?.realServers.find((r) => r.address === change?.address && r.port === change.port);
        if (!change || !service || !realServer) return [];
        const timeUs = 1000 * Date.parse(line.slice(0, line.indexOf(' ')));
        return [{ timeUs, director, service: service.name, realServer: realServer.node, isServing: change.inService }];
      }),
  );
}

/**
 * Builds a lane for each real server that health checks removed or restored in the time range, showing when it was in
 * the table.
 */
export function buildHealthLanes(
  changes: readonly HealthChange[],
  { startUs, endUs }: { readonly startUs: number; readonly endUs: number },
  toTimelineMs: (timeUs: number) => number,
): readonly LaneData[] {
  const changesInRange = changes.filter((c) => c.timeUs >= startUs && c.timeUs <= endUs);
  const isSameLane = (c: HealthChange, other: HealthChange) =>
    c.service === other.service && c.director === other.director && c.realServer === other.realServer;
  const firstChanges = changesInRange.filter((c, i) => changesInRange.findIndex((other) => isSameLane(other, c)) === i);
  return firstChanges.map((first): LaneData => {
    const laneChanges = changesInRange.filter((c) => isSameLane(c, first));
    const startTimesUs = [
      ...(first.isServing ? [] : [startUs]),
      ...laneChanges.filter((c) => c.isServing).map((c) => c.timeUs),
    ];
    const activeIntervals = startTimesUs.map((startUs) => ({
      startMs: toTimelineMs(startUs),
      endMs: toTimelineMs(laneChanges.find((c) => !c.isServing && c.timeUs >= startUs)?.timeUs ?? endUs),
    }));
    const instance = `${first.service} on ${first.director}`;
    return {
      node: first.realServer,
      instance,
      isRealServer: true,
      advertTimesMs: [],
      resignTimesMs: [],
      announcements: [],
      activeIntervals,
    };
  });
}
