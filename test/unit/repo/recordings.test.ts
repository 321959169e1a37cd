import { mkdtempSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Packet, TcpPacket } from '../../../src/core/net/packet.ts';
import {
  listArchives,
  parseFrames,
  RECORDINGS_FOLDER,
  readArchive,
  VARIANT_RECORDINGS_FOLDER,
  writeArchive,
} from '../../support/archive.ts';
import { decodePackets, encodePackets } from '../../support/replay/packet-columns.ts';
import { removeRandomness } from '../../support/replay/trim.ts';
import { MAX_RECORDING_BYTES } from '../../support/variant.ts';

it('keeps each recording of a variant within 300 KB', () => {
  const large = listArchives(VARIANT_RECORDINGS_FOLDER).filter((path) => statSync(path).size > MAX_RECORDING_BYTES);
  expect(large).toEqual([]);
});

it('reads back the run that it has written to an archive', () => {
  const run = readArchive(listArchives(RECORDINGS_FOLDER)[0] ?? '');
  const path = join(mkdtempSync(join(tmpdir(), 'lvslab-archive-')), 'run.br');
  writeArchive(path, run);
  expect(readArchive(path)).toEqual(run);
});

it('decodes the packets that it has encoded, of every kind', () => {
  const kinds = new Set<Packet['kind']>();
  for (const path of listArchives(RECORDINGS_FOLDER)) {
    const bySegment = parseFrames(readArchive(path).frames);
    const packets = Object.values(bySegment).flat();
    if (packets.every(({ kind }) => kinds.has(kind))) continue;
    expect(decodePackets(encodePackets(bySegment)), path).toEqual(bySegment);
    for (const { kind } of packets) kinds.add(kind);
  }
  expect([...kinds]).toEqual(expect.arrayContaining(['arp', 'icmp', 'tcp', 'udp', 'vrrp']));
});

describe('removeRandomness', () => {
  const REQUEST: TcpPacket = {
    kind: 'tcp',
    timeUs: 0,
    segment: 'lan',
    srcMac: '02:00:00:00:00:01',
    dstMac: '02:00:00:00:00:02',
    src: '10.0.0.1',
    dst: '10.0.0.100',
    srcPort: 40_000,
    dstPort: 443,
    ttl: 64,
    length: 60,
    seq: 0,
    syn: false,
    ack: true,
    rst: false,
    fin: false,
    payload: Buffer.alloc(0),
  };
  const RESPONSE: TcpPacket = { ...REQUEST, src: '10.0.0.100', dst: '10.0.0.1', srcPort: 443, dstPort: 40_000 };
  const convert = (packets: readonly TcpPacket[]) => removeRandomness({ lan: packets })['lan'] as TcpPacket[];

  it('keeps the distances within a connection, also where its sequence numbers wrap around', () => {
    const initial = 2 ** 32 - 10;
    const [syn, synAck, data, sack] = convert([
      { ...REQUEST, syn: true, seq: initial, ipId: 65_535 },
      { ...RESPONSE, syn: true, seq: 123_456_789, ackSeq: initial + 1, ipId: 0 },
      { ...REQUEST, seq: 90, ackSeq: 123_456_790, ipId: 2 },
      { ...RESPONSE, seq: 123_456_790, sackBlock: { start: 90, end: 190 } },
    ]);
    const clientSeq = Number(syn?.seq);
    const serverSeq = Number(synAck?.seq);
    expect(clientSeq).not.toBe(initial);
    expect(syn?.ipId).toBe(1);
    expect(synAck).toMatchObject({ ackSeq: clientSeq + 1, ipId: 0 });
    expect(data).toMatchObject({ seq: clientSeq + 100, ackSeq: serverSeq + 1, ipId: 4 });
    expect(sack?.sackBlock).toEqual({ start: clientSeq + 100, end: clientSeq + 200 });
  });

  it('gives a connection the same numbers before and after a translation, and another connection others', () => {
    const syn = { ...REQUEST, syn: true, seq: 5000 };
    const [before, after, other] = convert([syn, { ...syn, srcPort: 1025, dstPort: 8443 }, { ...syn, seq: 4e9 }]);
    expect(after?.seq).toBe(before?.seq);
    expect(other?.seq).not.toBe(before?.seq);
  });

  it('keeps equal numbers equal on a hop whose handshake was not captured', () => {
    const data = { ...RESPONSE, seq: 5001 };
    const [, before, after] = convert([{ ...RESPONSE, syn: true, seq: 5000 }, data, { ...data, dstPort: 1025 }]);
    expect(after?.seq).toBe(before?.seq);
  });

  it('keeps the numbers of a refusal, and of a connection without a SYN', () => {
    const [, refusal, older] = convert([
      { ...REQUEST, syn: true, seq: 2 ** 32 - 10 },
      { ...RESPONSE, rst: true, seq: 0 },
      { ...REQUEST, srcPort: 39_999, seq: 77 },
    ]);
    expect([refusal?.seq, older?.seq]).toEqual([0, 77]);
  });

  it('zeroes a flow from its first TLS record on, apart from the headers of records', () => {
    const payloads = ['50524f5859', '1603030002abcd', 'abcdef', '1503030002abcd'];
    const packets = convert(payloads.map((hex) => ({ ...REQUEST, payload: Buffer.from(hex, 'hex') })));
    const stored = packets.map(({ payload }) => payload.toString('hex'));
    expect(stored).toEqual(['50524f5859', '16030300020000', '000000', '15030300020000']);
  });
});
