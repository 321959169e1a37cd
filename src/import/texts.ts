import type { Address } from '../net/cidr.ts';
import type { AddressAssignment } from './topology.ts';
import { subnetText } from './wires.ts';

/** Formats a non-zero track weight as an additional mapping field. */
export function weightText(weight: number): string {
  return weight === 0 ? '' : `, weight: ${weight}`;
}

/** Quotes an IPv6 address or subnet for YAML. */
export function quotedIf6(text: string): string {
  return text.includes(':') ? `"${text}"` : text;
}

/** Formats an address for YAML. */
export function addressText({ text }: Address): string {
  return quotedIf6(text);
}

/** Formats a route destination as a YAML key. */
export function mapKey(to: string): string {
  return quotedIf6(to);
}

/** Formats a node's interfaces as `SEGMENT: ADDRESS` pairs. */
export function cards(placed: readonly AddressAssignment[]): string {
  const wires = [...new Set(placed.map((p) => p.wire))];
  return wires
    .map((wire) => {
      const own = placed.filter((p) => p.wire === wire).map((p) => addressText(p.address));
      return `${wire.name}: ${own.length === 1 ? own[0] : `[${own.join(', ')}]`}`;
    })
    .join(', ');
}

/** Explains each address that was guessed. */
export function guessed(placed: readonly AddressAssignment[], whose: string): readonly string[] {
  return placed
    .filter((p) => p.guess)
    .map(({ wire, subnet, address, absent }) =>
      absent
        ? `${whose} in ${subnetText(subnet)}: ip addr shows none, so the lab assigns ${address.text}; otherwise health checks would come from the VIP and get no reply in dr and tun modes`
        : `${whose} on ${wire.name} is unknown; using the free address ${address.text}`,
    );
}

/** Formats default routes via these gateways. */
export function defaults(gates: readonly Pick<AddressAssignment, 'address'>[]): string {
  return gates
    .map(({ address }) => `${address.family === 4 ? 'default' : '"::/0"'}: ${addressText(address)}`)
    .join(', ');
}

/** Returns a default route via the router for each address family in which the node shares a subnet with it. */
export function defaultsOf(
  placed: readonly AddressAssignment[],
  router: readonly AddressAssignment[],
): readonly string[] {
  return ([4, 6] as const).flatMap((family) => {
    const gate = router.find((g) => g.address.family === family && placed.some((p) => p.subnet === g.subnet));
    return gate ? [defaults([gate])] : [];
  });
}
