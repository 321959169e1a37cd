import type { CheckSpec } from '../checks/check.ts';
import { clientEnd } from '../checks/served.ts';
import { arrivals, heard } from '../checks/traffic.ts';
import { successorsOf } from '../faults/moves.ts';
import { macsOf, nodeOf } from '../model/lookup.ts';
import { routesBack, wireOf } from '../modes/index.ts';
import { endpoint } from '../net/cidr.ts';
import type { FaultCase } from './fault-run.ts';

/** A reply that first went to the old master is retransmitted after 1 s and again 2 s later. */
const REPLY_MS = 4000;

/**
 * Checks that replies return through the new master in modes that translate them. The probe alone could miss this,
 * because least-connection schedulers avoid a server with half-open connections.
 */
export function repliesPass({ lab, service, step, moves }: FaultCase, since = 0): readonly CheckSpec[] {
  const wire = wireOf(service);
  if (step.outage === 'lasts' || moves.length === 0 || service.protocol !== 'tcp' || !routesBack(wire)) return [];
  const successors = [...new Set(moves.flatMap((m) => successorsOf(m)))];
  const clients = step.clients.map((name) => nodeOf(lab, name));
  const names = successors.map((n) => n.name).join(' or ');
  return [
    {
      id: 'failover.replies',
      subject: service.name,
      promise: `clients get replies from every real server that ${names} forwards to`,
      within: REPLY_MS,
      every: 50,
      look: (bed) => {
        const packets = bed.wire.since(since);
        const from = successors.flatMap((n) => macsOf(n));
        // With a router between the director and the real servers, the last hop has the router's MAC, so match by
        // client.
        const passed = new Set(packets.flatMap((p) => ('srcPort' in p && from.includes(p.srcMac) ? clientEnd(p) : [])));
        const given = arrivals(lab, service, packets).filter((p) => passed.has(clientEnd(p)));
        const answered = new Set(
          clients.flatMap((c) => heard(service, c, packets)).map((p) => endpoint(p.dst, p.dstPort)),
        );
        const asked = service.reals.flatMap(({ node }) => {
          const own = given.filter((p) => macsOf(nodeOf(lab, node)).includes(p.dstMac));
          return own.length === 0 ? [] : [{ node, replies: own.some((p) => answered.has(clientEnd(p))) }];
        });
        const silent = asked.filter((a) => !a.replies);
        return Promise.resolve({
          ok: silent.length === 0,
          seen:
            asked
              .map((a) => `${a.node} ${a.replies ? 'replied' : 'received requests but no reply arrived'}`)
              .join(', ') || 'no requests were forwarded',
          evidence: [...new Set(given.map((p) => `${p.segment}.pcap (tcp)`))],
        });
      },
    },
  ];
}
