import { expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { serviceOf } from '../../src/model/lookup.ts';
import { serversAreChecked } from '../../src/scenario/ready.ts';
import { oneServerLab } from './lab.ts';

const lab = oneServerLab('health: { tcp: 2s, interval: 3s }');

it('waits for the first health checks before isolating a director, because until then a single failure removes a real server', async () => {
  // Uptime of the keepalived processes in seconds, as printed by `ps`.
  const ages = ['', '      4\n      4\n', '      5\n      5\n      0\n', 'never asked for'];
  const bed = { lab, tryRun: async () => ({ code: 0, stdout: ages.shift() ?? '' }) } as unknown as Testbed;
  await serversAreChecked(bed, serviceOf(lab, 'web'), 'rs');
  expect(ages).toHaveLength(4);
  await serversAreChecked(bed, serviceOf(lab, 'web'), 'lb');
  expect(ages).toEqual(['never asked for']);
});
