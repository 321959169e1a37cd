import { type Address, formatAddress, type Subnet, subnetContains, toNetwork } from '../../core/net/cidr.ts';
import type { AddressRange, ConfiguredAddress, DirectorConfig, SnatConfig } from '../keepalived/config-model.ts';
import { getPortDevice, toPortAddress } from '../keepalived/read-dpvs.ts';
import type { AddressAllocator } from './address-allocator.ts';

/** An SNAT rule of the lab, with the two hosts that test it. */
export interface InferredSnatRule {
  readonly name: string;
  /** The first director that has the rule. */
  readonly director: string;
  readonly config: SnatConfig;
  readonly protocols: readonly string[];
  readonly inside: Address;
  readonly outside: Address;
}

/** Returns the smallest network that contains a range. */
export function getCoveringSubnet({ first, last }: AddressRange): Subnet {
  const hostBits = first.value === last.value ? 0 : (first.value ^ last.value).toString(2).length;
  return toNetwork({ address: first, prefix: (first.family === 4 ? 32 : 128) - hostBits });
}

/** Returns an address of a range that is not the first of a network. */
function getSampleAddress({ first, last }: AddressRange): Address {
  const value = first.value < last.value ? first.value + 1n : first.value;
  return { ...first, value, text: formatAddress(value, first.family) };
}

/** Returns an address on each side of every SNAT rule. Without `iif`, the inside is on a port other than `oif`. */
export function listSnatAddresses({
  snat,
  ports,
  staticAddresses,
  portAddresses,
}: DirectorConfig): readonly ConfiguredAddress[] {
  return snat.flatMap(({ source, destination, iif, oif, to, location }) => {
    const inside = getSampleAddress(source);
    const known = [...staticAddresses, ...portAddresses].find(({ address, prefix = address.family === 4 ? 24 : 64 }) =>
      subnetContains(toNetwork({ address, prefix }), inside),
    );
    const otherPort = [...ports.values(), 'dpdk0', 'dpdk1'].find((port) => port !== oif) ?? oif;
    const insideDevice = iif === undefined && known?.dev ? known.dev : getPortDevice(ports, iif ?? otherPort);
    const outside = [to, ...(destination ? [getSampleAddress(destination)] : [])];
    return [
      toPortAddress(inside, insideDevice, location),
      ...outside.map((address) => toPortAddress(address, getPortDevice(ports, oif), location)),
    ];
  });
}

/** Formats the addresses that a rule matches, for comparison. */
export function formatSnatRanges({ source, destination }: SnatConfig): string {
  return [source.first, source.last, destination?.first, destination?.last].map((a) => a?.text).join();
}

/** Groups the services that differ only in their protocol, and chooses their hosts. Omits those that have no room for one. */
export function inferSnatRules(
  configs: readonly (SnatConfig & { readonly director: string })[],
  findSubnet: (address: Address) => Subnet | undefined,
  allocator: AddressAllocator,
): readonly InferredSnatRule[] {
  const getKey = (config: SnatConfig) => [formatSnatRanges(config), config.to.text, config.iif, config.oif].join();
  const allocate = (sample: Address, range?: AddressRange) => {
    const subnet = findSubnet(sample);
    return subnet && allocator.allocate(subnet, range);
  };
  const distinct = configs.filter((config, i) => configs.findIndex((other) => getKey(other) === getKey(config)) === i);
  return distinct.flatMap((config, i) => {
    const { source, destination, to, director } = config;
    const inside = allocate(getSampleAddress(source), source);
    const outside = allocate(destination ? getSampleAddress(destination) : to, destination);
    const group = configs.filter((other) => getKey(other) === getKey(config));
    const protocols = [...new Set(group.map((c) => c.protocol))];
    const [alphaCheck] = group.flatMap((c) => c.alphaCheck ?? []).toSorted((a, b) => b.intervalMs - a.intervalMs);
    return inside && outside
      ? { name: `snat${i + 1}`, director, config: { ...config, alphaCheck }, protocols, inside, outside }
      : [];
  });
}
