import { type Address, contains, formatAddress, networkOf, parseAddress, type Subnet } from '../net/cidr.ts';

/** The host ID from which allocation counts down in a large IPv6 subnet. */
const LAST_OF_6 = 0xfffen;

/** Allocates unused addresses for an imported lab. */
export class AddressAllocator {
  readonly #used = new Set<string>();

  /** Marks addresses as in use. */
  use(addresses: Iterable<Address>): void {
    for (const { text } of addresses) this.#used.add(text);
  }

  /** Allocates the highest free address in a subnet. Returns undefined if the subnet is full. */
  free(subnet: Subnet): Address | undefined {
    const { value, family } = networkOf(subnet).address;
    const bits = BigInt((family === 4 ? 32 : 128) - subnet.prefix);
    if (bits < 2n) return undefined;
    const top = family === 4 ? value + (1n << bits) - 2n : value + (bits > 16n ? LAST_OF_6 : (1n << bits) - 2n);
    for (let at = top; at > value; at--) {
      const address = parseAddress(formatAddress(at, family));
      if (!address || !contains(subnet, address) || this.#used.has(address.text)) continue;
      this.#used.add(address.text);
      return address;
    }
    return undefined;
  }
}
