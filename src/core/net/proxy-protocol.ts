import { formatAddress, parseAddress } from './cidr.ts';
import type { ClientAddress } from './packet.ts';

export interface ProxyHeader {
  readonly version: 'v1' | 'v2';
  readonly source: ClientAddress;
  readonly destination: ClientAddress;
  readonly lengthBytes: number;
}

const V1_LINE = /^PROXY TCP[46] (\S+) (\S+) (\d+) (\d+)\r\n/;
const V1_MAX_BYTES = 107;
/** The signature, followed by version 2 and the PROXY command. */
const V2_PREFIX = Buffer.from('\r\n\r\n\0\r\nQUIT\n\x21', 'latin1');
const V2_FIXED_BYTES = 16;

/**
 * Parses the PROXY protocol header at the start of a payload (HAProxy's proxy-protocol.txt, sections 2.1 and 2.2).
 * Returns undefined if there is none, or if it names no client.
 */
export function parseProxyHeader(payload: Buffer): ProxyHeader | undefined {
  if (payload.subarray(0, V2_PREFIX.length).equals(V2_PREFIX)) return parseBinaryHeader(payload);
  const [line, from = '', to = '', fromPort, toPort] = V1_LINE.exec(payload.toString('latin1', 0, V1_MAX_BYTES)) ?? [];
  const toEndpoint = (text: string, port?: string) => ({
    address: parseAddress(text)?.text ?? text,
    port: Number(port),
  });
  if (line === undefined) return undefined;
  return {
    version: 'v1',
    source: toEndpoint(from, fromPort),
    destination: toEndpoint(to, toPort),
    lengthBytes: line.length,
  };
}

function parseBinaryHeader(payload: Buffer): ProxyHeader | undefined {
  const family = ([undefined, 4, 6] as const)[(payload[13] ?? 0) >> 4];
  const addressBytes = family === 4 ? 4 : 16;
  if (family === undefined || payload.length < V2_FIXED_BYTES + 2 * addressBytes + 4) return undefined;
  const readEndpoint = (index: number) => {
    const offset = V2_FIXED_BYTES + index * addressBytes;
    const address = formatAddress(BigInt(`0x${payload.toString('hex', offset, offset + addressBytes)}`), family);
    return { address, port: payload.readUInt16BE(V2_FIXED_BYTES + 2 * addressBytes + 2 * index) };
  };
  const lengthBytes = V2_FIXED_BYTES + payload.readUInt16BE(14);
  return { version: 'v2', source: readEndpoint(0), destination: readEndpoint(1), lengthBytes };
}
