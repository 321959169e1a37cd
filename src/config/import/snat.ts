import { type Address, getHostPrefix, type Subnet, subnetContains, toAddress, toNetwork } from '../../core/net/cidr.ts';
import { listGroups } from '../../core/util/lists.ts';
import type { ImportNotes } from '../../programs/common/notes.ts';
import type { ConfiguredAddress } from '../../programs/common/statements.ts';
import {
  type AddressRange,
  type DirectorConfig,
  isNextTo,
  type SnatConfig,
} from '../../programs/keepalived/config-model.ts';
import { getPortDevice, toPortAddress } from '../../programs/keepalived/read-dpvs.ts';
import type { Cluster } from './cluster.ts';

/** An SNAT rule of the lab, with the two hosts that test it. */
interface InferredSnatRule {
  readonly name: string;
  /** The first director that has the rule. */
  readonly director: string;
  readonly config: SnatConfig;
  readonly protocols: readonly string[];
  readonly inside: Address;
  readonly outside: Address;
}

export type SnatSide = 'inside' | 'outside';

/** Returns the smallest network that contains a range. */
export function getCoveringSubnet({ first, last }: AddressRange): Subnet {
  const hostBits = first.value === last.value ? 0 : (first.value ^ last.value).toString(2).length;
  return toNetwork({ address: first, prefix: getHostPrefix(first.family) - hostBits });
}

export function isInRange({ value }: Address, { first, last }: AddressRange): boolean {
  return first.value <= value && value <= last.value;
}

/** Returns an address of a range that is not the first of a network. */
function getSampleAddress({ first, last }: AddressRange): Address {
  return first.value < last.value ? toAddress(first.value + 1n, first) : first;
}

/** Returns an address on the subnet of a rule's inside hosts. Its range may be much wider than the director's subnet. */
function findInsideAddress({ staticAddresses, tunnels = [] }: DirectorConfig, { source, to }: SnatConfig): Address {
  const sample = getSampleAddress(source);
  if (staticAddresses.some((own) => isNextTo(own, sample))) return sample;
  const inner = [...tunnels, ...staticAddresses.filter((own) => !isNextTo(own, to))];
  return inner.find(({ address }) => isInRange(address, source))?.address ?? sample;
}

/** Finds the tunnel of a director that leads to an address. */
export function findTunnel(configs: readonly DirectorConfig[], address: Address) {
  return configs.flatMap(({ tunnels = [] }) => tunnels).find((tunnel) => subnetContains(tunnel, address));
}

/** Returns an address for the far end of a tunnel. */
export function chooseTunnelPeer(tunnel: Subnet): Address {
  const first = toNetwork(tunnel).address.value + (tunnel.prefix < 31 ? 1n : 0n);
  return toAddress(first === tunnel.address.value ? first + 1n : first, tunnel.address);
}

/**
 * Returns an address on each side of every SNAT rule. The inside port is `iif`, or else the port that has an address
 * on the inside subnet, or else a port other than `oif`.
 */
export function listSnatAddresses(config: DirectorConfig): readonly ConfiguredAddress[] {
  const { snat, ports, staticAddresses, portAddresses, instances } = config;
  const floating = instances.flatMap(({ vips, device }) => vips.map((vip) => ({ ...vip, dev: vip.dev ?? device })));
  const configured = [...staticAddresses, ...portAddresses, ...floating];
  return snat.flatMap((rule) => {
    const { destination, oif, to, otherAddresses, location } = rule;
    const sample = findInsideAddress(config, rule);
    const tunnel = findTunnel([config], sample);
    const inside = tunnel?.remote ?? sample;
    const iif = tunnel ? undefined : rule.iif;
    const known = configured.find((candidate) => isNextTo(candidate, tunnel?.local ?? inside));
    const otherPort = [...ports.values(), 'dpdk0', 'dpdk1'].find((port) => port !== oif) ?? oif;
    const insideDevice = iif === undefined && known?.dev ? known.dev : getPortDevice(ports, iif ?? otherPort);
    const outside = [to, ...otherAddresses, ...(destination ? [getSampleAddress(destination)] : [])];
    return [
      toPortAddress(inside, insideDevice, location),
      ...outside.map((address) => toPortAddress(address, getPortDevice(ports, oif), location)),
    ];
  });
}

/** Returns whether a rule matches all the packets of another, and sends them out of the same port. */
function coversSnatRule(outer: InferredSnatRule, inner: InferredSnatRule): boolean {
  const contains = (a: AddressRange | undefined, b: AddressRange | undefined) =>
    !a || (b !== undefined && a.first.value <= b.first.value && b.last.value <= a.last.value);
  return (
    outer.config.oif === inner.config.oif &&
    [undefined, inner.config.iif].includes(outer.config.iif) &&
    contains(outer.config.source, inner.config.source) &&
    contains(outer.config.destination, inner.config.destination) &&
    inner.protocols.every((protocol) => outer.protocols.includes(protocol))
  );
}

/** Groups the services that differ only in their protocol, and chooses their hosts. Warns about those without room for one. */
export function inferSnatRules(
  { directors }: Cluster,
  findSubnet: (address: Address) => Subnet | undefined,
  findAddress: (subnet: Subnet, range: AddressRange | undefined, side: SnatSide) => Address | undefined,
  notes: ImportNotes,
): readonly InferredSnatRule[] {
  const getKey = ({ source, destination, iif, oif, to, otherAddresses }: SnatConfig) =>
    [source.first, source.last, destination?.first, destination?.last, to, ...otherAddresses]
      .map((a) => a?.text)
      .join() + [iif, oif];
  const configs = directors.flatMap(({ name, config }) =>
    config.snat.map((rule) => ({ ...rule, director: name, sample: findInsideAddress(config, rule) })),
  );
  const rules: InferredSnatRule[] = [];
  const findHost = (side: SnatSide, sample: Address, range?: AddressRange) => {
    const subnet = findSubnet(sample);
    // The hosts of earlier rules may have filled a small range.
    const earlier = rules.map((rule) => rule[side]).find((address) => range && isInRange(address, range));
    return (subnet && findAddress(subnet, range, side)) ?? earlier;
  };
  for (const group of listGroups(configs, getKey)) {
    const [config] = group;
    const { source, destination, to, director } = config;
    const inside = findHost('inside', config.sample, source);
    const outside = findHost('outside', destination ? getSampleAddress(destination) : to, destination);
    const protocols = [...new Set(group.map((c) => c.protocol))];
    const [alphaCheck] = group.flatMap((c) => c.alphaCheck ?? []).toSorted((a, b) => b.intervalMs - a.intervalMs);
    const name = `snat${rules.length + 1}`;
    const rule = inside && outside && { name, director, config: { ...config, alphaCheck }, protocols, inside, outside };
    if (!rule) {
      notes.omit(
        config.location,
        'this SNAT service needs a host in its range, and one with `serve` on its outside subnet',
      );
      continue;
    }
    // The lab puts an outside host next to every SNAT address, so it cannot tell a second uplink from a mistyped address.
    const subnet = findSubnet(to);
    const peer = rules.find((other) => other.director !== director && coversSnatRule(rule, other));
    const text = `SNAT address ${to.text} is not on the subnet of ${peer?.director}'s ${peer?.config.to.text}; check that your network routes both, which the lab assumes`;
    if (peer && subnet && !subnetContains(subnet, peer.config.to)) notes.warn(config.location, text);
    rules.push(rule);
  }
  return rules;
}
