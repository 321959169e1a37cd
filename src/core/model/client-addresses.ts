import { describeReservedAddress, formatAddress, parseSubnet, toNetwork } from '../net/cidr.ts';
import type { Lab } from './lab.ts';
import { getAddressFamily, getEgressLinkOrFirst, getNodeAddresses, getPrimaryClient } from './lookup.ts';
import type { HostAddress } from './node.ts';
import type { Service } from './service.ts';

/** Number of client addresses used when scheduling depends on the source address. */
export const SOURCE_ADDRESS_COUNT = 32;

/** The parts of a lab that allocate addresses. */
type LabAddresses = Pick<Lab, 'nodes' | 'services' | 'vrrp'>;

/** Returns the address from which the client reaches a service, if there is one of the service's family. */
export function findClientAddress({ nodes }: LabAddresses, service: Service): HostAddress | undefined {
  const client = getPrimaryClient({ nodes }, service);
  return getEgressLinkOrFirst(client, service.vip).addresses.find(
    (a) => getAddressFamily(a.address) === getAddressFamily(service.vip),
  );
}

/**
 * Returns how many extra addresses the client can get, up to `wanted`. Undefined if it has no address in the service's
 * family.
 */
export function countExtraClientAddresses(lab: LabAddresses, service: Service, wanted: number): number | undefined {
  const clientAddress = findClientAddress(lab, service);
  return clientAddress && findFreeAddresses(lab, clientAddress, wanted).length;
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
