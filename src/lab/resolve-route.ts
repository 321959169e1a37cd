import { familyOf, hasAddress, type Link, linksOf, linkTo } from '../model/lookup.ts';
import type { LabNode, Route } from '../model/node.ts';
import {
  type Address,
  isLinkLocal,
  isLoopback,
  networkOf,
  notAHost,
  parseAddress,
  parseDestination,
  parseSubnet,
  reservedAs,
  type Subnet,
} from '../net/cidr.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';
import type { YamlPath } from './source.ts';

/** Resolves a node's gateway, device and blackhole routes. Each destination must be unique. */
export function resolveRoutes(r: Resolver, node: LabNode, raw: RawLab['nodes'][string]): Route[] {
  const known = new Map<string, string>();
  return Object.entries(raw.routes ?? {}).flatMap(([to, by]): Route[] => {
    const path = ['nodes', node.name, 'routes', to];
    const gateway = parseAddress(by);
    const target = parseDestination(to, gateway?.family ?? 4);
    if (!target) return [];
    const text = `${target.address.text}/${target.prefix}`;
    const before = known.get(text);
    if (before !== undefined) r.wrong(path, `duplicate route to ${to}: "${before}" is the same network`, 'key');
    known.set(text, to);
    if (!reportTarget(r, node, to, target, path)) return [];
    const destination = to === 'default' && target.address.family === 6 ? text : to;
    if (by === 'blackhole') return [{ to: destination }];
    if (gateway) {
      if (!reportGateway(r, node, gateway, target, path)) return [];
      const link = isLinkLocal(gateway) ? linkToGateway(node, gateway) : undefined;
      return [{ to: destination, via: gateway.text, ...(link ? { dev: link.name } : {}) }];
    }
    const device =
      node.interfaces.find((i) => i.segment === by) ?? [...node.interfaces, ...node.devices].find((l) => l.name === by);
    if (device) return [{ to: destination, dev: device.name }];
    if (!r.incomplete('segments'))
      r.wrong(path, `expected a gateway address, a segment or device of "${node.name}", or blackhole, not "${by}"`);
    return [];
  });
}

/**
 * Finds the link that reaches a gateway. A link-local gateway is unambiguous only if the node has a single IPv6 link.
 */
function linkToGateway(node: LabNode, gateway: Address): Link | undefined {
  const near = linkTo(node, gateway.text);
  if (near || !isLinkLocal(gateway)) return near;
  const links = linksOf(node).filter((l) => l.addresses.some((a) => familyOf(a.address) === gateway.family));
  return links.length === 1 ? links[0] : undefined;
}

/** Returns whether the kernel accepts a route to that network; reports it if not. */
function reportTarget(r: Resolver, node: LabNode, to: string, target: Subnet, path: YamlPath): boolean {
  const network = networkOf(target);
  const own = linksOf(node).find((l) =>
    l.addresses.some((a) => {
      const subnet = parseSubnet(`${a.address}/${a.prefix}`);
      return subnet && subnet.prefix === target.prefix && networkOf(subnet).address.text === network.address.text;
    }),
  );
  if (network.address.text !== target.address.text)
    r.wrong(path, `${to} has host bits set; the network is ${network.address.text}/${target.prefix}`, 'key');
  else if (own)
    r.wrong(
      path,
      `"${node.name}" is directly connected to ${to} on ${own.name}; this route would disconnect it`,
      'key',
    );
  else if (isLoopback(target.address)) r.wrong(path, `${to} is a loopback network, which is never routed`, 'key');
  else return true;
  return false;
}

/**
 * Returns whether a gateway can forward packets: it has the route's family, is on a link of the node, and belongs to
 * another node; reports it if not.
 */
function reportGateway(r: Resolver, node: LabNode, gateway: Address, target: Subnet, path: YamlPath): boolean {
  const kind = notAHost(gateway);
  const link = linkToGateway(node, gateway);
  const reserved = link?.addresses
    .flatMap((a) => parseSubnet(`${a.address}/${a.prefix}`) ?? [])
    .map((s) => reservedAs(s, gateway))
    .find((what) => what !== undefined);
  if (gateway.family !== target.address.family)
    r.wrong(path, `gateway ${gateway.text} is IPv${gateway.family}, but the route is IPv${target.address.family}`);
  else if (kind !== undefined) r.wrong(path, `gateway ${gateway.text} is ${kind} and cannot be assigned to a node`);
  else if (hasAddress(node, gateway.text))
    r.wrong(path, `gateway ${gateway.text} belongs to "${node.name}" itself; use the address of the next hop`);
  else if (reserved !== undefined)
    r.wrong(path, `gateway ${gateway.text} is ${reserved} and cannot be assigned to a node`);
  else if (!link && !r.incomplete('segments'))
    r.wrong(
      path,
      `gateway ${gateway.text} is not on any subnet of "${node.name}"${isLinkLocal(gateway) ? '; if the node has several IPv6 links, add fe80::/64 to the intended segment and give the node an address in it' : ''}`,
    );
  else return true;
  return false;
}
