import { REBOOT_HAZARDS } from '../../core/model/hazard.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import type { RebootStep } from '../../core/model/step.ts';
import type { Action } from '../actions/action.ts';
import { createCacheFlushAction } from '../actions/neighbours.ts';
import { waitForLab } from '../actions/readiness.ts';
import { createRebootAction } from '../actions/reboot.ts';
import { closeWindow } from '../actions/settle.ts';
import type { WindowRules } from '../checks/availability/invariants.ts';
import { type Check, type Prerequisite, type Stage, withPrerequisites } from '../checks/check.ts';
import { evaluatePersistence, evaluateRestoration } from '../checks/configuration/reboot.ts';
import { listProbeSeries } from '../prediction/probe-series.ts';
import { createHealthyState } from '../prediction/state.ts';
import { planSteadyState } from './steady-state.ts';
import type { StepHandler } from './step-handler.ts';
import { isAsDeclared, listUntested, planWindowEnd } from './watch.ts';

/** The faults have measured what the loss of a node costs, so the reboot itself is not judged. */
const waitAction: Action = {
  name: 'wait for the rebooted node',
  async run(testbed) {
    await waitForLab(testbed);
    await closeWindow(testbed, true);
  },
};

function planReboot(lab: Lab, step: RebootStep): readonly Stage[] {
  const reboot = createRebootAction(step);
  const subject = step.hazard;
  const checks: readonly Check[] = [
    {
      id: 'reboot.persists',
      subject,
      expected: 'the node boots with the network settings, tables and programs that it had',
      evaluate: (recording) => evaluatePersistence(lab, step, recording.result(reboot).value),
    },
    {
      id: 'reboot.restored',
      subject,
      expected: 'lvslab brings back whatever did not last',
      evaluate: (recording) => evaluateRestoration(recording.result(reboot).value),
    },
  ];
  const rules: WindowRules = {
    series: listProbeSeries(lab),
    getExcuse: () => () => false,
    findUnexpected: (_, transitions) => transitions,
    description: ' after the reboot',
    untested: listUntested(lab, step),
  };
  const state = { ...createHealthyState(lab, isAsDeclared(lab, step)), description: rules.description };
  const recovery = [
    // Until it was restored, a server may have answered ARP requests for the VIP.
    { pausesProbes: true, actions: [createCacheFlushAction(lab.nodes.map(({ name }) => name))] },
    { waitingFor: 'the lab to come up', actions: [waitAction] },
    ...planSteadyState(lab, listServices(lab), state),
    planWindowEnd(lab, rules),
  ];
  const requires = [
    ...listServices(lab).map(({ name }): Prerequisite => ({ id: 'service.responds', subject: name, mustPass: true })),
    ...REBOOT_HAZARDS.map((hazard): Prerequisite => ({ id: 'reboot.restored', subject: hazard, mustPass: true })),
  ];
  return withPrerequisites(requires, [
    { waitingFor: 'the reboot', pausesProbes: true, actions: [reboot], checks },
    ...recovery,
  ]);
}

/** Reboots a blank node, reports what did not last, and checks the cluster once that is back. */
export const rebootStepHandler: StepHandler<RebootStep> = {
  title: (_, { hazard }) => `a ${hazard} keeps its settings`,
  plan: planReboot,
};
