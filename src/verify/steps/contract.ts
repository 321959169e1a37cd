import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  getAnyService,
  getServiceVrrpInstances,
  requireDefined,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import { isVirtualService, type VirtualService } from '../../core/model/service.ts';
import type { StepOf } from '../../core/model/step.ts';
import { modes } from '../../core/modes/index.ts';
import { sendToEveryPort, sendToMissedServers } from '../actions/reach-servers.ts';
import { type Stage, withPrerequisites } from '../checks/check.ts';
import { buildConfigurationChecks } from '../checks/configuration/configuration.ts';
import { planNodeStateCheck } from '../checks/configuration/node-state.ts';
import { buildTableChecks, planTableEntryChecks } from '../checks/configuration/table.ts';
import { buildSynproxyChecks, planAccessChecks, planExpiryChecks, planPassiveHealthChecks } from '../checks/dpvs.ts';
import { planIsolatedModeChecks } from '../checks/forwarding/mode.ts';
import {
  buildErrorPacketsCheck,
  isRoutingError,
  planRetransmissionCheck,
} from '../checks/forwarding/network-errors.ts';
import { buildHealthTrafficChecks, getHealthPrerequisites, planHealthResults } from '../checks/health.ts';
import { buildStandbyCheck, buildVrrpChecks } from '../checks/redundancy/adverts.ts';
import { planLipOwnerCheck, planVipOwnerCheck } from '../checks/redundancy/neighbour.ts';
import { planRoutingChecks } from '../checks/redundancy/routes.ts';
import { planPortAffinityChecks } from '../checks/scheduling/persistence.ts';
import { buildRoundRobinChecks, planSchedulerChecks } from '../checks/scheduling/scheduler.ts';
import { tableTimeoutMs } from '../prediction/budget.ts';
import { createHealthyState } from '../prediction/state.ts';
import { planSteadyState, type ServiceTraffic } from './steady-state.ts';
import type { StepHandler } from './step-handler.ts';

/** These checks explain why a service does not respond, so that must not block them. */
const EXPLANATORY_CHECKS = ['table.match', 'fnat.ports'];

/** Checks the steady state of a service. For a virtual one, it adds the configuration, the scheduler and the mode's details. */
export const contractStepHandler: StepHandler<StepOf<'contract'>> = {
  title: (lab, { service }) =>
    `${service} ${isVirtualService(getAnyService(lab, service)) ? 'forwards traffic' : 'responds'} correctly`,
  plan: (lab, step) => {
    const service = getAnyService(lab, step.service);
    const vrrpChecks = getServiceVrrpInstances(lab, service).flatMap((vrrp) => buildVrrpChecks(lab, vrrp));
    const configuration = { checks: buildConfigurationChecks(lab, service.name) };
    if (!isVirtualService(service))
      return [configuration, { checks: vrrpChecks }, ...planSteadyState(lab, [service], createHealthyState(lab))];
    const domain = findRoutingDomain(lab, service.name);
    const health = getHealthPrerequisites(lab, service);
    const steady = planSteadyState(lab, [service], createHealthyState(lab), {
      extend: (traffic) => planDetails(lab, service, traffic),
    });
    return [
      configuration,
      planNodeStateCheck(lab, service.name),
      ...(domain ? [planRoutingChecks(lab, domain)] : []),
      ...planHealthResults(lab, service),
      ...withPrerequisites<Stage>(health, [
        {
          waitingFor: 'the tables to match the lab file',
          checks: buildTableChecks(lab, service, tableTimeoutMs(service.health)),
        },
        ...splitServiceByMode(service).flatMap((part) =>
          modes[part.mode].needsLips ? planLipOwnerCheck(lab, part) : [],
        ),
        ...steady.slice(0, -1),
      ]),
      // These come last because they need periodic packets, most of which have been captured by now.
      { checks: [...vrrpChecks, ...withPrerequisites(health, buildHealthTrafficChecks(lab, service))] },
      ...steady.slice(-1),
    ];
  },
};

function planDetails(lab: Lab, service: VirtualService, { send, batches, traffic, responds }: ServiceTraffic) {
  const sendAgain: typeof send.run = async (testbed) => {
    const sent = await sendToEveryPort(testbed, service);
    return [...sent, ...(await sendToMissedServers(testbed, service, sent))];
  };
  // Each of these sends its own requests, and some need the table in its original order.
  const early = [
    ...planTableEntryChecks(lab, service),
    ...planPortAffinityChecks(lab, service),
    ...planIsolatedModeChecks(lab, service),
    ...planSchedulerChecks(lab, service),
  ];
  const errors = buildErrorPacketsCheck(lab, service.name, (recording) => {
    // Routing errors are normal while a lab comes up, unless it then fails. The probes use up their rate limit.
    const hasFailed = batches(recording).some(({ requests }) => requests.some(({ ok }) => !ok));
    const readyUs = recording.entries('window').at(-1)?.timeUs ?? recording.result(send).startUs;
    const startUs = hasFailed ? recording.stepStartUs : readyUs;
    return [...recording.packets({ startUs }).filter(isRoutingError), ...traffic(recording).packets];
  });
  return {
    early: early.flatMap((stage) =>
      withPrerequisites(stage.checks?.some(({ id }) => EXPLANATORY_CHECKS.includes(id)) ? [] : [responds], [stage]),
    ),
    late: [
      {
        checks: [
          ...withPrerequisites(
            [responds],
            [...buildRoundRobinChecks(lab, service, traffic), ...buildSynproxyChecks(lab, service, traffic)],
          ),
          errors,
        ],
      },
      ...(service.protocol === 'udp' ? [] : [planRetransmissionCheck(lab, service.name, batches, sendAgain)]),
      ...withPrerequisites(
        [responds],
        [
          ...planAccessChecks(lab, service),
          ...planExpiryChecks(lab, service),
          ...planPassiveHealthChecks(lab, service),
        ],
      ),
    ],
  };
}

function planVrrpStep(lab: Lab, { instance }: StepOf<'vrrp'>): readonly Stage[] {
  const vrrp = requireDefined(
    lab.vrrp.find((v) => v.name === instance),
    `instance ${instance}`,
  );
  const state = createHealthyState(lab);
  const owners = vrrp.addresses.map(({ address }) => planVipOwnerCheck(lab, { name: address, vip: address }, state));
  return [
    { checks: buildConfigurationChecks(lab, instance) },
    { waitingFor: 'a master', checks: buildVrrpChecks(lab, vrrp) },
    ...withPrerequisites(
      [{ id: 'vrrp.master', subject: instance }],
      [...owners, { checks: [buildStandbyCheck(vrrp, state)] }],
    ),
  ];
}

/** The contract of a VRRP instance, which needs no service. */
export const vrrpStepHandler: StepHandler<StepOf<'vrrp'>> = {
  title: ({ vrrp }, { instance }) =>
    `${instance} has one master${vrrp.some((v) => v.name === instance && v.addresses[0]) ? ', which holds its addresses' : ''}`,
  plan: planVrrpStep,
};
