import type { Lab } from '../../core/model/lab.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import { createAddressService } from '../../core/modes/address-service.ts';
import { waitForSoleMaster } from '../actions/readiness.ts';
import { type Stage, withPrerequisites } from '../checks/check.ts';
import { buildConfigurationChecks } from '../checks/configuration/configuration.ts';
import { buildVrrpChecks } from '../checks/redundancy/adverts.ts';
import { planVipOwnerCheck } from '../checks/redundancy/neighbour.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

function planVrrpStep(lab: Lab, { instance }: StepOf<'vrrp'>): readonly Stage[] {
  const vrrp = requireDefined(
    lab.vrrp.find((v) => v.name === instance),
    `instance ${instance}`,
  );
  const owners = vrrp.addresses.map(({ address }) => planVipOwnerCheck(lab, createAddressService(address)));
  return [
    { checks: buildConfigurationChecks(lab, instance) },
    {
      waitingFor: 'a master',
      actions: [{ name: 'wait for the master', run: (testbed) => waitForSoleMaster(testbed, vrrp) }],
      checks: buildVrrpChecks(lab, vrrp),
    },
    ...withPrerequisites([{ id: 'vrrp.master', subject: instance }], owners),
  ];
}

/** The contract of a VRRP instance, which needs no service. */
export const vrrpStepHandler: StepHandler<StepOf<'vrrp'>> = {
  title: ({ vrrp }, { instance }) =>
    `${instance} has one master${vrrp.some((v) => v.name === instance && v.addresses[0]) ? ', which holds its addresses' : ''}`,
  plan: planVrrpStep,
};
