import type { Lab } from '../../../core/model/lab.ts';
import { getRoutingDomains } from '../../../core/model/lookup.ts';
import { type LintRule, locateKey } from '../rule.ts';

/** Finds the sysctls in the lab file whose dotted name matches and that have this value. */
function findSysctls({ nodes }: Lab, pattern: RegExp, value: number) {
  return nodes.flatMap((node) =>
    Object.entries(node.sysctls)
      .filter(([key, text]) => pattern.test(key.replaceAll('/', '.')) && Number(text) === value)
      .map(([key]) => ({ node, location: locateKey('nodes', node.name, 'sysctls', key) })),
  );
}

export const connMaxZeroRule: LintRule = {
  id: 'conn-max-zero',
  title: 'a connection table without room',
  reason:
    'Once the IPVS table has `net.ipv4.vs.conn_max` connections, Linux 7.2 drops new flows without a log line or an ICMP error. A value of 0 does not mean unlimited.',
  fix: 'Remove the sysctl, or set it well above the expected number of connections, including closed ones.',
  find: ({ lab }) =>
    findSysctls(lab, /^net\.ipv4\.vs\.conn_max$/, 0).map(({ node, location }) => ({
      location,
      message: `with conn_max 0, ${node.name} drops every new connection`,
    })),
};

export const ecmpSocketHashRule: LintRule = {
  id: 'ecmp-socket-hash',
  title: "an ECMP router that reuses the hash of the client's socket",
  reason:
    "With `fib_multipath_hash_policy` 1, Linux reuses the hash that a packet already has (fib_multipath_hash in route.c). If the router shares its kernel with the client, as containers do, that is the hash of the client's socket. It changes at every retransmission timeout, which can move the connection to another director.",
  fix: 'Remove the sysctl. Routers default to policy 3 with `fib_multipath_hash_fields` 55, which hashes the same fields.',
  find: ({ lab }) =>
    findSysctls(lab, /^net\.ipv4\.fib_multipath_hash_policy$/, 1)
      .filter(({ node }) => ['auto', 'host'].includes(node.kernel))
      .filter(({ node }) => getRoutingDomains(lab).some(({ routers }) => routers.includes(node.name)))
      .map(({ node, location }) => ({
        location,
        message: `with hash policy 1, ${node.name} can send a retransmission to another director`,
      })),
};

/** ipvsadm prints a firewall mark as a signed 32-bit number. */
const MAX_PRINTABLE_MARK = 2 ** 31 - 1;

export const highFwmarkRule: LintRule = {
  id: 'high-fwmark',
  title: 'a firewall mark that ipvsadm cannot restore',
  reason: `ipvsadm 1.31 lists and saves marks above ${MAX_PRINTABLE_MARK} as negative numbers, which ipvsadm-restore rejects.`,
  fix: 'Use a smaller mark.',
  find: ({ lab }) =>
    lab.services
      .filter(({ entry }) => entry?.kind === 'mark' && entry.mark > MAX_PRINTABLE_MARK)
      .map(({ name }) => ({
        location: locateKey('services', name, 'mark'),
        message: `ipvsadm saves the mark of ${name} as a negative number and cannot restore it`,
      })),
};
