import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { explainRealTimeNeed, isOptionalFeature, withFeature } from '../../../src/deploy/virtual-lab.ts';
import { createFile } from '../../../src/nodes/base/node-config.ts';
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

it.each([
  ['netfilter', 'lb1', ['lb1 auto netfilter', 'lb2 auto netfilter']],
  ['netfilter', 'rs1', ['rs1 auto netfilter']],
  ['the module rtnl-link-vxlan', undefined, ['lb1 qemu', 'lb2 qemu']],
])('supplies %s in real time if %s asks for it', (feature, name, expected) => {
  const lab = load('fnat-keepalived');
  const node = lab.nodes.find((n) => n.name === name);
  const changed = withFeature(lab, node, feature).nodes.filter((n) => !lab.nodes.includes(n));
  expect(changed.map((n) => [n.name, n.kernel, ...n.needs].join(' '))).toEqual(expected);
});

it('stays in virtual time if a program only probes for Multipath TCP', () => {
  const lab = load('dr-one-arm');
  const feature = 'the module net-pf-2-proto-262';
  const files = { '/etc/haproxy/haproxy.cfg': createFile('listen web\n  bind mptcp@:80\n') };
  expect(isOptionalFeature(lab, feature)).toBe(true);
  expect(isOptionalFeature(lab, 'the module net-pf-2-proto-132')).toBe(false);
  expect(isOptionalFeature({ ...lab, nodes: lab.nodes.map((node) => ({ ...node, files })) }, feature)).toBe(false);
});
