import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { FaultStep } from '../../core/model/step.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import { predictFailovers, predictWithdrawals } from '../../nodes/faults/failovers.ts';
import { formatBuild } from '../../nodes/images/custom-build.ts';
import type { Action } from '../actions/action.ts';
import { createAdvertWaitAction, createHealthWaitAction, createRestartWaitAction } from '../actions/fault-waits.ts';
import { createHealAction, createInjectAction } from '../actions/faults.ts';
import { createPrepareAction, createSyncAction } from '../actions/prepare-fault.ts';
import { dependsOnClientAddress } from '../analysis/client-addresses.ts';
import { planExpectation } from '../checks/availability/expectations.ts';
import { planLoad } from '../checks/availability/load.ts';
import { planRequestsCheck } from '../checks/availability/reachability.ts';
import { type Check, type Stage, withPrerequisites } from '../checks/check.ts';
import { planReloadChecks } from '../checks/configuration/reload.ts';
import { buildTableChecks } from '../checks/configuration/table.ts';
import { planUpgrade } from '../checks/configuration/upgrade.ts';
import {
  buildFailoverChecks,
  buildFailoverReplyChecks,
  buildReturnChecks,
  buildSoleMasterChecks,
  createReturnActions,
  describeSuccessors,
} from '../checks/failover.ts';
import { createFaultCase, type FaultCase, listAffectedServices } from '../checks/fault-case.ts';
import {
  allowsLastingLoss,
  allowsRecurringLoss,
  buildFaultOutageCheck,
  buildHealOutageCheck,
} from '../checks/fault-outage.ts';
import { planFailoverTransferCheck } from '../checks/forwarding/large-transfer.ts';
import { WATCH_MS } from '../checks/recovery.ts';
import { planAffinityCheck } from '../checks/scheduling/client-affinity.ts';
import { SCHEDULING_MARGIN_MS } from '../prediction/budget.ts';
import { maxHealthSettleMs } from '../prediction/health-budget.ts';
import { createProbeAction, planProbeStart, planSurvey, withHealthBaseline } from './availability.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** Injects a fault, observes its effect on the service, heals it, and observes the recovery. */
function planFaultStep(lab: Lab, step: FaultStep): readonly Stage[] {
  const faultCase = createFaultCase(lab, step);
  const start = planProbeStart({ ...step, service: faultCase.service });
  const outages = step.clients.map((client) => buildFaultOutageCheck(faultCase, client));
  const [client] = step.clients;
  const load =
    step.load && client !== undefined
      ? planLoad(faultCase.service, client, step.load, createHealAction(step.fault))
      : undefined;
  const upgrade = step.upgrade === undefined ? undefined : planUpgrade(lab, step.fault, step.upgrade);
  const stages = [
    load?.start,
    ...planInjection(faultCase, outages),
    upgrade?.install,
    ...planRecovery(faultCase, outages),
    upgrade?.confirm,
    load?.stop,
  ].filter((stage) => stage !== undefined);
  return withHealthBaseline(lab, step, faultCase.service, [
    ...(upgrade ? [upgrade.copy] : []),
    { requires: start.requires ?? [], actions: [createPrepareAction(faultCase)] },
    start,
    ...withPrerequisites(start.checks ?? [], stages),
  ]);
}

function planInjection(faultCase: FaultCase, outages: readonly Check[]): readonly Stage[] {
  const { lab, step, service, failovers } = faultCase;
  const reload = planReloadChecks(lab, step, 'fault');
  const affinity = step.expectsSameServer ? [planAffinityCheck(faultCase)] : [];
  const inject = createInjectAction(step.fault);
  const injectIfPrepared: Action = {
    ...inject,
    run: (testbed) => {
      testbed.recording.result(createPrepareAction(faultCase)); // throws if the fault would miss the master
      return inject.run(testbed);
    },
  };
  const isUnlisted = (other: VirtualService) =>
    other !== service && !step.during.some((e) => e.kind === 'unreachable' && e.service === other.name);
  const recovers = !allowsLastingLoss(faultCase);
  const failsOver = failovers.length + predictWithdrawals(lab, step.fault).length > 0;
  const requests = [
    ...(failsOver || dependsOnClientAddress(lab, service)
      ? [planRequestsCheck(lab, service, 'failover.requests')]
      : []),
    ...planFailoverTransferCheck(lab, service, failovers),
    ...planSurvey(lab, step, listAffectedServices(lab, step.fault).filter(isUnlisted), 'failover.requests', failovers),
  ];
  return [
    ...reload.before,
    {
      ...(failovers.length > 0 && { waitingFor: `${describeSuccessors(failovers)} to take over` }),
      actions: [...affinity.map(({ before }) => before), createSyncAction(faultCase), injectIfPrepared],
      checks: buildFailoverChecks(faultCase),
    },
    ...step.during.map((expectation, i) => planExpectation(lab, expectation, `during-${i + 1}`)),
    {
      waitingFor: `the effect of the fault on ${service.name}`,
      actions: [createHealthWaitAction(faultCase, 'fault')],
      checks: outages,
    },
    // From here on, losses belong to the outage check of the recovery.
    { actions: [createProbeAction({ ...step, service }, 'heal', recovers ? WATCH_MS : 0)] },
    { checks: recovers ? buildFailoverReplyChecks(faultCase) : [] },
    ...(recovers && !allowsRecurringLoss(faultCase) ? withPrerequisites(outages, requests) : []),
    ...affinity.map(({ after }) => after),
    ...reload.after,
    { checks: buildSoleMasterChecks(faultCase, 'fault') },
  ];
}

function planRecovery(faultCase: FaultCase, faultOutages: readonly Check[]): readonly Stage[] {
  const { lab, step, service, failovers } = faultCase;
  const reload = planReloadChecks(lab, step, 'heal');
  const tableWaitMs = SCHEDULING_MARGIN_MS + (service.health ? maxHealthSettleMs(service.health) : 1000);
  const outages = step.clients.map((client) => buildHealOutageCheck(faultCase, client));
  const restartsDirector =
    getNode(lab, step.fault.node).kind === 'director' && ['kill', 'stop'].includes(step.fault.kind);
  const mayBeDown = allowsLastingLoss(faultCase);
  return [
    ...reload.before,
    {
      waitingFor: `recovery: ${faultDefinitions[step.fault.kind].describe(step.fault)[1]}`,
      actions: [
        createAdvertWaitAction(faultCase),
        createHealAction(step.fault),
        ...(mayBeDown ? [createRestartWaitAction(faultCase)] : []),
        ...createReturnActions(faultCase),
      ],
      checks: buildReturnChecks(faultCase),
    },
    { checks: failovers.length > 0 || restartsDirector ? buildTableChecks(lab, service, tableWaitMs) : [] },
    ...step.healed.map((expectation, i) => planExpectation(lab, expectation, `healed-${i + 1}`)),
    {
      waitingFor: `${service.name} to settle`,
      // If the service never recovered, this would only measure the same outage again.
      requires: mayBeDown ? [] : faultOutages,
      actions: [createHealthWaitAction(faultCase, 'heal')],
      checks: outages,
    },
    ...withPrerequisites(outages, [planRequestsCheck(lab, service, 'return.requests')]),
    ...reload.after,
    { requires: outages, checks: buildSoleMasterChecks(faultCase, 'heal') },
  ];
}

function describeFaultStep(lab: Lab, { service, fault, outage, repeat, load, upgrade }: FaultStep): string {
  const [injected] = faultDefinitions[fault.kind].describe(fault);
  const change = upgrade === undefined ? injected : `${fault.node} is upgraded to keepalived ${formatBuild(upgrade)}`;
  const description = load ? `${change} under load` : change;
  const suffix = repeat > 1 ? ` (${repeat} runs)` : '';
  if (outage === 'until-healed') return `${service} goes down when ${description}, then recovers${suffix}`;
  if (outage === 'partial') return `${service} is degraded when ${description}, then recovers${suffix}`;
  const failovers = predictFailovers(lab, fault);
  return `${service} stays available when ${description}${failovers.length > 0 ? `: ${describeSuccessors(failovers)} takes over` : ''}${suffix}`;
}

/** Injects a fault and checks its impact on clients. */
export const faultStepHandler: StepHandler<StepOf<'fault'>> = { title: describeFaultStep, plan: planFaultStep };
