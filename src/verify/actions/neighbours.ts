import type { Lab } from '../../core/model/lab.ts';
import {
  getEgressLinkOrFirst,
  getNode,
  getRoutingDomains,
  listServices,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isFabric } from '../../core/model/routing-graph.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { includesAddress } from '../../nodes/base/devices.ts';
import { getMaster } from '../analysis/directors.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Action } from './action.ts';
import { waitForSoleMaster } from './readiness.ts';

/** Resolves addresses by ARP or NDP. It sends three queries, so that a second owner of an address is detected too. */
export function createNeighbourQueryAction(queries: readonly { querier: LabNode; address: string }[]): Action {
  const resolve = (testbed: Testbed, querier: LabNode, address: string) =>
    testbed.run(querier.name, ['netctl', 'resolve', getEgressLinkOrFirst(querier, address).name, address]);
  return {
    name: `resolve ${queries.map((q) => q.address).join(' ')}`,
    repeatMs: 100,
    run: (testbed) => Promise.all(queries.map((q) => resolve(testbed, q.querier, q.address))),
  };
}

/** How long replies to an ARP request are counted. */
export const ARP_REPLY_TIMEOUT_MS = 1000;

/** Broadcasts a single ARP request. */
export function createArpRequestAction(querier: LabNode, address: string): Action {
  const device = getEgressLinkOrFirst(querier, address).name;
  const command = ['arping', '-q', '-b', '-c', '1', '-w', String(ARP_REPLY_TIMEOUT_MS / 1000), '-I', device, address];
  return { name: `arping ${address}`, run: async (testbed) => (await testbed.tryRun(querier.name, command)).code };
}

/** Time allowed for a new master to add its addresses. */
const ADDRESS_TIMEOUT_MS = 5000;

/** Waits until an instance has a master with the address. */
export function createAddressWaitAction(vrrp: VrrpInstance, address: string): Action {
  const run = async (testbed: Testbed) => {
    await waitForSoleMaster(testbed, vrrp);
    const admin = testbed.getAdmin(getMaster(testbed.recording, vrrp).name);
    const poll = async () => includesAddress(await admin.listAddresses(), address) || undefined;
    return testbed.clock.pollUntil(poll, { timeoutMs: ADDRESS_TIMEOUT_MS, intervalMs: 50, signal: testbed.signal });
  };
  return { name: `wait for ${vrrp.name}`, run };
}

/**
 * Empties the neighbour and path MTU caches of nodes, which can hide that an address or an ICMP error no longer arrives.
 * @param keptAddresses The neighbours that stay.
 */
export function createCacheFlushAction(nodes: readonly string[], keptAddresses: readonly string[] = []): Action {
  const run = async (testbed: Testbed) => {
    const flush = (node: string) =>
      testbed.run(node, ['netctl', 'flush', ...listFlushArguments(testbed.lab, node, keptAddresses)]);
    await Promise.all(nodes.map(flush));
  };
  return { name: 'flush caches', run };
}

/** Returns the arguments of `netctl flush` for the neighbours that a node may forget. */
function listFlushArguments(lab: Lab, node: string, keptAddresses: readonly string[]): readonly string[] {
  // ECMP skips a next hop while its neighbour is being resolved, which would move connections to another director
  // (nexthop_is_good_nh in net/ipv4/nexthop.c).
  const usesEcmp = getRoutingDomains(lab).some(
    (domain) => domain.routers.includes(node) || (isFabric(domain) && domain.members.includes(node)),
  );
  // Only these nodes resolve a VIP.
  const mayResolveVips = !['director', 'realserver'].includes(getNode(lab, node).kind);
  if (!usesEcmp) return mayResolveVips ? ['all', ...keptAddresses] : ['all'];
  const addresses = new Set([...listServices(lab).map(({ vip }) => vip), ...listVrrpAddresses(lab)]);
  return [...addresses.difference(new Set(keptAddresses))];
}

/**
 * Flushes all caches once each instance has one master. A master that was only cut off does not announce its return, so
 * clients would keep using the director that stood in for it.
 */
export async function forgetFormerMasters(testbed: Testbed): Promise<void> {
  await testbed.watchNodes();
  await Promise.all(testbed.lab.vrrp.map((vrrp) => waitForSoleMaster(testbed, vrrp)));
  // A node may be down. The checks report that.
  await Promise.allSettled(testbed.lab.nodes.map(({ name }) => createCacheFlushAction([name]).run(testbed)));
}
