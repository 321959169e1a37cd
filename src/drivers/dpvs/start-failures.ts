/** A known startup failure: a pattern in DPVS's output, and the cause and fix. */
interface StartFailure {
  readonly says: RegExp;
  readonly means: string;
}

/** Error messages of DPVS 1.10.2. The first match wins. */
const FAILURES: readonly StartFailure[] = [
  {
    says: /error while loading shared libraries: (\S+):/,
    means:
      'the build needs the library $1, which is missing from the image; link it statically or build for Debian trixie',
  },
  {
    says: /Cannot get hugepage information/,
    means: 'DPVS was started without --no-huge, and the container has no huge pages',
  },
  {
    says: /IPSET: ipset hash init: no memory|fail to init synproxy: no memory/,
    means: 'DPVS has too little memory (-m); 640 MB and 128 MB for each worker are enough',
  },
  {
    says: /fail to init conn: no memory|failed to init ipvs: no memory/,
    means: 'the connection pool is larger than the memory allows; set a smaller conn_pool_size',
  },
  {
    says: /Cannot init mbuf pool/,
    means: 'the packet pool is larger than the memory allows; set a smaller pktpool_size',
  },
  {
    says: /Could not open AF_PACKET socket/,
    means: 'the container is not permitted to open packet sockets; DPVS needs NET_RAW and NET_ADMIN',
  },
  {
    says: /(net_af_packet\d+): ioctl failed \(SIOCGIFINDEX\)/,
    means: 'the interface for $1 does not exist in the node',
  },
  {
    says: /bad lcore configuration \(error code: -5\)/,
    means: 'dpvs.conf defines a device that has no matching interface',
  },
  {
    says: /ports in DPDK RTE \((\d+)\) != ports in dpvs\.conf\(0\)/,
    means: 'dpvs.conf is missing, or defines no device',
  },
  {
    says: /ports in DPDK RTE \((\d+)\) != ports in dpvs\.conf\((\d+)\)/,
    means: 'the node has $1 interfaces, but dpvs.conf defines $2 devices; define one per interface',
  },
  { says: /No dpdk ports found!/, means: 'DPVS found no interfaces; a director needs at least one' },
  {
    says: /lcore_index_init failed \(cause: non-EAL thread lcore\)/,
    means: 'dpvs.conf has more workers than DPVS has threads (--lcores)',
  },
  {
    says: /(\S+) supports (\d+) rx-queues and \d+ tx-queues at max, but (\d+) ../,
    means: 'dpvs.conf requests $3 queues on $1, which supports $2; set queue_number $2',
  },
  {
    says: /virtio_kni hotplug_add failed|add KNI port fail/,
    means: 'KNI needs /dev/vhost-net, which the node does not have; set kni off',
  },
  { says: /dpvs is already running/, means: 'DPVS is already running in this node' },
  {
    says: /RSS support requested but not supported by the device/,
    means: 'the NIC does not support receive side scaling (RSS), which DPVS requested',
  },
  {
    says: /ended with (signal 4|status 132)/,
    means: 'the build uses instructions that this CPU does not support; build for an older CPU',
  },
  {
    says: /fail to bring up (\S+)/,
    means: 'port $1 did not come up; its interface is down or its link is disconnected',
  },
  {
    says: /Invalid EAL parameters/,
    means:
      'DPDK rejected the DPVS options: another DPVS may be running with the same --file-prefix, or two options conflict (such as --in-memory and --no-huge); change them',
  },
];

/** A DPVS crash, as reported by the node's init process or by a shell. */
const CRASH = /dpvs: ended with (?:signal 11|status 139)|Segmentation fault/;
/** The first line that DPVS prints during a normal startup. */
const FIRST_LINE = /EAL: Detected/;

/**
 * Explains why DPVS did not start and how to fix it, including silent crashes. Returns undefined if the output matches
 * no known failure.
 */
export function explainDpvsStartFailure(output: string): string | undefined {
  if (CRASH.test(output))
    return FIRST_LINE.test(output)
      ? "DPVS crashed while reading dpvs.conf; a device or a worker's port refers to an undefined name"
      : 'DPVS crashed before printing anything: release 1.10.2 seeds the random number generator before DPDK is initialized, which crashes some DPDK releases; move rte_srand after rte_eal_init and rebuild';
  for (const { says: pattern, means: explanation } of FAILURES) {
    const match = pattern.exec(output);
    if (match) return explanation.replaceAll(/\$(\d)/g, (_, n: string) => match[Number(n)] ?? '');
  }
  return undefined;
}
