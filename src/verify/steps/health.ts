import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getService, requireDefined } from '../../core/model/lookup.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { maxServerRemovalMs } from '../../nodes/faults/health-budget.ts';
import { createStopFault } from '../../nodes/faults/targets.ts';
import type { Action } from '../actions/action.ts';
import { createHealAction, createInjectAction } from '../actions/faults.ts';
import { createConvergenceAction, createServerWaitAction } from '../actions/readiness.ts';
import { type Stage, withPrerequisites } from '../checks/check.ts';
import { getHealthPrerequisites, planHealthResults } from '../checks/health/health-results.ts';
import { buildHealthTimingChecks } from '../checks/health/health-timing.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

function planHealthStep(lab: Lab, step: StepOf<'health'>): readonly Stage[] {
  const service = getService(lab, step.service);
  const realServer = requireDefined(
    service.realServers.find((r) => r.node === step.stop),
    `real server ${step.stop}`,
  );
  const { program } = getServiceApp(service);
  const fault = createStopFault(step.stop, program ?? 'server');
  const refuse = () =>
    Promise.reject(new ObservationError(`cannot stop the server of ${service.name}: it is run by a custom script`));
  const stop = { ...createInjectAction(fault), ...(program === undefined ? { run: refuse } : {}) };
  const restart = createHealAction(fault);
  const listen = createServerWaitAction(service);
  // The health check of another server may depend on the stopped one by mistake, and fail up to an interval later.
  const removalMs = maxServerRemovalMs(requireDefined(service.health, `health check of ${service.name}`));
  const awaitOtherChecks: Action = {
    name: 'wait for the other health checks',
    run: (testbed) => testbed.waitUntil((r) => r.nowUs > r.result(stop).endUs + 1000 * removalMs, removalMs),
  };

  const { removed, restored } = buildHealthTimingChecks(service, realServer, { stop, restart, listen });
  return [
    { actions: [listen, createConvergenceAction(service)] },
    // keepalived does not retry a first check, so its timers apply only after that.
    ...planHealthResults(lab, service),
    ...withPrerequisites(getHealthPrerequisites(lab, service), [
      { waitingFor: `the health check to remove ${step.stop}`, actions: [stop], checks: [removed] },
      {
        waitingFor: `the health check to restore ${step.stop}`,
        actions: [awaitOtherChecks, restart, listen],
        checks: [restored],
      },
    ]),
  ];
}

/** Stops and restarts a real server's program. */
export const healthStepHandler: StepHandler<StepOf<'health'>> = {
  title: (_lab, { service, stop }) => `${service} removes ${stop} when it goes down and restores it when it recovers`,
  plan: planHealthStep,
};
