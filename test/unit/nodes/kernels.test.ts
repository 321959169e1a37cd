import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { buildNodeFiles } from '../../../src/cluster/provision/files.ts';
import { KERNELS, type KernelName } from '../../../src/core/model/keywords.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { estimateLabMemoryMb } from '../../../src/deploy/pool.ts';
import { getDeviceNameConflict } from '../../../src/nodes/kernels/device-names.ts';
import { HOST_KERNEL, kernels } from '../../../src/nodes/kernels/index.ts';
import type { Kernel } from '../../../src/nodes/kernels/kernel.ts';
import { collectLabErrors, fnatLab } from '../../support/lab-fixtures.ts';

/** An extra kernel. Adding one should take only a definition and a registry entry. */
const fakeKernel: Kernel = {
  ...kernels.host,
  name: 'stranger' as KernelName,
  isGuest: true,
  estimatedMemoryMb: 1000,
  programs: ['/usr/bin/stranger'],
  devices: /^virt\d+$/,
  buildModuleCommands: (modules) => modules.map((m) => `stranger-load ${m.name}`),
  files: () => ({ '/lab/stranger.sh': 'boots' }),
};
const registry = kernels as Record<string, Kernel>;

describe('kernels', () => {
  it('are registered under their names', () =>
    expect(Object.entries(kernels).map(([name, kernel]) => [name, kernel.name])).toEqual(
      Object.keys(kernels).map((k) => [k, k]),
    ));
  it('match the list of kernel names', () => expect(Object.keys(kernels).sort()).toEqual([...KERNELS].sort()));
  it('include the shared host kernel', () => expect(kernels[HOST_KERNEL].isGuest).toBe(false));
});

describe('a newly registered kernel', () => {
  beforeEach(() => {
    registry['stranger'] = fakeKernel;
  });
  afterEach(() => {
    delete registry['stranger'];
  });

  it('reserves its device names', () => {
    expect(getDeviceNameConflict('virt3')).toBe('reserved for devices that lvslab creates');
    delete registry['stranger'];
    expect(getDeviceNameConflict('virt3')).toBeUndefined();
  });
  it('reserves its program paths', () => {
    const text = `lab: x
segments: { lan: 10.0.0.0/24 }
nodes: { c: { kind: client, lan: 10.0.0.9, files: { /usr/bin/stranger: ./x } } }
`;
    const diagnostics = () => collectLabErrors(text).filter((m) => m.includes('invalid path "/usr/bin/stranger"'));
    expect(diagnostics()).toHaveLength(1);
    delete registry['stranger'];
    expect(diagnostics()).toEqual([]);
  });
  it('counts towards the memory estimate, even when the kernel is chosen automatically', () => {
    const lab = fnatLab();
    const nodes = lab.nodes.map((n) => ({ ...n, kernel: fakeKernel.name }));
    expect(estimateLabMemoryMb({ ...lab, nodes })).toBe(
      lab.nodes.length * 1000 + kernels[HOST_KERNEL].estimatedMemoryMb,
    );
    const memoryWithFakeMb = estimateLabMemoryMb(lab);
    delete registry['stranger'];
    expect(memoryWithFakeMb).toBeGreaterThan(estimateLabMemoryMb(lab));
  });
  it('provides its files and module loading commands', () => {
    const lab = fnatLab();
    const files = buildNodeFiles(lab, getNode(lab, 'lb1'), fakeKernel);
    expect(files['/lab/stranger.sh']).toBe('boots');
    expect(files['/lab/modules']).toBe('stranger-load ip_vs\nstranger-load act_ct\n');
  });
});
