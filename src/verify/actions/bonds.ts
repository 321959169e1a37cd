import type { Lab } from '../../core/model/lab.ts';
import type { Bond } from '../../core/model/lookup.ts';
import { findBonds } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { Testbed } from '../collect/testbed.ts';

/** Waits until the node's LACP bonds use all their members. Returns the names of those that do not. */
export async function waitForBonds(testbed: Testbed, node: LabNode, timeoutMs: number): Promise<readonly string[]> {
  const segments = node.interfaces.map((i) => i.segment);
  const degraded: string[] = [];
  for (const bond of findBonds(node, segments).filter(({ mode }) => mode === 4))
    if (!(await testbed.poll(() => isBondComplete(testbed, node, bond), timeoutMs, 200))) degraded.push(bond.name);
  return degraded;
}

/**
 * Returns whether both ends of every member link are collecting and distributing (LACP port state 63). A DPDK bond is
 * inspected from its peer's kernel, and may be in state 61 because DPDK requests the slow LACP rate.
 */
async function isBondComplete(testbed: Testbed, node: LabNode, bond: Bond): Promise<boolean> {
  const isKernelBond = node.driver === undefined || getDriver(node).getKernelScope(testbed.lab, node).devices;
  const inspected = isKernelBond ? { node, bond } : findPeerBond(testbed.lab, node, bond);
  const text = await testbed.run(inspected.node.name, ['cat', `/proc/net/bonding/${inspected.bond.name}`]);
  const countPorts = (state: RegExp) => (text.match(state) ?? []).length;
  const fast = countPorts(/port state: 63$/gm);
  const slow = isKernelBond ? 0 : countPorts(/port state: 61$/gm);
  const memberCount = bond.over.length;
  return fast >= memberCount && fast + slow === 2 * memberCount;
}

/** Returns the bond at the other end of the links, or the bond itself if there is none. */
function findPeerBond(lab: Lab, node: LabNode, bond: Bond): { readonly node: LabNode; readonly bond: Bond } {
  const getSegmentKey = (owner: LabNode, { over }: Bond) =>
    owner.interfaces
      .flatMap((iface) => (over.includes(iface.name) ? iface.segment : []))
      .sort()
      .join();
  const others = lab.nodes.filter((other) => other !== node);
  const peers = others.flatMap((other) =>
    other.devices.flatMap((d) =>
      d.kind === 'bond' && getSegmentKey(other, d) === getSegmentKey(node, bond) ? { node: other, bond: d } : [],
    ),
  );
  return peers[0] ?? { node, bond };
}
