import type { Budget } from '../../core/model/check-summary.ts';
import {
  findVrrpInstanceByAddress,
  getNode,
  getNodeMacs,
  getServiceVrrpInstances,
  getVrrpMemberNames,
} from '../../core/model/lookup.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { getForwardingPath, requiresDirectorAsGateway } from '../../core/modes/index.ts';
import { formatList } from '../../core/text/list.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import {
  findSplitBrainInstances,
  getPossibleSuccessors,
  predictWithdrawals,
  restartsKeepalived,
  type VrrpFailover,
} from '../../nodes/faults/failovers.ts';
import type { Action } from '../actions/action.ts';
import { createHealAction, createInjectAction } from '../actions/faults.ts';
import { waitForKeepalivedStartup } from '../actions/readiness.ts';
import { createBfdAction } from '../actions/routing.ts';
import { citeFrames } from '../analysis/frames.ts';
import {
  findClientReplies,
  findServerArrivals,
  getDestinationEndpoint,
  getSourceEndpoint,
} from '../analysis/traffic.ts';
import {
  extendForAnnouncementRace,
  getPreemptionBudget,
  getRejoinBudget,
  getRouteRecoveryBudget,
  getTakeoverBudget,
  maxElectionMs,
} from '../prediction/budget.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';
import { type Check, passIf } from './check.ts';
import type { FaultCase } from './fault-case.ts';
import { buildSoleMasterCheck, evaluateMasters } from './redundancy/adverts.ts';
import { buildAnnouncementChecks, hasAnnouncementRace } from './redundancy/announcements.ts';
import { buildRouteRecoveryCheck, buildWithdrawalCheck } from './redundancy/routes.ts';
import {
  buildFailbackCheck,
  buildNoPreemptionCheck,
  buildTakeoverCheck,
  findElectionStart,
  findFailbackAdvert,
  formatAlternatives,
} from './redundancy/takeover.ts';

/** A reply that first went to the old master is retransmitted after 1 s and again 2 s later. */
const REPLY_TIMEOUT_MS = 4000;

/** Describes which director takes over. */
export function describeSuccessors(failovers: readonly VrrpFailover[]): string {
  return formatList([...new Set(failovers.map((failover) => formatAlternatives(getPossibleSuccessors(failover))))]);
}

/** Builds the checks of how VRRP and routing react to a fault. */
export function buildFailoverChecks({ lab, step: { fault }, failovers }: FaultCase): readonly Check[] {
  const inject = createInjectAction(fault);
  return [
    ...failovers.flatMap((failover) => [
      buildTakeoverCheck(fault, failover),
      ...buildAnnouncementChecks(
        'failover',
        failover.vrrp,
        getPossibleSuccessors(failover),
        inject,
        getTakeoverBudget(failover).ms,
      ),
    ]),
    ...predictWithdrawals(lab, fault).map((withdrawal) => buildWithdrawalCheck(lab, fault, withdrawal)),
    ...findSplitBrainInstances(lab, fault).map((vrrp) =>
      buildMastersCheck(vrrp, [fault.node, fault.other ?? ''], inject),
    ),
  ];
}

/** Creates the actions that `buildReturnChecks` needs after the fault is healed. */
export function createReturnActions({ lab, step: { fault }, failovers }: FaultCase): readonly Action[] {
  const oldMasters = failovers.map((m) => m.from.name);
  return [
    { name: 'wait for keepalived', run: (testbed) => waitForKeepalivedStartup(testbed, oldMasters) },
    ...predictWithdrawals(lab, fault).flatMap((w) =>
      w.domain.bfd ? createBfdAction(w.domain, getRouteRecoveryBudget(w).ms) : [],
    ),
  ];
}

/** Builds the checks of how VRRP and routing react when a fault is healed. */
export function buildReturnChecks({ lab, step: { fault }, failovers }: FaultCase): readonly Check[] {
  const heal = createHealAction(fault);
  const maySkipGarp = faultDefinitions[fault.kind].maySkipGarpOnRecovery(fault, lab);
  return [
    ...failovers.flatMap((failover) => {
      const { vrrp, from, failsBack } = failover;
      if (!failsBack) return buildNoPreemptionCheck(fault, failover);
      if (maySkipGarp && vrrp.garpRefreshMs === 0) return buildFailbackCheck(fault, failover);
      const timeoutMs = getPreemptionBudget(failover).ms + (maySkipGarp ? vrrp.garpRefreshMs : 0);
      return [buildFailbackCheck(fault, failover), ...buildAnnouncementChecks('return', vrrp, [from], heal, timeoutMs)];
    }),
    ...findSplitBrainInstances(lab, fault).map((vrrp) => buildMastersCheck(vrrp, [vrrp.members[0]?.node ?? ''], heal)),
    ...predictWithdrawals(lab, fault).map((withdrawal) => buildRouteRecoveryCheck(lab, fault, withdrawal)),
  ];
}

/** Builds the checks of the instances that a reload or restart could split without any predicted change of master. */
export function buildSoleMasterChecks(
  { lab, step: { fault }, failovers }: FaultCase,
  phase: 'fault' | 'heal',
): readonly Check[] {
  const change = (phase === 'fault' ? createInjectAction : createHealAction)(fault);
  return lab.vrrp
    .filter((vrrp) => getVrrpMemberNames(vrrp).includes(fault.node) && !failovers.some((f) => f.vrrp === vrrp))
    .filter((vrrp) => fault.configFile || (phase === 'heal' && restartsKeepalived(lab, fault, vrrp)))
    .map((vrrp) => buildSoleMasterCheck(vrrp, change));
}

/** Checks which directors are master after a partition begins or ends. */
function buildMastersCheck(vrrp: VrrpInstance, nodes: readonly string[], change: Action<TimeRange>): Check {
  return {
    id: 'expect.master',
    subject: vrrp.name,
    expected: `${formatList(nodes)} ${nodes.length > 1 ? 'are both master' : 'is the only master'} of ${vrrp.name}`,
    waitMs: maxElectionMs(vrrp) + vrrp.advertIntervalMs,
    evaluate: (recording) => {
      recording.result(change); // throws if the change failed
      return evaluateMasters(recording, vrrp, nodes);
    },
  };
}

/** Returns until when the healed node's VRRP timers can move a VIP: Infinity while keepalived starts, 0 without VRRP. */
export function findVrrpSettleTimeUs(recording: Recording, { lab, step: { fault }, failovers }: FaultCase): number {
  const instances = lab.vrrp.filter((vrrp) => vrrp.members.some((m) => m.node === fault.node));
  const timesUs = instances.map((vrrp) => {
    const failover = failovers.find((m) => m.vrrp === vrrp && m.failsBack);
    const advert = failover && findFailbackAdvert(recording, fault, vrrp);
    const budget = failover
      ? getPreemptionBudget(failover)
      : getRejoinBudget([vrrp], fault.node, restartsKeepalived(lab, fault, vrrp));
    return advert?.timeUs ?? findElectionStart(recording, fault, [vrrp]).startUs + 1000 * budget.ms;
  });
  return Math.max(0, ...timesUs);
}

/** Extends the recovery budget if the capture shows an announcement race. */
export function adjustRecoveryBudget(
  recording: Recording,
  { lab, step, service, failovers }: FaultCase,
  budget: Budget,
): Budget {
  const packets = recording.packets({ startUs: recording.result(createHealAction(step.fault)).startUs }, 'control');
  const race = failovers
    .filter((failover) => failover.failsBack && getServiceVrrpInstances(lab, service).includes(failover.vrrp))
    .find(({ vrrp, from, to }) => hasAnnouncementRace(vrrp, to, from, packets));
  return race ? extendForAnnouncementRace(budget, race.to.name) : budget;
}

/**
 * Checks that replies return through the new master in modes that translate them. The probe alone could miss this,
 * because least-connection schedulers avoid a server with half-open connections.
 */
export function buildFailoverReplyChecks({ lab, service, step, failovers }: FaultCase): readonly Check[] {
  const serviceFailovers = failovers.filter(({ vrrp }) => vrrp === findVrrpInstanceByAddress(lab, service.vip));
  const translatesReplies = service.protocol === 'tcp' && requiresDirectorAsGateway(getForwardingPath(service));
  if (step.outage === 'until-healed' || !translatesReplies) return [];
  return serviceFailovers.map((failover) => ({
    id: 'failover.replies',
    subject: service.name,
    expected: `clients get replies from every real server that ${describeSuccessors([failover])} forwards to`,
    waitMs: REPLY_TIMEOUT_MS,
    evaluate: (recording) => {
      const packets = recording.packets({ startUs: recording.result(createInjectAction(step.fault)).value.startUs });
      const macs = getPossibleSuccessors(failover).flatMap((node) => getNodeMacs(node));
      // Match by client, because the last hop may be a router between the director and the real servers.
      const forwarded = new Set(
        packets.flatMap((p) => ('srcPort' in p && macs.includes(p.srcMac) ? getSourceEndpoint(p) : [])),
      );
      const delivered = findServerArrivals(lab, service, packets).filter((p) => forwarded.has(getSourceEndpoint(p)));
      const replies = step.clients.flatMap((client) => findClientReplies(service, getNode(lab, client), packets));
      const answered = new Set(replies.map(getDestinationEndpoint));
      const servers = service.realServers.flatMap(({ node }) => {
        const received = delivered.filter((p) => getNodeMacs(getNode(lab, node)).includes(p.dstMac));
        return received.length === 0 ? [] : { node, replied: received.some((p) => answered.has(getSourceEndpoint(p))) };
      });
      if (servers.length === 0) return { verdict: 'inconclusive', actual: 'no requests were forwarded' };
      return {
        verdict: passIf(servers.every((s) => s.replied)),
        actual: servers
          .map((s) => `${s.node} ${s.replied ? 'replied' : 'received requests but no reply arrived'}`)
          .join(', '),
        ...citeFrames(delivered),
      };
    },
  }));
}
