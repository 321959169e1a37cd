import type { Fault } from '../../../core/model/fault.ts';
import { findVrrpInstanceByAddress, getNode } from '../../../core/model/lookup.ts';
import { masterDownIntervalMs } from '../../../core/model/vrrp-timers.ts';
import { pollUntil } from '../../../core/util/poll.ts';
import { includesAddress } from '../../../nodes/base/addresses.ts';
import type { BalancerAdmin } from '../../../nodes/drivers/driver.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import { findReelectingInstances, getDeletedVip } from '../../../nodes/faults/kinds/delvip.ts';
import { type LabExecutor, ObservationError } from '../../executor.ts';
import type { FaultInjector } from '../injector.ts';

function createAdmin(executor: LabExecutor, name: string): BalancerAdmin {
  const node = getNode(executor.lab, name);
  return getDriver(node).createAdmin((command) => executor.run(name, command), node);
}

async function runAdminCommand(
  executor: LabExecutor,
  node: string,
  build: (admin: BalancerAdmin) => readonly string[],
) {
  return (await executor.runTimed(node, build(createAdmin(executor, node)))).startedAtUs;
}

export const flushInjector: FaultInjector = {
  inject: (executor, { node }) => runAdminCommand(executor, node, (admin) => admin.changeTable('flush')),
  heal: (executor, { node }) => runAdminCommand(executor, node, (admin) => admin.changeTable('restore')),
};

/** Returns whether a director has a VRRP address. A director that is also a real server always has it on lo. */
async function hasVrrpAddress(executor: LabExecutor, node: string, vip: string): Promise<boolean> {
  if (!executor.running.nodes.get(node)?.running) return false;
  const addresses = await createAdmin(executor, node).listAddresses();
  return includesAddress(
    addresses.filter((a) => a.interface !== 'lo'),
    vip,
  );
}

/** Returns whether VRRP has put the VIP on some director, waiting for an election if the fault causes one. */
async function isRestoredByVrrp(executor: LabExecutor, fault: Fault): Promise<boolean> {
  const { lab, signal } = executor;
  const vip = getDeletedVip(fault);
  const members = findVrrpInstanceByAddress(lab, vip)?.members ?? [];
  const timeoutMs = Math.max(0, ...findReelectingInstances(lab, fault).map((vrrp) => masterDownIntervalMs(vrrp, 1)));
  const findHolder = async () =>
    (await Promise.all(members.map(({ node }) => hasVrrpAddress(executor, node, vip)))).find(Boolean);
  return (await pollUntil(findHolder, { timeoutMs, intervalMs: 100, signal })) ?? false;
}

export const deleteVipInjector: FaultInjector = {
  async inject(executor, fault) {
    const vip = getDeletedVip(fault);
    if (findVrrpInstanceByAddress(executor.lab, vip) && !(await hasVrrpAddress(executor, fault.node, vip)))
      throw new ObservationError(`${fault.node} does not have ${vip}; delete it from the master`);
    return runAdminCommand(executor, fault.node, (admin) => admin.changeVip('delete', vip));
  },
  // After a failover, adding the VIP again would put it on two directors.
  heal: async (executor, fault) =>
    (await isRestoredByVrrp(executor, fault))
      ? executor.nowUs()
      : runAdminCommand(executor, fault.node, (admin) => admin.changeVip('restore', getDeletedVip(fault))),
};
