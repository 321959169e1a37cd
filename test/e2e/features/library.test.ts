import { describe, expect, it } from 'vitest';
import { type Event, Failure, Lab } from '../../../src/app/library/index.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { parsePacket } from '../../../src/core/net/parse-packet.ts';
import { PcapReader } from '../../../src/core/net/pcap.ts';
import { readFnatLabFile, writeLab } from '../../support/cli.ts';
import { listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('library', (name) => name === 'library');
const writeTestLab = () => writeLab(folder, { ...readFnatLabFile(), lab: 'library', scenario: [{ contract: 'web' }] });
const VIP = 'http://192.168.100.254';

describe('the library', () => {
  it('starts, drives and removes a lab', async () => {
    const events: Event[] = [];
    const lab = await Lab.up(writeTestLab(), { onEvent: (event) => events.push(event) });
    try {
      expect(lab.name).toBe('library');
      const eventStream = lab.events();
      expect(await lab.exec('client', 'curl', '-s', '-m', '2', VIP)).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/I am rs[12]/),
      });
      expect(await lab.exec('client', 'sh', '-c', 'echo no >&2; exit 7')).toMatchObject({ code: 7, stderr: 'no\n' });

      const capture = await lab.capture('lan', { filter: ['tcp', 'dst', 'port', '80'] });
      await lab.exec('client', 'curl', '-s', '-m', '2', VIP);
      await capture.stop();
      const reader = new PcapReader();
      const packets: Packet[] = [];
      for await (const chunk of capture.pcap)
        packets.push(...reader.push(chunk as Buffer).map((frame) => parsePacket(frame, 'lan')));
      expect(packets.some((p) => p.kind === 'tcp' && p.syn && p.dst === '192.168.100.254')).toBe(true);
      await capture[Symbol.asyncDispose]();
      await expect(lab.capture('lan', { filter: ['no', 'filter'] })).rejects.toMatchObject({
        reason: 'capture-refused',
      });

      const earliestMs = Date.now() - 60_000;
      expect((await lab.fault('stop:rs1/nginx')).getTime()).toBeGreaterThan(earliestMs);
      expect(await lab.heal('stop:rs1/nginx')).toEqual([expect.stringContaining('nginx on rs1 is restarted')]);
      expect(await lab.heal()).toEqual(['no active faults']);

      const { metrics, budgetMs, uncertaintyMs, report } = await lab.outage({ fault: 'kill:lb1', runs: 2 });
      expect(metrics['outage']?.runs).toBe(2);
      expect(budgetMs).toBeGreaterThan(3000);
      expect(uncertaintyMs).toBeGreaterThan(0);
      expect(report.results.map((r) => r.id)).toContain('failover.outage');

      const testReport = await lab.test();
      expect(testReport.counts.passed).toBeGreaterThan(10);
      const stopped = { type: 'fault', lab: 'library', text: 'nginx on rs1 is stopped' };
      expect((await eventStream.next()).value).toMatchObject(stopped);
      expect((await eventStream.next()).value).toMatchObject({
        ...stopped,
        text: 'nginx on rs1 is restarted',
        healed: true,
      });
      expect((await eventStream.next()).value).toMatchObject({ type: 'step' });
      expect(events).toContainEqual(expect.objectContaining({ type: 'lab', state: 'up' }));
    } finally {
      await lab[Symbol.asyncDispose]();
    }
    expect(await listLabContainerNames('library')).toEqual([]);
  });

  it('leaves a lab running if it did not start it, and rejects invalid calls with a reason', async () => {
    const owner = await Lab.up(writeTestLab());
    try {
      const attached = await Lab.running('library');
      await expect(attached.exec('nobody', 'true')).rejects.toThrow(/nobody/);
      await expect(attached.fault('kil:lb1')).rejects.toMatchObject({ reason: 'invalid-fault' });
      await expect(attached.outage({ fault: 'kill:lb1', runs: 0 })).rejects.toMatchObject({ reason: 'too-few-runs' });
      await attached[Symbol.asyncDispose]();
      expect(await listLabContainerNames('library')).not.toEqual([]);
      await (await Lab.up(writeTestLab()))[Symbol.asyncDispose]();
      expect(await listLabContainerNames('library')).not.toEqual([]);
      await owner.down();
      expect(await listLabContainerNames('library')).toEqual([]);
      await expect(Lab.running('library')).rejects.toBeInstanceOf(Failure);
    } finally {
      await owner[Symbol.asyncDispose]();
    }
  });

  it('rolls back startup when the signal is aborted', async () => {
    const controller = new AbortController();
    const up = Lab.up(writeTestLab(), {
      signal: controller.signal,
      onEvent: (event) => {
        if (event.type === 'node' && event.state === 'booting') controller.abort(new Error('enough'));
      },
    });
    await expect(up).rejects.toThrow();
    expect(await listLabContainerNames('library')).toEqual([]);
  });
});
