/** A known startup failure: a pattern in DPVS's output, and the cause and fix. */
interface StartFailure {
  readonly pattern: RegExp;
  readonly explanation: string;
}

/** Error messages of DPVS 1.10.2. The first match wins. */
const FAILURES: readonly StartFailure[] = [
  {
    pattern: /error while loading shared libraries: (\S+):/,
    explanation:
      'the build needs the library $1, which is missing from the image; link it statically or build for Debian trixie',
  },
  {
    pattern: /Cannot get hugepage information/,
    explanation: 'DPVS was started without --no-huge, and the container has no huge pages',
  },
  {
    pattern: /IPSET: ipset hash init: no memory|fail to init synproxy: no memory/,
    explanation: 'DPVS has too little memory (-m); allow 640 MB plus 128 MB per worker',
  },
  {
    pattern: /fail to init conn: no memory|failed to init ipvs: no memory/,
    explanation: 'the connection pool is larger than the memory allows; set a smaller conn_pool_size',
  },
  {
    pattern: /Cannot init mbuf pool/,
    explanation: 'the packet pool is larger than the memory allows; set a smaller pktpool_size',
  },
  {
    pattern: /Could not open AF_PACKET socket/,
    explanation: 'the container is not permitted to open packet sockets; DPVS needs NET_RAW and NET_ADMIN',
  },
  {
    pattern: /(net_af_packet\d+): ioctl failed \(SIOCGIFINDEX\)/,
    explanation: 'the interface for $1 does not exist in the node',
  },
  {
    pattern: /bad lcore configuration \(error code: -5\)/,
    explanation: 'dpvs.conf defines a device that has no matching interface',
  },
  {
    pattern: /ports in DPDK RTE \((\d+)\) != ports in dpvs\.conf\(0\)/,
    explanation: 'dpvs.conf is missing, or defines no device',
  },
  {
    pattern: /ports in DPDK RTE \((\d+)\) != ports in dpvs\.conf\((\d+)\)/,
    explanation: 'the node has $1 interfaces, but dpvs.conf defines $2 devices; define one per interface',
  },
  { pattern: /No dpdk ports found!/, explanation: 'DPVS found no interfaces; a director needs at least one' },
  {
    pattern: /lcore_index_init failed \(cause: non-EAL thread lcore\)/,
    explanation: 'dpvs.conf has more workers than DPVS has threads (--lcores)',
  },
  {
    pattern: /(\S+) supports (\d+) rx-queues and \d+ tx-queues at max, but (\d+) ../,
    explanation: 'dpvs.conf requests $3 queues on $1, which supports $2; set queue_number $2',
  },
  {
    pattern: /virtio_kni hotplug_add failed|add KNI port fail/,
    explanation: 'KNI needs /dev/vhost-net, which the node does not have; set kni off',
  },
  { pattern: /dpvs is already running/, explanation: 'DPVS is already running in this node' },
  {
    pattern: /RSS support requested but not supported by the device/,
    explanation: 'the NIC does not support receive side scaling (RSS), which DPVS requested',
  },
  {
    pattern: /ended with (signal 4|status 132)/,
    explanation: 'the build uses instructions that this CPU does not support; build for an older CPU',
  },
  {
    pattern: /fail to bring up (\S+)/,
    explanation: 'port $1 did not come up; its interface is down or its link is disconnected',
  },
  {
    pattern: /Invalid EAL parameters/,
    explanation:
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
      ? 'DPVS crashed while reading dpvs.conf; compare it with the sample configuration of your release'
      : 'DPVS crashed before printing anything: release 1.10.2 seeds the random number generator before DPDK is initialized, which crashes some DPDK releases; move rte_srand after rte_eal_init and rebuild';
  for (const { pattern, explanation } of FAILURES) {
    const match = pattern.exec(output);
    if (match) return explanation.replaceAll(/\$(\d)/g, (_, n: string) => match[Number(n)] ?? '');
  }
  return undefined;
}
