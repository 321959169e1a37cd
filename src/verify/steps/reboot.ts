import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { RebootResult } from '../../core/model/machine.ts';
import type { RebootStep } from '../../core/model/step.ts';
import { readRebootResult } from '../../deploy/machines/copy.ts';
import type { Action } from '../actions/action.ts';
import type { Check, Stage } from '../checks/check.ts';
import { evaluatePersistence } from '../checks/configuration/reboot.ts';
import type { StepHandler } from './step-handler.ts';

function planReboot(lab: Lab, step: RebootStep): readonly Stage[] {
  const read: Action<readonly RebootResult[]> = {
    name: 'read what the boot has lost',
    run: (testbed) => Promise.all(step.nodes.map((node) => readRebootResult(testbed, node))),
  };
  const areCopies = step.nodes.every((node) => getNode(lab, node).isCopy);
  const check: Check = {
    id: 'reboot.persists',
    subject: step.hazard,
    expected: 'each node boots with the network settings, tables and programs that it had',
    evaluate: (recording) => evaluatePersistence(lab, step, areCopies ? recording.result(read).value : undefined),
  };
  return [{ actions: areCopies ? [read] : [], checks: [check] }];
}

/** Reports what did not last when the copies of blank nodes booted. The faults measure what a reboot costs the clients. */
export const rebootStepHandler: StepHandler<RebootStep> = {
  title: (_, { hazard }) => `a ${hazard} keeps its settings`,
  plan: planReboot,
};
