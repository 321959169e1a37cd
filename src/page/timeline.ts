import { findMasterIntervals, SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import { isAdvertForInstance, isAdvertSentBy } from '../checks/sender.ts';
import { findAddressAnnouncements } from '../checks/takeover.ts';
import type { CheckResult } from '../events.ts';
import type { Lab } from '../model/lab.ts';
import { getNode } from '../model/lookup.ts';
import type { Packet, VrrpPacket } from '../net/packet.ts';
import type { ProbeSample } from '../scenario/outage.ts';
import type { LaneData, OutagePage, ProbeLine, Timeline, TimelineMarker } from './data.ts';
import { buildHealthLanes, type HealthChange } from './health-lanes.ts';
import type { CaptureTimeRange } from './packets.ts';
import { packSamples } from './samples.ts';

/** How much time a timeline shows before the fault. */
const LEAD_IN_MS = 1500;

/** The samples of one probe, taken after the fault was injected (`loss`) or healed (`return`). */
export interface ProbeFile {
  readonly name: string;
  readonly half: 'loss' | 'return';
  readonly client: string | undefined;
  readonly samples: readonly ProbeSample[];
}

export interface TimelineEvent {
  readonly at: number;
  readonly kind: TimelineMarker['kind'];
  readonly text: string;
}

/** One run of a fault step: its probes and the results based on them. */
export interface RecordedFaultRun {
  readonly probes: readonly ProbeFile[];
  readonly results: readonly { readonly key: string; readonly result: CheckResult }[];
}

/** Returns the time range covered by a run's samples, or undefined if there are none. */
export function getRunTimeRange({ probes }: RecordedFaultRun): CaptureTimeRange | undefined {
  let [startUs, endUs] = [Number.POSITIVE_INFINITY, 0];
  for (const { samples } of probes)
    for (const s of samples) {
      startUs = Math.min(startUs, s.at);
      endUs = Math.max(endUs, s.end);
    }
  return endUs > 0 ? { from: startUs, to: endUs } : undefined;
}

/** Returns undefined if the run has no samples. */
export function buildTimeline(
  lab: Lab | undefined,
  run: RecordedFaultRun,
  events: readonly TimelineEvent[],
  {
    announced: announcements,
    health,
  }: { readonly announced: readonly Packet[]; readonly health: readonly HealthChange[] },
  maxSamples: number,
): Timeline | undefined {
  const range = getRunTimeRange(run);
  if (!range) return undefined;
  const eventsInRange = events.filter((h) => h.at >= range.from && h.at <= range.to);
  const fault = eventsInRange.find((h) => h.kind === 'fault');
  const originUs = fault?.at ?? range.from;
  const toTimelineMs = (timeUs: number) => (timeUs - originUs) / 1000;
  const startMs = Math.max(toTimelineMs(range.from), -LEAD_IN_MS);
  const inView = announcements.filter((p) => p.at >= originUs + startMs * 1000 && p.at <= range.to);
  return {
    title: fault?.text ?? 'client impact',
    from: startMs,
    to: toTimelineMs(range.to),
    probes: buildProbeLines(run, originUs, startMs, maxSamples),
    marks: eventsInRange.map(({ at: timeUs, kind, text }) => ({ at: toTimelineMs(timeUs), kind, text })),
    lanes: [
      ...(lab ? buildVrrpLanes(lab, inView, toTimelineMs) : []),
      ...buildHealthLanes(health, { from: originUs + startMs * 1000, to: range.to }, toTimelineMs),
    ],
    outages: run.results.flatMap(({ key, result }) => toOutagePage(run, key, result, toTimelineMs) ?? []),
  };
}

function buildProbeLines(
  { probes }: RecordedFaultRun,
  originUs: number,
  startMs: number,
  maxSamples: number,
): readonly ProbeLine[] {
  const clients = [...new Set(probes.map((p) => p.client))];
  return clients.map((client) => {
    const samples = probes
      .filter((p) => p.client === client)
      .flatMap((p) => p.samples)
      .filter((s) => (s.at - originUs) / 1000 >= startMs);
    return {
      client: client ?? '',
      fresh: packSamples(
        samples.filter((s) => s.kind === 'new'),
        originUs,
        maxSamples,
      ),
      held: packSamples(
        samples.filter((s) => s.kind === 'held' || s.kind === 'stream'),
        originUs,
        maxSamples / 2,
      ),
    };
  });
}

/** Builds a lane for each member of each VRRP instance from captured packets. */
export function buildVrrpLanes(
  lab: Lab,
  packets: readonly Packet[],
  toTimelineMs: (timeUs: number) => number,
): readonly LaneData[] {
  return lab.vrrp.flatMap((vrrp) => {
    const periods = findMasterIntervals(lab, vrrp, packets);
    return vrrp.members.map(({ node: name }): LaneData => {
      const node = getNode(lab, name);
      const nodeAdverts = packets.filter(
        (p): p is VrrpPacket => isAdvertForInstance(vrrp, p) && isAdvertSentBy(vrrp, node, p),
      );
      return {
        node: name,
        instance: vrrp.name,
        adverts: nodeAdverts.filter((p) => p.priority > 0).map((p) => toTimelineMs(p.at)),
        resigned: nodeAdverts.filter((p) => p.priority === 0).map((p) => toTimelineMs(p.at)),
        announced: findAddressAnnouncements(vrrp, node, packets).map((a) => ({
          at: toTimelineMs(a.at),
          address: a.address,
        })),
        reigns: periods
          .filter((r) => r.node === name)
          .map((r) => ({ from: toTimelineMs(r.from), to: toTimelineMs(r.to) })),
      };
    });
  });
}

/** Returns undefined if the check did not measure an outage. */
function toOutagePage(
  { probes }: RecordedFaultRun,
  key: string,
  { subject, verdict, expected: promised, metrics: figures, evidence }: CheckResult,
  toTimelineMs: (timeUs: number) => number,
): OutagePage | undefined {
  const { outageMs, budgetMs } = figures ?? {};
  const probe = probes.find((p) => evidence.some((e) => e.startsWith(p.name)));
  if (outageMs === undefined || !probe) return undefined;
  const startUs = outageMs > 0 ? findOutageStartUs(probe.samples, outageMs) : undefined;
  return {
    check: key,
    subject,
    verdict,
    outage: outageMs,
    ...(budgetMs === undefined ? {} : { budget: budgetMs }),
    margin: budgetMs === undefined || budgetMs === 0 ? 0 : SCHEDULING_MARGIN_MS,
    words: /\((.*)\), margin/.exec(promised)?.[1] ?? promised,
    ...(startUs === undefined ? {} : { from: toTimelineMs(startUs) }),
  };
}

/** Calculates the start of an outage backwards from the first response after the last loss. */
function findOutageStartUs(samples: readonly ProbeSample[], outageMs: number): number | undefined {
  const newConnections = samples.filter((s) => s.kind === 'new').sort((a, b) => a.at - b.at);
  const lastLostIndex = newConnections.findLastIndex((s) => !s.ok);
  const recovery = newConnections[lastLostIndex + 1];
  return lastLostIndex < 0 || !recovery ? undefined : recovery.at - outageMs * 1000;
}
