import { DEFAULT_MTU, getAddressFamily, type Link, MIN_IPV6_MTU } from '../../core/model/lookup.ts';
import type { Device, HostAddress, Interface } from '../../core/model/node.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { getInterfaceNameConflict } from '../../nodes/kernels/device-names.ts';
import { NODE_KEYS, type RawLab } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import { resolveSegmentAddress } from './address.ts';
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
function resolveInterfaceMtu(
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

type RawNode = RawLab['nodes'][string];

/** An interface as declared in the lab file. */
interface InterfaceSpec {
  readonly segment: string;
  readonly value: unknown;
  readonly path: YamlPath;
  readonly customName: { readonly name: string; readonly path: YamlPath } | undefined;
  /** The MTU set explicitly on the interface. */
  readonly mtu?: number | undefined;
}

/**
 * Resolves a node's interfaces: one per segment key, in segment order, then those in its `interfaces` list. Unnamed
 * interfaces are named by index with `getDefaultName` (eth0, eth1 and so on by default).
 */
export function resolveInterfaces(
  resolver: Resolver,
  node: string,
  raw: RawNode,
  getDefaultName = toEthName,
): Interface[] {
  const specs = collectInterfaceSpecs(resolver, node, raw);
  validateNames(resolver, node, specs, getDefaultName);
  return specs.map(({ segment, value, path, customName, mtu }, i) => {
    const texts = value === 'none' ? [] : ([value].flat() as string[]);
    const addresses = texts.flatMap((text, n) => {
      const addressPath = Array.isArray(value) ? [...path, n] : path;
      return resolveSegmentAddress(resolver, text, segment, addressPath, `the address of node "${node}"`) ?? [];
    });
    const resolvedMtu = resolveInterfaceMtu(resolver, { segment, addresses, mtu }, path);
    const port = raw.port_names?.[segment];
    return {
      ...(port === undefined ? {} : { port }),
      name: customName?.name ?? getDefaultName(i),
      segment,
      addresses,
      mac: resolver.macs.allocate(addresses, `${node}/${toEthName(i)}`),
      ...(resolvedMtu === undefined ? {} : { mtu: resolvedMtu }),
    };
  });
}

function toEthName(index: number): string {
  return `eth${index}`;
}

function collectInterfaceSpecs(resolver: Resolver, node: string, raw: RawNode): readonly InterfaceSpec[] {
  const specs: InterfaceSpec[] = [];
  for (const segment of resolver.segments.keys()) {
    if (NODE_KEYS.includes(segment) || raw[segment] === undefined) continue;
    const name = raw.interface_names?.[segment];
    const customName = name === undefined ? undefined : { name, path: ['nodes', node, 'interface_names', segment] };
    specs.push({ segment, value: raw[segment], path: ['nodes', node, segment], customName });
  }
  for (const key of ['interface_names', 'port_names'] as const)
    for (const segment of Object.keys(raw[key] ?? {}))
      if (!specs.some((spec) => spec.segment === segment) && !resolver.isInvalidEntry(`segments.${segment}`))
        resolver.reportError(
          ['nodes', node, key, segment],
          resolver.segments.has(segment)
            ? `"${node}" has no interface on segment "${segment}"; add ${segment}: ADDRESS to the node`
            : `there is no segment "${segment}"${didYouMean(segment, resolver.segments.keys())}`,
          'key',
        );
  for (const [i, iface] of (raw.interfaces ?? []).entries()) {
    const path = ['nodes', node, 'interfaces', i];
    const customName = iface.name === undefined ? undefined : { name: iface.name, path: [...path, 'name'] };
    if (resolver.segments.has(iface.on))
      specs.push({
        segment: iface.on,
        value: iface.address ?? 'none',
        path: [...path, 'address'],
        customName,
        mtu: iface.mtu,
      });
    else if (!resolver.isInvalidEntry(`segments.${iface.on}`))
      resolver.reportError(
        [...path, 'on'],
        `there is no segment "${iface.on}"${didYouMean(iface.on, resolver.segments.keys())}`,
      );
  }
  return specs;
}

/** Reports interface names that are reserved, duplicated, or equal to the name of another of the node's segments. */
function validateNames(
  resolver: Resolver,
  node: string,
  specs: readonly InterfaceSpec[],
  getDefaultName: typeof toEthName,
): void {
  for (const [i, { segment, customName }] of specs.entries()) {
    if (!customName) continue;
    const { name, path } = customName;
    const reservedReason = getInterfaceNameConflict(name);
    const duplicateIndex = specs.findIndex(
      (spec, n) => n !== i && (spec.customName?.name ?? getDefaultName(n)) === name,
    );
    const other = specs[duplicateIndex];
    if (reservedReason !== undefined)
      resolver.reportError(path, `an interface cannot be named "${name}": ${reservedReason}`);
    else if (other?.customName && duplicateIndex < i)
      resolver.reportError(path, `"${node}" already has an interface "${name}" on segment "${other.segment}"`);
    else if (other && !other.customName)
      resolver.reportError(
        path,
        `"${name}" is the default name of the interface on segment "${other.segment}"; rename that interface too`,
      );
    else if (segment !== name && specs.some((spec) => spec.segment === name))
      resolver.reportError(path, `"${name}" is also a segment that "${node}" is on; choose another name`);
  }
}
