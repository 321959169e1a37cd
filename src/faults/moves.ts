import type { DataPlane } from '../drivers/driver.ts';
import type { RoutingDomain } from '../model/bgp.ts';
import type { Fault } from '../model/fault.ts';
import type { Lab } from '../model/lab.ts';
import { bestOf, domainsIn, isCable, linkTo, nodeOf, serviceOf } from '../model/lookup.ts';
import type { Interface, LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { VrrpInstance, VrrpMember } from '../model/vrrp.ts';
import { dataPlaneOf, noticesCable } from './data-plane.ts';
import { faults } from './index.ts';

/** The expected failover of a VRRP instance during a fault. */
export interface VrrpFailover {
  readonly vrrp: VrrpInstance;
  readonly from: LabNode;
  readonly to: LabNode;
  /** Other directors that may take over instead, because their priority or timer is about the same. */
  readonly or: readonly LabNode[];
  /** Whether the original master takes over again after the fault is healed. */
  readonly returns: boolean;
  /** Whether the original master still sends adverts after the fault is healed, until it hears a preferred master. */
  readonly yields: boolean;
  /** Whether the original master's keepalived restarts when the fault is healed. */
  readonly starts: boolean;
  /** The master sends a priority 0 advert, so the backups do not wait for the master down interval. */
  readonly resigned: boolean;
  /** Set if the fault targets the master's data plane, whose failure the master must detect itself. */
  readonly dataPlane?: DataPlane;
  /** How long the master takes to detect the restored link. Absent if detection is immediate or no link was cut. */
  readonly cable?: DataPlane['noticed'];
}

/**
 * Returns whether a director still considers itself master when the fault is healed, because it was merely unreachable.
 */
function isStillMaster(lab: Lab, fault: Fault, vrrp: VrrpInstance): boolean {
  const { adverts, staysMaster } = faults[fault.kind];
  return adverts(fault, vrrp, lab) !== 'resign' && staysMaster(fault, lab);
}

/** Returns whether healing the fault restarts keepalived. */
export function startsAnew(lab: Lab, fault: Fault, vrrp: VrrpInstance): boolean {
  const ends = fault.program !== undefined || faults[fault.kind].node(fault) === 'ends';
  return ends && !isStillMaster(lab, fault, vrrp);
}

/** Timers that expire closer together than this may fire in either order. */
const SAME_MS = 100;

/**
 * Returns whether another backup may take over instead of the preferred one: either their priorities are equal, or
 * preemption is off and their skew times (RFC 5798 §6.1) are close enough to race.
 */
function isAsSoon({ preempt, version, advert }: VrrpInstance, best: VrrpMember, other: VrrpMember): boolean {
  const later = ((best.priority - other.priority) / 256) * (version === 3 ? advert : 1000);
  return later === 0 || (!preempt && later < SAME_MS);
}

/**
 * Returns whether a director leaves an instance because it is the peer on a point-to-point link that the fault cuts.
 */
function isDarkened(lab: Lab, fault: Fault, vrrp: VrrpInstance, other: string): boolean {
  if (!faults[fault.kind].darkens || !nodeOf(lab, other).carrier) return false;
  const segments = fault.segments.filter((s) => isCable(lab, s, [fault.node, other]));
  return segments.length > 0 && faults[fault.kind].adverts({ ...fault, segments }, vrrp, lab) === 'stop';
}

/**
 * Predicts which VRRP instances fail over during a fault, and to which director. The master is the director with the
 * highest priority. In a tie it is the fault's target, which is made master beforehand.
 */
export function movesOf(lab: Lab, fault: Fault): readonly VrrpFailover[] {
  return lab.vrrp.flatMap((vrrp): VrrpFailover[] => {
    const best = bestOf(vrrp).find((m) => m.node === fault.node);
    const rest = vrrp.members.filter((m) => m !== best && !isDarkened(lab, fault, vrrp, m.node));
    const [successor] = rest;
    if (!best || !successor) return [];
    const adverts = faults[fault.kind].adverts(fault, vrrp, lab);
    if (adverts !== 'stop' && adverts !== 'resign') return [];
    const dataPlane = dataPlaneOf(lab, fault);
    const cable = faults[fault.kind].darkens ? noticesCable(lab, fault) : undefined;
    // A restarted director begins as a backup and only preempts a lower priority. Between two masters, the higher
    // priority wins, then the higher address (RFC 5798 §6.4.3).
    const still = isStillMaster(lab, fault, vrrp);
    const returns = still
      ? vrrp.members.indexOf(best) < vrrp.members.indexOf(successor)
      : vrrp.preempt && bestOf(vrrp).length === 1;
    return [
      {
        ...(dataPlane ? { dataPlane } : {}),
        ...(cable ? { cable } : {}),
        vrrp,
        from: nodeOf(lab, best.node),
        to: nodeOf(lab, successor.node),
        or: rest.filter((m) => m !== successor && isAsSoon(vrrp, successor, m)).map((m) => nodeOf(lab, m.node)),
        returns,
        yields: still && !returns,
        starts: startsAnew(lab, fault, vrrp),
        resigned: adverts === 'resign',
      },
    ];
  });
}

/**
 * Returns the instances left without a master during a fault, because their only director fails or both lose their
 * shared link.
 */
export function orphanedBy(lab: Lab, fault: Fault): readonly VrrpInstance[] {
  return lab.vrrp.filter(
    (vrrp) =>
      vrrp.members.every((m) => m.node === fault.node || isDarkened(lab, fault, vrrp, m.node)) &&
      ['stop', 'resign'].includes(faults[fault.kind].adverts(fault, vrrp, lab)),
  );
}

/** Returns the directors that may take over an instance. */
export function successorsOf({
  to,
  or = [],
}: Pick<VrrpFailover, 'to'> & Partial<Pick<VrrpFailover, 'or'>>): readonly LabNode[] {
  return [to, ...or];
}

/** Returns the instances that end up with two masters because the fault blocks adverts between them. */
export function splitBy(lab: Lab, fault: Fault): readonly VrrpInstance[] {
  return lab.vrrp.filter((vrrp) => faults[fault.kind].adverts(fault, vrrp, lab) === 'split');
}

/** A director that stops announcing a VIP because of a fault. */
export interface Withdrawal {
  readonly domain: RoutingDomain;
  readonly from: string;
  /** The neighbours are notified; otherwise they must notice the silence. */
  readonly notified: boolean;
  /** Whether BFD detects the failure or is notified of it. False if the routing daemon is merely suspended. */
  readonly seenByBfd: boolean;
  /** Set if the fault targets the director's data plane, whose failure the director must detect itself. */
  readonly dataPlane?: DataPlane;
  /** The services whose VIPs the director removes because they lose quorum, if any. */
  readonly quorum?: readonly Service[];
}

/**
 * Returns the services that lose quorum because a fault cuts the director off from all their real servers. The effect
 * on routing is only predictable if the quorum-down commands remove every VIP of the domain, so the list is empty
 * otherwise.
 */
function quorumLost(lab: Lab, fault: Fault, domain: RoutingDomain): readonly Service[] {
  const story = faults[fault.kind];
  if (story.aim !== 'wires' || story.serving(fault) !== 'silent') return [];
  const node = nodeOf(lab, fault.node);
  const services = domain.services.map((s) => serviceOf(lab, s));
  const isLost = ({ vip, reals, health, quorum }: Service) =>
    health !== undefined &&
    quorum?.down?.includes(vip) === true &&
    reals.every((r) => fault.segments.includes(cardTo(node, r.address)?.segment ?? ''));
  const lost = services.filter(isLost);
  return services.every((s) => lost.some(({ vip }) => vip === s.vip)) ? lost : [];
}

/** Finds the node's interface on the same subnet as an address. */
function cardTo(node: LabNode, address: string): Interface | undefined {
  return node.interfaces.find((i) => i.name === linkTo(node, address)?.name);
}

/** Predicts the route withdrawals that a fault causes. */
export function withdrawalsOf(lab: Lab, fault: Fault): readonly Withdrawal[] {
  return domainsIn(lab).flatMap((domain): Withdrawal[] => {
    if (!domain.members.includes(fault.node)) return [];
    const routing = faults[fault.kind].routing(fault, domain, lab);
    if (routing === 'stays') {
      const quorum = quorumLost(lab, fault, domain);
      return quorum.length === 0 ? [] : [{ domain, from: fault.node, notified: true, seenByBfd: true, quorum }];
    }
    const dataPlane = dataPlaneOf(lab, fault);
    return [
      {
        ...(dataPlane ? { dataPlane } : {}),
        domain,
        from: fault.node,
        notified: routing === 'notified',
        seenByBfd: routing !== 'silent beside BFD',
      },
    ];
  });
}
