import type { HostAddress } from '../../core/model/node.ts';
import {
  type Address,
  describeReservedAddress,
  describeSpecialAddress,
  parseAddress,
  parseSubnet,
  type Subnet,
  subnetContains,
} from '../../core/net/cidr.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';

/**
 * Reports an address that cannot be assigned: multicast, loopback and the like, or one reserved in the lab's subnet or
 * in `explicitSubnet` (for an address written with a prefix).
 */
export function validateAssignableAddress(
  resolver: Resolver,
  address: Address,
  path: YamlPath,
  explicitSubnet?: Subnet,
): void {
  const kind = describeSpecialAddress(address);
  const labSubnet = resolver.findSubnet(address);
  const reservedInLab = labSubnet && describeReservedAddress(labSubnet.subnet, address);
  const reservedInExplicit = explicitSubnet && describeReservedAddress(explicitSubnet, address);
  if (kind !== undefined) resolver.reportError(path, `${address.text} is ${kind} and cannot be assigned to a node`);
  else if (reservedInLab !== undefined)
    resolver.reportError(
      path,
      `${address.text} is ${reservedInLab} of segment "${labSubnet?.segment}" and cannot be assigned to a node`,
    );
  else if (reservedInExplicit !== undefined)
    resolver.reportError(
      path,
      `${address.text} is ${reservedInExplicit} of its /${explicitSubnet?.prefix} subnet and cannot be assigned to a node`,
    );
  if (explicitSubnet?.prefix === 0)
    resolver.reportError(path, 'a prefix length of 0 makes every address on-link; use the prefix length of the subnet');
}

/** Resolves an address on a segment: inside one of its subnets, valid for a host, and not used by another node. */
export function resolveSegmentAddress(
  resolver: Resolver,
  text: string,
  segment: string,
  path: YamlPath,
  usage: string,
): HostAddress | undefined {
  const cidr = parseSubnet(text);
  const address = cidr?.address ?? parseAddress(text);
  if (!address) return undefined;
  const subnets = resolver.segments.get(segment) ?? [];
  const subnet = subnets.find((s) => subnetContains(s, address));
  resolver.claimAddress(address, path, usage);
  validateAssignableAddress(resolver, address, path, cidr);
  if (!subnet && subnets.length > 0) {
    const known = subnets.map((s) => `${s.address.text}/${s.prefix}`).join(', ');
    resolver.reportError(path, `${text} is outside segment "${segment}" (${known})`);
  }
  if (!subnet && !cidr) {
    if (subnets.length === 0)
      resolver.reportError(path, `segment "${segment}" has no subnet; add a prefix length, such as ${text}/24`);
    return undefined;
  }
  return { address: address.text, prefix: cidr?.prefix ?? subnet?.prefix ?? 0 };
}

/** Resolves a device address, which needs an explicit prefix unless it is in one of the lab's subnets. */
export function resolveDeviceAddress(
  resolver: Resolver,
  text: string,
  path: YamlPath,
  usage: string,
): HostAddress | undefined {
  const cidr = parseSubnet(text);
  const address = cidr?.address ?? parseAddress(text);
  if (!address) return undefined;
  resolver.claimAddress(address, path, usage);
  validateAssignableAddress(resolver, address, path, cidr);
  const prefix = cidr?.prefix ?? resolver.findSubnet(address)?.subnet.prefix;
  if (prefix === undefined) {
    if (!resolver.isIncomplete('segments'))
      resolver.reportError(path, `${text} is not in any subnet of the lab; add a prefix length, such as ${text}/24`);
    return undefined;
  }
  return { address: address.text, prefix };
}
