import { createHash } from 'node:crypto';
import type { HostAddress } from '../../core/model/node.ts';
import { parseAddress } from '../../core/net/cidr.ts';

/** Allocates unique MAC addresses within a lab. */
export class MacAllocator {
  readonly #allocated = new Set<string>();

  /**
   * Allocates a MAC address. Where possible it is 02:00 (02:06 for IPv6) plus the last four bytes of the first IP
   * address, so 192.168.100.11 gets 02:00:c0:a8:64:0b. With no IP address, or on a collision, it is derived from
   * `seed`, which must be unique among the lab's interfaces and devices.
   */
  allocate(addresses: readonly HostAddress[], seed: string): string {
    let mac = deriveFromAddress(addresses[0]);
    for (let i = 0; mac === undefined || this.#allocated.has(mac); i++)
      mac = deriveFromSeed(i === 0 ? seed : `${seed}#${i}`);
    this.#allocated.add(mac);
    return mac;
  }
}

function deriveFromAddress(host: HostAddress | undefined): string | undefined {
  const address = host && parseAddress(host.address);
  return address && formatMac(address.family === 4 ? '00' : '06', (address.value & 0xffffffffn).toString(16));
}

function deriveFromSeed(seed: string): string {
  return formatMac('ff', createHash('sha256').update(seed).digest('hex').slice(0, 8));
}

/** Formats a MAC address: locally administered and unicast (02). */
function formatMac(kind: string, suffixHex: string): string {
  return ['02', kind, ...(suffixHex.padStart(8, '0').match(/../g) ?? [])].join(':');
}
