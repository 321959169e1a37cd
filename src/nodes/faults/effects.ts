import type { Budget } from '../../core/model/budget.ts';
import { findLongestBudget, withReason } from '../../core/model/budget.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getNode,
  getPreferredMasters,
  getServiceVrrpInstances,
  getVrrpMemberNames,
} from '../../core/model/lookup.ts';
import { isBgp, isStatic, type RoutingDomain } from '../../core/model/routing-protocols.ts';
import type { Service } from '../../core/model/service.ts';
import { type Fault, KERNEL_PROGRAM } from '../../core/model/step.ts';
import { getMasterDownBudget, getSkewBudget, getSyncGroup, type VrrpInstance } from '../../core/model/vrrp.ts';
import type { DataPlane } from '../drivers/driver.ts';
import { getDriver } from '../drivers/index.ts';
import { getRoutingDaemon } from '../frr/domain.ts';
import { KEEPALIVED } from '../keepalived/conf.ts';
import { type AdvertEffect, getDeletedVip, type RoutingEffect, targetsEntireNode } from './fault.ts';

/**
 * Returns the director's data plane if the fault targets that program. Without it, the director drops out of VRRP and
 * OSPF.
 */
export function getTargetedDataPlane(lab: Lab, fault: Fault): DataPlane | undefined {
  const dataPlane = getNodeDataPlane(lab, fault);
  return fault.program !== undefined && dataPlane?.program === fault.program ? dataPlane : undefined;
}

export function getNodeDataPlane(lab: Pick<Lab, 'nodes'>, fault: Fault): DataPlane | undefined {
  const node = getNode(lab, fault.node);
  return node.driver ? getDriver(node).dataPlane?.(node) : undefined;
}

/**
 * Returns the effect of a blocked link on an instance's adverts. Backups only take over if adverts stop for every
 * instance in the sync group.
 */
export function getBlockedLinkAdvertEffect(
  fault: Fault,
  vrrp: VrrpInstance,
  { vrrp: instances }: Pick<Lab, 'vrrp'>,
): AdvertEffect {
  return getSyncGroup(instances, vrrp).every((v) => fault.segments.includes(v.segment)) ? 'stop' : 'continue';
}

/** Returns the effect of a failed link on a director in a routing domain. */
export function getLinkRoutingEffect(fault: Fault, domain: RoutingDomain): RoutingEffect {
  return fault.segments.some((s) => domain.segments.includes(s)) ? 'silent' : 'unchanged';
}

/**
 * Returns the effect of carrier loss on an instance's adverts. Instances that track the link stop too, along with their
 * sync groups.
 */
export function getCarrierLossAdvertEffect(
  fault: Fault,
  vrrp: VrrpInstance,
  instances: readonly VrrpInstance[],
): AdvertEffect {
  const isAffected = (v: VrrpInstance) =>
    fault.segments.includes(v.segment) ||
    v.track.some((t) => 'segment' in t && t.weight === 0 && fault.segments.includes(t.segment));
  return getSyncGroup(instances, vrrp).some(isAffected) ? 'stop' : 'continue';
}

/**
 * Returns the effect on adverts when a director's program exits or hangs. `direct` applies to keepalived and the
 * kernel. `dataPlane` applies if keepalived monitors the data plane; otherwise it simply cannot send.
 */
export function getProgramAdvertEffect(
  lab: Lab,
  fault: Fault,
  effect: { readonly direct: AdvertEffect; readonly dataPlane: AdvertEffect },
): AdvertEffect {
  const { program } = fault;
  if (program === undefined || program === KEEPALIVED || program === KERNEL_PROGRAM) return effect.direct;
  const dataPlane = getTargetedDataPlane(lab, fault);
  if (!dataPlane) return 'continue';
  return dataPlane.detection ? effect.dataPlane : 'stop';
}

/**
 * Returns what routing neighbours observe when a director or one of its programs exits or hangs. A failed node goes
 * silent. A routing daemon has `daemonEffect`, and keeps announcing its routes without zebra. Without its
 * data plane, the director withdraws its routes or goes silent.
 */
export function getProgramRoutingEffect(
  lab: Lab,
  fault: Fault,
  domain: RoutingDomain,
  daemonEffect: RoutingEffect,
): RoutingEffect {
  if (isStatic(domain)) return targetsEntireNode(fault) || fault.program === 'bfdd' ? 'silent' : 'unchanged';
  // A graceful shutdown stops the routing daemon too, but possibly after the data plane that it sends through.
  if (fault.kind === 'stop' && fault.program === undefined && !getNodeDataPlane(lab, fault)) return 'notified';
  if (targetsEntireNode(fault)) return 'silent';
  const dataPlane = getTargetedDataPlane(lab, fault);
  if (dataPlane) return dataPlane.detection ? 'notified' : 'silent';
  const daemon = (isBgp(domain) && domain.program) || getRoutingDaemon(domain);
  if (fault.program !== daemon) return 'unchanged';
  // When bgpd exits, the kernel closes its connections.
  return isBgp(domain) && daemonEffect === 'silent' ? 'notified' : daemonEffect;
}

/**
 * Returns the instances that drop their addresses and elect a master again: the one with the VIP, and its sync group
 * (set_vrrp_backup in keepalived's core/keepalived_netlink.c).
 */
export function findReelectingInstances(lab: Lab, fault: Fault): readonly VrrpInstance[] {
  const vrrp = findVrrpInstanceByAddress(lab, getDeletedVip(fault));
  if (!vrrp || !getDriver(getNode(lab, fault.node)).restoresDeletedVips) return [];
  return getSyncGroup(lab.vrrp, vrrp);
}

/**
 * Returns how long a service may be down after a VIP is deleted. The master resigns and then waits for its skew time,
 * as the backups do, so any of them may win.
 */
export function getReelectionBudget(fault: Fault, service: Service, lab: Lab): Budget | undefined {
  const instances = findReelectingInstances(lab, fault);
  if (!getServiceVrrpInstances(lab, service).some((vrrp) => instances.includes(vrrp))) return undefined;
  return getNewElectionBudget(instances, getSkewBudget);
}

/**
 * Returns how long a service may be down after a director's links were restarted. A master cannot resign over a link that
 * is down, and returns as a backup, so every member waits for its master down interval.
 */
export function getNetworkRestartBudget({ node }: Fault, service: Service, lab: Lab): Budget | undefined {
  const instances = getServiceVrrpInstances(lab, service).filter((vrrp) => getVrrpMemberNames(vrrp).includes(node));
  const led = instances.filter((vrrp) => getPreferredMasters(vrrp).some((m) => m.node === node));
  const lossless = instances[0] && { ms: 0, description: 'a backup carries no traffic' };
  return getNewElectionBudget(led, getMasterDownBudget) ?? lossless;
}

/** Returns the longest time that any member of these instances waits before it takes over. */
function getNewElectionBudget(instances: readonly VrrpInstance[], getWait: typeof getSkewBudget): Budget | undefined {
  const longest = findLongestBudget(instances.flatMap((v) => v.members.map((m) => getWait(v, m.priority))));
  return longest && withReason('new election', longest);
}
