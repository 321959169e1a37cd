import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { explainRealTimeNeed } from '../../../src/deploy/virtual-lab.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { suggestVirtualTime, usesVirtualTime } from '../../../src/verify/scenario/choose-clock.ts';

function load(name: string): Lab {
  const lab = readLab(`labs/${name}/lab.yaml`);
  if (!lab.ok) throw new Error(`${name} is invalid`);
  return lab.value;
}

const createEngine = (arch = 'amd64') => ({ info: async () => ({ arch }) }) as Engine;

it.each([
  ['fnat-keepalived', {}, false],
  ['fnat-keepalived', { clock: 'auto' }, true],
  ['fnat-keepalived', { seed: 1 }, true],
  ['dr-one-arm', { clock: 'auto' }, false],
  ['dr-one-arm', { clock: 'virtual' }, true],
  ['dpvs-faults', { clock: 'auto' }, false],
  ['production-timers', {}, true],
  ['production-timers', { clock: 'real' }, false],
] as const)('%s with %j uses virtual time: %s', async (name, options, expected) => {
  expect(await usesVirtualTime(createEngine(), load(name), options, false)).toBe(expected);
});

it('falls back to real time only if the user did not insist', async () => {
  const lab = load('fnat-keepalived');
  expect(await usesVirtualTime(createEngine('arm64'), lab, { clock: 'auto' }, false)).toBe(false);
  expect(await usesVirtualTime(createEngine(), lab, { clock: 'auto' }, true)).toBe(false);
  await expect(usesVirtualTime(createEngine(), lab, { clock: 'virtual' }, true)).rejects.toThrow(
    'only during its test',
  );
  await expect(usesVirtualTime(createEngine(), lab, { clock: 'real', seed: 1 }, false)).rejects.toThrow('seed');
});

it.each([
  ['dpvs-faults', /never sleeps/],
  ['rolling-upgrade', /load/],
])('explains why %s needs real time', (name, reason) => expect(explainRealTimeNeed(load(name))).toMatch(reason));

it('suggests virtual time after a long or stalled run, unless a clock was chosen', () => {
  const lab = load('fnat-keepalived');
  const report = (ms: number, ...results: readonly object[]) => ({ ms, results }) as Report;
  expect(suggestVirtualTime(lab, {}, report(30_000))).toMatch(/waiting/);
  expect(suggestVirtualTime(lab, {}, report(1, { verdict: 'inconclusive', stalled: true }))).toMatch(/busy machine/);
  expect(suggestVirtualTime(lab, {}, report(5000))).toBeUndefined();
  expect(suggestVirtualTime(lab, { clock: 'real' }, report(30_000))).toBeUndefined();
});

it('needs real time for firewall rules on any node', () => {
  const lab = load('fnat-keepalived');
  const setup = { base64: Buffer.from('iptables -A INPUT -j DROP || true').toString('base64') };
  const nodes = lab.nodes.map((node) => (node.name === 'rs1' ? { ...node, setup } : node));
  expect(explainRealTimeNeed({ ...lab, nodes } as Lab)).toMatch(/^rs1 calls iptables/);
});
