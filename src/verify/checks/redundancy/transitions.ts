import { faultDefinitions } from '../../../cluster/faults/definitions.ts';
import {
  findSplitBrainInstances,
  getPossibleSuccessors,
  isOfStandby,
  type VrrpFailover,
  type Withdrawal,
} from '../../../cluster/faults/failovers.ts';
import { isShortFault } from '../../../cluster/faults/short-faults.ts';
import { ObservationError } from '../../../core/errors/observation-error.ts';
import { maxAnnouncementDelayMs } from '../../../core/model/announcements.ts';
import { findFloatingAddress } from '../../../core/model/cloud.ts';
import { isBehindKni } from '../../../core/model/dpvs.ts';
import { getAddressFamily, getNode, getVrrpMember, getVrrpMemberNames } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { masterDownIntervalMs, skewTimeMs, VRRP_OWNER_PRIORITY, type VrrpInstance } from '../../../core/model/vrrp.ts';
import { formatMs } from '../../../core/net/duration.ts';
import type { Packet } from '../../../core/net/packet.ts';
import { formatList, pluralize } from '../../../core/text/format.ts';
import type { Action } from '../../actions/action.ts';
import {
  createChangeAction,
  createHealAction,
  createInjectAction,
  findElectionStart,
  findFailbackAdvert,
} from '../../actions/faults.ts';
import { createRestartWaitAction } from '../../actions/prepare-fault.ts';
import { readChange } from '../../actions/settle.ts';
import {
  advertLifetimeMs,
  findFirstAdvertTimeUs,
  findMasterPeriods,
  findRecentSenders,
  getCurrentMasters,
  type MasterPeriod,
} from '../../analysis/directors.ts';
import { findKeepalivedLaunchUs } from '../../analysis/keepalived-startup.ts';
import { citeFrames } from '../../analysis/traffic.ts';
import { readMasterTransitions } from '../../analysis/transitions.ts';
import { findAddressAnnouncements, findAdverts } from '../../analysis/vrrp-sender.ts';
import {
  getBackupWaitBudget,
  getPreemptionBudget,
  getRejoinBudget,
  getTakeoverBudget,
  getTrackerBudget,
  maxElectionMs,
  SCHEDULING_MARGIN_MS,
} from '../../prediction/budget.ts';
import { listFaultNodes, listTrackedInstances, type Phase } from '../../prediction/phases.ts';
import type { Recording, TimeRange } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf } from '../check.ts';
import { evaluateTimer, type ProtocolTimer, toleranceMs } from '../verdict.ts';
import { describeMasters, getMissedAdvertsTiming } from './adverts.ts';
import { CARRIER_DELAY_MS, findLateTracker } from './late-tracker.ts';
import { buildRouteRecoveryCheck, buildWithdrawalCheck } from './routes.ts';

/** Describes which director takes over. */
export function describeSuccessors(failovers: readonly VrrpFailover[]): string {
  return formatList([...new Set(failovers.map((failover) => formatAlternatives(getPossibleSuccessors(failover))))]);
}

/** Builds the checks of the changes of master and next hop that a phase requires. */
export function buildTransitionChecks(phase: Phase): readonly Check[] {
  const { lab, fault, heals, failovers, withdrawals, interrupted } = phase;
  if (interrupted) return [];
  if (heals)
    return [
      ...failovers.filter(({ failsBack }) => failsBack).flatMap((failover) => buildFailbackChecks(phase, failover)),
      ...withdrawals.map((w) => buildRouteRecoveryCheck(phase, w)),
    ];
  // A tracker may keep the backup from taking over, which the default test must not hold against it.
  const splitInstances = phase.step.hazard ? [] : findSplitBrainInstances(lab, fault);
  const mayRefuseDetour = ({ domain }: Withdrawal) =>
    domain.services.some((service) => phase.step.gaps?.[service]?.id === 'unused-detour');
  return [
    ...failovers.flatMap((failover) => buildTakeoverChecks(phase, failover)),
    ...withdrawals.filter((w) => !isOfStandby(w)).map((w) => buildWithdrawalCheck(lab, fault, w, mayRefuseDetour(w))),
    ...splitInstances.map((vrrp) => buildSplitBrainCheck(phase, vrrp)),
  ];
}

/** Checks that a partition took effect. */
function buildSplitBrainCheck(phase: Phase, vrrp: VrrpInstance): Check {
  const nodes = listFaultNodes(phase.fault);
  const evaluate = (recording: Recording): Evaluation => {
    readChange(recording, phase); // throws if the change failed
    const masters = getCurrentMasters(recording, vrrp);
    return {
      verdict: passIf(masters.toSorted().join() === nodes.toSorted().join()),
      actual: describeMasters(vrrp, masters),
      timing: getMissedAdvertsTiming(recording, vrrp),
      ...citeFrames(findRecentSenders(recording, vrrp, advertLifetimeMs(vrrp)).map((s) => s.newest)),
    };
  };
  const expected = `${formatList(nodes)} are both master of ${vrrp.name}`;
  const waitMs = maxElectionMs(vrrp) + vrrp.advertIntervalMs;
  return { id: 'expect.master', subject: vrrp.name, expected, waitMs, evaluate };
}

/** Builds the checks of the takeovers that trackers have caused by the time the lab has settled. */
export function buildTrackerChecks(phase: Phase): readonly Check[] {
  const { lab, heals, interrupted } = phase;
  const prefix = heals ? 'return' : 'failover';
  const isUnpredicted = interrupted || phase.step.gaps || isShortFault(phase.fault);
  return (isUnpredicted ? [] : listTrackedInstances(phase)).map((vrrp) => {
    const budget = getTrackerBudget(vrrp);
    const members = vrrp.members.map(({ node }) => getNode(lab, node));
    const [announcement] = buildPhaseAnnouncementChecks(phase, vrrp, members, 0);
    const evaluate = (recording: Recording): Evaluation => {
      const { startUs, endUs } = readChange(recording, phase);
      const takeover = readMasterTransitions(recording, vrrp, startUs).findLast(({ isUp }) => isUp);
      if (!takeover) return { verdict: 'passed', actual: 'the master did not change', value: 'no takeover' };
      const readyUs = heals ? recording.result(createRestartWaitAction(phase)).endUs : endUs;
      const timer = { startUs, errorMs: (readyUs - startUs) / 1000, budgetMs: budget.ms, metric: 'firstAdvertMs' };
      const limits = { ...timer, nodes: getVrrpMemberNames(vrrp) };
      const timed = evaluateTimer(recording, limits, takeover.timeUs, `first advert from ${takeover.director}`);
      const announced = announcement?.evaluate(recording);
      if (timed.verdict !== 'passed') return timed;
      const late = findLateTracker(recording, phase, vrrp);
      if (late && announced?.verdict !== 'failed')
        return { ...timed, verdict: 'inconclusive', actual: `${timed.actual}, but ${late.text}`, timing: late.timing };
      if (!announced) return timed;
      return { ...timed, verdict: announced.verdict, actual: `${timed.actual}; announcements: ${announced.actual}` };
    };
    const expected = `if a tracker moves ${vrrp.name}, the new master takes over within ${formatMs(budget.ms)} (${budget.description})${announcement ? ' and announces its addresses' : ''}`;
    const waitMs = announcement ? maxAnnouncementDelayMs(lab, vrrp) : 0;
    return { id: `${prefix}.master`, subject: vrrp.name, expected, waitMs, evaluate };
  });
}

/** Takeovers that start within this time ran back to back. One took up to 100 ms in a UML guest, and over 200 ms with DPVS. */
const MAX_TAKEOVER_MS = 300;

/** Returns the advertised priority, or the configured one if the advert was held back. */
function getPriority(vrrp: VrrpInstance, { node, packet }: MasterPeriod): number {
  return packet.kind === 'vrrp' ? packet.priority : getVrrpMember(vrrp, node).priority;
}

function formatAlternatives(nodes: readonly LabNode[]): string {
  return nodes.map((n) => n.name).join(' or ');
}

/**
 * Checks that a backup takes over when its timer expires, counted from the old master's last advert, and that it
 * announces the addresses.
 */
function buildTakeoverChecks(phase: Phase, failover: VrrpFailover): readonly Check[] {
  const { fault } = phase;
  const { vrrp, from, dataPlane, linkUpDetection, syncGroup } = failover;
  const successors = getPossibleSuccessors(failover);
  const budget = getBackupWaitBudget(failover);
  const detectionMs = (dataPlane?.detection ?? linkUpDetection)?.ms ?? (fault.kind === 'cut' ? CARRIER_DELAY_MS : 0);
  // A master that notices a failed link or data plane can still resign over another link.
  const mayResign = failover.resigned || dataPlane !== undefined || fault.segments.length > 0;
  const evaluate = (recording: Recording): Evaluation => {
    const injection = recording.result(createInjectAction(fault)).value;
    const period = findMasterPeriods(recording, vrrp, injection.startUs).find(
      ({ node, startUs }) => startUs >= injection.startUs && successors.some(({ name }) => name === node),
    );
    const first = period?.packet;
    const findLastAdvert = (instance: VrrpInstance) =>
      findAdverts(recording, instance, [from]).findLast((p) => !first || p.timeUs < first.timeUs);
    const last = findLastAdvert(vrrp);
    if (!last) throw new ObservationError(`${from.name} sent no adverts before the fault`);
    if (last.priority === 0 && !mayResign)
      throw new ObservationError(`${fault.text} was not silent: ${from.name} resigned with an advert of priority 0`);
    const silentUs = Math.max(...syncGroup.map((instance) => findLastAdvert(instance)?.timeUs ?? 0));
    const backupWaitMs = last.priority === 0 ? skewTimeMs : masterDownIntervalMs;
    return evaluateTakeover(recording, vrrp, successors, first, {
      // A master that ignores the fault must not postpone the deadline.
      startUs: Math.min(silentUs, injection.endUs + 1000 * detectionMs),
      budgetMs: budget.ms,
      minDelay: { ms: period ? backupWaitMs(vrrp, getPriority(vrrp, period)) : 0, sinceUs: last.timeUs },
    });
  };
  const expected = `${formatAlternatives(successors)} becomes the only master ${formatMs(budget.ms)} after the last advert from ${from.name} (${budget.description})`;
  const waitMs = detectionMs + budget.ms + maxElectionMs(vrrp);
  return [
    { id: 'failover.master', subject: vrrp.name, expected, waitMs, evaluate },
    ...buildPhaseAnnouncementChecks(phase, vrrp, successors, getTakeoverBudget(failover).ms),
  ];
}

/**
 * Checks that the recovered director preempts on time, counted from when it enters the BACKUP state, and that it
 * announces the addresses.
 */
function buildFailbackChecks(phase: Phase, failover: VrrpFailover): readonly Check[] {
  const { lab, fault } = phase;
  const { vrrp, from, syncGroup } = failover;
  const election = getRejoinBudget(syncGroup, from.name, failover.restarts);
  const totalMs = getPreemptionBudget(failover).ms;
  const evaluate = (recording: Recording): Evaluation => {
    recording.requireCollector('log', from.name);
    const healUs = recording.result(createHealAction(fault)).startUs;
    const { isLogged, ...start } = findElectionStart(recording, fault, syncGroup);
    if (start.startUs === Number.POSITIVE_INFINITY)
      return { verdict: 'failed', actual: `keepalived on ${from.name} is still starting` };
    // vrrp_startup_delay begins while keepalived is still starting.
    const launchUs = findKeepalivedLaunchUs(recording, from.name, healUs);
    return evaluateTakeover(recording, vrrp, [from], findFailbackAdvert(recording, fault, vrrp), {
      ...start,
      budgetMs: isLogged ? election.ms : totalMs,
      minDelay: { ms: minPreemptionMs(failover), sinceUs: launchUs },
    });
  };
  const expected = `${from.name} becomes the only master within ${formatMs(election.ms)} of rejoining the election (${election.description})`;
  const waitMs = (vrrp.trackerDelayMs ?? 0) + 2 * totalMs + maxElectionMs(vrrp);
  const check = { id: 'return.master', subject: vrrp.name, expected, waitMs, evaluate } as const;
  const maySkipGarp = faultDefinitions[fault.kind].maySkipGarpOnRecovery(fault, lab);
  if (maySkipGarp && vrrp.garpRefreshMs === 0) return [check];
  const timeoutMs = (vrrp.trackerDelayMs ?? 0) + totalMs + (maySkipGarp ? vrrp.garpRefreshMs : 0);
  return [check, ...buildPhaseAnnouncementChecks(phase, vrrp, [from], timeoutMs)];
}

/**
 * Returns how long a restarted director must wait before preempting. Adverts restart its master down timer until
 * preempt_delay expires. That delay binds neither the address owner nor a sync group.
 */
export function minPreemptionMs({ vrrp, from, restarts }: VrrpFailover): number {
  const { priority } = getVrrpMember(vrrp, from.name);
  if (!restarts || priority === VRRP_OWNER_PRIORITY) return 0;
  if (vrrp.preemptDelayMs === 0 || vrrp.sync !== undefined) return vrrp.startupDelayMs;
  return vrrp.startupDelayMs + vrrp.preemptDelayMs + masterDownIntervalMs(vrrp, priority) - vrrp.advertIntervalMs;
}

/**
 * Returns for how long keepalived had been busy when it sent an advert. It takes over one instance at a time, and serves
 * no other timer while it adds the addresses and sends gratuitous ARP.
 */
function measureTakeoverBacklogMs(recording: Recording, vrrp: VrrpInstance, node: string, advertUs: number): number {
  const { lab, stageStartUs } = recording;
  const director = getNode(lab, node);
  const logged = recording.logs(node).filter(({ text }) => text.includes('Entering MASTER STATE'));
  // A guest kernel may relay the log only once keepalived is idle again, so first adverts count too.
  const findFirstAdvert = (instance: VrrpInstance) =>
    findAdverts(recording, instance, [director], stageStartUs - 1000 * advertLifetimeMs(instance))[0] ?? [];
  const advertised = lab.vrrp.flatMap(findFirstAdvert).filter(({ timeUs }) => timeUs > stageStartUs);
  // DPVS on virtio sends keepalived's announcements before it forwards the first advert. Elsewhere they excuse no delay.
  const packets = isBehindKni(director) ? recording.packets({ startUs: stageStartUs }, 'control') : [];
  const announced = findAddressAnnouncements(vrrp, director, packets);
  const busySinceUs = [...logged, ...advertised, ...announced]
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
  limits: Omit<ProtocolTimer, 'metric' | 'nodes'>,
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
  const rival = senders.find((s) => s !== master);
  const advertUs = findFirstAdvertTimeUs(recording, vrrp, master.node, first);
  const errorMs = (timer.errorMs ?? 0) + measureTakeoverBacklogMs(recording, vrrp, master.node, advertUs);
  const result = {
    ...evaluateTimer(recording, { ...timer, errorMs }, advertUs, describeFirstAdvert(vrrp, master)),
    ...citeFrames([first, ...senders.map((s) => s.packet)]),
  };
  if (result.verdict === 'failed') return result;
  const nodes = senders.map((s) => s.node);
  const overlap = { startUs: first.timeUs, endUs: rival?.startUs ?? first.timeUs, nodes };
  const overlapMs = (overlap.endUs - overlap.startUs) / 1000;
  const actual = `${result.actual}${rival ? `, and ${rival.node} was still sending ${formatMs(overlapMs)} later` : ''}`;
  if (overlapMs > vrrp.advertIntervalMs + toleranceMs(recording, overlap, nodes))
    return { ...result, verdict: 'failed', actual, timing: { ...overlap, delayMs: vrrp.advertIntervalMs } };
  if (!getCurrentMasters(recording, vrrp).includes(master.node)) {
    const timing = getMissedAdvertsTiming(recording, vrrp, master.startUs);
    return { ...result, verdict: 'failed', actual: `${actual}, but its adverts stopped`, timing };
  }
  const isConfirmed = master.startUs > overlap.endUs && recording.nowUs >= overlap.endUs + 1500 * vrrp.advertIntervalMs;
  return { ...result, verdict: isConfirmed ? 'passed' : 'inconclusive', final: false, actual };
}

/** A cloud ignores announcements, so they prove nothing there. `vip.assigned` checks those addresses. */
function buildPhaseAnnouncementChecks(
  phase: Phase,
  vrrp: VrrpInstance,
  masters: readonly LabNode[],
  timeoutMs: number,
) {
  const addresses = vrrp.addresses.filter(({ address }) => !findFloatingAddress(phase.lab, address));
  const prefix = phase.heals ? 'return' : 'failover';
  const totalMs = timeoutMs + maxAnnouncementDelayMs(phase.lab, vrrp);
  return buildAnnouncementChecks(prefix, { ...vrrp, addresses }, masters, createChangeAction(phase), totalMs);
}

/** Checks that the new master announces every address of an instance after a change (RFC 5798 §6.4). */
export function buildAnnouncementChecks(
  phase: 'failover' | 'return',
  vrrp: VrrpInstance,
  masters: readonly LabNode[],
  change: Action<TimeRange>,
  timeoutMs: number,
): readonly Check[] {
  const addresses = vrrp.addresses.map((a) => a.address).filter((address) => !vrrp.routedAddresses?.includes(address));
  if (addresses.length === 0) return [];
  const evaluate = (recording: Recording): Evaluation => {
    const { startUs, value: window } = recording.result(change);
    const packets = recording.packets({ startUs }, 'control');
    const master = findMasterPeriods(recording, vrrp, startUs)
      .filter((period) => period.startUs >= startUs)
      .flatMap((period) => masters.filter(({ name }) => name === period.node))
      .at(-1);
    const announced = master ? findAddressAnnouncements(vrrp, master, packets) : [];
    const missing = addresses.filter((address) => !announced.some((p) => p.address === address));
    const delayMs = Math.max(0, (announced[0]?.timeUs ?? 0) - window.startUs) / 1000;
    const summary = announced[0] ? [`${pluralize(announced.length, 'time')}, first after ${formatMs(delayMs)}`] : [];
    const nodes = masters.map((n) => n.name);
    return {
      verdict: passIf(missing.length === 0),
      actual: [...summary, ...(missing.length > 0 ? [`none for ${formatList(missing)}`] : [])].join('; '),
      // keepalived announces along with its first advert, so only a late takeover can be due to a stall.
      timing: master ? undefined : { startUs, endUs: recording.nowUs, nodes, delayMs: SCHEDULING_MARGIN_MS },
      ...citeFrames(announced),
    };
  };
  const methods = addresses.map((a) => (getAddressFamily(a) === 6 ? 'neighbour advertisement' : 'gratuitous ARP'));
  const expected = `${formatAlternatives(masters)} announces ${formatList(addresses)} by ${[...new Set(methods)].join(' or ')}`;
  return [{ id: `${phase}.garp`, subject: vrrp.name, expected, waitMs: timeoutMs + SCHEDULING_MARGIN_MS, evaluate }];
}
