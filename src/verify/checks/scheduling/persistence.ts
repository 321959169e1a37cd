import { faultDefinitions } from '../../../cluster/faults/definitions.ts';
import { ObservationError } from '../../../core/errors/observation-error.ts';
import { SOURCE_ADDRESS_COUNT } from '../../../core/model/client-addresses.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findRoutingDomain,
  getNodeAddresses,
  getPrimaryClient,
  getServicesWithSameMark,
  requireDefined,
} from '../../../core/model/lookup.ts';
import { findSourceAddress } from '../../../core/model/routing.ts';
import { listNextHops } from '../../../core/model/routing-protocols.ts';
import { getSchedulableServers } from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { isInNetwork } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList } from '../../../core/text/format.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { getLabDrivers } from '../../../programs/drivers/index.ts';
import type { Action } from '../../actions/action.ts';
import { createBatchAction } from '../../actions/requests.ts';
import {
  createAffinityActions,
  createNewTemplateAction,
  createRoutedAffinityAction,
  createTemplateCountAction,
} from '../../actions/scheduling.ts';
import {
  countAvailableClients,
  describeEachClient,
  hasCustomEcmpHash,
  listMovedClients,
} from '../../analysis/client-addresses.ts';
import {
  explainFailedRequests,
  getRespondingServers,
  isBatchSuccessful,
  type RequestBatch,
  tallyResponses,
} from '../../analysis/requests.ts';
import { describeServiceEndpoints, isServiceRequest } from '../../analysis/traffic.ts';
import { SCHEDULING_MARGIN_MS } from '../../prediction/budget.ts';
import type { Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf, planCheck, type Stage, withProbesPaused } from '../check.ts';
import { evaluateDuration } from '../verdict.ts';

/** Decides a check that clients keep their server. By default, all requests must have gone to the same one. */
function evaluateAffinity(
  lab: Lab,
  { persistence, realServers }: VirtualService,
  batches: readonly RequestBatch[],
  actual: string,
  hasMoved = new Set(batches.flatMap((batch) => getRespondingServers(batch.requests))).size > 1,
): Evaluation {
  if (!batches.every(isBatchSuccessful))
    return { verdict: 'failed', actual: `${actual}; some requests failed`, ...explainFailedRequests(lab, batches) };
  if (!hasMoved) return { verdict: realServers.length > 1 ? 'passed' : 'measured', actual };
  const startUs = Math.min(...batches.map((b) => b.startUs));
  const endUs = Math.max(...batches.map((b) => b.endUs));
  const elapsedMs = (endUs - startUs) / 1000;
  if (!persistence || elapsedMs <= persistence.timeoutMs) return { verdict: 'failed', actual };
  return {
    verdict: 'inconclusive',
    actual: `${actual}; the requests span ${formatMs(elapsedMs)}, longer than the persistence timeout`,
    timing: { startUs, endUs, nodes: batches.map((b) => b.client), delayMs: elapsedMs - persistence.timeoutMs },
  };
}

/** Checks that clients keep their real servers across a fault. `before` runs ahead of the injection. */
export function planAffinityCheck(
  { lab, fault, failovers }: Phase,
  service: VirtualService,
): { before: Action; after: Stage } {
  const clients = countAvailableClients(lab, service, SOURCE_ADDRESS_COUNT);
  const { before, after } = createAffinityActions(service, clients, failovers);
  const evaluate = (recording: Recording) => {
    const first = recording.result(before).value;
    const second = recording.result(after).value;
    const assigned = new Map(first.requests.map((r) => [r.source, r.server]));
    const moved = second.requests.filter((r) => r.ok && r.server !== assigned.get(r.source)).length;
    const actual = `${moved} of ${clients} clients moved to another real server`;
    return evaluateAffinity(lab, service, [first, second], actual, moved > 0);
  };
  const [change] = faultDefinitions[fault.kind].describe(fault);
  const expected = `${describeEachClient(clients)} keeps its real server after ${change}`;
  const check = { id: 'fault.sticky', subject: service.name, expected, evaluate } as const;
  return { before, after: { actions: [after], checks: [check] } };
}

/** With fewer templates, separate directors can choose the same servers by chance. */
const MIN_ROUTED_CLIENTS = 16;

/** Checks that persistence holds when routers spread a client's connections over directors, which each have their own templates. */
export function planRoutedPersistenceCheck(lab: Lab, service: VirtualService): readonly Stage[] {
  const domain = findRoutingDomain(lab, service.name);
  const directors = domain ? listNextHops(domain) : [];
  if (!service.persistence || directors.length < 2 || getSchedulableServers(service).length < 2) return [];
  const expected = `each client keeps its real server through ${formatList(directors)}`;
  const check = { id: 'persistence.sticky', subject: service.name, expected } as const;
  const stage = planCheck(createRoutedAffinityAction(lab, service), check, ({ value: batches }) => {
    const [first = [], ...later] = batches.map(({ requests }) => requests);
    const moves = listMovedClients(first, later.flat());
    const actual = `${moves.length} of ${first.length} clients reached more than one real server`;
    const evaluation = evaluateAffinity(lab, service, batches, actual, moves.length > 0);
    if (evaluation.verdict !== 'passed') return { ...evaluation, about: { moves: moves.slice(-1) } };
    const servers = new Set(getRespondingServers(first));
    if (servers.size > 1 && first.length >= MIN_ROUTED_CLIENTS) return evaluation;
    const doubt = servers.has('')
      ? 'the responses do not name their server'
      : "the lab's clients are too few or too alike to rule out chance";
    const choosesAlike = ['sh', 'mh', 'dh', 'fo'].includes(service.scheduler) && !service.hashesPort;
    if (!choosesAlike && !hasCustomEcmpHash(lab, service))
      return { verdict: 'inconclusive', actual: `${actual}, but ${doubt}` };
    return {
      verdict: 'measured',
      actual,
      untested: [`whether all clients of ${service.name} keep their servers: ${doubt}`],
    };
  });
  const requires = [{ id: 'service.responds', subject: service.name, mustPass: true } as const];
  return withProbesPaused([{ ...stage, requires }]);
}

const CONNECTIONS_PER_PORT = 4;

/** Checks that a client's connections to all ports of a table entry go to one real server. */
export function planPortAffinityChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const { entry, ...plain } = service;
  // The ports that share the entry, each with the service used to send requests to it.
  const targets =
    entry?.kind === 'ports'
      ? entry.requestPorts.map((port) => ({ target: plain, port }))
      : getServicesWithSameMark(lab.services, service).map((target) => ({ target, port: target.port }));
  if (!service.persistence || targets.length < 2 || !targets.every((t) => getServiceApp(t.target).identifiesServer))
    return [];
  const actions = targets.map(({ target, port }) =>
    createBatchAction(`connect to ${target.name} on port ${port}`, target, { port, count: CONNECTIONS_PER_PORT }),
  );
  const evaluate = (recording: Recording) => {
    const batches = actions.map((action) => recording.result(action).value);
    const tallies = batches.map((batch, i) => `port ${targets[i]?.port}: ${tallyResponses(batch)}`);
    return evaluateAffinity(lab, service, batches, tallies.join('; '));
  };
  const expected = `connections from one client to ${targets.map(({ target, port }) => describeServiceEndpoints({ ...target, port })).join(', ')} go to the same real server`;
  return [{ actions, checks: [{ id: 'service.affinity', subject: service.name, expected, evaluate }] }];
}

const REQUEST_COUNT = 10;
/** Persistence timeouts are set in seconds, so a coarser measurement cannot tell two settings apart. */
const MAX_SAMPLING_ERROR_MS = 1000;

/** Checks that a client keeps its server, shares it with clients under the same mask, and moves after the timeout. */
export function planPersistenceChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const { timeoutMs, mask } = requireDefined(service.persistence, `persistence of ${service.name}`);
  const client = getPrimaryClient(lab, service);
  const address = findSourceAddress(client, service.vip);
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
