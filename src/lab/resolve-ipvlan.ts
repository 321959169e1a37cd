import type { VrrpMember } from '../model/vrrp.ts';
import { parseAddress } from '../net/cidr.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';

/** Adds each member's IPvlan address, if the instance uses IPvlan. */
export function resolveIpvlan(
  r: Resolver,
  instance: string,
  raw: NonNullable<RawLab['vrrp']>[string],
  members: readonly VrrpMember[],
): readonly VrrpMember[] {
  const { ipvlan } = raw;
  if (ipvlan === undefined) return members;
  const path = ['vrrp', instance, 'ipvlan'];
  if (raw.vmac) r.wrong(path, 'ipvlan and vmac are mutually exclusive; remove vmac', 'key');
  const other = Object.entries(r.raw.vrrp ?? {}).find(([, v]) => v.vmac && v.on === raw.on);
  if (other && other[0] !== instance)
    r.wrong(
      path,
      `instance "${other[0]}" uses vmac on this interface, and Linux does not allow both macvlan and IPvlan on one interface`,
      'key',
    );
  if (raw.unicast)
    r.wrong(
      path,
      "the other directors expect unicast adverts from the base interface's address; remove unicast",
      'key',
    );
  for (const [name, text] of Object.entries(ipvlan)) {
    const address = parseAddress(text);
    if (!address) continue;
    if (!(name in raw.priorities)) r.wrong([...path, name], `"${name}" is not a member of "${instance}"`, 'key');
    if (address.family === 6)
      r.wrong([...path, name], 'expected an IPv4 address: lvslab supports IPvlan only for IPv4 instances');
    else if (r.subnetOf(address)?.segment !== raw.on && r.segments.has(raw.on))
      r.wrong([...path, name], `${address.text} is outside segment "${raw.on}"`);
    r.claim(address, [...path, name], `the address of "${name}" on an IPvlan device`);
  }
  return members.map((member) => {
    const own = Object.hasOwn(ipvlan, member.node) ? ipvlan[member.node] : undefined;
    if (own === undefined) r.wrong(path, `"${member.node}" has no IPvlan address; each director needs one`, 'key');
    return own === undefined ? member : { ...member, ipvlan: own };
  });
}
