import type { Redactor } from '../text/secrets.ts';

const ETHER_TYPE = { ipv4: 0x0800, ipv6: 0x86dd, vlan: 0x8100, qinq: 0x88a8, ethernet: 0x6558 };
const PROTOCOL = { icmp: 1, ipip: 4, tcp: 6, udp: 17, ipv6: 41, gre: 47, ah: 51, icmp6: 58, ospf: 89, vrrp: 112 };
/** ICMP and ICMPv6 messages that quote the packet which caused them. */
const ICMP_ERRORS = [1, 2, 3, 4, 5, 11, 12];
const VXLAN_PORTS = [4789, 8472];
const GRE_FLAG = { checksum: 0x80, key: 0x20, sequence: 0x10 };

/**
 * Removes secrets from an Ethernet frame, in place: the password fields of VRRPv2 and OSPFv2, also inside tunnels and ICMP
 * errors, and known secrets in payloads. Checksums that cover changed bytes are recomputed; nothing else changes.
 */
export function redactFrame(frame: Buffer, redactor: Redactor): void {
  let offset = 12;
  while ([ETHER_TYPE.vlan, ETHER_TYPE.qinq].includes(readWord(frame, offset))) offset += 4;
  if ([ETHER_TYPE.ipv4, ETHER_TYPE.ipv6].includes(readWord(frame, offset)))
    redactIp(frame.subarray(offset + 2), redactor);
}

function redactIp(packet: Buffer, redactor: Redactor): void {
  if (packet.length < 20) return;
  if (packet.readUInt8(0) >> 4 === 6) {
    redactTransport(
      packet.readUInt8(6),
      packet.subarray(40, 40 + readWord(packet, 4)),
      packet.subarray(8, 40),
      redactor,
    );
    return;
  }
  const headerLength = Math.max(20, (packet.readUInt8(0) & 15) * 4);
  const payload = packet.subarray(headerLength, readWord(packet, 2) || undefined);
  const isLaterFragment = (readWord(packet, 6) & 0x1fff) !== 0;
  if (isLaterFragment) redactPayload(payload, redactor);
  else redactTransport(packet.readUInt8(9), payload, packet.subarray(12, 20), redactor);
}

/** `addresses` holds the source and destination of the IP header, which some checksums cover. */
function redactTransport(protocol: number, data: Buffer, addresses: Buffer, redactor: Redactor): void {
  if (data.length <= 8) return;
  // Most frames are TCP segments, so avoid copying those: redactPayload tells whether they changed.
  const original = protocol === PROTOCOL.tcp ? undefined : Buffer.from(data);
  const updateChecksum = (offset: number, hasPseudoHeader: boolean) => {
    if (original?.equals(data)) return;
    data.writeUInt16BE(0, offset);
    const sum = sumWords(data) + (hasPseudoHeader ? sumWords(addresses) + protocol + data.length : 0);
    data.writeUInt16BE(0xffff - (sum % 0xffff), offset); // RFC 1071
  };
  const firstByte = data.readUInt8(0);
  switch (protocol) {
    case PROTOCOL.vrrp: // RFC 2338 §5.1: eight bytes of authentication data follow the addresses
      if (firstByte >> 4 === 2) clear(data, 8 + (data.readUInt8(3) * addresses.length) / 2, 8);
      updateChecksum(6, false);
      break;
    case PROTOCOL.ospf: // RFC 2328 D.4.2: the checksum does not cover the password
      if (firstByte === 2 && data[15] === 1) clear(data, 16, 8);
      break;
    case PROTOCOL.ah:
      redactTransport(firstByte, data.subarray((data.readUInt8(1) + 2) * 4), addresses, redactor);
      break;
    case PROTOCOL.ipip:
    case PROTOCOL.ipv6:
      redactIp(data, redactor);
      break;
    case PROTOCOL.gre: {
      const inner = data.subarray(4 + 4 * Object.values(GRE_FLAG).filter((flag) => firstByte & flag).length);
      if (readWord(data, 2) === ETHER_TYPE.ethernet) redactFrame(inner, redactor);
      else redactIp(inner, redactor);
      if (firstByte & GRE_FLAG.checksum) updateChecksum(4, false);
      break;
    }
    case PROTOCOL.icmp:
    case PROTOCOL.icmp6:
      if (ICMP_ERRORS.includes(firstByte)) redactIp(data.subarray(8), redactor);
      else redactPayload(data.subarray(8), redactor);
      updateChecksum(2, protocol === PROTOCOL.icmp6);
      break;
    case PROTOCOL.udp:
      if (VXLAN_PORTS.includes(readWord(data, 2))) redactFrame(data.subarray(16), redactor);
      else redactPayload(data.subarray(8), redactor);
      if (readWord(data, 6) !== 0) updateChecksum(6, true);
      break;
    case PROTOCOL.tcp:
      if (redactPayload(data.subarray(Math.max(20, (readWord(data, 12) >> 12) * 4)), redactor))
        updateChecksum(16, true);
      break;
    default:
      redactPayload(data, redactor);
  }
}

/** Returns whether the payload had a secret. */
function redactPayload(payload: Buffer, redactor: Redactor): boolean {
  if (payload.length === 0) return false;
  const text = payload.toString('latin1');
  const redacted = redactor.redactKeepingLength(text);
  if (redacted !== text) payload.write(redacted, 'latin1');
  return redacted !== text;
}

function clear(data: Buffer, offset: number, length: number): void {
  data.subarray(offset, offset + length).fill(0);
}

/** Reads 16 bits; bytes beyond the end of a truncated packet count as zero. */
function readWord(data: Buffer, offset: number): number {
  return ((data[offset] ?? 0) << 8) | (data[offset + 1] ?? 0);
}

function sumWords(data: Buffer): number {
  let sum = 0;
  for (let offset = 0; offset < data.length; offset += 2) sum += readWord(data, offset);
  return sum;
}
