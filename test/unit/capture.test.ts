import { PassThrough } from 'node:stream';
import { describe, expect, it } from 'vitest';
import type { Engine, ExecStream } from '../../src/engine/engine.ts';
import { openWire, type PacketCapture } from '../../src/fabric/capture.ts';

/** The number of packets at which these captures stop. */
const MOST = 6000;

const HEADER = Buffer.alloc(24);
HEADER.writeUInt32LE(0xa1b2c3d4, 0);
HEADER.writeUInt32LE(1, 20);

/** Builds the pcap record of a frame with an unknown protocol, or of a marker frame. */
function record(at: number, mark?: number): Buffer {
  const bytes = Buffer.alloc(16 + 18);
  bytes.writeUInt32LE(Math.floor(at / 1e6), 0);
  bytes.writeUInt32LE(at % 1e6, 4);
  bytes.writeUInt32LE(18, 8);
  bytes.writeUInt32LE(18, 12);
  if (mark !== undefined) bytes.writeUInt16BE(0x88b5, 16 + 12);
  bytes.writeUInt32BE(mark ?? 0, 16 + 14);
  return bytes;
}

/** Builds one buffer of `count` frames, a microsecond apart. */
function records(from: number, count: number): Buffer {
  const one = record(from);
  const all = Buffer.alloc(count * one.length, one);
  for (let i = 0; i < count; i++) {
    all.writeUInt32LE(Math.floor((from + i) / 1e6), i * one.length);
    all.writeUInt32LE((from + i) % 1e6, i * one.length + 4);
  }
  return all;
}

/**
 * Opens a capture on streams that the test writes to. `onMarker` is called when a marker is sent, and `finalStderr` is
 * printed on exit.
 */
async function wireOf(
  segments: readonly string[],
  marked: (number: number, streams: ReadonlyMap<string, PassThrough>) => number,
  last = '',
): Promise<{ wire: PacketCapture; streams: ReadonlyMap<string, PassThrough>; engine: Engine }> {
  const streams = new Map<string, PassThrough>();
  const engine = {
    execStream: async (_id: string, command: readonly string[]) => {
      const stdout = new PassThrough();
      const stderr = new PassThrough();
      streams.set(command[command.indexOf('-i') + 1] ?? '', stdout);
      stdout.write(HEADER);
      stderr.write('listening on it\n');
      const stdin = new PassThrough();
      const exit = new Promise<number>((ended) => {
        stdin.once('finish', () => stderr.write(last));
        stderr.on('data', (said: Buffer) => said.toString() === last && ended(0));
      });
      return { stdin, stdout, stderr, exit } as Partial<ExecStream>;
    },
    exec: async (_id: string, command: readonly string[]) => ({
      code: marked(Number(command[2]), streams),
      stdout: '',
      stderr: 'no such device',
    }),
  } as Partial<Engine> as Engine;
  return { wire: await openWire(engine, 'fabric', segments, () => undefined, { most: MOST }), streams, engine };
}

const answer = (number: number, streams: ReadonlyMap<string, PassThrough>) => {
  for (const stream of streams.values()) stream.write(record(9_000_000, number));
  return 0;
};

describe('packet capture', () => {
  it('merges packets from all segments in timestamp order', async () => {
    const { wire, streams, engine } = await wireOf(['wan', 'lan'], answer);
    streams.get('lan')?.write(Buffer.concat([record(2_000_000), record(4_000_000)]));
    streams.get('wan')?.write(Buffer.concat([record(1_000_000), record(3_000_000)]));
    expect(await wire.catchUp(engine, 'fabric')).toBeUndefined();
    const frames = wire.since(2_000_000).filter((p) => p.kind !== 'mark');
    expect(frames.map((p) => [p.segment, p.at / 1e6])).toEqual([
      ['lan', 2],
      ['wan', 3],
      ['lan', 4],
    ]);
    expect(wire.newest).toBe(9_000_000);
  });

  it("reports the engine's error when a capture cannot start", async () => {
    const why = 'OCI runtime exec failed: cannot exec in a stopped container';
    const engine = {
      execStream: async () => {
        const stdout = new PassThrough();
        stdout.end(why);
        return { stdin: new PassThrough(), stdout, stderr: new PassThrough(), exit: Promise.resolve(126) };
      },
    } as unknown as Engine;
    await expect(openWire(engine, 'fabric', ['lan'], () => undefined)).rejects.toThrow(
      `segment lan cannot be captured: ${why}`,
    );
  });

  it('reports that a marker cannot be sent', async () => {
    const { wire, engine } = await wireOf(['lan'], () => 1);
    expect(await wire.catchUp(engine, 'fabric')).toBe('no marker frame can be sent on the wires: no such device');
  });

  it('names the segment whose capture falls behind', async () => {
    const { wire, engine } = await wireOf(['wan', 'lan'], (number, streams) => {
      streams.get('wan')?.write(record(9_000_000, number));
      return 0;
    });
    expect(await wire.catchUp(engine, 'fabric', undefined, 100)).toMatch(/^the capture of lan does not keep up/);
  });

  it('counts dropped packets', async () => {
    const { wire } = await wireOf(['wan', 'lan'], answer, '9 packets captured\n12 packets dropped by kernel\n');
    expect(await wire.close()).toBe(24);
  });

  it('does not count discarded packets towards the limit', async () => {
    const { wire, streams, engine } = await wireOf(['lan'], answer);
    const half = (from: number) => records(from, MOST / 2 + 1);
    streams.get('lan')?.write(half(1_000_000));
    expect(await wire.catchUp(engine, 'fabric')).toBeUndefined();
    wire.forget(1_000_000 + MOST / 2);
    expect(wire.since(0)).toHaveLength(2); // the last packet and the marker
    streams.get('lan')?.write(half(10_000_000));
    expect(await wire.catchUp(engine, 'fabric')).toBeUndefined();
    expect(wire.since(0)).toHaveLength(MOST / 2 + 4);
  });

  it('stops and reports an error when flooded', async () => {
    const { wire, streams, engine } = await wireOf(['lan'], () => 0);
    streams.get('lan')?.write(records(1_000_000, MOST + 1));
    expect(await wire.catchUp(engine, 'fabric')).toContain(`ended after ${MOST} packets; does the lab have a loop?`);
    expect(wire.since(0)).toHaveLength(MOST);
  });
});
