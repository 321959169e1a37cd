import { expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { getService } from '../../src/model/lookup.ts';
import { waitForFirstHealthChecks } from '../../src/scenario/ready.ts';
import { oneServerLab } from './lab.ts';

const lab = oneServerLab('health: { tcp: 2s, interval: 3s }');

it('waits for the first health checks before isolating a director, because until then a single failure removes a real server', async () => {
  // Uptime of the keepalived processes in seconds, as printed by `ps`.
  const psOutputs = ['', '      4\n      4\n', '      5\n      5\n      0\n', 'never asked for'];
  const testbed = { lab, tryRun: async () => ({ code: 0, stdout: psOutputs.shift() ?? '' }) } as unknown as Testbed;
  await waitForFirstHealthChecks(testbed, getService(lab, 'web'), 'rs');
  expect(psOutputs).toHaveLength(4);
  await waitForFirstHealthChecks(testbed, getService(lab, 'web'), 'lb');
  expect(psOutputs).toEqual(['never asked for']);
});
