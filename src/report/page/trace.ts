// Turns the recording of a run into what the report shows at any moment: tables, logs, frames and lost requests.

import type { CheckResult } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { ConnectionHop } from '../../verify/analysis/hops.ts';
import { traceSample } from '../../verify/analysis/sample-path.ts';
import { isHeld } from '../../verify/analysis/samples.ts';
import type { ProbeSample, RecordingEntry } from '../../verify/recording/entries.ts';
import type { CheckViewModel, Diagram, LostRequest, OutageViewModel, StepViewModel, Trace } from './data.ts';
import { getHopPoints } from './diagram.ts';
import { toFramePage } from './frames.ts';
import { createServiceViewBuilder, packTables } from './tables.ts';
import { buildTimeline, groupSamples, type Observations, replayLeniently, type SampleRow } from './timeline.ts';

/** How many samples take the room of one log line, frame or traced request. */
const SAMPLES_PER_ITEM = { log: 8, frame: 8, request: 50 };

/** The date with which keepalived, nginx, FRR and others start a line. The page shows the time on the timeline instead. */
const LOG_DATE = /^(\S+: )?(?:\w{3} \w{3} +\d+ [\d:.]{8,} \d{4}:|\d{4}[/-]\d\d[/-]\d\d +[\d:.]{7,}) /;

const UNTRACED_OUTCOME = 'The report has no packets of this request. `lab test --evidence all` keeps them.';

type Timed = { readonly timeUs: number };

/** A result, and the key that identifies it within its step. */
export interface KeyedResult {
  readonly key: string;
  readonly result: CheckResult;
}

interface TracedRun {
  readonly trace: Trace;
  /** Returns when the step with these results ran, and the outages that it measured. */
  readonly locateStep: (checks: readonly KeyedResult[]) => Pick<StepViewModel, 'period' | 'outages'>;
  readonly locateCheck: (result: CheckResult) => CheckViewModel['timeMs'];
}

/** When a check was decided, and the repetition of its step up to the next one. */
interface ResultContext {
  readonly timeUs: number;
  readonly startUs: number;
  readonly endUs: number;
  readonly entries: readonly RecordingEntry[];
}

/**
 * Returns undefined if no step was recorded.
 * @param results Complete and in order, like the checks of the recording's checkpoints.
 */
export function buildTrace(
  observations: Observations,
  diagram: Diagram,
  results: readonly CheckResult[],
  maxSamples: number,
): TracedRun | undefined {
  const { lab, entries, packets } = observations;
  const originUs = entries.find(({ kind }) => kind === 'step')?.timeUs;
  if (originUs === undefined) return undefined;
  // Nodes write the times of their own entries, so only the runner's are trusted.
  const endUs = entries.findLast(({ kind }) => kind === 'end' || kind === 'checkpoint')?.timeUs ?? originUs;
  const toMs = (timeUs: number) => (timeUs - originUs) / 1000;
  const rows = groupSamples(observations);
  const contexts = locateResults(entries, results, endUs);
  const toServiceViews = createServiceViewBuilder(lab);
  const tables = entries
    .filter((entry) => entry.kind === 'table')
    .map(({ timeUs, node, table }) => ({ timeMs: toMs(timeUs), node, services: toServiceViews(table) }))
    .sort((a, b) => a.timeMs - b.timeMs);
  const loads = [...contexts].flatMap(([{ series }, context]) => {
    const startUs = context.entries.find((entry) => entry.kind === 'load')?.requests[0]?.[0];
    return series && startUs !== undefined ? { startMs: toMs(startUs), seconds: series } : [];
  });

  const losses = rows.flatMap((row) => row.samples.flatMap((s) => (s.ok ? [] : { ...row, sample: s, timeUs: s.at })));
  const eventTimesUs = [
    ...entries.flatMap(({ kind, timeUs }) => (kind === 'fault' || kind === 'step' ? timeUs : [])),
    ...rows.flatMap(({ samples }) => samples.flatMap((s, i) => (s.ok === (samples[i - 1]?.ok ?? true) ? [] : s.at))),
  ].sort((a, b) => a - b);
  const excerpt = <T extends Timed, U>(all: readonly T[], cost: number, convert: (item: T) => U) => ({
    items: selectNearest(all, eventTimesUs, maxSamples / cost).map(convert),
    total: all.length,
  });
  const isTraceable = createTraceableTest(entries);
  // The others would only show that they are lost, as the timeline does.
  const listedLosses = losses.filter(({ sample }) => isTraceable(sample) || sample.status !== undefined);
  const capture = replayLeniently(observations, Infinity);
  const toLostRequest = ({ client, service, sample }: (typeof losses)[number]): LostRequest => {
    const hops = isTraceable(sample) ? traceSample(capture, client, sample) : [];
    const toLines = (isReply: boolean) =>
      hops.flatMap((hop) => (hop.isReply === isReply ? [getHopPoints({ ...hop, ...hop.frame }, diagram)] : []));
    return {
      timeMs: toMs(sample.at),
      client,
      service,
      reason: sample.why ?? 'lost',
      outcome: isTraceable(sample) ? describeOutcome(client, sample, hops) : UNTRACED_OUTCOME,
      hops: hops.map(({ frame, from, to }) => ({ ...toFramePage(lab, frame, { originUs }), from, to })),
      path: { requests: toLines(false), replies: toLines(true) },
    };
  };
  const logs = entries.filter((entry) => entry.kind === 'log');
  const timeline = buildTimeline(observations, tables, { startUs: originUs, endUs, originUs }, maxSamples, rows);
  return {
    trace: {
      timeline: { ...timeline, loads },
      instancesByVip: mapVipsToInstances(lab),
      ...packTables(tables),
      logs: excerpt(logs, SAMPLES_PER_ITEM.log, ({ timeUs, node, text }) => ({
        timeMs: toMs(timeUs),
        node,
        text: text.replace(LOG_DATE, '$1'),
      })),
      frames: excerpt(packets, SAMPLES_PER_ITEM.frame, (packet) => toFramePage(lab, packet, { originUs })),
      lostRequests: { ...excerpt(listedLosses, SAMPLES_PER_ITEM.request, toLostRequest), total: losses.length },
    },
    locateCheck: (result) => {
      const context = contexts.get(result);
      return context && toMs(findFirstLossUs(result, context, rows) ?? context.timeUs);
    },
    locateStep: (checks) => {
      const located = checks.flatMap((check) => {
        const context = contexts.get(check.result);
        return context ? { ...check, context } : [];
      });
      const [first] = located;
      const last = located.at(-1);
      return {
        outages: located.flatMap((check) => toOutage(check, check.context, rows, toMs) ?? []),
        ...(first && last && { period: { startMs: toMs(first.context.startUs), endMs: toMs(last.context.endUs) } }),
      };
    },
  };
}

/** Returns the name of the VRRP instance that moves each address. */
export function mapVipsToInstances({ vrrp }: Lab): Readonly<Record<string, string>> {
  return Object.fromEntries(vrrp.flatMap(({ name, addresses }) => addresses.map(({ address }) => [address, name])));
}

function locateResults(entries: readonly RecordingEntry[], results: readonly CheckResult[], runEndUs: number) {
  const contexts = new Map<CheckResult, ResultContext>();
  const remaining = [...results];
  const steps = entries.flatMap(({ kind, timeUs }, index) => (kind === 'step' ? { index, startUs: timeUs } : []));
  for (const [i, { index, startUs }] of steps.entries()) {
    const stepEntries = entries.slice(index, steps[i + 1]?.index);
    const step = { startUs, endUs: steps[i + 1]?.startUs ?? runEndUs, entries: stepEntries };
    for (const { checks, timeUs } of stepEntries.filter((entry) => entry.kind === 'checkpoint'))
      for (const result of remaining.splice(0, checks.length)) contexts.set(result, { ...step, timeUs });
  }
  return contexts;
}

/** Returns the `count` items that are closest to one of the sorted event times, in time order. */
function selectNearest<T extends Timed>(items: readonly T[], eventTimesUs: readonly number[], count: number): T[] {
  let next = 0;
  return items
    .toSorted((a, b) => a.timeUs - b.timeUs)
    .map((item, index) => {
      while ((eventTimesUs[next] ?? Infinity) < item.timeUs) next++;
      const afterUs = item.timeUs - (eventTimesUs[next - 1] ?? -Infinity);
      return { item, index, distanceUs: Math.min(afterUs, (eventTimesUs[next] ?? Infinity) - item.timeUs) };
    })
    .sort((a, b) => a.distanceUs - b.distanceUs)
    .slice(0, Math.ceil(count))
    .sort((a, b) => a.index - b.index)
    .map(({ item }) => item);
}

/** A sample of the captures may have only a part of a request's path, which would seem to end at the wrong node. */
function createTraceableTest(entries: readonly RecordingEntry[]): (sample: ProbeSample) => boolean {
  const captureSample = entries.findLast((entry) => entry.kind === 'end')?.sample;
  const tracedStartsUs = new Set(captureSample?.tracedRequestsUs);
  return (sample) => !captureSample || isHeld(sample) || tracedStartsUs.has(sample.at);
}

function describeOutcome(client: string, sample: ProbeSample, hops: readonly ConnectionHop[]): string {
  const last = hops.at(-1);
  if (isHeld(sample)) return 'A connection that was held open broke.';
  if (!last) return 'The capture has no frame of this request.';
  if (!last.isReply) return `The request got no further than ${last.to}.`;
  if (last.to !== client) return `The reply got no further than ${last.to}.`;
  return last.frame.kind === 'tcp' ? `The SYN-ACK was sent to ${client}.` : `The reply was sent to ${client}.`;
}

/** Returns the step's last injection or heal before a check was decided. */
function findLastChange({ entries, timeUs }: ResultContext) {
  return entries.filter((entry) => entry.kind === 'fault').findLast((fault) => fault.timeUs <= timeUs);
}

function findSampleRow(rows: readonly SampleRow[], { service, client }: CheckResult): SampleRow | undefined {
  return rows.find((row) => row.service === service && row.client === (client ?? row.client));
}

/** Returns undefined if the check counted no loss: requests that were lost before it belong to another check. */
function findFirstLossUs(result: CheckResult, context: ResultContext, rows: readonly SampleRow[]) {
  if (!result.metrics?.['lost']) return undefined;
  const sinceUs = findLastChange(context)?.timeUs ?? context.startUs;
  return findSampleRow(rows, result)?.samples.find(
    ({ kind, ok, at }) => kind === 'new' && !ok && at >= sinceUs && at <= context.timeUs,
  )?.at;
}

/** Returns undefined if the check did not measure the outage of a fault. */
function toOutage(
  { key, result }: KeyedResult,
  context: ResultContext,
  rows: readonly SampleRow[],
  toMs: (timeUs: number) => number,
): OutageViewModel | undefined {
  const { subject, service = '', client, verdict, metrics } = result;
  const { outageMs, budgetMs, toleranceMs = 0 } = metrics ?? {};
  if (outageMs === undefined) return undefined;
  const change = findLastChange(context);
  if (!change) return undefined;
  const row = findSampleRow(rows, result);
  // An outage ends with the first response after the last loss.
  const requests = row?.samples.filter(({ kind, end }) => kind === 'new' && end <= context.timeUs) ?? [];
  const lastLost = requests.findLastIndex(({ ok }) => !ok);
  const recovery = outageMs > 0 && lastLost >= 0 ? requests[lastLost + 1] : undefined;
  return {
    check: key,
    change: change.text,
    subject,
    service,
    ...(client !== undefined && { client }),
    verdict,
    outageMs,
    ...(budgetMs !== undefined && { budgetMs }),
    toleranceMs,
    ...(recovery && { startMs: toMs(recovery.at) - outageMs }),
  };
}
