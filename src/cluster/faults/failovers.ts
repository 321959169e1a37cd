import type { Lab } from '../../core/model/lab.ts';
import {
  findSubnetLink,
  getAnyService,
  getNode,
  getPreferredMasters,
  getRoutingDomains,
  isPointToPoint,
  listDirectCables,
  listServices,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isFabric, losesGateway, predictDirectors, withoutNode } from '../../core/model/routing-graph.ts';
import {
  isBgp,
  isStatic,
  listStandbys,
  type RoutingDomain,
  withMemberTimers,
} from '../../core/model/routing-protocols.ts';
import {
  type BlackBoxService,
  isVirtualService,
  type RealServer,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import type { Fault } from '../../core/model/step.ts';
import { getSyncGroup, skewTimeMs, type VrrpInstance, type VrrpMember } from '../../core/model/vrrp.ts';
import type { DataPlane } from '../../programs/drivers/driver.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { getRoutingProgram } from '../../programs/index.ts';
import { getCommandEffects } from '../script-effects.ts';
import { faultDefinitions, getNodeDataPlane, getTargetedDataPlane } from './definitions.ts';
import { isDrainedByRoutes, targetsEntireNode } from './fault.ts';

/** The expected failover of a VRRP instance during a fault. */
export interface VrrpFailover {
  readonly vrrp: VrrpInstance;
  /** The instances that move together, including `vrrp`. keepalived waits for the slowest (vrrp_sync_can_goto_master). */
  readonly syncGroup: readonly VrrpInstance[];
  readonly from: LabNode;
  readonly to: LabNode;
  /** Other directors that may take over instead, because their priority or timer is about the same. */
  readonly alternatives: readonly LabNode[];
  /** Whether the original master takes over again after the fault is healed. */
  readonly failsBack: boolean;
  /** Whether the original master still sends adverts after the fault is healed, until it hears a preferred master. */
  readonly yields: boolean;
  /** Whether the original master's keepalived restarts when the fault is healed. */
  readonly restarts: boolean;
  /** The master sends a priority 0 advert, so the backups do not wait for the master down interval. */
  readonly resigned: boolean;
  /** Set if the fault targets the master's data plane, whose failure the master must detect itself. */
  readonly dataPlane?: DataPlane;
  /** How long the master takes to detect the restored link. Absent if detection is immediate or no link was cut. */
  readonly linkUpDetection?: DataPlane['detection'];
}

/**
 * Returns whether a director still considers itself master when the fault is healed, because it was merely unreachable.
 */
function isStillMaster(lab: Lab, fault: Fault, vrrp: VrrpInstance): boolean {
  const { getAdvertEffect, staysMaster } = faultDefinitions[fault.kind];
  return getAdvertEffect(fault, vrrp, lab) !== 'resign' && staysMaster(fault, lab);
}

/** Returns whether healing the fault restarts keepalived. */
export function restartsKeepalived(lab: Lab, fault: Fault, vrrp: VrrpInstance): boolean {
  const exits = fault.program !== undefined || faultDefinitions[fault.kind].getNodeEffect(fault) === 'exited';
  return exits && !isStillMaster(lab, fault, vrrp);
}

/** Timers that expire closer together than this may fire in either order. */
const TIMER_JITTER_MS = 100;

/**
 * Returns whether another backup may take over instead of the preferred one: either their priorities are equal, or
 * preemption is off and their skew times (RFC 5798 §6.1) are close enough to race.
 */
function mayWinElection(vrrp: VrrpInstance, best: VrrpMember, other: VrrpMember): boolean {
  const skewDifferenceMs = skewTimeMs(vrrp, other.priority) - skewTimeMs(vrrp, best.priority);
  return skewDifferenceMs === 0 || (!vrrp.preempt && skewDifferenceMs < TIMER_JITTER_MS);
}

/** Lists the segments on which a fault takes the carrier from the node at the other end of a point-to-point link. */
export function listDeadPeerLinks(lab: Lab, fault: Fault, peer: string): readonly string[] {
  const losesPower = fault.kind === 'kill' && targetsEntireNode(fault);
  const cables = losesPower ? listDirectCables(lab, fault.node) : [];
  const segments = faultDefinitions[fault.kind].dropsPeerCarrier ? fault.segments : cables;
  const noticesCarrier = peer !== fault.node && getNode(lab, peer).carrier;
  return noticesCarrier ? segments.filter((segment) => isPointToPoint(lab, segment, [fault.node, peer])) : [];
}

/** Returns whether a director leaves an instance because it is the peer on a point-to-point link that the fault takes down. */
function losesCarrierAsPeer(lab: Lab, fault: Fault, vrrp: VrrpInstance, other: string): boolean {
  const segments = listDeadPeerLinks(lab, fault, other);
  if (segments.length === 0) return false;
  if (fault.kind === 'cut') return faultDefinitions.cut.getAdvertEffect({ ...fault, segments }, vrrp, lab) === 'stop';
  const links = getNode(lab, other).interfaces.filter(({ segment }) => segments.includes(segment));
  const needsLink = ({ members, track }: VrrpInstance) =>
    members.some(
      ({ node, device, ignoresOwnLink }) =>
        node === other && !ignoresOwnLink && links.some(({ name }) => name === device),
    ) || track.some((item) => 'segment' in item && item.weight === 0 && segments.includes(item.segment));
  return getSyncGroup(lab.vrrp, vrrp).some(needsLink);
}

/**
 * Predicts which VRRP instances fail over during a fault, and to which director. The master is the director with the
 * highest priority. In a tie it is the fault's target, which is made master beforehand.
 */
export function predictFailovers(lab: Lab, fault: Fault): readonly VrrpFailover[] {
  return lab.vrrp.flatMap((vrrp): VrrpFailover | [] => {
    const best = getPreferredMasters(vrrp).find((m) => m.node === fault.node);
    const candidates = vrrp.members.filter((m) => m !== best && !losesCarrierAsPeer(lab, fault, vrrp, m.node));
    const [successor, ...others] = candidates;
    if (!best || !successor) return [];
    const adverts = faultDefinitions[fault.kind].getAdvertEffect(fault, vrrp, lab);
    if (adverts !== 'stop' && adverts !== 'resign') return [];
    const dataPlane = getTargetedDataPlane(lab, fault);
    const linkUpDetection = faultDefinitions[fault.kind].dropsPeerCarrier && getNodeDataPlane(lab, fault)?.detection;
    // A restarted director begins as a backup and only preempts a lower priority. Between two masters, the higher
    // priority wins, then the higher address (RFC 5798 §6.4.3).
    const remainsMaster = isStillMaster(lab, fault, vrrp);
    const failsBack = remainsMaster
      ? vrrp.members.indexOf(best) < vrrp.members.indexOf(successor)
      : vrrp.preempt && getPreferredMasters(vrrp).length === 1;
    return {
      ...(dataPlane ? { dataPlane } : {}),
      ...(linkUpDetection ? { linkUpDetection } : {}),
      vrrp,
      syncGroup: getSyncGroup(lab.vrrp, vrrp).filter((v) => v.members.some((m) => m.node === best.node)),
      from: getNode(lab, best.node),
      to: getNode(lab, successor.node),
      alternatives: others.filter((m) => mayWinElection(vrrp, successor, m)).map((m) => getNode(lab, m.node)),
      failsBack,
      yields: remainsMaster && !failsBack,
      restarts: restartsKeepalived(lab, fault, vrrp),
      resigned: adverts === 'resign',
    };
  });
}

/**
 * Returns the instances left without a master during a fault, because their only director fails or both lose their
 * shared link.
 */
export function findMasterlessInstances(lab: Lab, fault: Fault): readonly VrrpInstance[] {
  return lab.vrrp.filter(
    (vrrp) =>
      vrrp.members.every((m) => m.node === fault.node || losesCarrierAsPeer(lab, fault, vrrp, m.node)) &&
      ['stop', 'resign'].includes(faultDefinitions[fault.kind].getAdvertEffect(fault, vrrp, lab)),
  );
}

/**
 * Returns the instances whose master keeps them without their link. It ignores the cut, and the backups wait for the rest of the
 * sync group, so nothing responds at their addresses.
 */
export function findStrandedInstances(lab: Lab, fault: Fault): readonly VrrpInstance[] {
  return lab.vrrp.filter(
    (vrrp) =>
      ignoresCut(vrrp, fault) &&
      getPreferredMasters(vrrp).some(({ node }) => node === fault.node) &&
      faultDefinitions[fault.kind].getAdvertEffect(fault, vrrp, lab) === 'continue',
  );
}

/** Lists the addresses of the stranded instances that have no service, so that no request shows their loss. */
export function listStrandedAddresses(lab: Lab, fault: Fault): readonly string[] {
  const addresses = listVrrpAddresses({ vrrp: findStrandedInstances(lab, fault) });
  return addresses.filter((address) => !listServices(lab).some(({ vip }) => vip === address));
}

/** Returns whether a fault cuts the link of an instance on a director that is configured to ignore that. */
export function ignoresCut({ segment, members }: VrrpInstance, { kind, node, segments }: Fault): boolean {
  return kind === 'cut' && segments.includes(segment) && members.some((m) => m.node === node && m.ignoresOwnLink);
}

/** Returns the directors that may take over an instance. */
export function getPossibleSuccessors({ to, alternatives }: VrrpFailover): readonly LabNode[] {
  return [to, ...alternatives];
}

/** Returns the instances that end up with two masters because the fault blocks adverts between them. */
export function findSplitBrainInstances(lab: Lab, fault: Fault): readonly VrrpInstance[] {
  return lab.vrrp.filter((vrrp) => faultDefinitions[fault.kind].getAdvertEffect(fault, vrrp, lab) === 'split');
}

/** A director or a switch that stops announcing a VIP because of a fault, on some or all of its links. */
export interface Withdrawal {
  readonly domain: RoutingDomain;
  readonly from: string;
  /** The domain without what the fault has disabled. */
  readonly remaining: RoutingDomain;
  /** The neighbours are notified; otherwise they must notice the silence. */
  readonly notified: boolean;
  /** Whether BFD detects the failure or is notified of it. False if the routing daemon is merely suspended. */
  readonly detectedByBfd: boolean;
  /** Set if the director still sends, so that it notices the fault first and must tell its neighbours. */
  readonly isOneWay?: boolean;
  /** Set if the fault targets the director's data plane, whose failure the director must detect itself. */
  readonly dataPlane?: DataPlane;
  /** The services whose VIPs the director removes because they lose quorum, if any. */
  readonly quorum?: readonly VirtualService[];
  /** Set if the director redistributes its VIPs, which makes them external routes in OSPF. */
  readonly redistributes?: boolean;
  /** Set if the routers keep the routes for this long after the session has ended, because of graceful restart. */
  readonly restartTimeMs?: number;
  /** Set if only the routing daemon has exited, so that the director forwards what it gets in that time. */
  readonly keepsForwarding?: boolean;
  /** Set if the routing daemon outlives the failure of its session, and then refuses a new one for up to this long. */
  readonly errorWaitMs?: number;
}

/** Returns whether a withdrawal moves no traffic. */
export function isOfStandby({ domain, from }: Withdrawal): boolean {
  return listStandbys(domain).includes(from);
}

/**
 * Returns the services that lose quorum because a fault cuts the director off from all their real servers. The effect
 * on routing is only predictable if the quorum-down commands remove every VIP of the domain, so the list is empty
 * otherwise.
 */
function findServicesLosingQuorum(lab: Lab, fault: Fault, domain: RoutingDomain): readonly VirtualService[] {
  const definition = faultDefinitions[fault.kind];
  const cutsLinks = definition.targetKind === 'links' && definition.getServerEffect(fault) === 'silent';
  if (!cutsLinks && fault.kind !== 'isolate') return [];
  const node = getNode(lab, fault.node);
  const services = domain.services.map((s) => getAnyService(lab, s));
  const findInterfaceTo = (address: string) =>
    node.interfaces.find((i) => i.name === findSubnetLink(node, address)?.name);
  const isCutOff = (server: RealServer) =>
    cutsLinks
      ? fault.segments.includes(findInterfaceTo(server.address)?.segment ?? '')
      : getNode(lab, server.node).kind === 'realserver';
  const isLost = ({ vip, realServers, health, quorum }: VirtualService) =>
    health !== undefined &&
    getCommandEffects(node, quorum?.down).withdrawnAddresses.includes(vip) &&
    realServers.every(isCutOff);
  const lost = services.filter(isVirtualService).filter(isLost);
  return services.every((s) => lost.some(({ vip }) => vip === s.vip)) ? lost : [];
}

/** Returns whether every client of a fabric is still wired to a director. */
function hasOtherPath(domain: RoutingDomain, remaining: RoutingDomain): boolean {
  const reachesDirector = (router: string) => predictDirectors(remaining, router).minDistance < Infinity;
  return isFabric(domain) && domain.ingressRouters.every(reachesDirector);
}

/** Lists the servers of a service whose gateway is lost with a switch or its link. */
export function listStrandedServers(lab: Lab, { domain, remaining }: Withdrawal, service: Service): readonly string[] {
  const { backends, servers: named = [] } = service as BlackBoxService;
  const servers = isVirtualService(service) ? service.realServers.map(({ node }) => node) : (backends ?? named);
  return servers.filter((name) => !domain.members.includes(name) && losesGateway(lab, domain, remaining, name));
}

function withdrawsOnNotification({ routing }: LabNode): boolean {
  return routing !== undefined && getRoutingProgram(routing.program).withdrawsOnNotification === true;
}

/** Predicts the route withdrawals that a fault causes. */
export function predictWithdrawals(lab: Lab, fault: Fault): readonly Withdrawal[] {
  const domains = getRoutingDomains(lab).map((domain) => withMemberTimers(domain, fault.node));
  return domains.flatMap((domain): Withdrawal | [] => {
    const isSwitch = domain.routers.includes(fault.node);
    if (!isSwitch && !domain.members.includes(fault.node)) return [];
    const routing = faultDefinitions[fault.kind].getRoutingEffect(fault, domain, lab);
    const remaining = withoutNode(domain, fault.node, routing === 'unchanged' ? [] : fault.segments);
    if (isSwitch && (routing === 'unchanged' || !hasOtherPath(domain, remaining))) return [];
    // A director cannot withdraw a static route, and without BFD the router does not notice its failure either.
    const isDrained = fault.kind === 'drain' && isDrainedByRoutes(lab, getNode(lab, fault.node));
    if (isStatic(domain) && !isDrained && (!domain.bfd || routing !== 'silent')) return [];
    if (routing === 'unchanged') {
      const quorum = findServicesLosingQuorum(lab, fault, domain);
      return quorum.length === 0
        ? []
        : { domain, remaining, from: fault.node, notified: true, detectedByBfd: true, quorum };
    }
    const dataPlane = getTargetedDataPlane(lab, fault);
    const closesSession = ['kill', 'stop'].includes(fault.kind) && routing === 'notified' && !dataPlane;
    // bgpd keeps the routes after a closed connection or an expired hold time (RFC 8538 §4), but not if BFD ends the session.
    const timesOut = routing === 'silent-bfd-up' || (routing === 'silent' && !domain.bfd);
    const isRestart = withdrawsOnNotification(getNode(lab, fault.node))
      ? closesSession && fault.kind === 'kill'
      : closesSession || timesOut;
    const restartTimeMs = isBgp(domain) && isRestart ? domain.restartTimeMs : undefined;
    const outlivesSession = routing !== 'notified' && !['kill', 'stop'].includes(fault.kind);
    const errorWaitMs = isBgp(domain) && outlivesSession ? domain.errorWaitMs : undefined;
    return {
      ...(errorWaitMs && { errorWaitMs }),
      ...(dataPlane ? { dataPlane } : {}),
      ...(fault.kind === 'drop-ingress' && { isOneWay: true }),
      ...(restartTimeMs && { restartTimeMs, keepsForwarding: closesSession && !targetsEntireNode(fault) }),
      domain,
      remaining,
      from: fault.node,
      notified: routing === 'notified',
      detectedByBfd: routing !== 'silent-bfd-up',
      ...(!isSwitch && getDriver(getNode(lab, fault.node)).announces === 'routes' && { redistributes: true }),
    };
  });
}
