// Sends a few requests to all alike services of a large cluster at once. Their representatives have shown the packet path.

import { getRealServerName } from '../../core/model/lookup.ts';
import { type BlackBoxService, isVirtualService, type Service, type VirtualService } from '../../core/model/service.ts';
import { sum } from '../../core/util/lists.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { Action } from '../actions/action.ts';
import { recordBaseline } from '../actions/baseline.ts';
import { sendToEveryPort, sendToMissedServers } from '../actions/reach-servers.ts';
import { schedulesBySource } from '../analysis/client-addresses.ts';
import { getRespondingServers, isBatchSuccessful, type RequestBatch } from '../analysis/requests.ts';
import { listServersInService } from '../analysis/tables.ts';
import { REQUESTS_PER_BATCH, readTraffic } from '../analysis/traffic.ts';
import {
  buildReachabilityCheck,
  buildResponseCheck,
  planCertificateCheck,
  planClientsCheck,
  planProxiedServersCheck,
  type ServerUse,
  toServerUse,
} from '../checks/availability/reachability.ts';
import { mergeStages, type Prerequisite, type Stage, withPrerequisites } from '../checks/check.ts';
import { planFtpChecks } from '../checks/forwarding/ftp.ts';
import type { State } from '../prediction/state.ts';
import type { Recording } from '../recording/recording.ts';

type Batches = readonly RequestBatch[];

const MIN_REQUESTS = 2;

/** Returns the number of requests in one round of a weighted scheduler, as long as that is small. */
function countRequests(service: Service): number {
  if (!isVirtualService(service)) return Math.max(MIN_REQUESTS, (service as BlackBoxService).backends?.length ?? 0);
  const weights = service.realServers.map(({ weight }) => weight).filter((weight) => weight > 0);
  if (weights.length === 0 || schedulesBySource(service)) return MIN_REQUESTS;
  const roundLength = Math.ceil(sum(weights) / Math.min(...weights));
  return Math.max(MIN_REQUESTS, weights.length, Math.min(roundLength, REQUESTS_PER_BATCH));
}

/** Requests to the user's own servers are attributed by their packets, and a proxy may limit the connections of a client. */
function canOverlapRequests(service: Service): boolean {
  return isVirtualService(service) && !service.hasCustomServers;
}

/** Returns the use of a service's servers that their responses show. Undefined unless each server in service has responded. */
function findCompleteUse(recording: Recording, service: VirtualService, batches: Batches): ServerUse | undefined {
  const [first] = batches;
  if (!first?.directors.length || service.hasCustomServers || !getServiceApp(service).identifiesServer)
    return undefined;
  const responders = new Set(getRespondingServers(batches.flatMap(({ requests }) => requests)));
  const servers = listServersInService(recording, service, first.directors, first.startUs);
  const wasReached: ServerUse['wasReached'] = (server) => responders.has(getRealServerName(server));
  return servers.every(wasReached) ? { batches, servers, wasReached } : undefined;
}

/** Checks that requests reach every real server. If the first ones have not shown that, the service gets more, and its packets count. */
function planServersCheck(service: VirtualService, earlier: Action<Batches>, state: State): Stage {
  const sendMore: Action<Batches> = {
    name: `send requests to the missed servers of ${service.name}`,
    async run(testbed) {
      const batches = testbed.recording.result(earlier).value;
      if (!batches.every(isBatchSuccessful) || findCompleteUse(testbed.recording, service, batches)) return [];
      // The packets of the earlier requests are mixed with those of other services.
      const own = await sendToEveryPort(testbed, service, { count: countRequests(service) });
      return [...own, ...(await sendToMissedServers(testbed, service, own))];
    },
  };
  const readUse = (recording: Recording) =>
    findCompleteUse(recording, service, recording.result(earlier).value) ??
    toServerUse(readTraffic(recording, service, recording.result(sendMore).value));
  return { actions: [sendMore], checks: [buildReachabilityCheck(service, readUse, state)] };
}

interface AlikeServiceOptions {
  readonly requires: (service: Service) => readonly Prerequisite[];
  /** Returns the names of the clients that must reach a service. */
  readonly getClients: (service: Service) => readonly string[];
}

/**
 * Plans the `responses` of these services, which each state checks. The `details` follow in some states: that a service uses all
 * of its servers, and whatever its class does not decide, such as its certificate.
 */
export function planAlikeServiceChecks(
  services: readonly Service[],
  state: State,
  { requires, getClients }: AlikeServiceOptions,
): { readonly responses: Stage; readonly details: readonly Stage[] } {
  const sampledState = { ...state, sampledServices: services.map(({ name }) => name) };
  const plans = services.map((service) => {
    const count = countRequests(service);
    const send: Action<Batches> = {
      name: `send requests to ${service.name}`,
      async run(testbed) {
        if (state.faults.length === 0) await recordBaseline(testbed, service, count);
        return sendToEveryPort(testbed, service, { count });
      },
    };
    const responds = buildResponseCheck(service, send, state, count);
    const { actions = [], checks = [] } = isVirtualService(service)
      ? planServersCheck(service, send, state)
      : planProxiedServersCheck(service, send, sampledState);
    const works: Prerequisite = { ...responds, mustPass: true };
    const others = [
      ...planClientsCheck(service, getClients(service)),
      ...planCertificateCheck(service),
      ...planFtpChecks(service, state),
    ];
    return {
      responses: { actions: [send], checks: withPrerequisites(requires(service), [responds]) },
      servers: { actions, checks: withPrerequisites([works], checks) },
      others: withPrerequisites([works], others),
    };
  });
  const isConcurrent = services.every(canOverlapRequests);
  const responses = { ...mergeStages(plans.map((plan) => plan.responses)), waitingFor: 'responses', isConcurrent };
  const details = [mergeStages(plans.map(({ servers }) => servers)), ...plans.flatMap(({ others }) => others)];
  return { responses, details: state.checksEveryServer ? details : [] };
}
