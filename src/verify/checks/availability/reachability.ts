import { isClientAdmitted } from '../../../core/model/client-addresses.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findUnusedClients,
  getAddressFamily,
  getNodeAddresses,
  getRealServerName,
  getServiceClients,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { getRoundLength } from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatList } from '../../../core/text/list.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import type { Action } from '../../actions/action.ts';
import { MAX_CYCLE_REQUESTS, sendToListedServers } from '../../actions/reach-servers.ts';
import { createBatchAction } from '../../actions/requests.ts';
import { findUnreachedServers, findUnusedServers, wasServerReached } from '../../analysis/connection-attribution.ts';
import type { RequestBatch } from '../../analysis/requests.ts';
import {
  describeResponses,
  explainFailedRequests,
  getRespondingServers,
  isBatchSuccessful,
} from '../../analysis/requests.ts';
import { formatTally } from '../../analysis/tally.ts';
import { describeServiceEndpoints, REQUESTS_PER_BATCH } from '../../analysis/traffic.ts';
import type { ActionRef, Recording } from '../../recording/recording.ts';
import type { Check, Evaluation, Stage } from '../check.ts';
import { passIf } from '../check.ts';
import type { GetTraffic } from '../forwarding/request-path.ts';
import { defineTrafficCheck } from '../forwarding/request-path.ts';
import { getSchedulableNames } from '../scheduling/scheduler-test.ts';

/** Enough for a round-robin scheduler to reach every real server of a small service. */
const MAX_REQUESTS_PER_CLIENT = 8;

/** Passes if every request was served, and by one of `servers` if responses name their server. */
function evaluateResponses(
  lab: Lab,
  service: VirtualService,
  batches: readonly RequestBatch[],
  servers = service.realServers.map(getRealServerName),
): Evaluation {
  const { identifiesServer, oneWay } = getServiceApp(service);
  const requests = batches.flatMap((batch) => batch.requests);
  const failed = requests.filter((r) => r.status !== 200 || (identifiesServer && !servers.includes(r.server)));
  const failures = failed.map(({ status, server, bytes }) => {
    if (status !== 0) return `status ${status} from ${server || 'an unknown server'}`;
    if (oneWay) return 'lost';
    return bytes > 0 ? 'incomplete response' : 'no response';
  });
  const evaluated = requests.map((r) => (failed.includes(r) ? { ...r, status: 0 } : r));
  const error = failed.find((r) => r.error)?.error;
  return {
    verdict: passIf(requests.length > 0 && failed.length === 0 && batches.every(isBatchSuccessful)),
    actual: `${describeResponses(evaluated, 'requests')}${failed.length > 0 ? `, ${formatTally(failures)}` : ''}${error ? `; ${error}` : ''}`,
    value: `${requests.length - failed.length} of ${requests.length} requests`,
    ...explainFailedRequests(lab, batches),
  };
}

/** Checks that every request gets a response from one of the service's real servers. */
export function buildResponseCheck(service: VirtualService, send: ActionRef<readonly RequestBatch[]>): Check {
  return {
    id: 'service.responds',
    subject: service.name,
    expected: `${REQUESTS_PER_BATCH} ${service.protocol === 'udp' ? 'datagrams' : 'connections'} to ${describeServiceEndpoints(service)} are ${getServiceApp(service).oneWay ? 'received' : 'served'} by ${formatList(service.realServers.map(getRealServerName))}`,
    evaluate: (recording) => evaluateResponses(recording.lab, service, recording.result(send).value),
  };
}

/** Checks that every real server with a non-zero weight serves connections, and that those with weight 0 get none. */
export function buildReachabilityCheck(lab: Lab, service: VirtualService, traffic: GetTraffic): Check {
  const idle = service.realServers.filter((r) => r.weight === 0);
  const sorry = service.realServers.some((r) => r.node === service.sorry?.node) ? undefined : service.sorry;
  const expected = [
    `connections reach ${formatList(getSchedulableNames(service)) || 'no real server'}`,
    ...idle.map((r) => `${getRealServerName(r)} has weight 0 and gets none`),
    ...(sorry ? [`sorry server ${sorry.node} gets none while the service has quorum`] : []),
  ].join('; ');
  return defineTrafficCheck('service.servers', service, expected, traffic, (sent) => {
    const responses = evaluateResponses(lab, service, sent.batches);
    const problems = [
      ...findUnreachedServers(lab, service, sent).map((r) => `no request reached ${getRealServerName(r)}`),
      ...idle
        .filter((r) => wasServerReached(lab, service, sent, r))
        .map((r) => `${getRealServerName(r)} received connections`),
    ];
    const batches = sent.batches.map((b) => `${b.description}: ${evaluateResponses(lab, service, [b]).actual}`);
    const verdict = problems.length > 0 ? 'failed' : responses.verdict;
    return { ...responses, verdict, actual: [...batches, ...problems].join('; ') };
  });
}

/** Plans requests through the VIP after a failover or recovery. They must reach the real servers still in the table. */
export function planRequestsCheck(lab: Lab, service: VirtualService, id: string, checksScheduling = true): Stage {
  const send: Action<readonly RequestBatch[]> = { name: id, run: (testbed) => sendToListedServers(testbed, service) };
  // Other schedulers can leave a working server without connections.
  const usesEveryServer =
    checksScheduling &&
    (service.scheduler === 'rr' || (service.scheduler === 'wrr' && getRoundLength(service) <= MAX_CYCLE_REQUESTS)) &&
    !service.persistence &&
    !service.realServers.some((r) => r.limit);
  const evaluate = (recording: Recording): Evaluation => {
    const batches = recording.result(send).value;
    // A reload can add servers and the sorry server can take over, so any server may respond.
    const responders = batches.flatMap((b) => getRespondingServers(b.requests));
    const responses = evaluateResponses(lab, service, batches, responders);
    const unused = responses.verdict === 'passed' ? findUnusedServers(recording, service, batches) : [];
    if (unused.length === 0) return responses;
    const actual = `${responses.actual}; none was scheduled to ${formatList(unused.map(getRealServerName))}`;
    return { ...responses, verdict: passIf(!usesEveryServer), actual };
  };
  const expected = `every new request to ${describeServiceEndpoints(service)} succeeds${usesEveryServer ? ', and each real server in the table serves some' : ''}`;
  return { waitingFor: 'responses', actions: [send], checks: [{ id, subject: service.name, expected, evaluate }] };
}

/**
 * Plans requests from a service's other clients, including any that cannot reach a VIP. The rest of the contract only
 * uses the first client.
 */
export function planClientsCheck(lab: Lab, service: VirtualService): readonly Stage[] {
  const [first, ...more] = getServiceClients(lab, service);
  const unconnected = findUnusedClients(lab).filter((n) =>
    getNodeAddresses(n).some((a) => getAddressFamily(a) === getAddressFamily(service.vip)),
  );
  const isAdmitted = (n: LabNode) =>
    getNodeAddresses(n).every(
      (a) => getAddressFamily(a) !== getAddressFamily(service.vip) || isClientAdmitted(service, a),
    );
  const others = [...more, ...unconnected].filter(isAdmitted).map((n) => n.name);
  if (!first || others.length === 0 || getServiceApp(service).oneWay) return [];
  const count = Math.min(2 * service.realServers.length, MAX_REQUESTS_PER_CLIENT);
  const actions = others.map((client) => createBatchAction(`send requests from ${client}`, service, { client, count }));
  const evaluate = (recording: Recording): Evaluation => {
    const batches = actions.map((action) => recording.result(action).value);
    const actual = batches.map((b) => describeResponses(b.requests, `requests from ${b.client}`)).join(', ');
    return { ...evaluateResponses(lab, service, batches), actual };
  };
  const expected = `the service responds to every request from ${formatList(others)} as well as ${first.name}`;
  return [{ actions, checks: [{ id: 'service.clients', subject: service.name, expected, evaluate }] }];
}
