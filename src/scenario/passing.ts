import type { CheckSpec } from '../checks/check.ts';
import { clientEnd } from '../checks/served.ts';
import { arrivals, heard } from '../checks/traffic.ts';
import { successorsOf } from '../faults/moves.ts';
import { macsOf, nodeOf } from '../model/lookup.ts';
import { routesBack, wireOf } from '../modes/index.ts';
import { endpoint } from '../net/cidr.ts';
import type { Case } from './fault-run.ts';

/** How long a reply may take that first went to the former master, in milliseconds: TCP sends it again after one second, then two. */
const REPLY_MS = 4000;

/**
 * Returns the check that replies pass the director which took over, where it must translate them. The client that is watched may not
 * notice: schedulers that count connections avoid a server with half-open ones. Packets count from `since` (microseconds).
 */
export function repliesPass({ lab, service, step, moves }: Case, since = 0): readonly CheckSpec[] {
  const wire = wireOf(service);
  if (step.outage === 'lasts' || moves.length === 0 || service.protocol !== 'tcp' || !routesBack(wire)) return [];
  const successors = [...new Set(moves.flatMap((m) => successorsOf(m)))];
  const clients = step.clients.map((name) => nodeOf(lab, name));
  const names = successors.map((n) => n.name).join(' or ');
  return [
    {
      id: 'failover.replies',
      subject: service.name,
      promise: `clients get replies of each real server that ${names} asks`,
      within: REPLY_MS,
      every: 50,
      look: (bed) => {
        const packets = bed.wire.since(since);
        const from = successors.flatMap((n) => macsOf(n));
        // A router may be between a director and its real servers: then both send the packet.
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
            asked.map((a) => `${a.node} ${a.replies ? 'replied' : 'was asked, and no reply came'}`).join(', ') ||
            'none asked',
          evidence: [...new Set(given.map((p) => `${p.segment}.pcap (tcp)`))],
        });
      },
    },
  ];
}
