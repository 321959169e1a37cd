import { getNode, getNodeMacs } from '../../core/model/lookup.ts';
import { getForwardingPath, requiresDirectorAsGateway } from '../../core/modes/index.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { getPossibleSuccessors } from '../../nodes/faults/failovers.ts';
import type { CheckSpec } from '../checks/check.ts';
import { getSourceEndpoint } from '../checks/connection-attribution.ts';
import { findClientReplies, findServerArrivals } from '../checks/traffic.ts';
import type { FaultCase } from './fault-run.ts';

/** A reply that first went to the old master is retransmitted after 1 s and again 2 s later. */
const REPLY_TIMEOUT_MS = 4000;

/**
 * Checks that replies return through the new master in modes that translate them. The probe alone could miss this,
 * because least-connection schedulers avoid a server with half-open connections.
 */
export function buildFailoverReplyChecks({ lab, service, step, moves }: FaultCase, sinceUs = 0): readonly CheckSpec[] {
  const path = getForwardingPath(service);
  if (
    step.outage === 'until-healed' ||
    moves.length === 0 ||
    service.protocol !== 'tcp' ||
    !requiresDirectorAsGateway(path)
  )
    return [];
  const successors = [...new Set(moves.flatMap((m) => getPossibleSuccessors(m)))];
  const clients = step.clients.map((name) => getNode(lab, name));
  const names = successors.map((n) => n.name).join(' or ');
  return [
    {
      id: 'failover.replies',
      subject: service.name,
      expected: `clients get replies from every real server that ${names} forwards to`,
      timeoutMs: REPLY_TIMEOUT_MS,
      intervalMs: 50,
      observe: (testbed) => {
        const packets = testbed.capture.packetsSince(sinceUs);
        const successorMacs = successors.flatMap((n) => getNodeMacs(n));
        // With a router between the director and the real servers, the last hop has the router's MAC, so match by
        // client.
        const forwardedClients = new Set(
          packets.flatMap((p) => ('srcPort' in p && successorMacs.includes(p.srcMac) ? getSourceEndpoint(p) : [])),
        );
        const delivered = findServerArrivals(lab, service, packets).filter((p) =>
          forwardedClients.has(getSourceEndpoint(p)),
        );
        const clientsWithReplies = new Set(
          clients.flatMap((c) => findClientReplies(service, c, packets)).map((p) => formatEndpoint(p.dst, p.dstPort)),
        );
        const results = service.realServers.flatMap(({ node }) => {
          const received = delivered.filter((p) => getNodeMacs(getNode(lab, node)).includes(p.dstMac));
          return received.length === 0
            ? []
            : [{ node, replied: received.some((p) => clientsWithReplies.has(getSourceEndpoint(p))) }];
        });
        const silent = results.filter((a) => !a.replied);
        return Promise.resolve({
          ok: silent.length === 0,
          actual:
            results
              .map((a) => `${a.node} ${a.replied ? 'replied' : 'received requests but no reply arrived'}`)
              .join(', ') || 'no requests were forwarded',
          evidence: [...new Set(delivered.map((p) => `${p.segment}.pcap (tcp)`))],
        });
      },
    },
  ];
}
