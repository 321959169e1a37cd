import { PassThrough } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { encodePcap, encodePcapRecords, type Frame } from '../../../src/core/net/pcap.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { startPacketCapture } from '../../../src/runtime/fabric/capture.ts';

/** The number of packets at which these captures stop. */
const PACKET_LIMIT = 60;
const [WAN, LAN] = [0, 1];

/** Builds the record of a truncated frame with an unknown protocol. */
function frameRecord(index: number, timeUs: number): Frame {
  return { timeUs, bytes: Buffer.of(0, index, ...Buffer.alloc(18)), originalLength: 3002 };
}

function syncRecord(timeUs: number, lanDropCount = 0): Frame {
  return { timeUs, bytes: Buffer.of(0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, lanDropCount) };
}

const burst = (startUs: number, count: number) =>
  Array.from({ length: count }, (_, i) => frameRecord(LAN, startUs + i));

/** Opens a capture of wan and lan. `respond` calls `catchUp`, and answers its request with these records. */
async function openFakeCapture() {
  const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()];
  const exit = new Promise((resolve) => stdin.resume().once('close', resolve));
  const engine = { clock: realClock, execStream: async () => ({ stdin, stdout, stderr, exit }) } as unknown as Engine;
  const saved: Record<string, Frame[]> = { wan: [], lan: [] };
  stdout.write(encodePcap([syncRecord(1)]));
  const capture = await startPacketCapture(
    engine,
    'fabric',
    ['wan', 'lan'],
    (frame, { segment }) => saved[segment]?.push(frame),
    {
      maxPackets: PACKET_LIMIT,
    },
  );
  const respond = (...records: Frame[]) => {
    stdin.once('data', () => stdout.write(encodePcapRecords(records)));
    return capture.catchUp();
  };
  return { capture, respond, saved, kill: () => stdin.destroy() };
}

describe('packet capture', () => {
  it('merges packets from all segments in timestamp order', async () => {
    const { capture, respond } = await openFakeCapture();
    await respond(frameRecord(LAN, 2), frameRecord(LAN, 4), frameRecord(WAN, 1), frameRecord(WAN, 3), syncRecord(9));
    expect(capture.packetsSince(2).map((p) => `${p.segment} ${p.timeUs}`)).toEqual(['lan 2', 'wan 3', 'lan 4']);
  });

  it('passes on the frames of each segment, and numbers them in that order', async () => {
    const { capture, respond, saved } = await openFakeCapture();
    expect(await respond(frameRecord(LAN, 30), frameRecord(LAN, 20), syncRecord(40))).toEqual({ timeUs: 40, gaps: [] });
    expect(capture.packetsSince(20, 30).map((p) => p.frameNumber)).toEqual([2, 1]);
    expect(saved['wan']).toEqual([]);
    expect(saved['lan']).toEqual([30, 20].map((timeUs) => ({ timeUs, bytes: Buffer.alloc(18), originalLength: 3000 })));
  });

  it('reports dropped packets once, and their total at the end', async () => {
    const { capture, respond } = await openFakeCapture();
    expect((await respond(syncRecord(10, 7))).gaps).toEqual([{ segment: 'lan', startUs: 1, timeUs: 10, count: 7 }]);
    expect((await respond(syncRecord(20, 7))).gaps).toEqual([]);
    expect((await respond(syncRecord(30, 9))).gaps).toEqual([{ segment: 'lan', startUs: 20, timeUs: 30, count: 2 }]);
    expect(await capture.close()).toBe(9);
  });

  it("reports the engine's error when a capture cannot start", async () => {
    const reason = 'OCI runtime exec failed: cannot exec in a stopped container';
    const engine = {
      clock: realClock,
      execStream: async () => {
        const stdout = new PassThrough();
        stdout.end(reason);
        const exit = new Promise((resolve) => stdout.once('end', resolve));
        return { stdin: new PassThrough(), stdout, stderr: new PassThrough(), exit };
      },
    } as unknown as Engine;
    await expect(startPacketCapture(engine, 'fabric', ['lan'], () => undefined)).rejects.toThrow(
      `cannot capture on segment lan: ${reason}`,
    );
  });

  it('reports that the capture has ended', async () => {
    const { capture, kill } = await openFakeCapture();
    kill();
    expect((await capture.catchUp()).error).toBe('packet capture on wan, lan ended unexpectedly');
  });

  it('does not take a late sync record for the answer to the next request', async () => {
    const { capture, respond } = await openFakeCapture();
    expect((await capture.catchUp(undefined, 10)).error).toMatch(/^packet capture cannot keep up/);
    const late = capture.catchUp(undefined, 10);
    const current = respond(syncRecord(10));
    expect((await late).error).toMatch(/^packet capture cannot keep up/);
    expect(await respond(syncRecord(20), syncRecord(30), syncRecord(40))).toEqual({ timeUs: 40, gaps: [] });
    await current;
  });

  it('does not count discarded packets towards the limit', async () => {
    const { capture, respond } = await openFakeCapture();
    await respond(...burst(100, PACKET_LIMIT), syncRecord(200));
    capture.discardBefore(102);
    expect((await respond(...burst(300, 2), syncRecord(400))).error).toBeUndefined();
    expect(capture.packetsSince(0)).toHaveLength(PACKET_LIMIT);
  });

  it('stops and reports an error when flooded', async () => {
    const { capture, respond } = await openFakeCapture();
    expect(await respond(...burst(100, PACKET_LIMIT + 1), syncRecord(200))).toMatchObject({
      timeUs: 1,
      error: `packet capture stopped after ${PACKET_LIMIT} packets in one step or phase; the lab has a forwarding loop, or the wait is too long for so many services`,
    });
    expect(capture.packetsSince(0)).toHaveLength(PACKET_LIMIT);
  });
});
