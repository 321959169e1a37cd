import { SNAT_PROTOCOLS } from '../../core/model/keywords.ts';
import {
  findVrrpInstanceByAddress,
  getAddressFamily,
  getDirectors,
  getNode,
  getNodeAddresses,
  hasAddress,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { SNAT_WEIGHT, type SnatGateway, type SnatRule } from '../../core/model/snat.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import type { RawEntry } from '../schema/lab.ts';
import { findLink } from './links.ts';
import { type PartialLab, type Resolver, requireAddress } from './resolver.ts';
import { resolveHealthMonitoring, validateHealthOptions } from './service.ts';

type RawRule = RawEntry<'snat'>;

/** Resolves one entry of the `snat` section. Returns undefined if no director can apply the rule. */
export function resolveSnat(scope: Resolver, name: string, raw: RawRule): SnatRule | undefined {
  if (Object.hasOwn(scope.raw.services, name))
    scope.rejectKey(`"${name}" is already the name of a service, so \`contract: ${name}\` would be ambiguous`);
  const { from, destination, protocols = SNAT_PROTOCOLS } = raw;
  const to = requireAddress(raw.to);
  scope.at('from').resolveNetwork(from);
  const directors = findOwningDirectors(scope.lab, to.text);
  if (directors.length === 0) {
    if (scope.isIncomplete('nodes', 'vrrp')) return undefined;
    return scope.reject('to', `no director has the address ${to.text}; assign it to a director or a vrrp instance`);
  }
  if (getAddressFamily(from) !== to.family)
    scope.reject(
      'to',
      `${to.text} and ${from} are in different address families; SNAT does not translate between them`,
    );
  const [gateway, ...backups] = directors.flatMap((director) => resolveGateway(scope, raw, director) ?? []);
  if (destination && scope.at('destination').resolveNetwork(destination).address.family !== to.family)
    scope.reject('destination', `${destination} and ${to.text} are in different address families`);
  validateHealthOptions(scope, raw, 'address', SNAT_WEIGHT);
  const isIn = (node: LabNode, network?: string) =>
    !network || getNodeAddresses(node).some((a) => isInNetwork(a, network));
  const hosts = scope.nodes.filter((n) => n.kind !== 'director');
  const inside = raw.inside
    ? scope.at('inside').resolveNodeName(raw.inside)
    : hosts.find((n) => n.kind !== 'switch' && isIn(n, from));
  const outside = raw.outside
    ? scope.at('outside').resolveNodeName(raw.outside)
    : hosts.find((n) => n.serve.length > 0 && !isIn(n, from) && isIn(n, destination));
  if (!scope.isIncomplete('nodes') && !(inside && outside))
    scope.rejectKey(
      inside
        ? `no outside node${destination ? ` in ${destination}` : ''} serves a port; add one with serve: [80/tcp, 80/udp]`
        : `no node has an address in ${from}`,
    );
  if (outside && !isIn(outside, destination))
    scope.reject('outside', `packets to "${outside.name}" are not translated: it has no address in ${destination}`);
  if (!gateway || !inside || !outside) return undefined;
  const getOutsidePort = (protocol: 'tcp' | 'udp') => {
    const port = outside.serve.find((s) => s.protocol === protocol)?.port;
    if (port === undefined && protocols.includes(protocol))
      scope.rejectKey(
        `the rule covers ${protocol}, but "${outside.name}" serves no ${protocol} port; add ${outside.serve[0]?.port ?? 80}/${protocol} to its serve list, or remove ${protocol} from protocols`,
      );
    return port ?? 80;
  };
  return {
    name,
    from,
    to: to.text,
    ...gateway,
    ...(backups.length > 0 && { backups }),
    ...(destination && { destination }),
    protocols,
    inside: inside.name,
    outside: outside.name,
    ports: { tcp: getOutsidePort('tcp'), udp: getOutsidePort('udp') },
    ...resolveHealthMonitoring(raw),
  };
}

/** Returns the directors that have an address statically or through VRRP, highest priority first. */
function findOwningDirectors(lab: PartialLab, address: string): LabNode[] {
  const owner = getDirectors(lab).find((n) => hasAddress(n, address));
  const members = findVrrpInstanceByAddress(lab, address)?.members ?? [];
  return owner ? [owner] : members.map(({ node }) => getNode(lab, node));
}

/** Resolves a rule's incoming and outgoing devices on a director, and reports missing ones. */
function resolveGateway(scope: Resolver, raw: RawRule, director: LabNode): SnatGateway | undefined {
  const [out, ingress] = (['out', 'in'] as const).map((key) => {
    const link = raw[key] ? findLink(director, raw[key]) : undefined;
    if (raw[key] && !link) scope.reject(key, `director "${director.name}" has no segment or device "${raw[key]}"`);
    return link;
  });
  if (ingress && ingress === out)
    scope.reject('in', `"${raw.out}" is the outgoing link; specify the segment or device on which packets arrive`);
  return out && { director: director.name, out: out.name, ...(ingress && { in: ingress.name }) };
}
