import { addressesOf, hasAddress, type Link, linksOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import { SNAT_WEIGHT, type SnatGateway, type SnatRule } from '../model/snat.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { SNAT_PROTOCOLS } from '../model/words.ts';
import { type Address, contains, parseAddress, parseSubnet, type Subnet } from '../net/cidr.ts';
import { reportIdle, supervisionOf } from './resolve-health.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';
import type { YamlPath } from './source.ts';

type RawRule = NonNullable<RawLab['snat']>[string];

/** Resolves one entry of the `snat` section. Returns undefined if no director can apply the rule. */
export function resolveSnat(
  r: Resolver,
  name: string,
  nodes: readonly LabNode[],
  vrrp: readonly VrrpInstance[],
): SnatRule | undefined {
  const raw = r.raw.snat?.[name] as RawRule;
  const path = ['snat', name];
  if (Object.hasOwn(r.raw.services ?? {}, name))
    r.wrong(path, `"${name}" is already the name of a service, so \`contract: ${name}\` would be ambiguous`, 'key');
  const from = parseSubnet(raw.from);
  const to = parseAddress(raw.to);
  if (!from || !to) return undefined;
  r.network(raw.from, from, [...path, 'from']);
  const directors = holdersOf(to.text, nodes, vrrp);
  if (directors.length === 0) {
    if (!r.incomplete('nodes') && !r.incomplete('vrrp'))
      r.wrong([...path, 'to'], `no director has the address ${to.text}; assign it to a director or a vrrp instance`);
    return undefined;
  }
  if (from.address.family !== to.family)
    r.wrong(
      [...path, 'to'],
      `${to.text} and ${raw.from} are in different address families; SNAT does not translate between them`,
    );
  const [carrier, ...successors] = directors.flatMap((director) => carrierOf(r, raw, director, path) ?? []);
  const far = destinationOf(r, raw, path, to);
  reportIdle(r, raw, path, { what: 'address', whole: SNAT_WEIGHT });
  const within = (n: LabNode) => lies(n, from);
  const inside =
    raw.inside === undefined
      ? nodes.find((n) => n.kind !== 'director' && n.kind !== 'switch' && within(n))
      : r.lookup(nodes, raw.inside, undefined, [...path, 'inside']);
  const outside =
    raw.outside === undefined
      ? nodes.find((n) => n.kind !== 'director' && n.serve.length > 0 && !within(n) && lies(n, far))
      : r.lookup(nodes, raw.outside, undefined, [...path, 'outside']);
  if (!r.incomplete('nodes') && (!inside || !outside)) {
    r.wrong(
      path,
      inside
        ? `no outside node${raw.destination === undefined ? '' : ` in ${raw.destination}`} serves a port; add one with serve: [80/tcp, 80/udp]`
        : `no node has an address in ${raw.from}`,
      'key',
    );
  }
  if (raw.outside !== undefined && outside && far && !lies(outside, far))
    r.wrong(
      [...path, 'outside'],
      `packets to "${outside.name}" are not translated: it has no address in ${raw.destination}`,
    );
  if (!carrier || !inside || !outside) return undefined;
  const protocols = raw.protocols ?? SNAT_PROTOCOLS;
  const portFor = (asked: 'tcp' | 'udp') => {
    const port = outside.serve.find((s) => s.protocol === asked)?.port;
    if (port === undefined && protocols.includes(asked))
      r.wrong(
        path,
        `the rule covers ${asked}, but "${outside.name}" serves no ${asked} port; add ${outside.serve[0]?.port ?? 80}/${asked} to its serve list, or remove ${asked} from protocols`,
        'key',
      );
    return port ?? 80;
  };
  return {
    name,
    from: raw.from,
    to: to.text,
    ...carrier,
    ...(successors.length > 0 ? { successors } : {}),
    ...(raw.destination === undefined ? {} : { destination: raw.destination }),
    protocols,
    inside: inside.name,
    outside: outside.name,
    ports: { tcp: portFor('tcp'), udp: portFor('udp') },
    ...supervisionOf(raw),
  };
}

/** Returns the directors that have an address statically or through VRRP, highest priority first. */
function holdersOf(address: string, nodes: readonly LabNode[], vrrp: readonly VrrpInstance[]): readonly LabNode[] {
  const own = nodes.find((n) => n.kind === 'director' && hasAddress(n, address));
  if (own) return [own];
  const moving = vrrp.find((v) => v.addresses.some((a) => a.address === address));
  return (moving?.members ?? []).flatMap((m) => nodes.find((n) => n.name === m.node) ?? []);
}

/** Resolves a rule's incoming and outgoing devices on a director, and reports missing ones. */
function carrierOf(r: Resolver, raw: RawRule, director: LabNode, path: YamlPath): SnatGateway | undefined {
  const out = linkNamed(director, raw.out);
  if (!out && !r.incomplete('segments'))
    r.wrong([...path, 'out'], `director "${director.name}" has no segment or device "${raw.out}"`);
  const arrives = raw.in === undefined ? undefined : linkNamed(director, raw.in);
  if (raw.in !== undefined && !arrives && !r.incomplete('segments'))
    r.wrong([...path, 'in'], `director "${director.name}" has no segment or device "${raw.in}"`);
  if (arrives && arrives === out)
    r.wrong(
      [...path, 'in'],
      `"${raw.out}" is the outgoing link; specify the segment or device on which packets arrive`,
    );
  return out && { director: director.name, out: out.name, ...(arrives ? { in: arrives.name } : {}) };
}

/** Finds a director's link by segment name or link name. */
function linkNamed(director: LabNode, name: string): Link | undefined {
  return director.interfaces.find((i) => i.segment === name) ?? linksOf(director).find((l) => l.name === name);
}

/** Resolves the destination filter. Reports host bits and a mismatched address family. */
function destinationOf(r: Resolver, { destination }: RawRule, path: YamlPath, to: Address): Subnet | undefined {
  const subnet = destination === undefined ? undefined : parseSubnet(destination);
  if (destination === undefined || !subnet) return undefined;
  const network = r.network(destination, subnet, [...path, 'destination']);
  if (subnet.address.family !== to.family)
    r.wrong([...path, 'destination'], `${destination} and ${to.text} are in different address families`);
  return network;
}

/** Returns whether a node has an address in a network. An undefined network matches every node. */
function lies(node: LabNode, network: Subnet | undefined): boolean {
  if (network === undefined) return true;
  return addressesOf(node).some((address) => {
    const own = parseAddress(address);
    return own !== undefined && contains(network, own);
  });
}
