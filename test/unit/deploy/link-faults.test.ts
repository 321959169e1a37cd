import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import type { LabExecutor } from '../../../src/deploy/executor.ts';
import { setLinkState } from '../../../src/deploy/faults/links.ts';

const parsed = readLab('labs/dr-keepalived/lab.yaml');
if (!parsed.ok) throw new Error('labs/dr-keepalived is invalid');
const lab = parsed.value;
const links = { node: 'c2', segments: ['lan'] };

/** Fakes an executor whose fabric commands start at 1 s and whose guest-side plugs change state at the given times. */
function fakeExecutor(
  kernel: 'uml' | 'host',
  flags: string,
  plugTimesSeconds: Readonly<Record<string, number>>,
): LabExecutor {
  const nodes = new Map(lab.nodes.map((n) => [n.name, { running: true, labels: { [LABEL.kernel]: kernel } }]));
  return {
    lab,
    running: { nodes },
    runTimedInFabric: async () => 1e6,
    runTimed: async (_node: string, command: readonly string[]) => (plugTimesSeconds[command[3] ?? ''] ?? 0) * 1e6,
    run: async () => '',
    runInFabric: async () => `${flags}\n${flags}\n`,
    nowUs: async () => 9e6,
  } as unknown as LabExecutor;
}

describe('link state timing', () => {
  it('a guest link is restored when its first plug connects, not when the fabric port comes up', async () => {
    const executor = fakeExecutor('uml', '0x1003', { plug1: 4, plug2: 3 });
    expect(await setLinkState(executor, links, 'up')).toBe(3e6);
  });
  it('a link without a plug is restored when the fabric port comes up', async () => {
    expect(await setLinkState(fakeExecutor('host', '0x1003', {}), links, 'up')).toBe(1e6);
  });
  it('a link is cut when the fabric port goes down', async () => {
    expect(await setLinkState(fakeExecutor('uml', '0x1002', {}), links, 'down')).toBe(1e6);
  });
});
