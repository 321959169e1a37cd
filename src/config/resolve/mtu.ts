import { getAddressFamily, type Link } from '../../core/model/lookup.ts';
import { DEFAULT_MTU, MIN_IPV6_MTU } from '../../core/model/mtu.ts';
import type { Device, HostAddress } from '../../core/model/node.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';

/** Reports an MTU that is too small for the IPv6 addresses on its link. */
function validateIpv6Mtu(resolver: Resolver, mtu: number, addresses: readonly HostAddress[], path: YamlPath): void {
  const ipv6 = addresses.find((a) => getAddressFamily(a.address) === 6);
  if (ipv6 && mtu < MIN_IPV6_MTU)
    resolver.reportError(
      path,
      `MTU ${mtu} is too small for ${ipv6.address}; IPv6 needs at least ${MIN_IPV6_MTU} (RFC 8200)`,
    );
}

/** Reports segments whose MTU is too small for their IPv6 subnet. */
export function validateSegmentMtus(resolver: Resolver): void {
  for (const [name, mtu] of resolver.mtus) {
    const ipv6 = resolver.segments.get(name)?.find((s) => s.address.family === 6);
    if (ipv6)
      validateIpv6Mtu(resolver, mtu, [{ address: ipv6.address.text, prefix: ipv6.prefix }], ['segments', name, 'mtu']);
  }
}

/** An interface as declared in the lab file. */
interface RawInterface {
  readonly segment: string;
  readonly addresses: readonly HostAddress[];
  readonly mtu: number | undefined;
}

/**
 * Returns an interface's explicit MTU, or else its segment's. Reports an MTU above the segment's. `path` points to the
 * interface's address.
 */
export function resolveInterfaceMtu(
  resolver: Resolver,
  { segment, addresses, mtu }: RawInterface,
  path: YamlPath,
): number | undefined {
  const segmentMtu = resolver.mtus.get(segment);
  if (mtu === undefined) return segmentMtu;
  const mtuPath = [...path.slice(0, -1), 'mtu'];
  if (mtu > (segmentMtu ?? DEFAULT_MTU))
    resolver.reportError(
      mtuPath,
      `segment "${segment}" has an MTU of ${segmentMtu ?? DEFAULT_MTU}; raise the segment's MTU instead`,
    );
  validateIpv6Mtu(resolver, mtu, addresses, mtuPath);
  return mtu;
}

/** A device's explicit MTU, if any, and its lower links. */
interface RawMtu {
  readonly raw: number | undefined;
  readonly lowerLinks: readonly Link[];
}

/** Returns a device's explicit MTU, or else the smallest of its lower links. Reports an MTU that exceeds theirs. */
export function resolveDeviceMtu(
  resolver: Resolver,
  device: Device,
  { raw, lowerLinks }: RawMtu,
  path: YamlPath,
): number | undefined {
  const lowest = lowerLinks.length === 0 ? undefined : Math.min(...lowerLinks.map((l) => l.mtu ?? DEFAULT_MTU));
  if (raw === undefined) return lowerLinks.some((l) => l.mtu !== undefined) ? lowest : undefined;
  if (lowest !== undefined && raw > lowest)
    resolver.reportError(
      [...path, 'mtu'],
      `the MTU of "${device.name}" cannot exceed ${lowest}, the MTU of the underlying ${lowerLinks.map((l) => `"${l.name}"`).join(' and ')}`,
    );
  validateIpv6Mtu(resolver, raw, device.addresses, [...path, 'mtu']);
  return raw;
}
