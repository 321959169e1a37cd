import type { HostAddress } from '../model/node.ts';
import { type Address, contains, notAHost, parseAddress, parseSubnet, reservedAs, type Subnet } from '../net/cidr.ts';
import type { Resolver } from './resolver.ts';
import type { YamlPath } from './source.ts';

/**
 * Reports an address that cannot be assigned: multicast, loopback and the like, or one reserved in the lab's subnet or
 * in `explicitSubnet` (for an address written with a prefix).
 */
export function reportUnusable(r: Resolver, address: Address, path: YamlPath, own?: Subnet): void {
  const kind = notAHost(address);
  const home = r.subnetOf(address);
  const inLab = home && reservedAs(home.subnet, address);
  const inOwn = own && reservedAs(own, address);
  if (kind !== undefined) r.wrong(path, `${address.text} is ${kind} and cannot be assigned to a node`);
  else if (inLab !== undefined)
    r.wrong(path, `${address.text} is ${inLab} of segment "${home?.segment}" and cannot be assigned to a node`);
  else if (inOwn !== undefined)
    r.wrong(path, `${address.text} is ${inOwn} of its /${own?.prefix} subnet and cannot be assigned to a node`);
  if (own?.prefix === 0)
    r.wrong(path, 'a prefix length of 0 makes every address on-link; use the prefix length of the subnet');
}

/** Resolves an address on a segment: inside one of its subnets, valid for a host, and not used by another node. */
export function onSegment(
  r: Resolver,
  text: string,
  segment: string,
  path: YamlPath,
  what: string,
): HostAddress | undefined {
  const placed = parseSubnet(text);
  const address = placed?.address ?? parseAddress(text);
  if (!address) return undefined;
  const subnets = r.segments.get(segment) ?? [];
  const subnet = subnets.find((s) => contains(s, address));
  r.claim(address, path, what);
  reportUnusable(r, address, path, placed);
  if (!subnet && subnets.length > 0) {
    const known = subnets.map((s) => `${s.address.text}/${s.prefix}`).join(', ');
    r.wrong(path, `${text} is outside segment "${segment}" (${known})`);
  }
  if (!subnet && !placed) {
    if (subnets.length === 0)
      r.wrong(path, `segment "${segment}" has no subnet; add a prefix length, such as ${text}/24`);
    return undefined;
  }
  return { address: address.text, prefix: placed?.prefix ?? subnet?.prefix ?? 0 };
}

/** Resolves a device address, which needs an explicit prefix unless it is in one of the lab's subnets. */
export function onDevice(r: Resolver, text: string, path: YamlPath, what: string): HostAddress | undefined {
  const placed = parseSubnet(text);
  const address = placed?.address ?? parseAddress(text);
  if (!address) return undefined;
  r.claim(address, path, what);
  reportUnusable(r, address, path, placed);
  const prefix = placed?.prefix ?? r.subnetOf(address)?.subnet.prefix;
  if (prefix === undefined) {
    if (!r.incomplete('segments'))
      r.wrong(path, `${text} is not in any subnet of the lab; add a prefix length, such as ${text}/24`);
    return undefined;
  }
  return { address: address.text, prefix };
}
