import { formatMs } from '../../core/net/duration.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import type { ProbeSample } from '../recording/probe-sample.ts';
import type { TimeRange } from '../recording/recording.ts';
import { computeDistribution } from '../results/distribution.ts';

/**
 * Measures an outage from the start of the first lost connection to the start of the first success after the last loss.
 * @param requests New connections in order. Those that finished before `sinceUs` are ignored.
 * @param rerouted Other requests, which a route change reset. They are reported, but are no part of the outage.
 */
export function measureOutage(
  requests: readonly ProbeSample[],
  sinceUs: number,
  rerouted: readonly ProbeSample[] = [],
) {
  const attempts = requests.filter((s) => s.end >= sinceUs);
  const lost = attempts.filter((s) => !s.ok);
  const recovery = lost[0] && attempts[attempts.findLastIndex((s) => !s.ok) + 1];
  const startUs = Math.max(sinceUs, lost[0]?.at ?? 0);
  const endUs = Math.max(startUs, (recovery ?? lost.at(-1))?.at ?? 0);
  const flaps = attempts.filter((s, i) => !s.ok && attempts[i - 1]?.ok && s !== lost[0]).length;
  // Only a late request at either end blurs an outage, but any late request could hide one.
  const lagUs = (lost[0] ? [lost[0], recovery] : attempts).reduce((maxUs, s) => Math.max(maxUs, s?.lag ?? 0), 0);
  const firstLossMs = (startUs - sinceUs) / 1000;
  const routeResets = new Set(rerouted.filter((s) => s.end >= sinceUs)).size;
  const descriptions = [
    `${lost.length} of ${attempts.length} connections lost`,
    ...(lost[0] ? [`first loss after ${formatMs(firstLossMs)}`] : []),
    ...(flaps > 0 ? [pluralize(flaps, 'flap')] : []),
    ...(routeResets > 0 ? [`${routeResets} more reset by a route change`] : []),
  ];
  const metrics = { lost: lost.length, attempts: attempts.length, flaps, ...(lost[0] && { firstLossMs }) };
  return { attempts, lost, startUs, endUs, lagMs: lagUs / 1000, description: descriptions.join(', '), metrics };
}

/** Returns the median time from a connection attempt to its response, before and after a change. */
export function measureLatency(requests: readonly ProbeSample[], { startUs, endUs }: TimeRange) {
  const getMedianMs = (samples: readonly ProbeSample[]) =>
    computeDistribution(samples.filter((s) => s.ok).map((s) => (s.end - s.at) / 1000))?.median;
  const latencyBeforeMs = getMedianMs(requests.filter((s) => s.end < startUs));
  const latencyMs = getMedianMs(requests.filter((s) => s.at >= endUs));
  return latencyBeforeMs === undefined || latencyMs === undefined ? undefined : { latencyBeforeMs, latencyMs };
}

/**
 * Counts the held connections that broke after `faultUs`, and those that survived: they got a response after
 * `recoveredUs`. Returns undefined if none was open.
 */
export function measureHeldConnections(samples: readonly ProbeSample[], faultUs: number, recoveredUs: number) {
  const held = samples.filter((s) => s.kind === 'held');
  const outcomes = new Map<number, ProbeSample>();
  for (const sample of held) if (outcomes.get(sample.n)?.ok !== false) outcomes.set(sample.n, sample);
  const open = [...outcomes.values()].filter((s) => s.ok || s.end >= faultUs);
  if (open.length === 0) return undefined;
  const breaks = open.filter((s) => !s.ok).sort((a, b) => a.end - b.end);
  const survived = open.filter((s) => s.ok && s.end > recoveredUs).length;
  const silent = open.length - survived - breaks.length;
  const firstBreak = breaks[0] && `${breaks[0].why} after ${formatMs((breaks[0].end - faultUs) / 1000)}`;
  const description =
    open.length === 1
      ? `held connection: ${firstBreak ?? (survived === 1 ? 'alive' : 'no response yet')}`
      : `${survived} of ${open.length} held connections survived${firstBreak ? `, ${breaks.length} broke (first: ${firstBreak})` : ''}${silent > 0 ? `, ${silent} had no response yet` : ''}`;
  return { silent, description, metrics: { flows: open.length, flowsBroken: open.length - survived } };
}

/** Measures the stream of numbered datagrams from one port. Returns undefined if there was none. */
export function measureStream(samples: readonly ProbeSample[], faultUs: number) {
  const sent = samples.filter((s) => s.kind === 'stream' && s.at >= faultUs).sort((a, b) => a.at - b.at);
  if (sent.length === 0) return undefined;
  let gap = { startUs: faultUs, endUs: faultUs };
  let startUs: number | undefined;
  for (const { at, ok } of sent) {
    if (startUs !== undefined && at - startUs > gap.endUs - gap.startUs) gap = { startUs, endUs: at };
    startUs = ok ? undefined : (startUs ?? at);
  }
  const streamLost = sent.filter((s) => !s.ok).length;
  const streamDuplicates = samples.filter((s) => s.kind === 'again' && s.at >= faultUs).length;
  const streamGapMs = (gap.endUs - gap.startUs) / 1000;
  return {
    gap,
    /** Set if the latest datagram arrived, and no earlier one is still under way. */
    flowingAtUs: sent.every((s, i) => s.n - i === sent[0]?.n) && startUs === undefined ? sent.at(-1)?.at : undefined,
    description: `${streamLost} of ${sent.length} streamed datagrams lost, ${streamDuplicates} duplicate responses, longest gap ${formatMs(streamGapMs)}`,
    metrics: { streamLost, streamDuplicates, streamGapMs },
  };
}
