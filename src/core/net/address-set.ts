import { formatAddress, parseAddress, parseSubnet, toNetwork } from './cidr.ts';

/** Formats addresses and subnets as sorted ranges, so that two lists with the same addresses are equal. */
export function formatAddressSet(entries: readonly string[]): string {
  const ranges: { family: 4 | 6; first: bigint; last: bigint }[] = [];
  const unparsed: string[] = [];
  for (const entry of entries) {
    const subnet = parseSubnet(entry);
    const address = subnet ? toNetwork(subnet).address : parseAddress(entry);
    const hostBits = subnet ? (subnet.address.family === 4 ? 32 : 128) - subnet.prefix : 0;
    if (!address) unparsed.push(entry);
    else
      ranges.push({ family: address.family, first: address.value, last: address.value + 2n ** BigInt(hostBits) - 1n });
  }
  const merged: typeof ranges = [];
  for (const range of ranges.sort((a, b) => Number(a.first - b.first))) {
    const previous = merged.at(-1);
    if (!previous || range.first > previous.last + 1n) merged.push(range);
    else if (range.last > previous.last) previous.last = range.last;
  }
  const texts = merged.map(({ family, first, last }) =>
    [...new Set([first, last])].map((value) => formatAddress(value, family)).join('-'),
  );
  return [...texts, ...unparsed].join(', ');
}
