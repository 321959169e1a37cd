import { readFileSync } from 'node:fs';

/** The runtime-related fields of `docker info`. podman omits them. */
export interface RuntimesInfo {
  readonly DefaultRuntime?: string;
  readonly Runtimes?: object | null;
  readonly CgroupVersion?: string;
}

/** The controllers that cgroup v2 can have, by their names in /proc/cgroups; the others exist on v1 only, or are not listed. */
const CGROUP_V2_CONTROLLERS = ['cpuset', 'cpu', 'blkio', 'memory', 'hugetlb', 'pids', 'rdma', 'misc'];

/**
 * Returns whether /proc/cgroups shows every controller attached to a v1 hierarchy (non-zero ID, cgroups(7)). Unlike the
 * host's /sys/fs/cgroup, this file is visible inside a container. Returns false for an empty table.
 */
function areAllControllersOnV1(table: string): boolean {
  const rows = table.split('\n').map((line) => line.split('\t'));
  const known = rows.filter(([name = '']) => CGROUP_V2_CONTROLLERS.includes(name));
  return known.length > 0 && known.every(([, hierarchy]) => hierarchy !== '0');
}

function readControllers(): string {
  try {
    return readFileSync('/proc/cgroups', 'utf8');
  } catch {
    return '';
  }
}

/**
 * Returns a runtime that starts containers faster than the engine's default, if there is one (docs/decisions.md). On
 * cgroup v1, crun fails if any controller is on v2 ("cgroups in hybrid mode not supported"), which can only be checked
 * for a local engine.
 */
export function findFasterRuntime(
  info: RuntimesInfo,
  address: string,
  controllers = readControllers,
): string | undefined {
  if (info.DefaultRuntime !== 'runc' || !info.Runtimes || !Object.hasOwn(info.Runtimes, 'crun')) return undefined;
  if (info.CgroupVersion === '2') return 'crun';
  return address.startsWith('unix://') && areAllControllersOnV1(controllers()) ? 'crun' : undefined;
}
