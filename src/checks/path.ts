import { appOf } from '../apps/index.ts';
import type { Lab } from '../model/lab.ts';
import { askedPorts, macsOf, nodeOf, realName, servedPorts } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { RealServer, Service } from '../model/service.ts';
import type { ForwardingPath } from '../modes/mode.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { droppedBy } from './dropped.ts';
import { framesOf } from './frames.ts';
import type { Observation } from './observation.ts';
import { clientEnd, isReached, kept, unreached } from './served.ts';
import { arrivals, askedWords, REQUESTS, type Traffic, type TransportPacket } from './traffic.ts';

export type GetTraffic = () => Promise<Traffic>;

/** Defines a check that evaluates a completed batch of traffic once, without polling. */
export function judged(
  id: string,
  service: Service,
  promise: string,
  traffic: GetTraffic,
  judge: (bed: Testbed, t: Traffic) => Omit<Observation, 'final'> | Promise<Omit<Observation, 'final'>>,
): CheckSpec {
  return {
    id,
    subject: service.name,
    promise,
    within: 0,
    every: 0,
    look: async (bed) => judge(bed, await traffic()),
  };
}

/** Counts distinct values: `rs1 ×10, rs2 ×10`. */
export function tally(values: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const v of values) counts.set(v, (counts.get(v) ?? 0) + 1);
  return [...counts].map(([v, n]) => `${v} ×${n}`).join(', ') || 'nothing';
}

const UNSPECIFIED: readonly string[] = ['0.0.0.0', '::'];

/** Checks that every request gets a response from one of the service's real servers. */
export function answersCheck(service: Service, traffic: GetTraffic): CheckSpec {
  const names = service.reals.map(realName);
  const { namesServer, oneWay } = appOf(service);
  const promise = `${REQUESTS} ${service.protocol === 'udp' ? 'datagrams' : 'connections'} to ${askedWords(service)} (more if needed to reach every real server) ${oneWay ? 'are received by' : 'are served by'} ${names.join(' and ')}`;
  const check = judged('service.responds', service, promise, traffic, (_bed, t) => {
    const good = t.requests.filter((r) => r.status === 200 && (!namesServer || names.includes(r.server)));
    const bad = t.requests
      .filter((r) => !good.includes(r))
      .map((r) => {
        if (r.status !== 0) return `status ${r.status} from ${r.server || 'an unknown server'}`;
        return oneWay ? 'lost' : 'no response';
      });
    return {
      ok: t.stretches[0].requests.length === REQUESTS && bad.length === 0,
      seen: `${good.length} ${oneWay ? 'received' : 'succeeded'} (${namesServer ? tally(good.map((r) => r.server)) : 'banner only'})${bad.length > 0 ? `, ${tally(bad)}` : ''}`,
      evidence: t.evidence,
    };
  });
  return { ...check, why: async (bed) => lostWords(bed, service, await traffic()) };
}

/** Inspects the nodes to explain why requests got no response. */
async function lostWords(bed: Testbed, { vip }: Service, t: Traffic): Promise<string | undefined> {
  if (t.requests.every((r) => r.status !== 0)) return undefined;
  // The kernel only assigns a source address if it has a route.
  const [client] = t.sources.filter((s) => !UNSPECIFIED.includes(s));
  const isLost = t.sources.length > 0 && client === undefined;
  const dropped = await Promise.all(bed.lab.nodes.map((node) => droppedBy(bed, node, client)));
  const words = [...(isLost ? [`${t.client.name} has no route to ${vip}`] : []), ...dropped.flat()];
  return words.length === 0 ? undefined : words.join('; ');
}

/** Returns where to find a service's packets in the captures. */
export function pcap(packets: readonly TransportPacket[], lab: Lab, service: Service): string[] {
  const seen = [...new Set(packets.map((p) => p.segment))];
  const segments = seen.length > 0 ? seen : lab.segments.map((s) => s.name);
  return segments.map((s) => `${s}.pcap (${portFilter(service)})`);
}

/** Builds a Wireshark display filter for a service's ports. */
function portFilter(service: Service): string {
  const ports = askedPorts(service);
  return `${service.protocol}.port ${ports.length === 1 ? `== ${ports[0]}` : `in {${ports.join(', ')}}`}`;
}

/** What packets must look like when they reach a real server. */
export interface ArrivalExpectation {
  readonly promise: string;
  /** The allowed source addresses. */
  readonly sources: (t: Traffic) => readonly string[];
  /** What to call those addresses in messages. */
  readonly called: string;
  /** Whether its destination is the real server or still the VIP. */
  readonly target: ForwardingPath['target'];
  readonly outer: ForwardingPath['outer'];
}

/** Checks the addresses that real servers see, both in the capture and as reported in their responses. */
export function sourceCheck(lab: Lab, service: Service, traffic: GetTraffic, rule: ArrivalExpectation): CheckSpec {
  return judged(`${service.mode}.source`, service, rule.promise, traffic, (bed, t) => {
    const sources = rule.sources(t);
    const seen = arrivals(lab, service, t.packets);
    const asked = askedPorts(service);
    const targets = (p: TransportPacket) =>
      rule.target === 'vip'
        ? p.dst === service.vip && asked.includes(p.dstPort)
        : service.reals.some((r) => r.address === p.dst && servedPorts(service, r).includes(p.dstPort));
    const wrapped = (p: TransportPacket) =>
      rule.outer === 'none'
        ? p.outer === undefined
        : p.outer?.kind === rule.outer &&
          (p.outer.checksum === true) === (service.tunnel?.checksum === true) &&
          service.reals.some((r) => r.address === p.outer?.dst);
    const wrong = seen.filter(
      (p) => !sources.includes(p.src) || !targets(p) || !wrapped(p) || !fromOneOf(t.directors, p),
    );
    const own = kept(lab, service, t);
    // Connections that a director serves locally are not translated.
    const strangers = own.filter(({ opening }) => !t.sources.includes(opening.src));
    const untranslated = new Set(own.map(({ opening }) => clientEnd(opening)));
    const words = [
      ...seen.map(
        (p) =>
          `${p.src} to ${p.dst}${p.outer ? ` inside ${p.outer.kind}${p.outer.checksum ? ' with a checksum' : ''} ${p.outer.src} to ${p.outer.dst}` : ''} from ${bed.nameOfMac(p.srcMac)}`,
      ),
      ...own.map(({ opening, node }) => `${opening.src} to ${opening.dst} served locally by ${node}`),
    ];
    const fromOthers = t.requests.filter(
      (r) =>
        r.seenClient !== '' &&
        !untranslated.has(r.seenClient) &&
        !sources.some((a) => r.seenClient.startsWith(`${a}:`) || r.seenClient.startsWith(`[${a}]:`)),
    );
    const missed = unreached(lab, service, t).map(realName);
    return {
      ok:
        seen.length + own.length > 0 &&
        wrong.length + strangers.length === 0 &&
        fromOthers.length === 0 &&
        missed.length === 0,
      seen: `${tally(words)}${missed.map((n) => `, no request reached ${n}`).join('')}; ${rule.called}${rule.called !== 'client' ? ` of ${t.directors.map((d) => d.name).join(' and ')}` : ''}: ${sources.join(', ') || 'none'}`,
      evidence: [...pcap(seen, lab, service), ...t.evidence],
      frames: framesOf([...seen, ...own.map((k) => k.opening)], [...wrong, ...strangers.map((k) => k.opening)]),
    };
  });
}

/** Returns which of these real servers received requests and sent nothing back. */
export function mute(
  lab: Lab,
  service: Service,
  t: Traffic,
  { reals, sent }: { readonly reals: readonly RealServer[]; readonly sent: readonly TransportPacket[] },
): readonly string[] {
  return reals
    .filter((r) => {
      const macs = macsOf(nodeOf(lab, r.node));
      return isReached(lab, service, t, r) && !sent.some((p) => macs.includes(p.srcMac));
    })
    .map((r) => r.node);
}

/**
 * Returns whether one of these nodes sent a frame. Also true if none of them (other than the receiver) is on the
 * segment, since the frame then came through a router.
 */
export function fromOneOf(nodes: readonly LabNode[], p: TransportPacket): boolean {
  const near = nodes.filter((n) => isOn(n, p.segment) && !macsOf(n).includes(p.dstMac));
  return near.length === 0 || near.some((n) => macsOf(n).includes(p.srcMac));
}

/**
 * Returns whether a frame is addressed to the physical or VRRP virtual MAC of one of these nodes. Also true if none of
 * them is on the segment.
 */
export function toOneOf(lab: Lab, nodes: readonly LabNode[], p: TransportPacket): boolean {
  const near = nodes.filter((n) => isOn(n, p.segment));
  return near.length === 0 || near.some((n) => macsOf(n, lab).includes(p.dstMac));
}

function isOn(node: LabNode, segment: string): boolean {
  return node.interfaces.some((i) => i.segment === segment);
}
