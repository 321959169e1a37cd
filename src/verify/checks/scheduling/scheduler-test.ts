import { getRealServerName } from '../../../core/model/lookup.ts';
import { getSchedulableServers } from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { createSchedulerAction, type SchedulerLoad } from '../../actions/scheduling.ts';
import {
  explainFailedRequests,
  formatTally,
  getRespondingServers,
  type RequestResult,
} from '../../analysis/requests.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Evaluation, passIf, type Stage } from '../check.ts';

/** The requests before and after the busiest server was excluded. */
export interface ExclusionTraffic {
  readonly before: readonly RequestResult[];
  readonly excluded: string;
  readonly after: readonly RequestResult[];
}

/** Traffic to send, and the rule for where it must go. */
export interface SchedulerTest extends SchedulerLoad {
  readonly expected: string;
  /** How many requests must get a response, if not all of them. */
  readonly responses?: number | undefined;
  /** `servers` handled the first batch, in order. `actual` defaults to their tally. */
  readonly evaluate: (servers: readonly string[], traffic: ExclusionTraffic) => { ok: boolean; actual?: string };
}

export function countOccurrences(values: readonly string[], value: string): number {
  return values.filter((v) => v === value).length;
}

export function getSchedulableNames(service: VirtualService): readonly string[] {
  return getSchedulableServers(service).map(getRealServerName);
}

/** Besides the test's own rule, requests must get responses, and only from servers with a weight above 0. */
export function planSchedulerTest(id: string, service: VirtualService, test: SchedulerTest): Stage {
  const action = createSchedulerAction(`test ${id}`, service, test);
  const evaluate = (recording: Recording): Evaluation => {
    const { batches, excluded = '' } = recording.result(action).value;
    const [before = [], after = []] = batches.map((batch) => batch.requests);
    const servers = getRespondingServers(before);
    const value = formatTally(servers, 'no responses');
    const { ok, actual = value } =
      test.exclusion && !excluded ? { ok: false } : test.evaluate(servers, { before, excluded, after });
    const responders = getRespondingServers([...before, ...after]);
    const required = test.responses ?? batches.reduce((sum, batch) => sum + batch.count, 0);
    if (responders.length < required)
      return {
        verdict: 'failed',
        actual: `${actual}; only ${responders.length} of ${required} requests succeeded`,
        ...explainFailedRequests(recording.lab, batches),
      };
    const names = getSchedulableNames(service);
    return { verdict: passIf(ok && responders.every((name) => names.includes(name))), actual, value };
  };
  return { actions: [action], checks: [{ id, subject: service.name, expected: test.expected, evaluate }] };
}

/**
 * The accepted probability that a check fails in a healthy lab. Checks that depend on randomness (hashing, ECMP) open
 * enough connections to stay below it.
 */
export const FALSE_FAILURE_PROBABILITY = 1e-6;

/**
 * Returns how many connections are needed so that the risk of missing any weighted target is at most `probability`.
 * Each target is missed with probability (1 − share)^n; the sum is an upper bound for missing any.
 */
export function minSamplesToReachAll(weights: readonly number[], probability = FALSE_FAILURE_PROBABILITY): number {
  const totalWeight = weights.reduce((sum, w) => sum + w, 0);
  const missProbability = (n: number) =>
    weights.reduce((sum, w) => sum + (w === 0 ? 0 : (1 - w / totalWeight) ** n), 0);
  let n = 1;
  while (missProbability(n) > probability) n++;
  return n;
}

/** Returns P(X > max) for X ~ Binomial(n, probability). */
export function binomialTail(n: number, probability: number, max: number): number {
  let term = (1 - probability) ** n;
  let cumulative = 0;
  for (let k = 0; k <= Math.min(max, n); k++) {
    cumulative += term;
    term *= ((n - k) / (k + 1)) * (probability / (1 - probability));
  }
  return Math.max(0, 1 - cumulative);
}

/** Returns the smallest k for which P(X > k) <= `probability`, where X ~ Binomial(n, share). */
export function binomialUpperBound(n: number, share: number, probability = FALSE_FAILURE_PROBABILITY): number {
  let max = 0;
  while (max < n && binomialTail(n, share, max) > probability) max++;
  return max;
}
