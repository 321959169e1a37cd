import type { Service } from '../../../core/model/service.ts';
import type { Load, LoadSecond } from '../../../core/model/step.ts';
import { formatLatencyMs } from '../../../core/net/duration.ts';
import { pluralize } from '../../../core/text/format.ts';
import { createLoadStartAction, createLoadStopAction } from '../../actions/traffic.ts';
import { formatTally } from '../../analysis/requests.ts';
import { findBaseline } from '../../analysis/responses.ts';
import { getProbedNodes } from '../../analysis/stalls.ts';
import { RECORDING_FILE, type RecordingEntry } from '../../recording/entries.ts';
import type { Recording, TimeRange } from '../../recording/recording.ts';
import { getPercentile } from '../../results/statistics.ts';
import type { Evaluation, Stage } from '../check.ts';

/** A connection that reports nothing for this long is waiting for a response. It sends at least one request a second. */
const SILENCE_MS = 2500;
/** How long images/node/lib/load.lua holds back results. Those that it has not printed when it stops are lost. */
const BATCH_MS = 250;
/** wrk counts responses from this status on as errors. */
const MIN_ERROR_STATUS = 400;
const NO_RESPONSE = 'no response';

interface LoadRequest {
  readonly timeUs: number;
  readonly latencyMs: number;
  readonly error: string | undefined;
}

/** Lists the requests of a run, including the last one of each connection that was still waiting at the end. */
function listRequests(
  batches: readonly RecordingEntry<'load'>[],
  connections: number,
  { startUs, endUs }: TimeRange,
  expectedStatus?: number,
) {
  const finished = batches
    .flatMap(({ requests }) => requests)
    .map(([atUs, latencyUs, status]): LoadRequest => {
      // wrk notices a failed connection only after it has opened the next one.
      if (status === 0) return { timeUs: atUs, latencyMs: 0, error: 'connection failed' };
      const isError = expectedStatus ? status !== expectedStatus : status >= MIN_ERROR_STATUS;
      return { timeUs: atUs + latencyUs, latencyMs: latencyUs / 1000, error: isError ? `status ${status}` : undefined };
    });
  const waiting = Array.from({ length: connections }, (_, i) => batches.findLast((b) => b.connection === i + 1))
    .map((last): LoadRequest => ({ timeUs: last?.timeUs ?? startUs, latencyMs: 0, error: NO_RESPONSE }))
    .filter(({ timeUs }) => endUs - timeUs > 1000 * SILENCE_MS);
  return [...finished, ...waiting];
}

function summarize(requests: readonly LoadRequest[]) {
  const latenciesMs = requests.flatMap((r) => (r.error === undefined ? r.latencyMs : [])).sort((a, b) => a - b);
  const counts = { responses: latenciesMs.length, errors: requests.length - latenciesMs.length };
  const getLatencyMs = (fraction: number) => getPercentile(latenciesMs, fraction);
  return { counts, getLatencyMs };
}

function buildSeries(requests: readonly LoadRequest[], { startUs, endUs }: TimeRange): readonly LoadSecond[] {
  const seconds = Array.from({ length: Math.floor((endUs - startUs) / 1e6) }, (): LoadRequest[] => []);
  for (const request of requests) seconds[Math.floor((request.timeUs - startUs) / 1e6)]?.push(request);
  return seconds.map(summarize).map(({ counts, getLatencyMs }) => ({
    ...counts,
    ...(counts.responses > 0 && { p50Ms: getLatencyMs(0.5), p99Ms: getLatencyMs(0.99) }),
  }));
}

/**
 * Returns the stages that start a load, and that stop it and report its figures.
 * @param listOutages Returns the periods in which a fault permits errors.
 */
export function planLoad(
  service: Service,
  client: string,
  load: Load,
  listOutages?: (recording: Recording) => readonly TimeRange[],
): Record<'start' | 'stop', Stage> {
  const [start, stop] = [createLoadStartAction(service, client, load), createLoadStopAction(client)];
  const evaluate = (recording: Recording): Evaluation => {
    const [started, stopped] = [recording.result(start), recording.result(stop)];
    if (!stopped.value) return { verdict: 'inconclusive', actual: `wrk ended early on ${client}` };
    const batches = recording.entries('load').filter(({ timeUs }) => timeUs >= started.startUs);
    const endUs = stopped.startUs - 1000 * BATCH_MS;
    // The client reports the time of its first request, so it may be anything.
    const startUs = Math.max(started.startUs, Math.min(batches[0]?.requests[0]?.[0] ?? 0, started.endUs));
    const period = { startUs, endUs };
    const nodes = getProbedNodes(recording, service, client);
    const timing = { ...period, nodes, delayMs: SILENCE_MS, needsSingleStall: true };
    const expectedStatus = service.response?.status ?? findBaseline(recording, service)?.status;
    const requests = listRequests(batches, load.connections, period, expectedStatus);
    const { counts, getLatencyMs } = summarize(requests);
    const errors = requests.flatMap(({ error }) => error ?? []);
    const errorText = `${pluralize(counts.errors, 'error')}${errors[0] ? ` (${formatTally(errors)})` : ''}`;
    const failure = { verdict: 'failed', timing: errors.every((e) => e === NO_RESPONSE) ? timing : undefined } as const;
    if (counts.responses === 0) return { ...failure, actual: `no request succeeded: ${errorText}` };
    const responseCount = requests.filter((r) => r.error === undefined && r.timeUs <= period.endUs).length;
    const metrics = {
      ...counts,
      requestsPerSecond: Math.round((1e6 * responseCount) / (period.endUs - period.startUs)),
      p50Ms: getLatencyMs(0.5),
      p90Ms: getLatencyMs(0.9),
      p99Ms: getLatencyMs(0.99),
      maxMs: getLatencyMs(1),
    };
    const latency = (['p50', 'p90', 'p99', 'max'] as const).map(
      (name) => `${name} ${formatLatencyMs(metrics[`${name}Ms`])}`,
    );
    const actual = `${metrics.requestsPerSecond} requests/s, ${errorText}, latency ${latency.join(', ')}`;
    const result = {
      actual,
      value: `${metrics.requestsPerSecond} requests/s, ${pluralize(counts.errors, 'error')}, ${latency[0]}, ${latency[2]}`,
      metrics,
      series: buildSeries(requests, period),
      evidence: [RECORDING_FILE],
    };
    const outages = listOutages?.(recording) ?? [];
    const unexplained = requests.flatMap(({ error, timeUs }) =>
      outages.some((o) => o.startUs <= timeUs && timeUs <= o.endUs) ? [] : (error ?? []),
    );
    if (unexplained.length === 0) return { ...result, verdict: 'passed' };
    if (!listOutages) return { ...result, ...failure };
    const outside = `${pluralize(unexplained.length, 'error')} outside the outage (${formatTally(unexplained)})`;
    return { ...result, ...failure, actual: `${outside}: ${actual}` };
  };
  const expected = `all of up to ${load.requestsPerSecond} requests per second on ${pluralize(load.connections, 'connection')} succeed${listOutages ? ', except during a permitted outage' : ''}`;
  return {
    start: { actions: [start] },
    stop: { actions: [stop], checks: [{ id: 'load.requests', subject: service.name, expected, evaluate }] },
  };
}
