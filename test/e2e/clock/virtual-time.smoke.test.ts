import { expect, it } from 'vitest';
import { listProblems, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('clock-smoke', (lab) => lab === 'virtual-smoke');

// All nodes share the guest's kernel, so this also tests what `--kernel host` does on a host with IPVS.
it('fails over in virtual time', async () => {
  const [report] = await testLabFiles(['fnat-keepalived', '--name', 'virtual-smoke', '--clock', 'virtual'], folder);
  expect(listProblems(report)).toEqual([]);
  expect(report).toMatchObject({ virtualTime: { seed: expect.any(Number) } });
});
