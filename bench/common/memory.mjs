// Reads the memory use of processes and containers. Linux only, with a local Docker engine.
import { globSync, readFileSync } from 'node:fs';

/** With cgroup v1 or v2, and with either of Docker's cgroup drivers. */
const CGROUP_STATS = '/sys/fs/cgroup/{memory/,}{docker/,system.slice/,}*/memory.stat';
const CONTAINER_ID = /[\da-f]{64}/;

/** Returns an empty string if the process or container has ended in the meantime. */
function readIfPresent(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/** Returns a field of /proc/PID/status, such as `VmRSS`, or 0 for a process that has exited. */
export function readProcessMemoryMb(pid, field) {
  const pattern = new RegExp(`^${field}:\\s+(\\d+)`, 'm');
  return Number(pattern.exec(readIfPresent(`/proc/${pid}/status`))?.[1] ?? 0) / 1024;
}

/** Returns the memory of all containers, without the page cache. A guest's memory is a file in tmpfs, which counts as `shmem`. */
export function readContainersMemoryMb() {
  const paths = globSync(CGROUP_STATS).filter((path) => CONTAINER_ID.test(path));
  const stats = paths.map(readIfPresent).join('');
  const sizesBytes = stats.matchAll(/^(?:rss|anon|shmem) (\d+)$/gm).map(([, bytes]) => Number(bytes));
  return sizesBytes.reduce((sum, bytes) => sum + bytes, 0) / 2 ** 20;
}
