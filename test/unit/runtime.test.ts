import { expect, it } from 'vitest';
import { quickRuntime } from '../../src/engine/runtime.ts';

const LOCAL = 'unix:///var/run/docker.sock';
const offers = (version: string) => ({
  DefaultRuntime: 'runc',
  Runtimes: { runc: {}, crun: {} },
  CgroupVersion: version,
});

it('prefers crun when it is available and runc is the default', () => {
  expect(quickRuntime(offers('2'), 'tcp://10.0.0.1:2376')).toBe('crun');
  expect(quickRuntime({ ...offers('2'), Runtimes: { runc: {} } }, LOCAL)).toBeUndefined();
  expect(quickRuntime({ ...offers('2'), DefaultRuntime: 'kata' }, LOCAL)).toBeUndefined();
  expect(quickRuntime({}, LOCAL)).toBeUndefined(); // podman
});

/** Returns the lines of /proc/cgroups. Hierarchy 0 puts hugetlb on cgroup v2. */
const cgroups = (hugetlb: number) => [
  '#subsys_name\thierarchy\tnum_cgroups\tenabled',
  'cpu\t1\t2\t1',
  'net_cls\t0\t4\t1',
  `hugetlb\t${hugetlb}\t4\t1`,
  '',
];

it('uses crun with cgroup v1 only if no controller is on v2', () => {
  expect(quickRuntime(offers('1'), LOCAL, () => cgroups(7).join('\n'))).toBe('crun');
  expect(quickRuntime(offers('1'), LOCAL, () => cgroups(0).join('\n'))).toBeUndefined();
  expect(quickRuntime(offers('1'), LOCAL, () => '')).toBeUndefined(); // /proc/cgroups is empty
  expect(quickRuntime(offers('1'), 'tcp://10.0.0.1:2376', () => cgroups(7).join('\n'))).toBeUndefined(); // remote engine
});
