import { tableChange } from '../drivers/keepalived-words.ts';
import type { Lab } from '../model/lab.ts';
import { directors } from '../model/lookup.ts';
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
export function healthChanges(lab: Lab, logOf: (node: string) => string): readonly HealthChange[] {
  return directors(lab).flatMap(({ name: director }) =>
    logOf(director)
      .split('\n')
      .flatMap((line): HealthChange[] => {
        const change = tableChange(line);
        const service = lab.services.find((s) => s.vip === change?.vip && s.port === change.vipPort);
        const real = service?.reals.find((r) => r.address === change?.address && r.port === change.port);
        if (!change || !service || !real) return [];
        const at = 1000 * Date.parse(line.slice(0, line.indexOf(' ')));
        return [{ at, director, service: service.name, real: real.node, serves: change.serves }];
      }),
  );
}

/**
 * Builds a lane for each real server that health checks removed or restored in the time range, showing when it was in
 * the table.
 */
export function healthLanes(
  changes: readonly HealthChange[],
  { from, to }: { readonly from: number; readonly to: number },
  after: (at: number) => number,
): readonly LaneData[] {
  const seen = changes.filter((c) => c.at >= from && c.at <= to);
  const isOf = (c: HealthChange, other: HealthChange) =>
    c.service === other.service && c.director === other.director && c.real === other.real;
  const firsts = seen.filter((c, i) => seen.findIndex((other) => isOf(other, c)) === i);
  return firsts.map((first): LaneData => {
    const own = seen.filter((c) => isOf(c, first));
    const begins = [...(first.serves ? [] : [from]), ...own.filter((c) => c.serves).map((c) => c.at)];
    const reigns = begins.map((begin) => ({
      from: after(begin),
      to: after(own.find((c) => !c.serves && c.at >= begin)?.at ?? to),
    }));
    const instance = `${first.service} on ${first.director}`;
    return { node: first.real, instance, serves: true, adverts: [], resigned: [], announced: [], reigns };
  });
}
