import { getHostRange, isInNetwork, parseAddress, type Subnet, toNetwork } from '../../core/net/cidr.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import {
  type AddressAssignment,
  findInferredSegment,
  findUnusedSubnet,
  guessSubnet,
  type InferredSegment,
} from './segments.ts';

const CLIENT_SUBNETS = {
  4: ['198.51.100.0/24', '203.0.113.0/24', '192.0.2.0/24'],
  6: ['2001:db8:ffff::/64', 'fd00:ffff::/64'],
} as const;

/** Adds the segment of a client that is behind the router to `segments`, and returns the addresses of both on it. */
export function addClientSegment(
  segments: InferredSegment[],
  services: readonly VirtualServerConfig[],
): { readonly client: readonly AddressAssignment[]; readonly gateway: readonly AddressAssignment[] } {
  const families = [...new Set(services.map((s) => s.vip.family))].sort();
  const denied = services.flatMap(({ dpvs }) => dpvs.deny ?? []);
  const countDenied = (cidr: string) => denied.filter((entry) => isInNetwork(entry.replace(/\/.*/, ''), cidr)).length;
  const gateway: AddressAssignment[] = [];
  const segment: InferredSegment = {
    name: 'outside',
    subnets: [],
    guesses: ['the client network is unknown; assuming that clients are behind a router'],
    devices: new Map(),
  };
  const client = families.flatMap((family): AddressAssignment[] => {
    // The client must be on the allow list, if there is one.
    const allowed = services
      .flatMap(
        ({ dpvs }) =>
          dpvs.allow?.flatMap((entry) => parseAddress(entry.includes('/') ? getHostRange(entry).last : entry) ?? []) ??
          [],
      )
      .find((address) => address.family === family && !findInferredSegment(segments, address));
    const known = segments.flatMap((seg) => seg.subnets);
    const candidates = CLIENT_SUBNETS[family].toSorted((a, b) => countDenied(a) - countDenied(b));
    const subnet = allowed ? guessSubnet(allowed, known) : findUnusedSubnet(candidates, segments);
    segment.subnets.push(subnet);
    const clientAddress = allowed ?? parseAddress(formatHostAddress(subnet, 10n));
    const gatewayAddress = [1n, 2n]
      .map((n) => parseAddress(formatHostAddress(subnet, n)))
      .find((a) => a?.text !== allowed?.text);
    if (gatewayAddress) gateway.push({ segment, subnet, address: gatewayAddress, isGuessed: false });
    return clientAddress ? [{ segment, subnet, address: clientAddress, isGuessed: false }] : [];
  });
  segments.push(segment);
  return { client, gateway };
}

function formatHostAddress(subnet: Subnet, host: bigint): string {
  const { text } = toNetwork(subnet).address;
  return text.includes(':') ? `${text}${host.toString(16)}` : text.replace(/\d+$/, String(host));
}
