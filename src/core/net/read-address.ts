// Reads the addresses in packet headers as text. Each function throws a RangeError if the buffer is too short.
import { formatAddress } from './cidr.ts';

/** Returns `length` bytes; throws a RangeError, like Buffer's own readers, if there are not enough. */
function readBytes(bytes: Buffer, offset: number, length: number): Buffer {
  if (offset + length > bytes.length)
    throw new RangeError(`expected at least ${offset + length} bytes, got ${bytes.length}`);
  return bytes.subarray(offset, offset + length);
}

/** A lab has a few hundred addresses. The limit stops a flood of spoofed addresses from exhausting memory. */
const MAX_CACHED_ADDRESSES = 4096;

/** Formats an address once, so that all packets with that address share one string. */
function formatCached<K>(cache: Map<K, string>, key: K, format: () => string): string {
  let text = cache.get(key);
  if (text === undefined) {
    text = format();
    if (cache.size >= MAX_CACHED_ADDRESSES) cache.clear();
    cache.set(key, text);
  }
  return text;
}

const macCache = new Map<number, string>();
const ipv4Cache = new Map<number, string>();
const ipv6Cache = new Map<string, string>();

export function readMac(bytes: Buffer, offset: number): string {
  return formatCached(macCache, bytes.readUIntBE(offset, 6), () =>
    bytes.toString('hex', offset, offset + 6).replace(/..(?=.)/g, '$&:'),
  );
}

export function readIpv4(bytes: Buffer, offset: number): string {
  return formatCached(ipv4Cache, bytes.readUInt32BE(offset), () => bytes.subarray(offset, offset + 4).join('.'));
}

export function readIpv6(bytes: Buffer, offset: number): string {
  const addressBytes = readBytes(bytes, offset, 16);
  return formatCached(ipv6Cache, addressBytes.toString('latin1'), () =>
    formatAddress(BigInt(`0x${addressBytes.toString('hex')}`), 6),
  );
}
