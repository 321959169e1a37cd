import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type LabOptions, loadLab } from '../../../src/app/library/load-lab.ts';
import { parseFaultOrThrow } from '../../../src/cluster/faults/enumerate.ts';
import { getDirectors, getRoutingDomains } from '../../../src/core/model/lookup.ts';
import { healFault } from '../../../src/deploy/faults/active.ts';
import { bringUp, takeDown } from '../../../src/deploy/lifecycle.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import type { ServiceTable } from '../../../src/programs/drivers/table-entry.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { startPacketCapture } from '../../../src/runtime/fabric/capture.ts';
import { createInjectAction } from '../../../src/verify/actions/faults.ts';
import { Testbed } from '../../../src/verify/collect/testbed.ts';
import type { Recording } from '../../../src/verify/recording/recording.ts';
import { Evidence } from '../../../src/verify/results/evidence.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('collectors', (lab) => lab.startsWith('collectors-'));
const TIMEOUT_MS = 120_000;

/** Starts a catalogue lab and its collectors. */
async function withTestbed(name: string, options: LabOptions, test: (testbed: Testbed) => Promise<void>) {
  const lab = loadLab(name, { ...options, name: `collectors-${name}` });
  const engine = createDockerEngine();
  const { signal } = new AbortController();
  const common = { emit: () => undefined, bootTimeoutMs: TIMEOUT_MS };
  try {
    const { running } = await bringUp(engine, lab, { ...common, signal, recreate: false });
    const evidence = new Evidence(join(folder, name));
    const capture = await startPacketCapture(
      engine,
      running.fabric.id,
      lab.segments.map((s) => s.name),
      () => undefined,
    );
    const testbed = new Testbed(engine, running, signal, { ...common, capture, evidence });
    await testbed.beginStep(0);
    await test(testbed).finally(() => Promise.all([testbed.release(), capture.close()]));
  } finally {
    await takeDown(engine, lab.name, common.emit);
    engine.close();
  }
}

function getSettings({ services, timeouts }: ServiceTable) {
  const settings = services.map(({ realServers, ...service }) => ({
    ...service,
    realServers: realServers.map(({ stats: _, rate: __, ...server }) => server),
  }));
  return { timeouts, services: new Set(settings) };
}

async function expectTableAfter(testbed: Testbed, script: string): Promise<void> {
  await testbed.run('lb', ['sh', '-ec', script]);
  await testbed.refresh({ afterAction: true });
  expect(getSettings(testbed.recording.table('lb'))).toEqual(getSettings(await testbed.getAdmin('lb').readTable()));
}

describe('collectors', () => {
  it('record the IPVS table as ipvsadm lists it', () =>
    withTestbed('dr-one-arm', {}, (testbed) =>
      expectTableAfter(
        testbed,
        `ipvsadm -A -t 10.9.0.1:80 -s sh -b sh-port,sh-fallback -p 30 -M 255.255.240.0
        ipvsadm -a -t 10.9.0.1:80 -r 10.9.0.9 -i --tun-type gue --tun-port 6080 --tun-remcsum -x 9 -y 4
        ipvsadm -a -t 10.9.0.1:80 -r 10.9.0.10 -i --tun-type gre --tun-csum -w 0
        ipvsadm -a -t 10.9.0.1:80 -r 10.9.0.11 -i
        ipvsadm -A -u 10.9.0.1:53 -s rr -b flag-3 -o -p 5
        ipvsadm -A -f 7 -6 -s mh -b mh-port -p 9 -M 64
        ipvsadm --set 11 12 13`,
      ),
    ));

  it('record a stall between the restart of a node and that of its heartbeat', () =>
    withTestbed('dr-one-arm', {}, async (testbed) => {
      const fault = parseFaultOrThrow(testbed.lab, 'kill:lb');
      await createInjectAction(fault).run(testbed);
      await healFault(testbed, fault, TIMEOUT_MS);
      const startedAtUs = await testbed.runTimed('lb', ['true']);
      const stall = ['sh', '-c', 'pkill -STOP linux.uml; sleep 0.5; pkill -CONT linux.uml'];
      await testbed.runTimedWithOutput('lb', stall, { outsideGuest: true });
      await testbed.watchNodes();
      await testbed.sync();
      const stalls = testbed.recording.entries('stall').filter((s) => s.node === 'lb' && s.timeUs > startedAtUs);
      expect(Math.max(...stalls.map((s) => s.timeUs - s.startUs))).toBeGreaterThan(400_000);
    }));

  it('record IPVS changes without being asked, also those that /proc does not show', () =>
    withTestbed('dr-one-arm', {}, async (testbed) => {
      for (const options of ['-w 7', '-w 7 -x 9']) {
        const before = testbed.recording.table('lb');
        await testbed.run('lb', ['sh', '-c', `ipvsadm -e -t 192.168.100.254:80 -r 192.168.100.2:80 -g ${options}`]);
        expect(await testbed.waitForCollector(() => testbed.recording.table('lb') !== before), options).toBe(true);
      }
    }));

  it.skipIf(drivers.dpvs.checkBuild() !== undefined)('record the DPVS table only while it can be read', () =>
    withTestbed('dr-one-arm', { driver: 'dpvs' }, async (testbed) => {
      const isReadable = (r: Recording) => r.isCollecting('table', 'lb');
      await expectTableAfter(testbed, 'ipvsadm -e -t 192.168.100.254:80 -r 192.168.100.2:80 -g -w 1 -x 9 -y 4');
      await testbed.run('lb', ['sh', '-c', 'kill -STOP $(pidof dpvs)']);
      await testbed.refresh();
      expect(isReadable(testbed.recording)).toBe(false);
      await testbed.run('lb', ['sh', '-c', 'kill -CONT $(pidof dpvs)']);
      expect(await testbed.waitUntil(isReadable, TIMEOUT_MS)).toBe(true);
    }),
  );

  it.each(['dr-ospf', 'dr-ospf6'])('record the next hops in %s', (name) =>
    withTestbed(name, {}, async (testbed) => {
      const hasAllHops = (r: Recording) => r.entries('route').at(-1)?.nextHops.length === getDirectors(r.lab).length;
      expect(await testbed.waitUntil(hasAllHops, TIMEOUT_MS)).toBe(true);
      expect(testbed.recording.entries('route')[0]?.node).toBe(getRoutingDomains(testbed.lab)[0]?.routers[0]);
    }),
  );

  it.each(['uml', 'qemu'] as const)('share the clock of the capture on %s', (kernel) =>
    withTestbed('dr-one-arm', { kernel }, async (testbed) => {
      for (let i = 0; i < 10; i++) {
        const beforeUs = await testbed.sync();
        const guestUs = Number(await testbed.run('lb', ['date', '+%s%6N']));
        expect(guestUs).toBeGreaterThan(beforeUs);
        expect(guestUs).toBeLessThan(await testbed.sync());
      }
    }),
  );

  it('report dropped packets and the end of a capture', () =>
    withTestbed('dr-one-arm', {}, async (testbed) => {
      const signalCapture = (signal: string) => testbed.runInFabric(['sh', '-c', `kill -${signal} $(pidof capture)`]);
      await signalCapture('STOP');
      await testbed.run('client', ['ping', '-fq', '-s', '1400', '-c', '20000', '192.168.100.2']);
      await signalCapture('CONT');
      await testbed.sync();
      expect(() => testbed.recording.packets()).toThrow(/^\d+ packets are missing from the capture of lan$/);
      const startUs = await testbed.sync();
      expect(() => testbed.recording.packets({ startUs })).not.toThrow();
      await signalCapture('KILL');
      await testbed.sync();
      expect(testbed.captureError).toBe('packet capture on lan ended unexpectedly');
    }));
});
