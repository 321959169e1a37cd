import { getAddressMoveBudget, listFloatingAddresses } from '../../core/model/cloud.ts';
import { findVrrpInstanceByAddress } from '../../core/model/lookup.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { getCurrentMasters } from '../analysis/directors.ts';
import type { Testbed } from '../collect/testbed.ts';
import { SCHEDULING_MARGIN_MS } from '../prediction/budget.ts';
import type { Action } from './action.ts';

const POLL_INTERVAL_MS = 250;

/** Reads the owner of each floating address, followed by the nodes to which it is about to move. */
export const readOwnersAction: Action<Readonly<Record<string, readonly string[]>>> = {
  name: 'read the owners of floating addresses',
  repeatMs: POLL_INTERVAL_MS,
  async run(testbed) {
    const lines = (await testbed.runInFabric(scriptCommand('cloud', 'list'))).trim().split('\n');
    return Object.fromEntries(lines.map((line) => line.split(' ')).map(([address, ...nodes]) => [address, nodes]));
  },
};

/** Waits until every floating address has arrived at a master. Returns silently on timeout; `vip.assigned` reports that. */
export async function waitForAddressMoves(testbed: Testbed): Promise<void> {
  const { lab } = testbed;
  const addresses = listFloatingAddresses(lab).map(({ address }) => address);
  const budget = getAddressMoveBudget(lab, addresses);
  if (!budget) return;
  const haveArrived = async () => {
    const owners = await readOwnersAction.run(testbed);
    await testbed.sync();
    return addresses.every((address) => {
      const [owner = '', next] = owners[address] ?? [];
      const vrrp = findVrrpInstanceByAddress(lab, address);
      return !next && (!vrrp || getCurrentMasters(testbed.recording, vrrp).includes(owner));
    });
  };
  await testbed.poll(haveArrived, budget.ms + SCHEDULING_MARGIN_MS, POLL_INTERVAL_MS);
}
