import { findSubnetLink, getAddressFamily, getLinks, hasAddress, type Link } from '../../core/model/lookup.ts';
import type { LabNode, Route } from '../../core/model/node.ts';
import {
  type Address,
  describeReservedAddress,
  describeSpecialAddress,
  isLinkLocal,
  isLoopback,
  parseAddress,
  parseDestination,
  parseSubnet,
  type Subnet,
  toNetwork,
} from '../../core/net/cidr.ts';
import type { RawLab } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';
import { resolveBfd } from './routing.ts';

/** Resolves a node's gateway, device and blackhole routes. Each destination must be unique. */
export function resolveRoutes(resolver: Resolver, node: LabNode, raw: RawLab['nodes'][string]): Route[] {
  const destinations = new Map<string, string>();
  return Object.entries(raw.routes ?? {}).flatMap(([to, nextHop]): Route[] => {
    const path = ['nodes', node.name, 'routes', to];
    const multipath =
      typeof nextHop === 'object' && 'via' in nextHop ? nextHop : { via: [nextHop].flat(), bfd: undefined };
    const gateways = multipath.via.flatMap((text) => parseAddress(text) ?? []);
    const [gateway] = gateways;
    const target = parseDestination(to, gateway?.family ?? 4);
    if (!target) return [];
    const text = `${target.address.text}/${target.prefix}`;
    const existing = destinations.get(text);
    if (existing !== undefined)
      resolver.reportError(path, `duplicate route to ${to}: "${existing}" is the same network`, 'key');
    destinations.set(text, to);
    if (!validateDestination(resolver, node, to, target, path)) return [];
    const destination = to === 'default' && target.address.family === 6 ? text : to;
    if (nextHop === 'blackhole') return [{ to: destination }];
    if (gateway) {
      if (!gateways.every((one) => validateGateway(resolver, node, one, target, path))) return [];
      if (typeof nextHop !== 'string') {
        const texts = [...new Set(gateways.map((one) => one.text))];
        if (texts.length < gateways.length || gateways.some(isLinkLocal))
          resolver.reportError(path, 'the gateways of a route must be different, and not link-local');
        return [{ to: destination, via: gateway.text, gateways: texts, ...resolveBfd(multipath) }];
      }
      const link = isLinkLocal(gateway) ? findGatewayLink(node, gateway) : undefined;
      return [{ to: destination, via: gateway.text, ...(link ? { dev: link.name } : {}) }];
    }
    const device =
      node.interfaces.find((i) => i.segment === nextHop) ??
      [...node.interfaces, ...node.devices].find((l) => l.name === nextHop);
    if (device) return [{ to: destination, dev: device.name }];
    if (!resolver.isIncomplete('segments'))
      resolver.reportError(
        path,
        `expected a gateway address, a segment or device of "${node.name}", or blackhole, not "${nextHop}"`,
      );
    return [];
  });
}

/**
 * Finds the link that reaches a gateway. A link-local gateway is unambiguous only if the node has a single IPv6 link.
 */
function findGatewayLink(node: LabNode, gateway: Address): Link | undefined {
  const subnetLink = findSubnetLink(node, gateway.text);
  if (subnetLink || !isLinkLocal(gateway)) return subnetLink;
  const links = getLinks(node).filter((l) => l.addresses.some((a) => getAddressFamily(a.address) === gateway.family));
  return links.length === 1 ? links[0] : undefined;
}

/** Returns whether the kernel accepts a route to that network; reports it if not. */
function validateDestination(resolver: Resolver, node: LabNode, to: string, target: Subnet, path: YamlPath): boolean {
  const network = toNetwork(target);
  const connectedLink = getLinks(node).find((l) =>
    l.addresses.some((a) => {
      const subnet = parseSubnet(`${a.address}/${a.prefix}`);
      return subnet && subnet.prefix === target.prefix && toNetwork(subnet).address.text === network.address.text;
    }),
  );
  if (network.address.text !== target.address.text)
    resolver.reportError(
      path,
      `${to} has host bits set; the network is ${network.address.text}/${target.prefix}`,
      'key',
    );
  else if (connectedLink)
    resolver.reportError(
      path,
      `"${node.name}" is directly connected to ${to} on ${connectedLink.name}; this route would override the connected route`,
      'key',
    );
  else if (isLoopback(target.address))
    resolver.reportError(path, `${to} is a loopback network, which is never routed`, 'key');
  else return true;
  return false;
}

/**
 * Returns whether a gateway can forward packets: it has the route's family, is on a link of the node, and belongs to
 * another node; reports it if not.
 */
function validateGateway(resolver: Resolver, node: LabNode, gateway: Address, target: Subnet, path: YamlPath): boolean {
  const kind = describeSpecialAddress(gateway);
  const link = findGatewayLink(node, gateway);
  const reserved = link?.addresses
    .flatMap((a) => parseSubnet(`${a.address}/${a.prefix}`) ?? [])
    .map((s) => describeReservedAddress(s, gateway))
    .find((description) => description !== undefined);
  if (gateway.family !== target.address.family)
    resolver.reportError(
      path,
      `gateway ${gateway.text} is IPv${gateway.family}, but the route is IPv${target.address.family}`,
    );
  else if (kind !== undefined)
    resolver.reportError(path, `gateway ${gateway.text} is ${kind} and cannot be assigned to a node`);
  else if (hasAddress(node, gateway.text))
    resolver.reportError(
      path,
      `gateway ${gateway.text} belongs to "${node.name}" itself; use the address of the next hop`,
    );
  else if (reserved !== undefined)
    resolver.reportError(path, `gateway ${gateway.text} is ${reserved} and cannot be assigned to a node`);
  else if (!link && !resolver.isIncomplete('segments'))
    resolver.reportError(
      path,
      `gateway ${gateway.text} is not on any subnet of "${node.name}"${isLinkLocal(gateway) ? '; if the node has several IPv6 links, add fe80::/64 to the intended segment and give the node an address in it' : ''}`,
    );
  else return true;
  return false;
}
