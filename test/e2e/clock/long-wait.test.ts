import { expect, it } from 'vitest';
import { writeBgpChain } from '../../../bench/common/bgp-chain.mjs';
import { runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const LAB = 'long-hold';
const folder = setUpLabSuite(LAB, (name) => name === LAB);

it('waits out a hold time whose packets would overflow the capture, and states its resolution', async () => {
  const flags = ['--name', LAB, '--clock', 'virtual', '--grep', 'when lb1 is killed', '--verbose'];
  const { stdout } = await runLabOk(['test', writeBgpChain(folder, 420), ...flags]);
  expect(stdout).toMatch(/kill:lb1 +up to 420\./);
  expect(stdout).toContain('shorter than 1.00 s, during long waits');
}, 300_000);
