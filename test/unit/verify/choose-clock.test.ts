import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { explainRealTimeNeed } from '../../../src/deploy/virtual-lab.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { chooseClock } from '../../../src/verify/scenario/choose-clock.ts';

function load(name: string): Lab {
  const lab = readLab(`labs/${name}/lab.yaml`);
  if (!lab.ok) throw new Error(`${name} is invalid`);
  return lab.value;
}

const createEngine = (arch = 'amd64') => ({ info: async () => ({ arch }) }) as Engine;

it.each([
  ['fnat-keepalived', {}, 'auto'],
  ['fnat-keepalived', { clock: 'real' }, 'real'],
  ['fnat-keepalived', { seed: 1 }, 'virtual'],
  ['fnat-keepalived', { clock: 'auto', seed: 1 }, 'auto'],
  ['dr-one-arm', { clock: 'virtual' }, 'virtual'],
  ['nat-masquerade', {}, 'auto'],
  ['conntrackd', {}, 'auto'],
  ['dr-host-route', {}, 'auto'],
  ['dpvs-faults', {}, 'real'],
  ['production-timers', {}, 'virtual'],
  ['production-timers', { clock: 'real' }, 'real'],
] as const)('%s with %j has the clock %s', async (name, options, expected) => {
  expect(await chooseClock(createEngine(), load(name), options, false)).toBe(expected);
});

it('falls back to real time only if the user did not insist', async () => {
  const lab = load('fnat-keepalived');
  expect(await chooseClock(createEngine('arm64'), lab, {}, false)).toBe('real');
  expect(await chooseClock(createEngine(), lab, {}, true)).toBe('real');
  await expect(chooseClock(createEngine(), lab, { clock: 'virtual' }, true)).rejects.toThrow('only during its test');
  await expect(chooseClock(createEngine(), lab, { clock: 'real', seed: 1 }, false)).rejects.toThrow('seed');
});

it("tests the host's kernel in real time if a node asks for it", async () => {
  const lab = load('fnat-keepalived');
  const nodes = lab.nodes.map((node) => (node.name === 'lb1' ? { ...node, kernel: 'host' as const } : node));
  expect(await chooseClock(createEngine(), { ...lab, nodes }, {}, false)).toBe('real');
});

it.each([
  ['dpvs-faults', /never sleeps/],
  ['rolling-upgrade', /load/],
])('explains why %s needs real time', (name, reason) => expect(explainRealTimeNeed(load(name))).toMatch(reason));
