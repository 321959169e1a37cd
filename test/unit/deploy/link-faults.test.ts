import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import { addServerFilter, setLinkState } from '../../../src/deploy/faults/links.ts';
import type { LabExecutor } from '../../../src/deploy/lab-executor.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';
import { getFault } from '../../support/phases.ts';

const parsed = readLab('labs/dr-keepalived/lab.yaml');
if (!parsed.ok) throw new Error('labs/dr-keepalived is invalid');
const lab = parsed.value;
const links = { node: 'c2', segments: ['lan'] };

/** Fakes an executor whose fabric commands start at 1 s, and leave ports with these flags and guests with this carrier. */
function fakeExecutor(kernel: 'uml' | 'host', flags: string, carrier: string): LabExecutor {
  const nodes = new Map(lab.nodes.map((n) => [n.name, { running: true, labels: { [LABEL.kernel]: kernel } }]));
  return {
    lab,
    running: { nodes },
    clock: { pollUntil: (poll: () => Promise<unknown>) => poll() },
    runTimedInFabric: async () => 1e6,
    runInFabric: async () => `${flags}\n${flags}\n`,
    nowUs: async () => 9e6,
    tryRun: async () => ({ code: 0, stdout: `${carrier}\n` }),
  } as unknown as LabExecutor;
}

const [UP, DOWN] = ['0x1003', '0x1002'];

describe('a link', () => {
  it.each([
    ['uml', 'down', DOWN, '0'],
    ['uml', 'up', UP, '1'],
    ['host', 'up', UP, '0'],
  ] as const)('on %s goes %s when its port in the fabric does', async (kernel, state, flags, carrier) =>
    expect(await setLinkState(fakeExecutor(kernel, flags, carrier), links, state)).toBe(1e6),
  );
  it('is not cut if its port stays up', () =>
    expect(setLinkState(fakeExecutor('uml', UP, '0'), links, 'down')).rejects.toThrow(
      'failed to set the links of c2 down',
    ));
  it('is not cut if the guest keeps its carrier', () =>
    expect(setLinkState(fakeExecutor('uml', DOWN, '1'), links, 'down')).rejects.toThrow(
      'on c2 did not notice that its link is down',
    ));
});

it('quotes both tools if neither can filter the ports of a server', async () => {
  const pool = oneServerLab('scheduler: rr');
  const tryRunTimed = async () => ({ code: 1, stderr: '\nnot supported\nusage: ...\n' });
  const executor = { lab: pool, tryRunTimed } as unknown as LabExecutor;
  await expect(addServerFilter(executor, getFault(pool, 'close:rs=80'), 'reset')).rejects.toThrow(
    'supports neither (nft: not supported; tc: not supported)',
  );
});
