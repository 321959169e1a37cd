import type { Address } from '../../core/net/cidr.ts';
import { formatInferredSubnet } from './segments.ts';
import type { AddressAssignment } from './topology.ts';

/** Formats a non-zero track weight as an additional mapping field. */
export function formatYamlWeight(weight: number): string {
  return weight === 0 ? '' : `, weight: ${weight}`;
}

/** Quotes an IPv6 address or subnet for YAML. */
export function quoteIfIpv6(text: string): string {
  return text.includes(':') ? `"${text}"` : text;
}

/** Formats an address for YAML. */
export function formatYamlAddress({ text }: Address): string {
  return quoteIfIpv6(text);
}

/** Formats a route destination as a YAML key. */
export function formatYamlRouteKey(to: string): string {
  return quoteIfIpv6(to);
}

/** Formats a node's interfaces as `SEGMENT: ADDRESS` pairs. */
export function formatYamlInterfaces(assignments: readonly AddressAssignment[]): string {
  const segments = [...new Set(assignments.map((p) => p.segment))];
  return segments
    .map((segment) => {
      const addresses = assignments.filter((p) => p.segment === segment).map((p) => formatYamlAddress(p.address));
      return `${segment.name}: ${addresses.length === 1 ? addresses[0] : `[${addresses.join(', ')}]`}`;
    })
    .join(', ');
}

/** Explains each address that was guessed. */
export function describeGuessedAddresses(
  assignments: readonly AddressAssignment[],
  subject: string,
): readonly string[] {
  return assignments
    .filter((p) => p.isGuessed)
    .map(({ segment, subnet, address, isAbsentOnMachine }) =>
      isAbsentOnMachine
        ? `${subject} in ${formatInferredSubnet(subnet)}: ip addr shows none, so the lab assigns ${address.text}; otherwise health checks would come from the VIP and get no reply in dr and tun modes`
        : `${subject} on ${segment.name} is unknown; using the free address ${address.text}`,
    );
}

/** Formats default routes via these gateways. */
export function formatDefaultRoutes(gateways: readonly Pick<AddressAssignment, 'address'>[]): string {
  return gateways
    .map(({ address }) => `${address.family === 4 ? 'default' : '"::/0"'}: ${formatYamlAddress(address)}`)
    .join(', ');
}

/** Returns a default route via the router for each address family in which the node shares a subnet with it. */
export function buildDefaultRoutes(
  assignments: readonly AddressAssignment[],
  router: readonly AddressAssignment[],
): readonly string[] {
  return ([4, 6] as const).flatMap((family) => {
    const gateway = router.find((g) => g.address.family === family && assignments.some((p) => p.subnet === g.subnet));
    return gateway ? [formatDefaultRoutes([gateway])] : [];
  });
}
