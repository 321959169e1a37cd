import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { ObservationError } from '../../../src/deploy/executor.ts';
import { detectStarvedKeepalived } from '../../../src/verify/checks/cpu-starvation.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';

const result = readLab('labs/fnat-keepalived/lab.yaml');
if (!result.ok) throw new Error('labs/fnat-keepalived is invalid');
const lab = result.value;

/**
 * Creates a testbed in which lb2 logs late timers and reports the given CPU pressure. `undefined` means the node is
 * gone.
 */
function createLateTestbed(pressure: string | undefined): Testbed {
  const lines = [3.308539, 7.62148].map(
    (s) => `keepalived: Thu Dec 24 08:59:45 2026: A thread timer expired ${s} seconds ago`,
  );
  return {
    lab,
    readLogLinesSince: async (node: string) => (node === 'lb2' ? lines : []),
    tryRun: async () => {
      if (pressure === undefined) throw new ObservationError('lb2 is gone');
      return { code: 0, stdout: pressure, stderr: '' };
    },
  } as unknown as Testbed;
}
const cpuPressure = (avg60: string) =>
  `some avg10=90.98 avg60=${avg60} avg300=87.06 total=45976449773\nfull avg10=0.00 avg60=99.00 avg300=0.00 total=0\n`;

describe('late keepalived timers', () => {
  it('explain a failure under CPU pressure', async () =>
    expect(await detectStarvedKeepalived(createLateTestbed(cpuPressure('50.43')), 0, 5000)).toBe(
      'lb2 was starved of CPU: keepalived ran 7.62 s late',
    ));
  it('are not inferred from CPU pressure alone', async () => {
    const testbedWithoutLogs = {
      ...createLateTestbed(cpuPressure('99.00')),
      readLogLinesSince: async () => [],
    } as unknown as Testbed;
    expect(await detectStarvedKeepalived(testbedWithoutLogs, 0, 0)).toBeUndefined();
  });
  it.each<[string, string | undefined, number]>([
    ['that is longer than the delay', cpuPressure('50.43'), 8000],
    ['if the CPU is idle', cpuPressure('2.00'), 5000],
    ['if the kernel does not report CPU pressure', '', 5000],
    ['if the node is gone', undefined, 5000],
  ])('do not explain a failure %s', async (_label, pressure, minDelayMs) =>
    expect(await detectStarvedKeepalived(createLateTestbed(pressure), 0, minDelayMs)).toBeUndefined(),
  );
});
