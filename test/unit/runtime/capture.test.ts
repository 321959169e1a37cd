import { PassThrough } from 'node:stream';
import { describe, expect, it } from 'vitest';
import type { Engine, ExecStream } from '../../../src/runtime/engine/engine.ts';
import { type PacketCapture, startPacketCapture } from '../../../src/runtime/fabric/capture.ts';

/** The number of packets at which these captures stop. */
const PACKET_LIMIT = 6000;

const HEADER = Buffer.alloc(24);
HEADER.writeUInt32LE(0xa1b2c3d4, 0);
HEADER.writeUInt32LE(1, 20);

/** Builds the pcap record of a frame with an unknown protocol, or of a marker frame. */
function pcapRecord(timeUs: number, mark?: number): Buffer {
  const bytes = Buffer.alloc(16 + 18);
  bytes.writeUInt32LE(Math.floor(timeUs / 1e6), 0);
  bytes.writeUInt32LE(timeUs % 1e6, 4);
  bytes.writeUInt32LE(18, 8);
  bytes.writeUInt32LE(18, 12);
  if (mark !== undefined) bytes.writeUInt16BE(0x88b5, 16 + 12);
  bytes.writeUInt32BE(mark ?? 0, 16 + 14);
  return bytes;
}

/** Builds one buffer of `count` frames, a microsecond apart. */
function pcapRecords(startUs: number, count: number): Buffer {
  const template = pcapRecord(startUs);
  const buffer = Buffer.alloc(count * template.length, template);
  for (let i = 0; i < count; i++) {
    buffer.writeUInt32LE(Math.floor((startUs + i) / 1e6), i * template.length);
    buffer.writeUInt32LE((startUs + i) % 1e6, i * template.length + 4);
  }
  return buffer;
}

/**
 * Opens a capture on streams that the test writes to. `onMarker` is called when a marker is sent, and `finalStderr` is
 * printed on exit.
 */
async function openFakeCapture(
  segments: readonly string[],
  onMarker: (number: number, streams: ReadonlyMap<string, PassThrough>) => number,
  finalStderr = '',
): Promise<{ capture: PacketCapture; streams: ReadonlyMap<string, PassThrough>; saved: Buffer[] }> {
  const streams = new Map<string, PassThrough>();
  const statistics = new PassThrough();
  const saved: Buffer[] = [];
  const engine = {
    execStream: async (_id: string, command: readonly string[]) => {
      const stdout = new PassThrough();
      const stderr = new PassThrough();
      const stdin = new PassThrough();
      if (command.includes('mark')) {
        let markers = 0;
        stderr.write('no such device');
        const exit = new Promise((resolve) =>
          stdin.on('data', () => onMarker(++markers, streams) && setImmediate(resolve, 1)),
        );
        return { stdin, stdout, stderr, exit };
      }
      statistics.pipe(stderr);
      streams.set(command[command.indexOf('-i') + 1] ?? '', stdout);
      stdout.write(HEADER);
      stderr.write('listening on it\n');
      const exit = new Promise<number>((resolve) => {
        stdin.once('finish', () => stderr.write(finalStderr));
        stderr.on('data', (chunk: Buffer) => chunk.toString() === finalStderr && resolve(0));
      });
      return { stdin, stdout, stderr, exit } as Partial<ExecStream>;
    },
    exec: async () => statistics.write('9 packets captured, 7 packets dropped by kernel\n'),
  } as unknown as Engine;
  return {
    capture: await startPacketCapture(engine, 'fabric', segments, (_, bytes) => saved.push(bytes), {
      maxPackets: PACKET_LIMIT,
    }),
    streams,
    saved,
  };
}

const echoMarker = (number: number, streams: ReadonlyMap<string, PassThrough>) => {
  for (const stream of streams.values()) stream.write(pcapRecord(9_000_000, number));
  return 0;
};

describe('packet capture', () => {
  it('merges packets from all segments in timestamp order', async () => {
    const { capture, streams } = await openFakeCapture(['wan', 'lan'], echoMarker);
    streams.get('lan')?.write(Buffer.concat([pcapRecord(2_000_000), pcapRecord(4_000_000)]));
    streams.get('wan')?.write(Buffer.concat([pcapRecord(1_000_000), pcapRecord(3_000_000)]));
    expect((await capture.catchUp()).error).toBeUndefined();
    const frames = capture.packetsSince(2_000_000);
    expect(frames.map((p) => [p.segment, p.timeUs / 1e6])).toEqual([
      ['lan', 2],
      ['wan', 3],
      ['lan', 4],
    ]);
    expect(capture.latestTimeUs).toBe(4_000_000);
  });

  it('returns the time of the earliest marker, and neither saves nor numbers markers', async () => {
    const { capture, saved } = await openFakeCapture(['wan', 'lan'], (number, streams) => {
      streams.get('wan')?.write(pcapRecord(12, number));
      streams.get('lan')?.write(Buffer.concat([pcapRecord(10, number), pcapRecord(30), pcapRecord(20)]));
      return 0;
    });
    expect(await capture.catchUp()).toEqual({ timeUs: 10, gaps: [] });
    expect(capture.packetsSince(20, 30).map((p) => p.frameNumber)).toEqual([2, 1]);
    expect(Buffer.concat(saved)).toHaveLength(2 * HEADER.length + 2 * pcapRecord(0).length);
  });

  it('reports the packets dropped in a burst once', async () => {
    const { capture, streams } = await openFakeCapture(['lan'], echoMarker);
    for (const gaps of [[{ segment: 'lan', startUs: 0, timeUs: 9_000_000, count: 7 }], []]) {
      streams.get('lan')?.write(pcapRecords(capture.latestTimeUs, 2000));
      expect((await capture.catchUp()).gaps).toEqual(gaps);
    }
  });

  it("reports the engine's error when a capture cannot start", async () => {
    const reason = 'OCI runtime exec failed: cannot exec in a stopped container';
    const engine = {
      execStream: async () => {
        const stdout = new PassThrough();
        stdout.end(reason);
        return { stdin: new PassThrough(), stdout, stderr: new PassThrough(), exit: Promise.resolve(126) };
      },
    } as unknown as Engine;
    await expect(startPacketCapture(engine, 'fabric', ['lan'], () => undefined)).rejects.toThrow(
      `cannot capture on segment lan: ${reason}`,
    );
  });

  it('reports that a marker cannot be sent', async () => {
    const { capture } = await openFakeCapture(['lan'], () => 1);
    expect((await capture.catchUp()).error).toBe('cannot send a marker frame on the segments: no such device');
  });

  it('names the segment whose capture falls behind', async () => {
    const { capture } = await openFakeCapture(['wan', 'lan'], (number, streams) => {
      streams.get('wan')?.write(pcapRecord(9_000_000, number));
      return 0;
    });
    expect((await capture.catchUp(undefined, 100)).error).toMatch(/^packet capture on lan cannot keep up/);
  });

  it('counts dropped packets', async () => {
    const { capture } = await openFakeCapture(
      ['wan', 'lan'],
      echoMarker,
      '9 packets captured\n12 packets dropped by kernel\n',
    );
    expect(await capture.close()).toBe(24);
  });

  it('does not count discarded packets towards the limit', async () => {
    const { capture, streams } = await openFakeCapture(['lan'], echoMarker);
    const half = (startUs: number) => pcapRecords(startUs, PACKET_LIMIT / 2 + 1);
    streams.get('lan')?.write(half(1_000_000));
    expect((await capture.catchUp()).error).toBeUndefined();
    capture.discardBefore(1_000_000 + PACKET_LIMIT / 2);
    expect(capture.packetsSince(0)).toHaveLength(1);
    streams.get('lan')?.write(half(10_000_000));
    expect((await capture.catchUp()).error).toBeUndefined();
    expect(capture.packetsSince(0)).toHaveLength(PACKET_LIMIT / 2 + 2);
  });

  it('stops and reports an error when flooded', async () => {
    const { capture, streams } = await openFakeCapture(['lan'], () => 0);
    streams.get('lan')?.write(pcapRecords(1_000_000, PACKET_LIMIT + 1));
    expect((await capture.catchUp()).error).toContain(
      `stopped after ${PACKET_LIMIT} packets; does the lab have a forwarding loop?`,
    );
    expect(capture.packetsSince(0)).toHaveLength(PACKET_LIMIT);
  });
});
