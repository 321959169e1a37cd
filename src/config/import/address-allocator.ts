import {
  type Address,
  formatAddress,
  parseAddress,
  type Subnet,
  subnetContains,
  toNetwork,
} from '../../core/net/cidr.ts';
import type { AddressRange } from '../keepalived/config-model.ts';

/** The host ID from which allocation counts down in a large IPv6 subnet. */
const MAX_IPV6_HOST_ID = 0xfffen;

/** Allocates unused addresses for an imported lab. */
export class AddressAllocator {
  readonly #used = new Set<string>();

  /** Marks addresses as in use. */
  reserve(addresses: Iterable<Address>): void {
    for (const { text } of addresses) this.#used.add(text);
  }

  /** Allocates the highest free address in a subnet, and in `range` if given. Returns undefined if there is none. */
  allocate(subnet: Subnet, range?: AddressRange): Address | undefined {
    const { value, family } = toNetwork(subnet).address;
    const hostBits = BigInt((family === 4 ? 32 : 128) - subnet.prefix);
    if (hostBits < 2n) return undefined;
    const highest =
      family === 4
        ? value + (1n << hostBits) - 2n
        : value + (hostBits > 16n ? MAX_IPV6_HOST_ID : (1n << hostBits) - 2n);
    const first = range && range.first.value > value ? range.first.value : value + 1n;
    for (
      let candidate = range && range.last.value < highest ? range.last.value : highest;
      candidate >= first;
      candidate--
    ) {
      const address = parseAddress(formatAddress(candidate, family));
      if (!address || !subnetContains(subnet, address) || this.#used.has(address.text)) continue;
      this.#used.add(address.text);
      return address;
    }
    return undefined;
  }
}
