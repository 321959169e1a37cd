import { getNode } from '../../core/model/lookup.ts';
import type { StepOf } from '../../core/model/step.ts';
import { createAddressWaitAction } from '../actions/neighbours.ts';
import { planArpRepliesCheck } from '../checks/redundancy/neighbour.ts';
import type { StepHandler } from './step-handler.ts';

/** Checks the number of replies to an ARP request. */
export const arpStepHandler: StepHandler<StepOf<'arp'>> = {
  title: (_lab, { replies, address }) =>
    `${replies === 1 ? 'one interface replies' : `${replies} interfaces reply`} to ARP for ${address}`,
  plan: (lab, { from, address, replies }) => [
    {
      waitingFor: `a master to acquire ${address}`,
      actions: lab.vrrp
        .filter((v) => v.addresses.some((a) => a.address === address))
        .map((v) => createAddressWaitAction(v, address)),
    },
    planArpRepliesCheck(lab, getNode(lab, from), address, replies),
  ],
};
