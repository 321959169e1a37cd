import { getRealServerName } from '../../../core/model/lookup.ts';
import { getSchedulableServers } from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import type { SchedulerLoad } from '../../actions/scheduling.ts';
import { createSchedulerAction } from '../../actions/scheduling.ts';
import type { RequestResult } from '../../analysis/requests.ts';
import { explainFailedRequests, getRespondingServers } from '../../analysis/requests.ts';
import { formatTally } from '../../analysis/tally.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';
import { passIf } from '../check.ts';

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
