import { faultDefinitions, reloadsProxy } from '../../cluster/faults/definitions.ts';
import {
  predictFailovers,
  predictWithdrawals,
  type VrrpFailover,
  type Withdrawal,
} from '../../cluster/faults/failovers.ts';
import { listDisabledServers } from '../../cluster/faults/server-effects.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findSubnetLink, getNode, getPreferredMasters, getVrrpMemberNames } from '../../core/model/lookup.ts';
import { isFabric } from '../../core/model/routing-graph.ts';
import type { RoutingDomain } from '../../core/model/routing-protocols.ts';
import type { RealServer } from '../../core/model/service.ts';
import { type Expectation, type Fault, type FaultStep, waives } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { formatList } from '../../core/text/format.ts';

/** One change that a fault step makes, and the state in which the lab then settles. */
export interface Phase {
  /** Unique within the step. */
  readonly key: string;
  readonly step: FaultStep;
  readonly fault: Fault;
  readonly heals: boolean;
  /** The lab without what the other active faults have disabled. Predictions for this fault start from it. */
  readonly lab: Lab;
  readonly failovers: readonly VrrpFailover[];
  readonly withdrawals: readonly Withdrawal[];
  /** The phases that injected the faults which are active afterwards. */
  readonly active: readonly Phase[];
  /** The recovery that this fault interrupts. The order of their transitions cannot be predicted. */
  readonly interrupted?: Phase;
  readonly expectations: readonly Expectation[];
}

/** Returns a step's phases in order. */
export function listPhases(fullLab: Lab, step: FaultStep): readonly Phase[] {
  const inject = (key: string, fault: Fault, earlier: readonly Phase[], more: Partial<Phase>): Phase => {
    const lab = earlier.reduce(withoutDisabledParts, fullLab);
    const active = [...earlier];
    const failovers = predictFailovers(lab, fault).filter(({ vrrp }) => !lab.omittedGroups?.includes(vrrp.name));
    const effects = { failovers, withdrawals: predictWithdrawals(lab, fault) };
    const phase = { key, step, fault, heals: false, lab, ...effects, active, expectations: [], ...more };
    active.push(phase);
    return phase;
  };
  const heal = ({ interrupted: _, ...injection }: Phase): Phase => {
    const active = injection.active.slice(0, -1);
    const expectations = active[0] ? [] : step.healed;
    return { ...injection, key: `heal ${injection.key}`, heals: true, active, expectations };
  };
  const injections: Phase[] = [];
  for (const [i, fault] of step.faults.entries())
    injections.push(
      inject(`fault ${i + 1}`, fault, injections, i === step.faults.length - 1 ? { expectations: step.during } : {}),
    );
  const recoveries = injections.map(heal).reverse();
  if (!step.interruption || !recoveries[0]) return [...injections, ...recoveries];
  const interruption = inject('interruption', step.interruption.fault, [], { interrupted: recoveries[0] });
  return [...injections, interruption, heal(interruption)];
}

/** Returns the lab without the VRRP members, next hops and real servers that a phase's fault disables. */
export function withoutDisabledParts(lab: Lab, { fault, withdrawals }: Phase): Lab {
  const { getAdvertEffect } = faultDefinitions[fault.kind];
  const vrrp = lab.vrrp.flatMap((instance) => {
    const isOut = ['stop', 'resign'].includes(getAdvertEffect(fault, instance, lab));
    const members = instance.members.filter(({ node }) => !isOut || node !== fault.node);
    return members.length > 0 ? { ...instance, members } : [];
  });
  const reduce = <D extends RoutingDomain>(domain: D): D => {
    const { members, routers, adjacencies } =
      withdrawals.find((w) => w.domain.name === domain.name)?.remaining ?? domain;
    return { ...domain, members, routers, adjacencies };
  };
  const services = lab.services.map((service) => {
    const disabled = listDisabledServers(lab, service, fault);
    return { ...service, realServers: service.realServers.filter((r) => !disabled.includes(r)) };
  });
  return {
    ...lab,
    vrrp,
    ospf: lab.ospf.map(reduce),
    bgp: (lab.bgp ?? []).map(reduce),
    staticDomains: (lab.staticDomains ?? []).map(reduce),
    services,
  };
}

/** Returns whether a fault is a maintenance, after which the node still serves its open connections. */
export function isGraceful({ kind }: Fault): boolean {
  return ['reload', 'drain', 'unhealthy'].includes(kind);
}

/** Returns the nodes that a fault acts on. */
export function listFaultNodes({ node, other }: Fault): readonly string[] {
  return other === undefined ? [node] : [node, other];
}

/** Completes a sentence about the state after a phase: "while lb1 is killed", "after lb1 is restarted". */
export function describePhase({ fault, heals, active }: Phase): string {
  const describe = (f: Fault, index: 0 | 1) => faultDefinitions[f.kind].describe(f)[index];
  const state = active[0] ? [`while ${formatList(active.map((p) => describe(p.fault, 0)))}`] : [];
  return [...(heals ? [`after ${describe(fault, 1)}`] : []), ...state].join(', ');
}

/** Returns the instances that a tracker may move because of a fault. What a tracker depends on is unknown. */
export function listTrackedInstances(phase: Phase): readonly VrrpInstance[] {
  const { lab, fault, failovers } = phase;
  return lab.vrrp.filter(
    (vrrp) =>
      vrrp.trackerDelayMs !== undefined &&
      (!faultDefinitions[fault.kind].losslessReason || mayForgetHealth(phase)) &&
      !failovers.some((f) => f.vrrp === vrrp) &&
      !isBackup(vrrp, fault.node),
  );
}

export function isBackup(vrrp: VrrpInstance, node: string): boolean {
  return getVrrpMemberNames(vrrp).includes(node) && !getPreferredMasters(vrrp).some((m) => m.node === node);
}

/** Returns by how much the active faults can delay a response. */
export function getAddedLatencyMs(phases: readonly Phase[]): number {
  return phases.reduce((sumMs, { fault }) => sumMs + (faultDefinitions[fault.kind].getAddedLatencyMs?.(fault) ?? 0), 0);
}

/** Returns whether a phase changes the links of a fabric across which directors check their servers. */
export function reroutesHealthChecks({ lab, fault, withdrawals }: Phase): boolean {
  if (withdrawals.length === 0) return false;
  const isRemote = (director: string, { address }: RealServer) => !findSubnetLink(getNode(lab, director), address);
  const servers = lab.services.flatMap(({ health, realServers }) => (health ? realServers : []));
  return withdrawals.some(({ domain, remaining }) => {
    const affected = domain.routers.includes(fault.node)
      ? remaining.members
      : remaining.members.filter((name) => name === fault.node);
    return affected.some((director) => servers.some((server) => isRemote(director, server)));
  });
}

/**
 * Returns the fabric in which a restored link can be used before its session is up, while the node behind it has no routes
 * (findings/frr-carrier-restores-withdrawn-next-hop.sh).
 */
export function findPrematureRouting({ fault, heals, withdrawals }: Phase): RoutingDomain | undefined {
  const restoresCarrier = heals && faultDefinitions[fault.kind].dropsPeerCarrier;
  const isolating = withdrawals.filter(({ domain, remaining }) => remaining.members.length < domain.members.length);
  return restoresCarrier ? isolating.map(({ domain }) => domain).find(isFabric) : undefined;
}

/** Returns whether a recovery can come while health checks are failing, so that they may still remove a server. */
export function interruptsHealthChecks(phase: Phase): boolean {
  return reconnectsDirector(phase) || reroutesHealthChecks(phase) || (phase.heals && phase.step.gaps !== undefined);
}

/** Like `interruptsHealthChecks`, for a proxy. Its checks also fail while VRRP knows that a link is cut. */
export function interruptsProxyChecks(phase: Phase): boolean {
  const { lab, fault, heals } = phase;
  const restoresLink = heals && fault.kind === 'cut' && (lab.proxies ?? []).some(({ node }) => node === fault.node);
  return restoresLink || interruptsHealthChecks(phase);
}

/** Returns whether a phase reconnects a director that kept running, so that its health checks may have failed or be failing. */
export function reconnectsDirector({ lab, fault, heals }: Phase): boolean {
  if (fault.kind === 'isolate') return heals;
  const isDirector = getNode(lab, fault.node).kind === 'director';
  return heals && isDirector && faultDefinitions[fault.kind].maySkipGarpOnRecovery(fault, lab);
}

/**
 * Returns whether a reload may send requests to a server that is down. HAProxy does so by default, so a derived scenario only
 * measures it, like the failure of that server.
 */
export function mayForgetHealth({ lab, step, fault }: Phase): boolean {
  return reloadsProxy(fault) && step.faults.length > 1 && waives(step, 'server state') && !lab.isStrict;
}
