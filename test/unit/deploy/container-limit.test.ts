import { afterEach, expect, it, vi } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { findContainerShortage } from '../../../src/deploy/container-limit.ts';
import { prepareLab } from '../../../src/deploy/lifecycle.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { importLvsPair } from '../../support/lvs-pair.ts';

afterEach(() => vi.unstubAllEnvs());

function createLab(containers: number): Lab {
  const lab = importLvsPair(1);
  const length = containers - lab.nodes.length - 1;
  const added = Array.from({ length }, (_, i) => ({ ...getNode(lab, 'rs1'), name: `added${i}` }));
  return { ...lab, name: 'large', nodes: [...lab.nodes, ...added] };
}

function createEngine({ cpus = 2, memoryGb = 24, isVirtual = false } = {}) {
  const info = vi.fn(async () => ({ cpus, memory: memoryGb * 2 ** 30 }));
  return { clock: { isVirtual }, info } as unknown as Engine;
}

it.each([
  { containers: 128, machine: {}, fits: true },
  { containers: 129, machine: {}, fits: false },
  { containers: 805, machine: { cpus: 16 }, fits: true },
  { containers: 805, machine: { cpus: 16, memoryGb: 8 }, fits: false },
  { containers: 805, machine: { isVirtual: true }, fits: true },
])('$containers containers fit on $machine: $fits', async ({ containers, machine, fits }) => {
  expect((await findContainerShortage(createEngine(machine), createLab(containers))) === undefined).toBe(fits);
});

it('does not ask the engine about a small lab', async () => {
  const engine = createEngine({ cpus: 1, memoryGb: 0.1 });
  expect(await findContainerShortage(engine, createLab(32))).toBeUndefined();
  expect(engine.info).not.toHaveBeenCalled();
});

it('stops a start before anything is created, and says what is needed', async () => {
  await expect(prepareLab(createEngine(), createLab(805), () => undefined)).rejects.toMatchObject({
    kind: 'environment',
    message: expect.stringMatching(
      /large needs 805 containers.* 13 CPUs and about 16\.\d GB.* has 2 CPUs and 24\.0 GB$/,
    ),
    hint: expect.stringContaining('LAB_MAX_CONTAINERS=805'),
  });
});

it('begins with the reason why virtual time has failed', async () => {
  const failure = await findContainerShortage(createEngine(), createLab(805), 'the guest has exited');
  expect(failure?.message).toMatch(/^the guest has exited\n +in real time, large needs/);
  expect(failure?.hint).not.toContain('virtual time');
});

it('takes the limit from LAB_MAX_CONTAINERS', async () => {
  vi.stubEnv('LAB_MAX_CONTAINERS', '805');
  expect(await findContainerShortage(createEngine(), createLab(805))).toBeUndefined();
  vi.stubEnv('LAB_MAX_CONTAINERS', '7');
  expect((await findContainerShortage(createEngine(), createLab(8)))?.message).toContain('LAB_MAX_CONTAINERS is 7');
  vi.stubEnv('LAB_MAX_CONTAINERS', 'many');
  await expect(findContainerShortage(createEngine(), createLab(8))).rejects.toThrow('expected a positive integer');
});
