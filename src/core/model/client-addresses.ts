import { describeReservedAddress, formatAddress, isInNetwork, parseSubnet, toNetwork } from '../net/cidr.ts';
import type { Lab } from './lab.ts';
import { getAddressFamily, getEgressLinkOrFirst, getNodeAddresses, getPrimaryClient } from './lookup.ts';
import type { HostAddress } from './node.ts';
import type { VirtualService } from './service.ts';

/** Number of client addresses used when scheduling depends on the source address. */
export const SOURCE_ADDRESS_COUNT = 32;

/** How many addresses to search for those that pass an access list. An IPv6 subnet is too large to search fully. */
export const ACCESS_SEARCH_SIZE = 256;

/** The parts of a lab that allocate addresses. */
type LabAddresses = Pick<Lab, 'nodes' | 'services' | 'vrrp'>;

/** Returns the address from which the client reaches a service, if there is one of the service's family. */
export function findClientAddress({ nodes }: LabAddresses, service: VirtualService): HostAddress | undefined {
  const client = getPrimaryClient({ nodes }, service);
  return getEgressLinkOrFirst(client, service.vip).addresses.find(
    (a) => getAddressFamily(a.address) === getAddressFamily(service.vip),
  );
}

/**
 * Returns how many extra addresses the client can get, up to `wanted`. Undefined if it has no address in the service's
 * family.
 */
export function countExtraClientAddresses(
  lab: LabAddresses,
  service: VirtualService,
  wanted: number,
): number | undefined {
  return findClientAddress(lab, service) && findExtraClientAddresses(lab, service, wanted).length;
}

/** Returns up to `count` unused addresses in the client's subnet that the service admits. */
export function findExtraClientAddresses(lab: LabAddresses, service: VirtualService, count: number): readonly string[] {
  const clientAddress = findClientAddress(lab, service);
  const candidateCount = service.allow || service.deny ? count + ACCESS_SEARCH_SIZE : count;
  const candidates = clientAddress ? findFreeAddresses(lab, clientAddress, candidateCount) : [];
  return candidates.filter((address) => isClientAdmitted(service, address)).slice(0, count);
}

/** Returns whether a client address passes the allow and deny lists of a service. */
export function isClientAdmitted(
  { allow, deny = [] }: Pick<VirtualService, 'allow' | 'deny'>,
  address: string,
): boolean {
  const matches = (entry: string) => entry === address || isInNetwork(address, entry);
  return (allow?.some(matches) ?? true) && !deny.some(matches);
}

/** Returns up to `count` unused addresses that follow `clientAddress` in its subnet. */
export function findFreeAddresses(lab: LabAddresses, clientAddress: HostAddress, count: number): readonly string[] {
  const subnet = parseSubnet(`${clientAddress.address}/${clientAddress.prefix}`);
  if (!subnet) return [];
  const { family, value } = subnet.address;
  const taken = new Set([
    ...lab.nodes.flatMap((node) => [...getNodeAddresses(node), ...node.lips.map((l) => l.address)]),
    ...lab.services.map((s) => s.vip),
    ...lab.vrrp.flatMap((v) => [...v.addresses.map((a) => a.address), ...v.members.flatMap((m) => m.ipvlan ?? [])]),
  ]);
  const size = 1n << BigInt((family === 4 ? 32 : 128) - subnet.prefix);
  const first = toNetwork(subnet).address.value;
  const free: string[] = [];
  for (let i = 1n; i < size && free.length < count; i++) {
    const next = first + ((value - first + i) % size);
    const address = { family, value: next, text: formatAddress(next, family) };
    if (!taken.has(address.text) && describeReservedAddress(subnet, address) === undefined) free.push(address.text);
  }
  return free;
}
