import type { Budget } from '../../../core/model/check-summary.ts';
import type { Fault } from '../../../core/model/fault.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { findVrrpInstanceByAddress, getNode, getService, getServiceVrrpInstances } from '../../../core/model/lookup.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { describeSkewTime, skewTimeMs } from '../../../core/model/vrrp-timers.ts';
import { parseAddress } from '../../../core/net/cidr.ts';
import { getDriver } from '../../drivers/index.ts';
import type { FaultDefinition } from '../fault.ts';

/** Returns the address that a `delvip` fault deletes, in canonical form. */
export function getDeletedVip({ amount = '' }: Fault): string {
  return parseAddress(amount)?.text ?? amount;
}

/**
 * Returns the instances that drop their addresses and elect a master again: the one with the VIP, and its sync group
 * (set_vrrp_backup in keepalived's core/keepalived_netlink.c).
 */
export function findReelectingInstances(lab: Lab, fault: Fault): readonly VrrpInstance[] {
  const vrrp = findVrrpInstanceByAddress(lab, getDeletedVip(fault));
  if (!vrrp || !getDriver(getNode(lab, fault.node)).restoresDeletedVips) return [];
  return lab.vrrp.filter((v) => v === vrrp || (v.sync !== undefined && v.sync === vrrp.sync));
}

/** The master resigns and then waits for its skew time, as the backups do, so any of them may win. */
function getSlowestSkewBudget(instances: readonly VrrpInstance[]): Budget | undefined {
  return instances
    .flatMap((vrrp) =>
      vrrp.members.map(({ priority }) => ({
        ms: skewTimeMs(vrrp, priority),
        description: `new election: ${describeSkewTime(vrrp, priority)}`,
      })),
    )
    .sort((a, b) => b.ms - a.ms)[0];
}

/** Deletes a VIP from the director that has it, without telling keepalived. */
export const deleteVipFault: FaultDefinition = {
  targetKind: 'director',
  amount: { placeholder: 'VIP', expects: 'the VIP to delete', isValid: (text) => parseAddress(text) !== undefined },
  summary: 'delete a VIP from the director, as `ip address del` does',
  describe: ({ node, amount }) => [`${amount} is deleted from ${node}`, `${amount} is restored`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: (fault, domain, lab) =>
    getDriver(getNode(lab, fault.node)).announces === 'addresses' &&
    domain.services.every((name) => getService(lab, name).vip === getDeletedVip(fault))
      ? 'notified'
      : 'unchanged',
  getServerEffect: () => 'unbounded',
  getRepairBudget: (fault, service, lab) => {
    const instances = findReelectingInstances(lab, fault);
    const isAffected = getServiceVrrpInstances(lab, service).some((vrrp) => instances.includes(vrrp));
    return isAffected ? getSlowestSkewBudget(instances) : undefined;
  },
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
