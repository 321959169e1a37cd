import { SNAT_PROTOCOLS } from '../../core/model/keywords.ts';
import { getLinks, getNodeAddresses, hasAddress, type Link } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { SNAT_WEIGHT, type SnatGateway, type SnatRule } from '../../core/model/snat.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { type Address, parseAddress, parseSubnet, type Subnet, subnetContains } from '../../core/net/cidr.ts';
import type { RawLab } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';
import { resolveHealthMonitoring, validateHealthOptions } from './service.ts';

type RawRule = NonNullable<RawLab['snat']>[string];

/** Resolves one entry of the `snat` section. Returns undefined if no director can apply the rule. */
export function resolveSnat(
  resolver: Resolver,
  name: string,
  nodes: readonly LabNode[],
  vrrp: readonly VrrpInstance[],
): SnatRule | undefined {
  const raw = resolver.raw.snat?.[name] as RawRule;
  const path = ['snat', name];
  if (Object.hasOwn(resolver.raw.services ?? {}, name))
    resolver.reportError(
      path,
      `"${name}" is already the name of a service, so \`contract: ${name}\` would be ambiguous`,
      'key',
    );
  const from = parseSubnet(raw.from);
  const to = parseAddress(raw.to);
  if (!from || !to) return undefined;
  resolver.resolveNetwork(raw.from, from, [...path, 'from']);
  const directors = findOwningDirectors(to.text, nodes, vrrp);
  if (directors.length === 0) {
    if (!resolver.isIncomplete('nodes') && !resolver.isIncomplete('vrrp'))
      resolver.reportError(
        [...path, 'to'],
        `no director has the address ${to.text}; assign it to a director or a vrrp instance`,
      );
    return undefined;
  }
  if (from.address.family !== to.family)
    resolver.reportError(
      [...path, 'to'],
      `${to.text} and ${raw.from} are in different address families; SNAT does not translate between them`,
    );
  const [gateway, ...backups] = directors.flatMap((director) => resolveGateway(resolver, raw, director, path) ?? []);
  const destinationSubnet = resolveDestination(resolver, raw, path, to);
  validateHealthOptions(resolver, raw, path, { noun: 'address', totalWeight: SNAT_WEIGHT });
  const isInside = (n: LabNode) => isInNetwork(n, from);
  const inside =
    raw.inside === undefined
      ? nodes.find((n) => n.kind !== 'director' && n.kind !== 'switch' && isInside(n))
      : resolver.resolveNodeName(nodes, raw.inside, undefined, [...path, 'inside']);
  const outside =
    raw.outside === undefined
      ? nodes.find(
          (n) => n.kind !== 'director' && n.serve.length > 0 && !isInside(n) && isInNetwork(n, destinationSubnet),
        )
      : resolver.resolveNodeName(nodes, raw.outside, undefined, [...path, 'outside']);
  if (!resolver.isIncomplete('nodes') && (!inside || !outside)) {
    resolver.reportError(
      path,
      inside
        ? `no outside node${raw.destination === undefined ? '' : ` in ${raw.destination}`} serves a port; add one with serve: [80/tcp, 80/udp]`
        : `no node has an address in ${raw.from}`,
      'key',
    );
  }
  if (raw.outside !== undefined && outside && destinationSubnet && !isInNetwork(outside, destinationSubnet))
    resolver.reportError(
      [...path, 'outside'],
      `packets to "${outside.name}" are not translated: it has no address in ${raw.destination}`,
    );
  if (!gateway || !inside || !outside) return undefined;
  const protocols = raw.protocols ?? SNAT_PROTOCOLS;
  const getOutsidePort = (protocol: 'tcp' | 'udp') => {
    const port = outside.serve.find((s) => s.protocol === protocol)?.port;
    if (port === undefined && protocols.includes(protocol))
      resolver.reportError(
        path,
        `the rule covers ${protocol}, but "${outside.name}" serves no ${protocol} port; add ${outside.serve[0]?.port ?? 80}/${protocol} to its serve list, or remove ${protocol} from protocols`,
        'key',
      );
    return port ?? 80;
  };
  return {
    name,
    from: raw.from,
    to: to.text,
    ...gateway,
    ...(backups.length > 0 ? { backups } : {}),
    ...(raw.destination === undefined ? {} : { destination: raw.destination }),
    protocols,
    inside: inside.name,
    outside: outside.name,
    ports: { tcp: getOutsidePort('tcp'), udp: getOutsidePort('udp') },
    ...resolveHealthMonitoring(raw),
  };
}

/** Returns the directors that have an address statically or through VRRP, highest priority first. */
function findOwningDirectors(
  address: string,
  nodes: readonly LabNode[],
  vrrp: readonly VrrpInstance[],
): readonly LabNode[] {
  const owner = nodes.find((n) => n.kind === 'director' && hasAddress(n, address));
  if (owner) return [owner];
  const instance = vrrp.find((v) => v.addresses.some((a) => a.address === address));
  return (instance?.members ?? []).flatMap((m) => nodes.find((n) => n.name === m.node) ?? []);
}

/** Resolves a rule's incoming and outgoing devices on a director, and reports missing ones. */
function resolveGateway(resolver: Resolver, raw: RawRule, director: LabNode, path: YamlPath): SnatGateway | undefined {
  const out = findLink(director, raw.out);
  if (!out && !resolver.isIncomplete('segments'))
    resolver.reportError([...path, 'out'], `director "${director.name}" has no segment or device "${raw.out}"`);
  const ingress = raw.in === undefined ? undefined : findLink(director, raw.in);
  if (raw.in !== undefined && !ingress && !resolver.isIncomplete('segments'))
    resolver.reportError([...path, 'in'], `director "${director.name}" has no segment or device "${raw.in}"`);
  if (ingress && ingress === out)
    resolver.reportError(
      [...path, 'in'],
      `"${raw.out}" is the outgoing link; specify the segment or device on which packets arrive`,
    );
  return out && { director: director.name, out: out.name, ...(ingress ? { in: ingress.name } : {}) };
}

/** Finds a director's link by segment name or link name. */
function findLink(director: LabNode, name: string): Link | undefined {
  return director.interfaces.find((i) => i.segment === name) ?? getLinks(director).find((l) => l.name === name);
}

/** Resolves the destination filter. Reports host bits and a mismatched address family. */
function resolveDestination(
  resolver: Resolver,
  { destination }: RawRule,
  path: YamlPath,
  to: Address,
): Subnet | undefined {
  const subnet = destination === undefined ? undefined : parseSubnet(destination);
  if (destination === undefined || !subnet) return undefined;
  const network = resolver.resolveNetwork(destination, subnet, [...path, 'destination']);
  if (subnet.address.family !== to.family)
    resolver.reportError([...path, 'destination'], `${destination} and ${to.text} are in different address families`);
  return network;
}

/** Returns whether a node has an address in a network. An undefined network matches every node. */
function isInNetwork(node: LabNode, network: Subnet | undefined): boolean {
  if (network === undefined) return true;
  return getNodeAddresses(node).some((address) => {
    const parsed = parseAddress(address);
    return parsed !== undefined && subnetContains(network, parsed);
  });
}
