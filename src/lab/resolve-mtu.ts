import { familyOf, type Link } from '../model/lookup.ts';
import { LEAST_MTU_6, WIRE_MTU } from '../model/mtu.ts';
import type { Device, HostAddress } from '../model/node.ts';
import type { Resolver } from './resolver.ts';
import type { YamlPath } from './source.ts';

/** Reports an MTU that is too small for the IPv6 addresses on its link. */
function reportSmall(r: Resolver, mtu: number, addresses: readonly HostAddress[], path: YamlPath): void {
  const six = addresses.find((a) => familyOf(a.address) === 6);
  if (six && mtu < LEAST_MTU_6)
    r.wrong(path, `MTU ${mtu} is too small for ${six.address}: IPv6 needs at least ${LEAST_MTU_6} (RFC 8200)`);
}

/** Reports segments whose MTU is too small for their IPv6 subnet. */
export function reportSegmentMtus(r: Resolver): void {
  for (const [name, mtu] of r.mtus) {
    const six = r.segments.get(name)?.find((s) => s.address.family === 6);
    if (six) reportSmall(r, mtu, [{ address: six.address.text, prefix: six.prefix }], ['segments', name, 'mtu']);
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
export function mtuOfCard(r: Resolver, { segment, addresses, mtu }: RawInterface, path: YamlPath): number | undefined {
  const wire = r.mtus.get(segment);
  if (mtu === undefined) return wire;
  const at = [...path.slice(0, -1), 'mtu'];
  if (mtu > (wire ?? WIRE_MTU))
    r.wrong(at, `segment "${segment}" has an MTU of ${wire ?? WIRE_MTU}; raise the segment's MTU instead`);
  reportSmall(r, mtu, addresses, at);
  return mtu;
}

/** A device's explicit MTU, if any, and its lower links. */
interface RawMtu {
  readonly raw: number | undefined;
  readonly below: readonly Link[];
}

/** Returns a device's explicit MTU, or else the smallest of its lower links. Reports an MTU that exceeds theirs. */
export function mtuOfDevice(r: Resolver, device: Device, { raw, below }: RawMtu, path: YamlPath): number | undefined {
  const lowest = below.length === 0 ? undefined : Math.min(...below.map((l) => l.mtu ?? WIRE_MTU));
  if (raw === undefined) return below.some((l) => l.mtu !== undefined) ? lowest : undefined;
  if (lowest !== undefined && raw > lowest)
    r.wrong(
      [...path, 'mtu'],
      `the MTU of "${device.name}" cannot exceed ${lowest}, the MTU of the underlying ${below.map((l) => `"${l.name}"`).join(' and ')}`,
    );
  reportSmall(r, raw, device.addresses, [...path, 'mtu']);
  return raw;
}
