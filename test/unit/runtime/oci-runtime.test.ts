import { expect, it } from 'vitest';
import { findFasterRuntime } from '../../../src/runtime/engine/docker.ts';

const LOCAL_SOCKET = 'unix:///var/run/docker.sock';
const engineInfo = (cgroupVersion: string) => ({
  DefaultRuntime: 'runc',
  Runtimes: { runc: {}, crun: {} },
  CgroupVersion: cgroupVersion,
});

it('prefers crun when it is available and runc is the default', () => {
  expect(findFasterRuntime(engineInfo('2'), 'tcp://10.0.0.1:2376')).toBe('crun');
  expect(findFasterRuntime({ ...engineInfo('2'), Runtimes: { runc: {} } }, LOCAL_SOCKET)).toBeUndefined();
  expect(findFasterRuntime({ ...engineInfo('2'), DefaultRuntime: 'kata' }, LOCAL_SOCKET)).toBeUndefined();
  expect(findFasterRuntime({}, LOCAL_SOCKET)).toBeUndefined(); // podman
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
  expect(findFasterRuntime(engineInfo('1'), LOCAL_SOCKET, () => cgroups(7).join('\n'))).toBe('crun');
  expect(findFasterRuntime(engineInfo('1'), LOCAL_SOCKET, () => cgroups(0).join('\n'))).toBeUndefined();
  expect(findFasterRuntime(engineInfo('1'), LOCAL_SOCKET, () => '')).toBeUndefined(); // /proc/cgroups is empty
  expect(findFasterRuntime(engineInfo('1'), 'tcp://10.0.0.1:2376', () => cgroups(7).join('\n'))).toBeUndefined(); // remote engine
});
