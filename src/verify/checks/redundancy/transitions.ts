import { getNode, getVrrpMemberNames } from '../../../core/model/lookup.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList } from '../../../core/text/format.ts';
import { faultDefinitions } from '../../../nodes/faults/definitions.ts';
import type { VrrpFailover } from '../../../nodes/faults/failovers.ts';
import { findSplitBrainInstances, getPossibleSuccessors, isOfStandby } from '../../../nodes/faults/failovers.ts';
import type { Action } from '../../actions/action.ts';
import { createChangeAction } from '../../actions/faults.ts';
import { createRestartWaitAction } from '../../actions/prepare-fault.ts';
import { readChange } from '../../actions/settle.ts';
import { advertLifetimeMs, findRecentSenders, getCurrentMasters } from '../../analysis/directors.ts';
import { citeFrames } from '../../analysis/traffic.ts';
import { readMasterTransitions } from '../../analysis/transitions.ts';
import { getPreemptionBudget, getTakeoverBudget, getTrackerBudget, maxElectionMs } from '../../prediction/budget.ts';
import type { Phase } from '../../prediction/phases.ts';
import { listFaultNodes, listTrackedInstances } from '../../prediction/phases.ts';
import type { Recording, TimeRange } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';
import { passIf } from '../check.ts';
import { evaluateTimer } from '../verdict.ts';
import { getMissedAdvertsTiming } from './adverts.ts';
import { buildRouteRecoveryCheck, buildWithdrawalCheck } from './routes.ts';
import { buildAnnouncementChecks, buildFailbackCheck, buildTakeoverCheck, formatAlternatives } from './takeover.ts';

/** Describes which director takes over. */
export function describeSuccessors(failovers: readonly VrrpFailover[]): string {
  return formatList([...new Set(failovers.map((failover) => formatAlternatives(getPossibleSuccessors(failover))))]);
}

/** Builds the checks of the changes of master and next hop that a phase requires. */
export function buildTransitionChecks(phase: Phase): readonly Check[] {
  const { lab, fault, heals, failovers, withdrawals, interrupted } = phase;
  if (interrupted) return [];
  const change = createChangeAction(phase);
  const maySkipGarp = faultDefinitions[fault.kind].maySkipGarpOnRecovery(fault, lab);
  const buildFailback = (failover: VrrpFailover) => {
    const { vrrp, from } = failover;
    const timeoutMs = getPreemptionBudget(failover).ms + (maySkipGarp ? vrrp.garpRefreshMs : 0);
    const announces = !maySkipGarp || vrrp.garpRefreshMs > 0;
    return [
      buildFailbackCheck(fault, failover),
      ...(announces ? buildAnnouncementChecks('return', vrrp, [from], change, timeoutMs) : []),
    ];
  };
  const buildTakeover = (failover: VrrpFailover) => [
    buildTakeoverCheck(fault, failover),
    ...buildAnnouncementChecks(
      'failover',
      failover.vrrp,
      getPossibleSuccessors(failover),
      change,
      getTakeoverBudget(failover).ms,
    ),
  ];
  return [
    ...(heals
      ? failovers.filter(({ failsBack }) => failsBack).flatMap(buildFailback)
      : failovers.flatMap(buildTakeover)),
    ...withdrawals
      .filter((withdrawal) => heals || !isOfStandby(withdrawal))
      .map((withdrawal) => (heals ? buildRouteRecoveryCheck : buildWithdrawalCheck)(lab, fault, withdrawal)),
    ...(heals
      ? []
      : findSplitBrainInstances(lab, fault).map((vrrp) => buildSplitBrainCheck(vrrp, listFaultNodes(fault), change))),
  ];
}

/** Checks that a partition took effect. */
function buildSplitBrainCheck(vrrp: VrrpInstance, nodes: readonly string[], change: Action<TimeRange>): Check {
  const evaluate = (recording: Recording): Evaluation => {
    recording.result(change); // throws if the change failed
    const masters = getCurrentMasters(recording, vrrp);
    return {
      verdict: passIf(masters.toSorted().join() === nodes.toSorted().join()),
      actual: `${vrrp.name}: ${formatList(masters) || 'no adverts'} in the last ${formatMs(advertLifetimeMs(vrrp))}`,
      timing: getMissedAdvertsTiming(recording, vrrp),
      ...citeFrames(findRecentSenders(recording, vrrp, advertLifetimeMs(vrrp)).map((s) => s.newest)),
    };
  };
  const expected = `${formatList(nodes)} are both master of ${vrrp.name}`;
  return {
    id: 'expect.master',
    subject: vrrp.name,
    expected,
    waitMs: maxElectionMs(vrrp) + vrrp.advertIntervalMs,
    evaluate,
  };
}

/** Builds the checks of the takeovers that trackers have caused by the time the lab has settled. */
export function buildTrackerChecks(phase: Phase): readonly Check[] {
  const { lab, heals, interrupted } = phase;
  const prefix = heals ? 'return' : 'failover';
  return (interrupted ? [] : listTrackedInstances(phase)).map((vrrp) => {
    const budget = getTrackerBudget(vrrp, true);
    const members = vrrp.members.map(({ node }) => getNode(lab, node));
    const [announcement] = buildAnnouncementChecks(prefix, vrrp, members, createChangeAction(phase), 0);
    const evaluate = (recording: Recording): Evaluation => {
      const { startUs, endUs } = readChange(recording, phase);
      const takeover = readMasterTransitions(recording, vrrp, startUs).findLast(({ isUp }) => isUp);
      if (!takeover) return { verdict: 'passed', actual: 'the master did not change', value: 'no takeover' };
      const readyUs = heals ? recording.result(createRestartWaitAction(phase)).endUs : endUs;
      const timer = { startUs, errorMs: (readyUs - startUs) / 1000, budgetMs: budget.ms, metric: 'firstAdvertMs' };
      const limits = { ...timer, minDelay: { ms: 0, sinceUs: startUs }, nodes: getVrrpMemberNames(vrrp) };
      const timed = evaluateTimer(recording, limits, takeover.timeUs, `first advert from ${takeover.director}`);
      const announced = announcement?.evaluate(recording);
      if (!announced || timed.verdict !== 'passed') return timed;
      return { ...timed, verdict: announced.verdict, actual: `${timed.actual}; announcements: ${announced.actual}` };
    };
    const expected = `if a tracker moves ${vrrp.name}, the new master takes over within ${formatMs(budget.ms)} (${budget.description}) and announces its addresses`;
    return { id: `${prefix}.master`, subject: vrrp.name, expected, evaluate };
  });
}
