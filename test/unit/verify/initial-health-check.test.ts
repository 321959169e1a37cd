import { expect, it } from 'vitest';
import { getService } from '../../../src/core/model/lookup.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { waitForFirstHealthChecks } from '../../../src/verify/scenario/readiness.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';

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
