import type { CheckResult } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { Packet, VrrpPacket } from '../../core/net/packet.ts';
import { isHeld } from '../../verify/analysis/samples.ts';
import {
  findAddressAnnouncements,
  findMasterIntervals,
  isAdvertForInstance,
  isAdvertSentBy,
} from '../../verify/analysis/vrrp-sender.ts';
import type { ProbeSample } from '../../verify/recording/probe-sample.ts';
import type { LaneData, OutageViewModel, ProbeLine, Timeline, TimelineMarker } from './data.ts';
import type { RecordedFaultRun, ResultContext } from './fault-runs.ts';
import { buildHealthLanes, type HealthChange } from './health-lanes.ts';
import type { CaptureTimeRange } from './packets.ts';
import { packSamples } from './samples.ts';

/** How much time a timeline shows before the fault. */
const LEAD_IN_MS = 1500;

/** A result, and the key that identifies it within its step. */
export interface KeyedResult {
  readonly key: string;
  readonly result: CheckResult;
}

export interface TimelineEvent {
  readonly timeUs: number;
  readonly kind: TimelineMarker['kind'];
  readonly text: string;
}

/** Returns the time range covered by a run's samples, or undefined if there are none. */
export function getRunTimeRange({ probes }: RecordedFaultRun): CaptureTimeRange | undefined {
  let startUs = Number.POSITIVE_INFINITY;
  let endUs = 0;
  for (const { samples } of probes)
    for (const s of samples) {
      startUs = Math.min(startUs, s.at);
      endUs = Math.max(endUs, s.end);
    }
  return endUs > 0 ? { startUs, endUs } : undefined;
}

/** Returns undefined if the run has no samples. */
export function buildTimeline(
  lab: Lab | undefined,
  run: RecordedFaultRun & { readonly checks: readonly KeyedResult[] },
  events: readonly TimelineEvent[],
  { announcements, health }: { readonly announcements: readonly Packet[]; readonly health: readonly HealthChange[] },
  maxSamples: number,
): Timeline | undefined {
  const range = getRunTimeRange(run);
  if (!range) return undefined;
  const eventsInRange = events.filter((h) => h.timeUs >= range.startUs && h.timeUs <= range.endUs);
  const faults = eventsInRange.filter((h) => h.kind === 'fault');
  const originUs = faults[0]?.timeUs ?? range.startUs;
  const toTimelineMs = (timeUs: number) => (timeUs - originUs) / 1000;
  const startMs = Math.max(toTimelineMs(range.startUs), -LEAD_IN_MS);
  const inView = announcements.filter((p) => p.timeUs >= originUs + startMs * 1000 && p.timeUs <= range.endUs);
  return {
    title: faults.map(({ text }) => text).join(', then ') || 'client impact',
    startMs,
    endMs: toTimelineMs(range.endUs),
    probes: buildProbeLines(run, originUs, startMs, maxSamples),
    ...(run.omittedRows && { omittedRows: run.omittedRows }),
    pauses: (run.pauses ?? [])
      .filter(({ startUs }) => startUs > originUs && startUs < range.endUs)
      .map(({ startUs, endUs }) => ({
        startMs: toTimelineMs(startUs),
        endMs: toTimelineMs(Math.min(endUs, range.endUs)),
      })),
    markers: eventsInRange.map(({ timeUs, kind, text }) => ({ timeMs: toTimelineMs(timeUs), kind, text })),
    lanes: [
      ...(lab ? buildVrrpLanes(lab, inView, toTimelineMs) : []),
      ...buildHealthLanes(health, { startUs: originUs + startMs * 1000, endUs: range.endUs }, toTimelineMs),
    ],
    outages: run.checks.flatMap(
      ({ key, result }) => toOutagePage(key, result, toTimelineMs, run.results.get(result)) ?? [],
    ),
  };
}

function buildProbeLines(
  { probes }: RecordedFaultRun,
  originUs: number,
  startMs: number,
  maxSamples: number,
): readonly ProbeLine[] {
  return probes.map(({ samples: allSamples, ...names }) => {
    const samples = allSamples.filter((s) => (s.at - originUs) / 1000 >= startMs);
    return {
      ...names,
      newConnections: packSamples(
        samples.filter((s) => s.kind === 'new'),
        originUs,
        maxSamples,
      ),
      heldConnections: packSamples(
        samples.filter((s) => isHeld(s) || s.kind === 'stream'),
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
        (p): p is VrrpPacket => isAdvertForInstance(vrrp, p) && isAdvertSentBy(node, p),
      );
      return {
        node: name,
        instance: vrrp.name,
        advertTimesMs: nodeAdverts.filter((p) => p.priority > 0).map((p) => toTimelineMs(p.timeUs)),
        resignTimesMs: nodeAdverts.filter((p) => p.priority === 0).map((p) => toTimelineMs(p.timeUs)),
        announcements: findAddressAnnouncements(vrrp, node, packets).map((a) => ({
          timeMs: toTimelineMs(a.timeUs),
          address: a.address,
        })),
        activeIntervals: periods
          .filter((r) => r.node === name)
          .map((r) => ({ startMs: toTimelineMs(r.startUs), endMs: toTimelineMs(r.endUs) })),
      };
    });
  });
}

/** Returns undefined if the check did not measure an outage. */
function toOutagePage(
  key: string,
  { subject, verdict, expected, metrics }: CheckResult,
  toTimelineMs: (timeUs: number) => number,
  { samples, change }: ResultContext = {},
): OutageViewModel | undefined {
  const { outageMs, budgetMs, toleranceMs = 0 } = metrics ?? {};
  if (outageMs === undefined || !samples) return undefined;
  const startUs = outageMs > 0 ? findOutageStartUs(samples, outageMs) : undefined;
  return {
    check: key,
    ...(change && { change }),
    subject,
    verdict,
    outageMs,
    ...(budgetMs === undefined ? {} : { budgetMs }),
    toleranceMs,
    expected,
    ...(startUs === undefined ? {} : { startMs: toTimelineMs(startUs) }),
  };
}

/** Calculates the start of an outage backwards from the first response after the last loss. */
function findOutageStartUs(samples: readonly ProbeSample[], outageMs: number): number | undefined {
  const newConnections = samples.filter((s) => s.kind === 'new').sort((a, b) => a.at - b.at);
  const lastLostIndex = newConnections.findLastIndex((s) => !s.ok);
  const recovery = newConnections[lastLostIndex + 1];
  return lastLostIndex < 0 || !recovery ? undefined : recovery.at - outageMs * 1000;
}
