// The sysctls of a machine that cannot affect a test, but would cost it the shared kernel and with it virtual time.

/** The number of neighbours that a kernel keeps for each address family (ip-sysctl.rst, neigh/default/gc_thresh3). */
export const DEFAULT_MAX_NEIGHBOURS = 1024;

/** The defaults of the limits that all network namespaces share, in Linux 6.12 with at least 4 GB of memory. */
const DEFAULT_LIMITS: readonly (readonly [name: RegExp, value: number])[] = [
  [/^net\.core\.[rw]mem_(max|default)$/, 212_992],
  [/^net\.core\.optmem_max$/, 131_072],
  [/^net\.core\.netdev_max_backlog$/, 1000],
  [/^net\.core\.netdev_budget$/, 300],
  [/^net\.ipv[46]\.neigh\.default\.gc_thresh1$/, 128],
  [/^net\.ipv[46]\.neigh\.default\.gc_thresh2$/, 512],
  [/^net\.ipv[46]\.neigh\.default\.gc_thresh3$/, DEFAULT_MAX_NEIGHBOURS],
  [/^net\.ipv4\.tcp_max_orphans$/, 16_384],
  [/^net\.ipv4\.tcp_mem$/, 45_000],
  [/^net\.ipv4\.udp_mem$/, 90_000],
  [/^net\.(netfilter\.)?nf_conntrack_(max|buckets)$/, 262_144],
];

/** The lab's links have no queue, and the others only change how much CPU time a packet takes. */
const THROUGHPUT_SETTING =
  /^-?net[./]core[./](default_qdisc|netdev_budget_usecs|dev_weight|busy_(poll|read)|rps_sock_flow_entries|bpf_jit_\w+)\s*=/;

/** The lab's links are never congested, and a network namespace may only choose an algorithm that the host allows. */
const CONGESTION_CONTROL_SETTING = /^-?net[./]ipv4[./]tcp_(allowed_)?congestion_control\s*=/;

/** Returns whether a line of sysctl.conf(5) only tunes the whole kernel for heavy load. */
export function tunesForLoad(line: string): boolean {
  return THROUGHPUT_SETTING.test(line) || CONGESTION_CONTROL_SETTING.test(line) || raisesGlobalLimit(line);
}

/** Returns whether a line sets a shared limit to its default or more. */
function raisesGlobalLimit(line: string): boolean {
  const [, key = '', values = ''] = /^-?([\w./]+)\s*=\s*(\d[\d\s]*)$/.exec(line) ?? [];
  // The kernel rejects what does not fit into an int.
  const isRaised = (limit: number) =>
    values.split(/\s+/).every((value) => Number(value) >= limit && Number(value) < 2 ** 31);
  return DEFAULT_LIMITS.some(([name, limit]) => name.test(key.replaceAll('/', '.')) && isRaised(limit));
}
