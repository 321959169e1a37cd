import { isInNetwork } from '../net/cidr.ts';
import { addBudgets, type Budget, createBudget } from './budget.ts';
import type { FloatingAddress, Lab } from './lab.ts';
import {
  findNodeByAddress,
  findVrrpInstanceByAddress,
  getDirectors,
  getVrrpMemberNames,
  listServices,
} from './lookup.ts';

/** Lists the VIPs, VRRP addresses and SNAT addresses on cloud segments that are not a node's own. */
export function listFloatingAddresses(lab: Lab): readonly FloatingAddress[] {
  if (lab.floatingAddresses) return lab.floatingAddresses;
  if (!hasCloudSegment(lab)) return [];
  const addresses = new Set([
    ...lab.vrrp.flatMap((vrrp) => vrrp.addresses.map(({ address }) => address)),
    ...listServices(lab).map(({ vip }) => vip),
    ...lab.snat.map(({ to }) => to),
  ]);
  return [...addresses].flatMap((address) => findFloatingAddress(lab, address) ?? []);
}

/** Returns how a cloud segment treats a virtual address. Undefined if it is on another segment, or a node's own. */
export function findFloatingAddress(lab: Lab, address: string): FloatingAddress | undefined {
  if (!hasCloudSegment(lab) || address.startsWith('fe80:') || findNodeByAddress(lab, address)) return undefined;
  const vrrp = findVrrpInstanceByAddress(lab, address);
  const segment =
    lab.segments.find(({ subnets }) => subnets.some((subnet) => isInNetwork(address, subnet))) ??
    lab.segments.find(({ name }) => name === vrrp?.segment);
  if (!segment?.cloud) return undefined;
  const attached = getDirectors(lab).filter(({ interfaces }) => interfaces.some((i) => i.segment === segment.name));
  const names = attached.map(({ name }) => name);
  const initialOwner = (vrrp ? getVrrpMemberNames(vrrp) : names).find((name) => names.includes(name));
  return initialOwner ? { address, segment: segment.name, initialOwner, ...segment.cloud } : undefined;
}

export function hasCloudSegment({ segments }: Pick<Lab, 'segments'>): boolean {
  return segments.some(({ cloud }) => cloud);
}

/** keepalived does not log when a notify script ends, so it gets as long as a quorum command. */
const NOTIFY_SCRIPT = createBudget('notify script', 500);

/** Returns how long after a takeover a cloud may still deliver these addresses to the old master. Undefined if none floats. */
export function getAddressMoveBudget(lab: Lab, addresses: readonly string[]): Budget | undefined {
  const delaysMs = addresses.flatMap((address) => findFloatingAddress(lab, address)?.moveDelayMs ?? []);
  return delaysMs[0] ? addBudgets(NOTIFY_SCRIPT, createBudget('cloud delay', Math.max(...delaysMs))) : undefined;
}

/** Describes what a real cloud does that a cloud segment does not. */
export function describeCloudGaps(lab: Lab): readonly string[] {
  return hasCloudSegment(lab) ? ["your cloud's own API, its security groups and its checks of source addresses"] : [];
}
