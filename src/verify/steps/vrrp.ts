import type { Lab } from '../../core/model/lab.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import type { StepOf } from '../../core/model/step.ts';
import { type Stage, withPrerequisites } from '../checks/check.ts';
import { buildConfigurationChecks } from '../checks/configuration/configuration.ts';
import { buildStandbyCheck, buildVrrpChecks } from '../checks/redundancy/adverts.ts';
import { planVipOwnerCheck } from '../checks/redundancy/neighbour.ts';
import { createHealthyState } from '../prediction/state.ts';
import type { StepHandler } from './step-handler.ts';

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
