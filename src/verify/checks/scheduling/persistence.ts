import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getNodeAddresses, getPrimaryClient, requireDefined } from '../../../core/model/lookup.ts';
import { getClientSourceAddress } from '../../../core/model/routing.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { isInNetwork } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { getLabDrivers } from '../../../nodes/drivers/index.ts';
import type { Action } from '../../actions/action.ts';
import { createNewTemplateAction, createTemplateCountAction } from '../../actions/persistence.ts';
import { createBatchAction } from '../../actions/requests.ts';
import type { RequestBatch } from '../../analysis/requests.ts';
import { explainFailedRequests, getRespondingServers, tallyResponses } from '../../analysis/requests.ts';
import { isServiceRequest } from '../../analysis/traffic.ts';
import { SCHEDULING_MARGIN_MS } from '../../prediction/budget.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation, Stage } from '../check.ts';
import { passIf } from '../check.ts';
import { evaluateDuration } from '../tolerance.ts';
import { evaluateAffinity } from './client-affinity.ts';

const REQUEST_COUNT = 10;
/** Persistence timeouts are set in seconds, so a coarser measurement cannot tell two settings apart. */
const MAX_SAMPLING_ERROR_MS = 1000;

/** Checks that a client keeps its server, shares it with clients under the same mask, and moves after the timeout. */
export function planPersistenceChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const { timeoutMs, mask } = requireDefined(service.persistence, `persistence of ${service.name}`);
  const client = getPrimaryClient(lab, service);
  const address = getClientSourceAddress(client, service);
  const neighbour = getNodeAddresses(client).find((a) => a !== address && isInNetwork(a, `${address}/${mask}`));
  const maxDelayMs = Math.max(...getLabDrivers(lab).map((d) => d.maxExpiryDelayMs(timeoutMs)));
  const first = createNewTemplateAction(service, timeoutMs, REQUEST_COUNT);
  const last = neighbour
    ? createBatchAction('connect from the same network', service, { count: REQUEST_COUNT, sources: [neighbour] })
    : first;
  const next = createBatchAction('connect after the timeout', service, { count: 1 });

  // Each check builds on the state that the previous one left.
  const stages: Stage[] = [];
  const addStage = (waitingFor: string, action: Action, check: Omit<Check, 'subject'>) => {
    const requires = stages.at(-1)?.checks ?? [];
    stages.push({ waitingFor, requires, actions: [action], checks: [{ ...check, subject: service.name }] });
  };
  addStage(`old persistence templates of ${service.name} to expire`, first, {
    id: 'persistence.sticky',
    expected: `${REQUEST_COUNT} connections from one client go to the same real server`,
    evaluate: (recording) => {
      const batch = recording.result(first).value;
      return evaluateAffinity(lab, service, [batch], tallyResponses(batch));
    },
  });
  if (neighbour)
    addStage('traffic', last, {
      id: 'persistence.mask',
      expected: `${neighbour} is in the same /${mask} as ${address} and gets the same real server`,
      evaluate: (recording) => {
        const batches = [last, first].map((action) => recording.result(action).value);
        return evaluateAffinity(lab, service, batches, batches.map(tallyResponses).join('; previously '));
      },
    });
  addStage(`the persistence timeout (${formatMs(timeoutMs)}) to expire`, createTemplateCountAction(service), {
    id: 'persistence.expires',
    expected: `the client's persistence template expires ${formatMs(timeoutMs)} after its last connection (up to ${formatMs(maxDelayMs)} late)`,
    waitMs: timeoutMs + maxDelayMs + SCHEDULING_MARGIN_MS,
    evaluate: (recording) =>
      evaluateExpiry(recording, service, recording.result(last).value, timeoutMs, timeoutMs + maxDelayMs),
  });
  addStage('traffic', next, {
    id: 'persistence.rescheduled',
    expected: 'the next connection is rescheduled to a different real server',
    evaluate: (recording) => {
      const batch = recording.result(next).value;
      const [previous] = getRespondingServers(recording.result(first).value.requests);
      const [server] = getRespondingServers(batch.requests);
      if (!server) return { verdict: 'failed', actual: 'it got no response', ...explainFailedRequests(lab, [batch]) };
      if (!previous) throw new ObservationError('the earlier connections got no response');
      return { verdict: passIf(server !== previous), actual: `it went to ${server}; previously ${previous}` };
    },
  });
  return stages;
}

/** The timer starts with the last connection in the capture, and expires between two readings of the templates. */
function evaluateExpiry(
  recording: Recording,
  service: VirtualService,
  batch: RequestBatch,
  minMs: number,
  maxMs: number,
): Evaluation {
  const startUs = recording
    .packets(batch)
    .findLast((p) => isServiceRequest(service, p) && batch.requests.some((r) => r.port === p.srcPort))?.timeUs;
  if (startUs === undefined) throw new ObservationError("the client's connections were not captured");
  const action = createTemplateCountAction(service);
  const latest = recording.result(action);
  const presentUs = recording.results(action).findLast(({ value }) => value.count > 0)?.value.startUs ?? startUs;
  const bounds = { startUs, nodes: batch.directors, maxMs };
  if (latest.value.count > 0) {
    const age = evaluateDuration(recording, { ...bounds, endUs: presentUs });
    const actual = `still present after ${age.value}`;
    return age.verdict === 'failed' ? { ...age, actual } : { verdict: 'inconclusive', actual };
  }
  const errorMs = (latest.endUs - presentUs) / 2000;
  const lifetime = evaluateDuration(recording, { ...bounds, endUs: presentUs + 1000 * errorMs, minMs, errorMs });
  const timing = { startUs: presentUs, endUs: latest.endUs, nodes: batch.directors, delayMs: errorMs };
  return {
    ...lifetime,
    ...(lifetime.verdict === 'passed' && errorMs >= MAX_SAMPLING_ERROR_MS ? { verdict: 'inconclusive', timing } : {}),
    final: true,
    actual: `expired after ${lifetime.value} ± ${formatMs(errorMs)}`,
    metrics: { ...lifetime.metrics, expiryMs: lifetime.metrics.durationMs },
  };
}
