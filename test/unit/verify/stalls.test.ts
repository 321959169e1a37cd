import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import type { LabExecutor } from '../../../src/deploy/executor.ts';
import type { ExecStream } from '../../../src/runtime/engine/engine.ts';
import { StallMonitor } from '../../../src/verify/checks/stalls.ts';
import { Evidence } from '../../../src/verify/results/evidence.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-stalls-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Heartbeat streams by node, which the tests write to. lb2 is not running. */
let heartbeats: Map<string, PassThrough>;
let executor: LabExecutor;
let stalls: StallMonitor;
let nowUs: number;
beforeEach(async () => {
  nowUs = 1;
  heartbeats = new Map();
  executor = {
    lab: fnatLab(),
    nowUs: async () => nowUs,
    spawn: async (node: string) => {
      if (node === 'lb2') throw new Error('lb2 does not run');
      const stdout = new PassThrough();
      stdout.write('{"at":1,"late":0}\n');
      heartbeats.set(node, stdout);
      return { stdin: new PassThrough(), stdout, stderr: new PassThrough() } as unknown as ExecStream;
    },
  } as unknown as LabExecutor;
  stalls = new StallMonitor(executor, new Evidence(folder));
  await stalls.watch();
});

async function sendHeartbeat(node: string, at: number, late: number): Promise<void> {
  heartbeats.get(node)?.write(`${JSON.stringify({ at, late })}\n`);
  await new Promise(setImmediate);
}

describe('stalls', () => {
  it('are saved, and reported for the node that stalled longest', async () => {
    await sendHeartbeat('lb1', 2_000_000, 200_000);
    expect(await stalls.describeWorstSince(0)).toBeUndefined();
    await sendHeartbeat('lb1', 3_000_000, 400_000);
    await sendHeartbeat('rs1', 3_000_000, 500_000);
    expect(await stalls.describeWorstSince(0)).toBe('lb1 was stalled for 600 ms in 2 intervals (stalls.ndjson)');
    expect(await stalls.describeWorstSince(2_500_000)).toBe('rs1 was stalled for 500 ms (stalls.ndjson)');
    expect(await stalls.describeWorstSince(3_000_000)).toBeUndefined();
    expect(await stalls.describeWorstSince(0, { minTotalMs: 550 })).toContain('lb1 was stalled for 600 ms');
    expect(await stalls.describeWorstSince(0, { minSingleStallMs: 450 })).toContain('rs1 was stalled for 500 ms');
    expect(await stalls.describeWorstSince(0, { minSingleStallMs: 550 })).toBeUndefined();
    // lb1 stalled from 2.6 s to 3 s, and rs1 from 2.5 s to 3 s.
    const during = (fromSeconds: number, toSeconds: number) =>
      Math.round(stalls.totalStalledUs(fromSeconds * 1e6, toSeconds * 1e6));
    expect([during(2.1, 2.4), during(2.1, 2.55), during(2.9, 3.5), during(3, 3.5)]).toEqual([0, 50_000, 200_000, 0]);
    expect(readFileSync(join(folder, 'stalls.ndjson'), 'utf8').split('\n')[0]).toBe(
      '{"node":"lb1","at":2000000,"late":200000}',
    );
  });
  it('are awaited while in progress, since a node can only report after it resumes', async () => {
    nowUs = 5_000_000;
    let result: string | undefined = 'not yet';
    const pending = stalls.describeWorstSince(4_000_000).then((description) => {
      result = description;
    });
    for (const node of heartbeats.keys()) if (node !== 'lb1') await sendHeartbeat(node, 5_100_000, 0);
    await sendHeartbeat('lb1', 4_900_000, 0);
    expect(result).toBe('not yet');
    await sendHeartbeat('lb1', 5_800_000, 900_000);
    await sendHeartbeat('lb1', 5_800_000, 0);
    await pending;
    expect(result).toBe('lb1 was stalled for 900 ms (stalls.ndjson)');
  });
  it('are not inferred from engine error messages', async () => {
    heartbeats.get('rs1')?.write('cannot exec in a stopped state: unknown\n');
    await new Promise(setImmediate);
    expect(await stalls.describeWorstSince(0)).toBeUndefined();
  });
  it('are reported when the node does not resume', async () => {
    const monitor = new StallMonitor(executor, new Evidence(folder), 30);
    await monitor.watch();
    nowUs = 5_000_000;
    for (const node of heartbeats.keys()) if (node !== 'rs2') await sendHeartbeat(node, 5_100_000, 0);
    expect(await monitor.describeWorstSince(4_000_000)).toBe('rs2 stalled and did not resume within 30 ms');
  });
  it('are ignored on an intentionally paused node until it is watched again', async () => {
    stalls.unwatch('lb1');
    await sendHeartbeat('lb1', 2_000_000, 900_000);
    expect(await stalls.describeWorstSince(0)).toBeUndefined();
    await stalls.watch();
    await sendHeartbeat('lb1', 4_000_000, 900_000);
    expect(await stalls.describeWorstSince(0)).toContain('lb1 was stalled for 900 ms');
  });
  it('are watched again after a node restarts', async () => {
    const first = heartbeats.get('rs1');
    first?.destroy();
    await new Promise(setImmediate);
    await stalls.watch();
    expect(heartbeats.get('rs1')).not.toBe(first);
  });
});
