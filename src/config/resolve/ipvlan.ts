import type { VrrpMember } from '../../core/model/vrrp.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import type { RawLab } from '../schema/raw-service.ts';
import type { Resolver } from './resolver.ts';

/** Adds each member's IPvlan address, if the instance uses IPvlan. */
export function resolveIpvlan(
  resolver: Resolver,
  instance: string,
  raw: NonNullable<RawLab['vrrp']>[string],
  members: readonly VrrpMember[],
): readonly VrrpMember[] {
  const { ipvlan } = raw;
  if (ipvlan === undefined) return members;
  const path = ['vrrp', instance, 'ipvlan'];
  if (raw.vmac) resolver.reportError(path, 'ipvlan and vmac are mutually exclusive; remove vmac', 'key');
  const other = Object.entries(resolver.raw.vrrp ?? {}).find(([, v]) => v.vmac && v.on === raw.on);
  if (other && other[0] !== instance)
    resolver.reportError(
      path,
      `instance "${other[0]}" uses vmac on this interface, and Linux does not allow both macvlan and IPvlan on one interface`,
      'key',
    );
  if (raw.unicast)
    resolver.reportError(
      path,
      "the other directors expect unicast adverts from the base interface's address; remove unicast",
      'key',
    );
  for (const [name, text] of Object.entries(ipvlan)) {
    const address = parseAddress(text);
    if (!address) continue;
    if (!(name in raw.priorities))
      resolver.reportError([...path, name], `"${name}" is not a member of "${instance}"`, 'key');
    if (address.family === 6)
      resolver.reportError([...path, name], 'expected an IPv4 address: lvslab supports IPvlan only for IPv4 instances');
    else if (resolver.findSubnet(address)?.segment !== raw.on && resolver.segments.has(raw.on))
      resolver.reportError([...path, name], `${address.text} is outside segment "${raw.on}"`);
    resolver.claimAddress(address, [...path, name], `the address of "${name}" on an IPvlan device`);
  }
  return members.map((member) => {
    const memberAddress = Object.hasOwn(ipvlan, member.node) ? ipvlan[member.node] : undefined;
    if (memberAddress === undefined)
      resolver.reportError(path, `"${member.node}" has no IPvlan address; each director needs one`, 'key');
    return memberAddress === undefined ? member : { ...member, ipvlan: memberAddress };
  });
}
