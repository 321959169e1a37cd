import type { Link } from '../../core/model/lookup.ts';
import type { Device, HostAddress, Interface } from '../../core/model/node.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { getDeviceNameConflict } from '../../nodes/kernels/device-names.ts';
import type { RawLab } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import { resolveDeviceAddress, validateAssignableAddress } from './address.ts';
import { resolveDeviceMtu } from './interfaces.ts';
import type { Resolver } from './resolver.ts';

type RawNode = RawLab['nodes'][string];
type RawDevice = NonNullable<RawNode['devices']>[string];

/** Resolves a node's bonds, VLANs, bridges and tunnels. Each must be declared after its lower devices. */
export function resolveDevices(
  resolver: Resolver,
  node: string,
  raw: RawNode,
  interfaces: readonly Interface[],
): Device[] {
  const resolved: Device[] = [];
  for (const [name, device] of Object.entries(raw.devices ?? {})) {
    const path = ['nodes', node, 'devices', name];
    const reservedReason = getDeviceNameConflict(name);
    if (reservedReason !== undefined)
      resolver.reportError(path, `a device cannot be named "${name}": ${reservedReason}`, 'key');
    if (interfaces.some((i) => i.name === name) && reservedReason === undefined)
      resolver.reportError(path, `"${node}" already has an interface named "${name}"; choose another name`, 'key');
    if (interfaces.some((i) => i.segment === name))
      resolver.reportError(
        path,
        `"${name}" is already the name of a segment that "${node}" is on; choose another name`,
        'key',
      );
    const addresses = [device.address ?? []].flat().flatMap((text, i) => {
      const addressPath = Array.isArray(device.address) ? [...path, 'address', i] : [...path, 'address'];
      return resolveDeviceAddress(resolver, text, addressPath, `an address of node "${node}"`) ?? [];
    });
    const over = [device.over ?? []].flat().flatMap((lowerName) => {
      const link =
        interfaces.find((i) => i.segment === lowerName) ??
        [...interfaces, ...resolved].find((l) => l.name === lowerName);
      if (!link && !resolver.isIncomplete('segments'))
        resolver.reportError(
          [...path, 'over'],
          `node "${node}" has no interface on segment "${lowerName}" and no earlier device with that name`,
        );
      return link ?? [];
    });
    const result = buildDevice(resolver, node, { name, raw: device, lowerLinks: over, addresses });
    if (typeof result === 'string') resolver.reportError(path, result, 'key');
    else {
      validateStacking(resolver, result, over, resolved, path);
      const mtu = resolveDeviceMtu(resolver, result, { raw: device.mtu, lowerLinks: over }, path);
      resolved.push(mtu === undefined ? result : { ...result, mtu });
    }
  }
  return resolved;
}

/** A device as declared in the lab file, with its lower links resolved. */
interface DeviceSpec {
  readonly name: string;
  readonly raw: RawDevice;
  readonly lowerLinks: readonly Link[];
  readonly addresses: readonly HostAddress[];
}

/** Returns the device, or an error message. */
function buildDevice(
  resolver: Resolver,
  node: string,
  { name, raw, lowerLinks, addresses }: DeviceSpec,
): Device | string {
  const base = { name, addresses };
  const allocateMac = () => resolver.macs.allocate(addresses, `${node}/${name}`);
  const over = lowerLinks.map((l) => l.name);
  const [first] = lowerLinks;
  if (raw.bond !== undefined)
    return over.length > 0
      ? { ...base, mac: allocateMac(), kind: 'bond', mode: raw.bond, over }
      : `bond "${name}" has no slaves; add over: [SEGMENT, SEGMENT]`;
  if (raw.vlan !== undefined) {
    if (!first || over.length > 1) return `VLAN "${name}" needs exactly one lower device; add over: SEGMENT or DEVICE`;
    return { ...base, mac: first.mac, kind: 'vlan', id: raw.vlan, over };
  }
  if (raw.bridge !== undefined) return { ...base, mac: allocateMac(), kind: 'bridge', over };
  const kind = raw.gre === undefined ? 'ipip' : 'gre';
  const tunnel = raw[kind];
  if (!tunnel) return `device "${name}" has no kind`;
  if (raw.over !== undefined)
    return `tunnel "${name}" does not accept "over": the route to ${tunnel.remote} determines its outgoing link`;
  validateTunnelEndpoints(resolver, tunnel, ['nodes', node, 'devices', name, kind]);
  return { ...base, mac: '', kind, local: tunnel.local, remote: tunnel.remote };
}

/** Checks that the tunnel endpoints are two different, assignable IPv4 addresses. */
function validateTunnelEndpoints(
  resolver: Resolver,
  endpoints: { readonly local: string; readonly remote: string },
  path: YamlPath,
): void {
  for (const end of ['local', 'remote'] as const) {
    const address = parseAddress(endpoints[end]);
    if (address?.family === 6)
      resolver.reportError([...path, end], 'GRE and IP-in-IP tunnels need IPv4 addresses at both ends');
    else if (address) validateAssignableAddress(resolver, address, [...path, end]);
  }
  if (endpoints.local === endpoints.remote)
    resolver.reportError([...path, 'remote'], `${endpoints.remote} is the local endpoint; specify the remote one`);
}

/** Reports combinations of devices that the kernel rejects, or that would not work. */
function validateStacking(
  resolver: Resolver,
  device: Device,
  lowerLinks: readonly Link[],
  resolved: readonly Device[],
  path: YamlPath,
): void {
  const overPath = [...path, 'over'];
  const { name } = device;
  if (device.kind === 'gre' || device.kind === 'ipip') {
    const duplicate = resolved.find(
      (d) => d.kind === device.kind && d.local === device.local && d.remote === device.remote,
    );
    if (duplicate)
      resolver.reportError(
        path,
        `tunnel "${duplicate.name}" (${device.kind}) already connects the same addresses`,
        'key',
      );
    return;
  }
  for (const link of lowerLinks) {
    const isTunnel = 'kind' in link && (link.kind === 'gre' || link.kind === 'ipip');
    if (isTunnel)
      resolver.reportError(
        overPath,
        `"${link.name}" is a tunnel, which carries IP packets; a ${device.kind} needs Ethernet frames`,
      );
    const master = resolved.find((d) => (d.kind === 'bond' || d.kind === 'bridge') && d.over.includes(link.name));
    if (master)
      resolver.reportError(overPath, `${describeLink(link)} is already part of ${master.kind} "${master.name}"`);
  }
  if (device.kind === 'vlan') {
    const duplicate = resolved.find((d) => d.kind === 'vlan' && d.id === device.id && d.over[0] === device.over[0]);
    if (duplicate)
      resolver.reportError([...path, 'vlan'], `"${duplicate.name}" is already VLAN ${device.id} on ${device.over[0]}`);
    return;
  }
  for (const [i, link] of lowerLinks.entries()) {
    if (lowerLinks.indexOf(link) !== i) resolver.reportError(overPath, `${describeLink(link)} is listed twice`);
    if ('kind' in link && link.kind === 'bridge' && device.kind === 'bridge')
      resolver.reportError(overPath, `"${link.name}" is a bridge; a bridge cannot be part of another bridge`);
    const [assigned] = link.addresses;
    if (assigned)
      resolver.reportError(
        overPath,
        `${describeLink(link)} has the address ${assigned.address}, which does not work while it is part of ${device.kind} "${name}"; move the address to "${name}"`,
      );
  }
}

function describeLink(link: Link): string {
  return 'segment' in link ? `the interface on segment "${link.segment}"` : `device "${link.name}"`;
}
