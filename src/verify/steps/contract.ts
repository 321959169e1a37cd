import type { Lab } from '../../core/model/lab.ts';
import { findRoutingDomain, getService, getServiceVrrpInstances, splitServiceByMode } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import type { Action } from '../actions/action.ts';
import { sendToEveryPort, sendToMissedServers } from '../actions/reach-servers.ts';
import { createConvergenceAction, createServerWaitAction, waitForServiceResponse } from '../actions/readiness.ts';
import type { RequestBatch } from '../analysis/requests.ts';
import { readTraffic } from '../analysis/traffic.ts';
import { buildReachabilityCheck, buildResponseCheck, planClientsCheck } from '../checks/availability/reachability.ts';
import { type Stage, withPrerequisites } from '../checks/check.ts';
import { buildConfigurationChecks } from '../checks/configuration/configuration.ts';
import { planNodeStateCheck } from '../checks/configuration/node-state.ts';
import { buildTableChecks } from '../checks/configuration/table.ts';
import { planAccessChecks } from '../checks/dpvs/access.ts';
import { planExpiryChecks } from '../checks/dpvs/expiry.ts';
import { planPassiveHealthChecks } from '../checks/dpvs/passive-health.ts';
import { buildSynproxyChecks } from '../checks/dpvs/synproxy.ts';
import { buildModeChecks, planIsolatedModeChecks } from '../checks/forwarding/mode.ts';
import {
  buildErrorPacketsCheck,
  isRoutingError,
  planRetransmissionCheck,
} from '../checks/forwarding/network-errors.ts';
import { buildHealthTrafficChecks } from '../checks/health/health.ts';
import { getHealthPrerequisites, planHealthResults } from '../checks/health/health-results.ts';
import { buildVrrpChecks } from '../checks/redundancy/adverts.ts';
import { planLipOwnerCheck, planVipOwnerCheck } from '../checks/redundancy/neighbour.ts';
import { planEcmpCheck, planRoutingChecks } from '../checks/redundancy/routes.ts';
import { buildRoundRobinChecks, planSchedulerChecks } from '../checks/scheduling/scheduler.ts';
import { planTableEntryChecks } from '../checks/scheduling/table-entry.ts';
import { tableTimeoutMs } from '../prediction/health-budget.ts';
import type { Recording } from '../recording/recording.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** These checks explain why a service does not respond, so that must not block them. */
const EXPLANATORY_CHECKS = ['table.match', 'fnat.ports'];

/** Verifies from captured traffic that a service behaves as its forwarding mode requires. */
export const contractStepHandler: StepHandler<StepOf<'contract'>> = {
  title: (_lab, { service }) => `${service} forwards traffic correctly`,
  plan: (lab, { service }) => planContract(lab, getService(lab, service)),
};

function planContract(lab: Lab, service: VirtualService): readonly Stage[] {
  const domain = findRoutingDomain(lab, service.name);
  const listen = createServerWaitAction(service);
  const converge: Stage = { waitingFor: 'an active director', actions: [createConvergenceAction(service)] };
  // Health checks are evaluated during the election, unless they need a master or routes.
  const convergesFirst = service.suspends || domain !== undefined;
  const lipUsers = splitServiceByMode(service).filter((part) => modes[part.mode].needsLips);
  const vrrpChecks = getServiceVrrpInstances(lab, service).flatMap((vrrp) => buildVrrpChecks(lab, vrrp));
  return [
    ...(convergesFirst ? [converge] : []),
    { actions: [listen], checks: buildConfigurationChecks(lab, service.name) },
    planNodeStateCheck(lab, service.name),
    ...(domain ? [planRoutingChecks(lab, domain)] : []),
    ...planHealthResults(lab, service),
    ...withPrerequisites<Stage>(getHealthPrerequisites(lab, service), [
      {
        waitingFor: 'the tables to match the lab file',
        checks: buildTableChecks(lab, service, tableTimeoutMs(service.health)),
      },
      ...(convergesFirst ? [] : [converge]),
      ...lipUsers.map((part) => planLipOwnerCheck(lab, part)),
      planVipOwnerCheck(lab, service),
      ...planTraffic(lab, service),
    ]),
    // These come last because they need periodic packets, most of which have been captured by now.
    {
      checks: [
        ...vrrpChecks,
        ...withPrerequisites(getHealthPrerequisites(lab, service), buildHealthTrafficChecks(lab, service)),
      ],
    },
  ];
}

function planTraffic(lab: Lab, service: VirtualService): readonly Stage[] {
  const domain = findRoutingDomain(lab, service.name);
  const send: Action<readonly RequestBatch[]> = {
    name: 'send requests',
    run: (testbed) => waitForServiceResponse(testbed, service).then(() => sendToEveryPort(testbed, service)),
  };
  const sendToMissed: typeof send = {
    name: 'send requests to missed servers',
    run: (testbed) => sendToMissedServers(testbed, service, testbed.recording.result(send).value),
  };
  const sendAgain: typeof send.run = async (testbed) => {
    const batches = await sendToEveryPort(testbed, service);
    return [...batches, ...(await sendToMissedServers(testbed, service, batches))];
  };
  const batches = (recording: Recording) => [send, sendToMissed].flatMap((action) => recording.result(action).value);
  const traffic = (recording: Recording) => readTraffic(recording, service, batches(recording));
  const responds = buildResponseCheck(service, send);
  // Each of these sends its own requests, and some need the table in its original order.
  const isolated = [
    ...planTableEntryChecks(lab, service),
    ...planIsolatedModeChecks(lab, service),
    ...planSchedulerChecks(lab, service),
    ...planClientsCheck(lab, service),
    ...(domain ? [planEcmpCheck(lab, domain, service)] : []),
  ];
  const checks = [
    ...buildModeChecks(lab, service, traffic),
    buildReachabilityCheck(lab, service, traffic),
    ...withPrerequisites(
      [responds],
      [...buildRoundRobinChecks(lab, service, traffic), ...buildSynproxyChecks(lab, service, traffic)],
    ),
    buildErrorPacketsCheck(lab, service.name, (recording) => [
      ...recording.packets({ startUs: recording.result(send).startUs }).filter(isRoutingError),
      ...traffic(recording).packets,
    ]),
  ];
  return [
    { waitingFor: 'responses', actions: [send], checks: [responds] },
    ...isolated.flatMap((stage) =>
      withPrerequisites(stage.checks?.some(({ id }) => EXPLANATORY_CHECKS.includes(id)) ? [] : [responds], [stage]),
    ),
    { actions: [sendToMissed], checks },
    ...(service.protocol === 'udp' ? [] : [planRetransmissionCheck(lab, service.name, batches, sendAgain)]),
    ...withPrerequisites(
      [responds],
      [...planAccessChecks(lab, service), ...planExpiryChecks(lab, service), ...planPassiveHealthChecks(lab, service)],
    ),
  ];
}
