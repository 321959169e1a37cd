import { mkdtempSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import { getNode, getNodeMacs } from '../../../src/core/model/lookup.ts';
import { PacketStore } from '../../../src/core/net/packet-store.ts';
import { parsePacket } from '../../../src/core/net/parse-packet.ts';
import { Redactor } from '../../../src/core/text/secrets.ts';
import { citeFrames } from '../../../src/verify/analysis/traffic.ts';
import {
  CaptureSampler,
  MAX_CITED_FRAMES,
  MAX_CONTEXT_BYTES,
  MAX_PAYLOAD_BYTES,
} from '../../../src/verify/collect/capture-sampler.ts';
import { createFullCaptureWriter } from '../../../src/verify/collect/capture-writer.ts';
import { RECORDING_FILE } from '../../../src/verify/recording/entries.ts';
import { parseFrameCitation } from '../../../src/verify/recording/frame-citations.ts';
import { JoinedRun } from '../../../src/verify/recording/joined-run.ts';
import { loadRunForDiagnosis, loadSavedRun, readReportFrames } from '../../../src/verify/recording/saved-run.ts';
import { Evidence, SAVED_LAB_FILE } from '../../../src/verify/results/evidence.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';

const lab = oneServerLab('');
const SECRET = 'hunter22secret';
const TCP_HEADERS_BYTES = 54;
const TCP_FLAGS = { syn: 2, ack: 16 };

function getMacHex(node: string): string {
  return getNodeMacs(getNode(lab, node)).slice(0, 1).join('').replaceAll(':', '');
}

/** By default, an ACK from the client to the VIP. `host` is the last byte of the destination address. */
function buildSegment({ from = 'c', to = 'lb', host = 100, port = 40_000, flags = TCP_FLAGS.ack, text = '' } = {}) {
  const headers = Buffer.alloc(TCP_HEADERS_BYTES);
  headers.write(`${getMacHex(to)}${getMacHex(from)}080045`, 'hex');
  headers.writeUInt16BE(40 + text.length, 16);
  headers.set([6, 0, 0, 10, 0, 0, 9, 10, 0, 0, host], 23);
  headers.writeUInt16BE(port, 34);
  headers.writeUInt16BE(80, 36);
  headers.set([0x50, flags], 46);
  return Buffer.concat([headers, Buffer.from(text)]);
}

const ARP_REQUEST = Buffer.from(`${'ff'.repeat(12)}08060001080006040001${'00'.repeat(20)}`, 'hex');

function createEvidence(): Evidence {
  const evidence = new Evidence(mkdtempSync(join(tmpdir(), 'lvslab-')), new Redactor().addSecret(SECRET));
  evidence.write(SAVED_LAB_FILE, JSON.stringify(lab));
  return evidence;
}

function readTimesMs(folder: string): readonly number[] {
  return [...readReportFrames(folder, 'lan.pcap')].map(({ timeUs }) => timeUs / 1000);
}

function openCapture(keepsAll = false) {
  const evidence = createEvidence();
  const writer = keepsAll ? createFullCaptureWriter(['lan'], evidence) : new CaptureSampler(lab, ['lan'], evidence);
  const store = new PacketStore();
  const { folder } = evidence;
  return {
    folder,
    writer,
    send(timeMs: number, bytes: Buffer = buildSegment()) {
      const frame = { timeUs: 1000 * timeMs, bytes };
      const packet = parsePacket(frame, 'lan', store.size + 1);
      store.add(packet);
      writer.addFrame(frame, packet);
      return packet;
    },
    report(verdict: CheckResult['verdict'], cited: Parameters<typeof citeFrames>[0]) {
      const result = { verdict, service: 'web', ...citeFrames(cited) } as unknown as CheckResult;
      writer.addResult(result, store);
      return result;
    },
    loseRequest(timeMs: number, port: number) {
      const sample = { kind: 'new', n: 0, at: 1000 * timeMs, end: 1000 * timeMs, lag: 0, port, ok: false } as const;
      writer.addEntry({ kind: 'sample', timeUs: sample.end, service: 'web', node: 'c', sample }, store);
    },
    beginStep: (timeMs: number) => writer.addEntry({ kind: 'step', timeUs: 1000 * timeMs, step: 0 }, store),
    end() {
      const end = { kind: 'end', timeUs: 0, entries: 0, ...writer.end(store) };
      evidence.append(RECORDING_FILE, `${JSON.stringify(end)}\n`);
      evidence.close();
      return end;
    },
  };
}

function readCitedTimesMs(folder: string, { evidence: [citation = ''] }: CheckResult) {
  const timesMs = readTimesMs(folder);
  return parseFrameCitation(citation)?.frameNumbers.map((number) => timesMs[number - 1]);
}

describe('a sample of a capture', () => {
  it.each(['passed', 'warning'] as const)('has the control packets, and what a check cites as %s', (verdict) => {
    const { folder, writer, send, report, beginStep, end } = openCapture();
    send(1);
    const cited = send(2);
    send(3, ARP_REQUEST);
    send(4);
    const result = report(verdict, [cited, send(5)]);
    expect(writer.renumber(result).evidence).toEqual(['lan.pcap']);
    beginStep(60_000);
    end();
    expect(readTimesMs(folder)).toEqual([2, 3, 5]);
    expect(writer.renumber(result).evidence).toEqual(['lan.pcap (frame.number in {1,3})']);
  });

  it('has only the first of many frames that a passed check cites, and fewer if it passes again', () => {
    const { folder, writer, send, report, end } = openCapture();
    report(
      'passed',
      Array.from({ length: 100 }, (_, timeMs) => send(timeMs)),
    );
    const again = report(
      'passed',
      Array.from({ length: 100 }, (_, index) => send(100 + index)),
    );
    end();
    expect(readTimesMs(folder)).toHaveLength(MAX_CITED_FRAMES.first + MAX_CITED_FRAMES.repeated);
    expect(writer.renumber(again).frames?.map(({ timeUs }) => timeUs)).toEqual([100_000, 101_000]);
  });

  it.each(['failed', 'inconclusive'] as const)('has what a check that is %s could see, at once', (verdict) => {
    const { folder, writer, send, report, beginStep } = openCapture();
    send(1);
    send(55_000);
    beginStep(60_000);
    const cited = send(61_000);
    send(62_000);
    const result = writer.renumber(report(verdict, [cited]));
    expect(readTimesMs(folder)).toEqual([55_000, 61_000, 62_000]);
    expect(readCitedTimesMs(folder, result)).toEqual([61_000]);
  });

  it("limits a failure to its service's packets, but gives the diagnosis all of them", () => {
    const { folder, writer, send, report, end } = openCapture();
    send(0, ARP_REQUEST);
    send(1);
    const unrelated = buildSegment({ host: 77, text: 'x'.repeat(1000) });
    const oldest = send(2, unrelated);
    for (let timeMs = 3; timeMs < 8000; timeMs++) send(timeMs, unrelated);
    report('failed', []);
    expect(readTimesMs(folder).slice(0, 2)).toEqual([0, 1]);
    expect(readTimesMs(folder)).not.toContain(2);
    const later = writer.renumber(report('failed', [oldest]));
    end();
    expect(readCitedTimesMs(folder, later)).toEqual([2]);
    expect(statSync(join(folder, 'lan.pcap')).size).toBeLessThan(MAX_CONTEXT_BYTES);
    const packets = loadRunForDiagnosis(folder).capture.packetsSince(0);
    expect(packets).toHaveLength(8000);
    expect(packets[2]).toMatchObject({ payload: oldest.kind === 'tcp' && oldest.payload });
  });

  it('has the whole path of a lost request', () => {
    const { folder, send, loseRequest, end } = openCapture();
    send(1, buildSegment({ flags: TCP_FLAGS.syn, port: 1111 }));
    send(2, buildSegment({ flags: TCP_FLAGS.syn, port: 2222 }));
    send(3, buildSegment({ flags: TCP_FLAGS.syn, port: 1111, from: 'lb', to: 'rs' }));
    loseRequest(1, 1111);
    expect(end().sample?.tracedRequestsUs).toEqual([1000]);
    expect(readTimesMs(folder)).toEqual([1, 3]);
  });

  it('cuts a payload, and leaves no part of a secret at the cut', () => {
    const { folder, send, report, end } = openCapture();
    const bytes = buildSegment({ text: `${' '.repeat(MAX_PAYLOAD_BYTES - 6)}${SECRET}${' '.repeat(500)}` });
    report('failed', [send(1, bytes)]);
    end();
    const [frame] = readReportFrames(folder, 'lan.pcap');
    expect([frame?.bytes.length, frame?.originalLength]).toEqual([TCP_HEADERS_BYTES + MAX_PAYLOAD_BYTES, bytes.length]);
    for (const name of ['lan.pcap', 'lan.pcap.tmp'])
      expect([...readReportFrames(folder, name)][0]?.bytes.toString()).not.toContain(SECRET.slice(0, 6));
  });

  it('is joined from parts with its frame numbers, and is never replayed', () => {
    const evidence = createEvidence();
    const joined = new JoinedRun(evidence);
    const results = [1, 2].map(() => {
      const { folder, writer, send, report, end } = openCapture();
      send(1);
      const result = joined.moveResult(writer.renumber(report('failed', [send(2)])));
      end();
      joined.append(folder, { seed: 1, ms: 1000 });
      return result;
    });
    joined.end();
    expect(results.map((result) => readCitedTimesMs(evidence.folder, result))).toEqual([[2], [2002]]);
    expect(loadRunForDiagnosis(evidence.folder).capture.packetsSince(0)).toHaveLength(4);
    expect(() => loadSavedRun(evidence.folder)).toThrow('only a sample of the packets');
  });
});

it('keeps every frame whole and without secrets if asked to, and can then be replayed', () => {
  const { folder, send, end } = openCapture(true);
  const padding = ' '.repeat(1000);
  send(1, buildSegment({ text: padding + SECRET }));
  end();
  const [packet] = loadSavedRun(folder).capture.packetsSince(0);
  expect(packet).toMatchObject({ frameNumber: 1, payload: Buffer.from(padding + '*'.repeat(SECRET.length)) });
});
