import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { StallMonitor } from '../../src/checks/stalls.ts';
import type { ExecStream } from '../../src/engine/engine.ts';
import type { LabExecutor } from '../../src/plan/hand.ts';
import { Evidence } from '../../src/report/evidence.ts';
import { fnatLab } from './lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-stalls-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Heartbeat streams by node, which the tests write to. lb2 is not running. */
let pulses: Map<string, PassThrough>;
let hand: LabExecutor;
let stalls: StallMonitor;
let now: number;
beforeEach(async () => {
  now = 1;
  pulses = new Map();
  hand = {
    lab: fnatLab(),
    now: async () => now,
    spawn: async (node: string) => {
      if (node === 'lb2') throw new Error('lb2 does not run');
      const stdout = new PassThrough();
      stdout.write('{"at":1,"late":0}\n');
      pulses.set(node, stdout);
      return { stdin: new PassThrough(), stdout, stderr: new PassThrough() } as unknown as ExecStream;
    },
  } as unknown as LabExecutor;
  stalls = new StallMonitor(hand, new Evidence(folder));
  await stalls.watch();
});

async function beat(node: string, at: number, late: number): Promise<void> {
  pulses.get(node)?.write(`${JSON.stringify({ at, late })}\n`);
  await new Promise(setImmediate);
}

describe('stalls', () => {
  it('are saved, and reported for the node that stalled longest', async () => {
    await beat('lb1', 2_000_000, 200_000);
    expect(await stalls.since(0)).toBeUndefined();
    await beat('lb1', 3_000_000, 400_000);
    await beat('rs1', 3_000_000, 500_000);
    expect(await stalls.since(0)).toBe('lb1 was stalled for 600 ms in 2 intervals (stalls.ndjson)');
    expect(await stalls.since(2_500_000)).toBe('rs1 was stalled for 500 ms (stalls.ndjson)');
    expect(await stalls.since(3_000_000)).toBeUndefined();
    expect(await stalls.since(0, { least: 550 })).toContain('lb1 was stalled for 600 ms');
    expect(await stalls.since(0, { atOnce: 450 })).toContain('rs1 was stalled for 500 ms');
    expect(await stalls.since(0, { atOnce: 550 })).toBeUndefined();
    // lb1 stalled from 2.6 s to 3 s, and rs1 from 2.5 s to 3 s.
    const during = (from: number, to: number) => Math.round(stalls.during(from * 1e6, to * 1e6));
    expect([during(2.1, 2.4), during(2.1, 2.55), during(2.9, 3.5), during(3, 3.5)]).toEqual([0, 50_000, 200_000, 0]);
    expect(readFileSync(join(folder, 'stalls.ndjson'), 'utf8').split('\n')[0]).toBe(
      '{"node":"lb1","at":2000000,"late":200000}',
    );
  });
  it('are awaited while in progress, since a node can only report after it resumes', async () => {
    now = 5_000_000;
    let answer: string | undefined = 'not yet';
    const telling = stalls.since(4_000_000).then((words) => {
      answer = words;
    });
    for (const node of pulses.keys()) if (node !== 'lb1') await beat(node, 5_100_000, 0);
    await beat('lb1', 4_900_000, 0);
    expect(answer).toBe('not yet');
    await beat('lb1', 5_800_000, 900_000);
    await beat('lb1', 5_800_000, 0);
    await telling;
    expect(answer).toBe('lb1 was stalled for 900 ms (stalls.ndjson)');
  });
  it('are not inferred from engine error messages', async () => {
    pulses.get('rs1')?.write('cannot exec in a stopped state: unknown\n');
    await new Promise(setImmediate);
    expect(await stalls.since(0)).toBeUndefined();
  });
  it('are reported when the node does not resume', async () => {
    const patient = new StallMonitor(hand, new Evidence(folder), 30);
    await patient.watch();
    now = 5_000_000;
    for (const node of pulses.keys()) if (node !== 'rs2') await beat(node, 5_100_000, 0);
    expect(await patient.since(4_000_000)).toBe('rs2 stalled, and did not resume within 30 ms');
  });
  it('are ignored on an intentionally paused node until it is watched again', async () => {
    stalls.leave('lb1');
    await beat('lb1', 2_000_000, 900_000);
    expect(await stalls.since(0)).toBeUndefined();
    await stalls.watch();
    await beat('lb1', 4_000_000, 900_000);
    expect(await stalls.since(0)).toContain('lb1 was stalled for 900 ms');
  });
  it('are watched again after a node restarts', async () => {
    const first = pulses.get('rs1');
    first?.destroy();
    await new Promise(setImmediate);
    await stalls.watch();
    expect(pulses.get('rs1')).not.toBe(first);
  });
});
