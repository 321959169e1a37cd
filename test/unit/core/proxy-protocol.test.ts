import { expect, it } from 'vitest';
import { parseProxyHeader } from '../../../src/core/net/parse-packet.ts';

const SIGNATURE = '0d0a0d0a000d0a515549540a';
const binary = (fields: string) => Buffer.from(`${SIGNATURE}${fields.replaceAll(' ', '')}`, 'hex');
const IPV6 = (last: string) => `fd00${'0'.repeat(26)}${last}`;

it.each([
  ['v1', '10.0.0.9', 40, Buffer.from('PROXY TCP4 10.0.0.9 10.0.0.80 40000 80\r\nGET /')],
  ['v1', 'fd00::9', 40, Buffer.from('PROXY TCP6 fd00:0::9 fd00::80 40000 80\r\n')],
  ['v2', '10.0.0.9', 28, binary('21 11 000c 0a000009 0a000050 9c40 0050 474554')],
  ['v2', 'fd00::9', 52, binary(`21 22 0024 ${IPV6('09')} ${IPV6('80')} 9c40 0050`)],
])('parses a %s header from %s', (version, address, lengthBytes, payload) =>
  expect(parseProxyHeader(payload)).toMatchObject({
    version,
    source: { address, port: 40_000 },
    destination: { port: 80 },
    lengthBytes,
  }),
);

it.each([
  ['a request without a header', Buffer.from('GET / HTTP/1.1\r\n')],
  ['an unknown client', Buffer.from('PROXY UNKNOWN\r\n')],
  ['the LOCAL command', binary('20 00 0000')],
  ['a truncated capture', binary('21 11 000c 0a000009')],
])('finds no client in %s', (_, payload) => expect(parseProxyHeader(payload)).toBeUndefined());
