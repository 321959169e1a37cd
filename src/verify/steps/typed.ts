import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import type { Fault, TypedStep } from '../../core/model/step.ts';
import type { Action } from '../actions/action.ts';
import { createHealAction, createInjectAction } from '../actions/faults.ts';
import { readVipOwners } from '../actions/snapshot.ts';
import { formatFirstItems } from '../analysis/requests.ts';
import {
  createRecoveryWaitAction,
  planRecoveryChecks,
  planServerUseCheck,
  planStabilityChecks,
} from '../checks/availability/typed.ts';
import { type Check, type Prerequisite, type Stage, withPrerequisites } from '../checks/check.ts';
import { buildEffectCheck, buildSilenceChecks } from '../checks/fault-effect.ts';
import { createHealthyState } from '../prediction/state.ts';
import { planSteadyState } from './steady-state.ts';
import type { StepHandler } from './step-handler.ts';

/** How long all requests must succeed before a service counts as up. A node that returns may take a while to claim a VIP. */
const MIN_UPTIME_MS = { afterFault: 5000, afterStart: 12_000 };
/** How long a service must then stay up. */
const STABILITY_MS = { afterFault: 10_000, afterStart: 30_000 };

function requirePassed(checks: readonly Pick<Check, 'id' | 'subject'>[] = []): readonly Prerequisite[] {
  return checks.map(({ id, subject }) => ({ id, subject, mustPass: true }));
}

/**
 * A director that is cut off takes the VIPs too. Requests can succeed for long before the cluster resolves that, with an
 * outage. `wait` returns for how many milliseconds it saw too many owners of each VIP, also on timeout, which `vip.arp` reports.
 */
function createOwnerActions(lab: Lab, { timeoutMs }: TypedStep, fault: Fault) {
  const vips = listServices(lab).map(({ vip }) => vip);
  const read: Action<Readonly<Record<string, readonly string[]>>> = {
    name: `read the owners of the VIPs before ${fault.text}`,
    run: (testbed) => readVipOwners(testbed, vips),
  };
  const wait: Action<Readonly<Record<string, number>>> = {
    name: `wait for the owners of the VIPs after ${fault.text}`,
    async run(testbed) {
      const startUs = await testbed.sync();
      const before = testbed.recording.result(read).value;
      const sharedMs: Record<string, number> = {};
      const isResolved = async () => {
        await testbed.advance();
        const nowUs = await testbed.sync();
        const owners = Object.entries(await read.run(testbed));
        const shared = owners.filter(([vip, nodes]) => nodes.length > (before[vip]?.length || 1));
        for (const [vip] of shared) sharedMs[vip] = (nowUs - startUs) / 1000;
        return shared.length === 0 || undefined;
      };
      await testbed.clock.pollUntil(isResolved, { timeoutMs, intervalMs: 2000, signal: testbed.signal });
      return sharedMs;
    },
  };
  return { read, wait };
}

interface FaultStages {
  /** What must hold for the fault to be injected. */
  readonly requires: readonly Prerequisite[];
  /** These run if the services have recovered from the fault. */
  readonly during?: readonly Stage[];
  /** Other faults. They have prerequisites of their own, so that they are healed whatever fails. */
  readonly nested?: readonly Stage[];
  /** These run if the services have recovered from its end. */
  readonly after: readonly Stage[];
}

function planFault(lab: Lab, step: TypedStep, fault: Fault, stages: FaultStages): readonly Stage[] {
  const { requires, during = [], nested = [], after } = stages;
  const [inject, heal] = [createInjectAction(fault), createHealAction(fault)];
  const owners = createOwnerActions(lab, step, fault);
  const stability = planStabilityChecks(lab, STABILITY_MS.afterFault);
  const effect = buildEffectCheck(fault);
  const failover = planRecoveryChecks(lab, step, inject, MIN_UPTIME_MS.afterFault);
  const failback = planRecoveryChecks(lab, step, heal, MIN_UPTIME_MS.afterStart, owners.wait);
  return [
    { requires, actions: [owners.read, inject], checks: [effect] },
    ...withPrerequisites(requirePassed([effect]), [
      failover,
      ...withPrerequisites(requirePassed(failover.checks), [stability, ...during]),
      ...nested,
      { checks: buildSilenceChecks(lab, [fault]) },
      { actions: [heal, owners.wait] },
      failback,
      ...withPrerequisites(requirePassed(failback.checks), [stability, ...after]),
    ]),
  ];
}

function planTypedStep(lab: Lab, step: TypedStep): readonly Stage[] {
  const { fault, nestedFaults = [] } = step;
  const services = listServices(lab);
  if (!services[0]) return [];
  const healthy = createHealthyState(lab);
  const responses = requirePassed(services.map(({ name }) => ({ id: 'service.responds', subject: name })));
  const serverUse = planServerUseCheck(lab, step);
  const steadyState = planSteadyState(lab, services, healthy);
  if (!fault)
    return [
      {
        waitingFor: 'the services to respond',
        actions: [createRecoveryWaitAction('wait for the lab', step, MIN_UPTIME_MS.afterStart)],
      },
      ...steadyState,
      { ...serverUse, requires: responses },
      planStabilityChecks(lab, STABILITY_MS.afterStart),
    ];
  const works = [...steadyState.flatMap(({ checks = [] }) => checks), ...responses, ...requirePassed(serverUse.checks)];
  const [injected, healed] = faultDefinitions[fault.kind].describe(fault);
  return planFault(lab, step, fault, {
    requires: works,
    during: [
      planServerUseCheck(lab, step, fault),
      ...planSteadyState(lab, services, { ...healthy, faults: [fault], description: ` while ${injected}` }),
    ],
    nested: nestedFaults.flatMap((nested) =>
      planFault(lab, step, nested, {
        requires: works,
        during: [planServerUseCheck(lab, step, fault, nested)],
        after: [planServerUseCheck(lab, step, fault)],
      }),
    ),
    after: [
      serverUse,
      ...planSteadyState(lab, services, { ...healthy, isRecovered: true, description: ` after ${healed}` }),
    ],
  });
}

/** The steps that `lab test` derives from what runs on blank nodes. */
export const typedStepHandler: StepHandler<TypedStep> = {
  title(lab, { fault, nestedFaults }) {
    const suffix = nestedFaults?.[0] ? ', and then other nodes fail in turn' : '';
    if (fault) return `the cluster recovers when ${faultDefinitions[fault.kind].describe(fault)[0]}${suffix}`;
    return `the cluster serves ${
      formatFirstItems(
        listServices(lab).map(({ name }) => name),
        3,
      ) || 'its table'
    }`;
  },
  plan: planTypedStep,
};
