import { formatAddress, networkOf, parseSubnet, reservedAs } from '../net/cidr.ts';
import type { Lab } from './lab.ts';
import { addressesOf, clientOf, familyOf, linkOut } from './lookup.ts';
import type { HostAddress } from './node.ts';
import type { Service } from './service.ts';

/** Number of client addresses used when scheduling depends on the source address. */
export const SOURCES = 32;

/** The parts of a lab that allocate addresses. */
type LabAddresses = Pick<Lab, 'nodes' | 'services' | 'vrrp'>;

/** Returns the address from which the client reaches a service, if there is one of the service's family. */
export function ownAddress({ nodes }: LabAddresses, service: Service): HostAddress | undefined {
  const client = clientOf({ nodes }, service);
  return linkOut(client, service.vip).addresses.find((a) => familyOf(a.address) === familyOf(service.vip));
}

/**
 * Returns how many extra addresses the client can get, up to `wanted`. Undefined if it has no address in the service's
 * family.
 */
export function moreClients(lab: LabAddresses, service: Service, wanted: number): number | undefined {
  const own = ownAddress(lab, service);
  return own && freeAddresses(lab, own, wanted).length;
}

/** Returns up to `count` unused addresses that follow `clientAddress` in its subnet. */
export function freeAddresses(lab: LabAddresses, own: HostAddress, n: number): readonly string[] {
  const subnet = parseSubnet(`${own.address}/${own.prefix}`);
  if (!subnet) return [];
  const { family, value } = subnet.address;
  const taken = new Set([
    ...lab.nodes.flatMap((node) => [...addressesOf(node), ...node.lips.map((l) => l.address)]),
    ...lab.services.map((s) => s.vip),
    ...lab.vrrp.flatMap((v) => [...v.addresses.map((a) => a.address), ...v.members.flatMap((m) => m.ipvlan ?? [])]),
  ]);
  const size = 1n << BigInt((family === 4 ? 32 : 128) - subnet.prefix);
  const first = networkOf(subnet).address.value;
  const free: string[] = [];
  for (let i = 1n; i < size && free.length < n; i++) {
    const next = first + ((value - first + i) % size);
    const address = { family, value: next, text: formatAddress(next, family) };
    if (!taken.has(address.text) && reservedAs(subnet, address) === undefined) free.push(address.text);
  }
  return free;
}
