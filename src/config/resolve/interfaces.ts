import type { Interface } from '../../core/model/node.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { getInterfaceNameConflict } from '../../nodes/kernels/device-names.ts';
import { NODE_KEYS } from '../schema/lab.ts';
import type { RawLab } from '../schema/raw-service.ts';
import type { YamlPath } from '../source.ts';
import { resolveSegmentAddress } from './address.ts';
import { resolveInterfaceMtu } from './mtu.ts';
import type { Resolver } from './resolver.ts';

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
