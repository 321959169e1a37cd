import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Fault } from '../../../core/model/fault.ts';
import { describeElectionTie, getNode, getVrrpMember } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { VRRP_OWNER_PRIORITY } from '../../../core/model/vrrp.ts';
import { masterDownIntervalMs, skewTimeMs } from '../../../core/model/vrrp-timers.ts';
import { formatMs } from '../../../core/net/duration.ts';
import type { Packet, VrrpPacket } from '../../../core/net/packet.ts';
import type { VrrpFailover } from '../../../nodes/faults/failovers.ts';
import { getPossibleSuccessors } from '../../../nodes/faults/failovers.ts';
import { createHealAction, createInjectAction } from '../../actions/faults.ts';
import type { MasterPeriod } from '../../analysis/directors.ts';
import { advertLifetimeMs, findMasterPeriods, getCurrentMasters, isSoleMaster } from '../../analysis/directors.ts';
import { citeFrames } from '../../analysis/frames.ts';
import { findKeepalivedLaunchUs, findKeepalivedReadyUs, findTimerStartUs } from '../../analysis/keepalived-startup.ts';
import { describeSilentMasters } from '../../analysis/silent-masters.ts';
import { isAdvertSentBy, readAdverts } from '../../analysis/vrrp-sender.ts';
import {
  getBackupWaitBudget,
  getPreemptionBudget,
  getRejoinBudget,
  maxElectionMs,
  SCHEDULING_MARGIN_MS,
} from '../../prediction/budget.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';
import { passIf } from '../check.ts';
import type { ProtocolTimer } from '../tolerance.ts';
import { evaluateTimer, toleranceMs } from '../tolerance.ts';
import { getMissedAdvertsTiming } from './adverts.ts';

/** Linux reports carrier changes at most once a second (net/core/link_watch.c). */
const CARRIER_DELAY_MS = 1000;
/** Takeovers that start within this time ran back to back. One took up to 100 ms in a UML guest, and over 200 ms with DPVS. */
const MAX_TAKEOVER_MS = 300;

/** Returns the adverts that any of these directors sent for an instance, including resignations. */
function findAdverts(recording: Recording, vrrp: VrrpInstance, nodes: readonly LabNode[], startUs = 0) {
  return readAdverts(recording, vrrp, startUs).filter((p) => nodes.some((node) => isAdvertSentBy(node, p)));
}

/** The bridge drops frames after capturing them, so this fault leaves adverts in the capture that nobody received. */
function isMuting({ kind }: Fault): boolean {
  return kind === 'mute';
}

/** Returns the advertised priority, or the configured one if the advert was held back. */
function getPriority(vrrp: VrrpInstance, { node, packet }: MasterPeriod): number {
  return packet.kind === 'vrrp' ? packet.priority : getVrrpMember(vrrp, node).priority;
}

export function formatAlternatives(nodes: readonly LabNode[]): string {
  return nodes.map((n) => n.name).join(' or ');
}

/** Checks that a backup takes over when its timer expires, counted from the old master's last advert. */
export function buildTakeoverCheck(fault: Fault, failover: VrrpFailover): Check {
  const { vrrp, from, dataPlane, linkUpDetection, syncGroup } = failover;
  const successors = getPossibleSuccessors(failover);
  const budget = getBackupWaitBudget(failover);
  const detectionMs = (dataPlane?.detection ?? linkUpDetection)?.ms ?? (fault.kind === 'cut' ? CARRIER_DELAY_MS : 0);
  return {
    id: 'failover.master',
    subject: vrrp.name,
    expected: `${formatAlternatives(successors)} becomes the only master ${formatMs(budget.ms)} after the last advert from ${from.name} (${budget.description})`,
    waitMs: detectionMs + budget.ms + maxElectionMs(vrrp),
    evaluate: (recording) => {
      const injection = recording.result(createInjectAction(fault)).value;
      const period = findMasterPeriods(recording, vrrp, injection.startUs).find(
        ({ node, startUs }) => startUs >= injection.startUs && successors.some(({ name }) => name === node),
      );
      const first = period?.packet;
      const findLastAdvert = (instance: VrrpInstance, mutedUs: number) =>
        findAdverts(recording, instance, [from]).findLast(
          (p) => (!first || p.timeUs < first.timeUs) && !(isMuting(fault) && p.timeUs > mutedUs),
        );
      const last = findLastAdvert(vrrp, injection.startUs);
      if (!last) throw new ObservationError(`${from.name} sent no adverts before the fault`);
      const silentUs = Math.max(...syncGroup.map((instance) => findLastAdvert(instance, injection.endUs)?.timeUs ?? 0));
      const backupWaitMs = last.priority === 0 ? skewTimeMs : masterDownIntervalMs;
      return evaluateTakeover(recording, vrrp, successors, first, {
        // A master that ignores the fault must not postpone the deadline.
        startUs: Math.min(silentUs, injection.endUs + 1000 * detectionMs),
        budgetMs: budget.ms,
        minDelay: { ms: period ? backupWaitMs(vrrp, getPriority(vrrp, period)) : 0, sinceUs: last.timeUs },
        muted: isMuting(fault) ? from.name : undefined,
      });
    },
  };
}

/** Returns when a healed director's election timers started, and whether its log shows that. */
export function findElectionStart(recording: Recording, fault: Fault, instances: readonly VrrpInstance[]) {
  const heal = recording.result(createHealAction(fault));
  const timesUs = instances.flatMap((vrrp) => findTimerStartUs(recording, vrrp, fault.node, heal.startUs) ?? []);
  if (timesUs.length > 0) return { startUs: Math.max(...timesUs), errorMs: 0, isLogged: true };
  const startUs = Math.max(heal.value.startUs, findKeepalivedReadyUs(recording, fault.node));
  return { startUs, errorMs: Math.max(0, heal.value.endUs - startUs) / 1000, isLogged: false };
}

/** Returns the first advert of a healed director. A restarted node may send it before it is reported ready. */
export function findFailbackAdvert(recording: Recording, fault: Fault, vrrp: VrrpInstance): VrrpPacket | undefined {
  const heal = recording.result(createHealAction(fault));
  const startUs = isMuting(fault) ? heal.value.endUs : heal.startUs;
  return findAdverts(recording, vrrp, [getNode(recording.lab, fault.node)], startUs).find((p) => p.priority > 0);
}

/** Checks that the recovered director preempts on time, counted from when it enters the BACKUP state. */
export function buildFailbackCheck(fault: Fault, failover: VrrpFailover): Check {
  const { vrrp, from, syncGroup } = failover;
  const election = getRejoinBudget(syncGroup, from.name, failover.restarts);
  const totalMs = getPreemptionBudget(failover).ms;
  return {
    id: 'return.master',
    subject: vrrp.name,
    expected: `${from.name} becomes the only master within ${formatMs(election.ms)} of rejoining the election (${election.description})`,
    waitMs: 2 * totalMs + maxElectionMs(vrrp),
    evaluate: (recording) => {
      recording.requireCollector('log', from.name);
      const healUs = recording.result(createHealAction(fault)).startUs;
      const { isLogged, ...start } = findElectionStart(recording, fault, syncGroup);
      if (start.startUs === Number.POSITIVE_INFINITY)
        return { verdict: 'failed', actual: `keepalived on ${from.name} is still starting` };
      // vrrp_startup_delay begins while keepalived is still starting.
      const launchUs = findKeepalivedLaunchUs(recording, from.name, healUs);
      const result = evaluateTakeover(recording, vrrp, [from], findFailbackAdvert(recording, fault, vrrp), {
        ...start,
        budgetMs: isLogged ? election.ms : totalMs,
        minDelay: { ms: minPreemptionMs(failover), sinceUs: launchUs },
      });
      return failOnSilentMaster(recording, vrrp, from, result);
    },
  };
}

/** Turns a pass into a failure while another director is also in the MASTER state. */
function failOnSilentMaster(recording: Recording, vrrp: VrrpInstance, master: LabNode, result: Evaluation): Evaluation {
  const silent = result.verdict === 'passed' ? describeSilentMasters(recording, vrrp, [master.name]) : [];
  if (silent.length === 0) return result;
  return { ...result, verdict: 'failed', final: false, actual: `${result.actual}, but ${silent.join(' and ')}` };
}

/**
 * Returns how long a restarted director must wait before preempting. Adverts restart its master down timer until
 * preempt_delay expires. That delay binds neither the address owner nor a sync group.
 */
function minPreemptionMs({ vrrp, from, restarts }: VrrpFailover): number {
  const { priority } = getVrrpMember(vrrp, from.name);
  if (!restarts || priority === VRRP_OWNER_PRIORITY) return 0;
  if (vrrp.preemptDelayMs === 0 || vrrp.sync !== undefined) return vrrp.startupDelayMs;
  return vrrp.startupDelayMs + vrrp.preemptDelayMs + masterDownIntervalMs(vrrp, priority) - vrrp.advertIntervalMs;
}

/**
 * Returns for how long keepalived had been busy when it sent an advert. It takes over one instance at a time, and serves
 * no other timer while it adds the addresses and sends gratuitous ARP.
 */
function measureTakeoverBacklogMs(recording: Recording, node: string, advertUs: number): number {
  const { lab, stageStartUs } = recording;
  const logged = recording.logs(node).filter(({ text }) => text.includes('Entering MASTER STATE'));
  // A guest kernel may relay the log only once keepalived is idle again, so first adverts count too.
  const advertised = lab.vrrp
    .flatMap(
      (vrrp) =>
        findAdverts(recording, vrrp, [getNode(lab, node)], stageStartUs - 1000 * advertLifetimeMs(vrrp))[0] ?? [],
    )
    .filter(({ timeUs }) => timeUs > stageStartUs);
  const busySinceUs = [...logged, ...advertised]
    .flatMap(({ timeUs }) => (timeUs < advertUs ? timeUs : []))
    .sort((a, b) => b - a)
    .reduce((sinceUs, timeUs) => (sinceUs - timeUs <= 1000 * MAX_TAKEOVER_MS ? timeUs : sinceUs), advertUs);
  return (advertUs - busySinceUs) / 1000;
}

/** Mentions a lower priority than expected, because that lengthens the master down interval. */
function describeFirstAdvert(vrrp: VrrpInstance, period: MasterPeriod): string {
  const actual = getPriority(vrrp, period);
  const expected = getVrrpMember(vrrp, period.node).priority;
  return `first advert from ${period.node}${actual < expected ? ` (priority ${actual} instead of ${expected})` : ''}`;
}

/** Evaluates a candidate's first advert. The others must yield by its second one, and it must then advertise alone. */
function evaluateTakeover(
  recording: Recording,
  vrrp: VrrpInstance,
  candidates: readonly LabNode[],
  first: Packet | undefined,
  { muted, ...limits }: Omit<ProtocolTimer, 'metric' | 'nodes'> & { readonly muted?: string | undefined },
): Evaluation {
  const timer = { ...limits, metric: 'firstAdvertMs', nodes: candidates.map((n) => n.name) };
  const periods = first
    ? findMasterPeriods(recording, vrrp, first.timeUs).filter((p) => p.startUs >= first.timeUs)
    : [];
  const senders = vrrp.members
    .flatMap(({ node }) => periods.findLast((p) => p.node === node) ?? [])
    .sort((a, b) => b.startUs - a.startUs);
  const master = senders.find((s) => timer.nodes.includes(s.node));
  if (!first || !master)
    return evaluateTimer(recording, timer, undefined, `no adverts from ${formatAlternatives(candidates)}`);
  const rival = senders.find((s) => s !== master && s.node !== muted);
  const errorMs = (timer.errorMs ?? 0) + measureTakeoverBacklogMs(recording, master.node, first.timeUs);
  const result = {
    ...evaluateTimer(recording, { ...timer, errorMs }, first.timeUs, describeFirstAdvert(vrrp, master)),
    ...citeFrames([first, ...senders.map((s) => s.packet)]),
  };
  if (result.verdict === 'failed') return result;
  const overlap = {
    startUs: first.timeUs,
    endUs: rival?.startUs ?? first.timeUs,
    nodes: senders.map((s) => s.node),
  };
  const overlapMs = (overlap.endUs - overlap.startUs) / 1000;
  const actual = `${result.actual}${rival ? `, and ${rival.node} was still sending ${formatMs(overlapMs)} later` : ''}`;
  if (overlapMs > vrrp.advertIntervalMs + toleranceMs(recording, overlap, overlap.nodes))
    return { ...result, verdict: 'failed', actual, timing: { ...overlap, delayMs: vrrp.advertIntervalMs } };
  if (!getCurrentMasters(recording, vrrp).includes(master.node)) {
    const timing = getMissedAdvertsTiming(recording, vrrp, master.startUs);
    return { ...result, verdict: 'failed', actual: `${actual}, but its adverts stopped`, timing };
  }
  const isConfirmed = master.startUs > overlap.endUs && recording.nowUs >= overlap.endUs + 1500 * vrrp.advertIntervalMs;
  return { ...result, verdict: isConfirmed ? 'passed' : 'inconclusive', final: false, actual };
}

/**
 * Checks that the new master stays master until the old one's election timers have expired. If the old one still
 * considers itself master, it may send adverts until it receives one.
 */
export function buildNoPreemptionCheck(fault: Fault, failover: VrrpFailover): Check {
  const { vrrp, from, syncGroup } = failover;
  const successors = getPossibleSuccessors(failover);
  const observationMs = getPreemptionBudget(failover).ms + SCHEDULING_MARGIN_MS;
  return {
    id: 'return.nopreempt',
    subject: vrrp.name,
    expected: `${formatAlternatives(successors)} stays master for ${formatMs(observationMs)} after ${from.name} recovers (${describeElectionTie(vrrp)})`,
    waitMs: 2 * observationMs,
    evaluate: (recording) => {
      recording.requireCollector('log', from.name);
      const heal = recording.result(createHealAction(fault));
      const silentUs = failover.yields ? heal.value.endUs + 2000 * vrrp.advertIntervalMs : heal.startUs;
      const advert = findAdverts(recording, vrrp, [from], silentUs).find((p) => p.priority > 0);
      if (advert)
        return {
          verdict: 'failed',
          final: true,
          actual: `${from.name} sent an advert after ${formatMs(Math.max(0, advert.timeUs - heal.value.startUs) / 1000)}`,
          timing: { ...getMissedAdvertsTiming(recording, vrrp, heal.value.startUs), endUs: advert.timeUs },
          ...citeFrames([advert], [advert]),
        };
      const observedMs = Math.max(0, recording.nowUs - findElectionStart(recording, fault, syncGroup).startUs) / 1000;
      const master = successors.find((n) => isSoleMaster(recording, vrrp, n.name));
      const final = observedMs >= observationMs;
      const result: Evaluation = {
        verdict: final ? passIf(master !== undefined) : 'inconclusive',
        final,
        actual: `${master?.name ?? 'no director'} was master for ${formatMs(observedMs)}`,
        timing: getMissedAdvertsTiming(recording, vrrp),
      };
      return master ? failOnSilentMaster(recording, vrrp, master, result) : result;
    },
  };
}
