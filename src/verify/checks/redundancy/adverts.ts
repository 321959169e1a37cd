import { isUnmodifiedNode } from '../../../core/model/customization.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  describeElectionTie,
  describeMacOwner,
  findNodeByAddress,
  getAdvertFamily,
  getNode,
  getPreferredMasters,
  getVrrpMember,
  getVrrpMemberNames,
  requireDefined,
} from '../../../core/model/lookup.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { describeSpecialAddress, parseAddress } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import type { Packet, VrrpPacket } from '../../../core/net/packet.ts';
import { formatList } from '../../../core/text/list.ts';
import {
  advertLifetimeMs,
  findRecentSenders,
  getCurrentMasters,
  getEligibleMasters,
  isSoleMaster,
} from '../../analysis/directors.ts';
import { citeFrames } from '../../analysis/frames.ts';
import { findElectionJoinUs } from '../../analysis/keepalived-startup.ts';
import { describeSilentMasters } from '../../analysis/silent-masters.ts';
import type { TimingFailure } from '../../analysis/stalls.ts';
import type { AdvertSender } from '../../analysis/vrrp-sender.ts';
import {
  findAdvertSenders,
  findLatestAdverts,
  isAdvertForInstance,
  isAdvertSentBy,
} from '../../analysis/vrrp-sender.ts';
import { maxElectionMs, maxStartupElectionMs } from '../../prediction/budget.ts';
import type { ActionRef, Recording, TimeRange } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';
import { passIf } from '../check.ts';

/**
 * Returns the latest adverts that use an instance's virtual router ID but do not come from its members. This happens
 * when two clusters on one segment share an ID and join each other's election.
 */
export function findForeignAdverts(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly VrrpPacket[] {
  return findLatestAdverts(vrrp, packets).filter(
    (p) => !vrrp.members.some((m) => isAdvertSentBy(getNode(lab, m.node), p)),
  );
}

/** An advert is due after one interval and times out after three, so it takes a delay of two to change the master. */
export function getMissedAdvertsTiming(
  { nowUs }: Recording,
  vrrp: VrrpInstance,
  startUs = nowUs - 1000 * maxElectionMs(vrrp),
): TimingFailure {
  return { startUs, endUs: nowUs, nodes: getVrrpMemberNames(vrrp), delayMs: 2 * vrrp.advertIntervalMs };
}

/** A director is silent until it takes over, so a pass needs a full election period after the last one has joined. */
function passAfterElection(recording: Recording, vrrp: VrrpInstance): Evaluation['verdict'] {
  const joinedUs = vrrp.members.map((m) => findElectionJoinUs(recording, vrrp, m.node));
  const observedUs = recording.nowUs - Math.max(recording.captureStartUs, ...joinedUs);
  return observedUs >= 1000 * maxElectionMs(vrrp) ? 'passed' : 'inconclusive';
}

/** Describes which director must be master in a healthy lab. */
function describeExpectedMaster(vrrp: VrrpInstance): string {
  const best = getPreferredMasters(vrrp);
  const names = best.map((m) => m.node);
  if (!vrrp.preempt) return `exactly one director sends adverts for ${vrrp.name}: ${describeElectionTie(vrrp)}`;
  return best.length > 1
    ? `exactly one of ${formatList(names)} sends adverts for ${vrrp.name}: ${describeElectionTie(vrrp)}`
    : `${names.join()} is the only director that sends adverts for ${vrrp.name}: it has the highest priority (${best[0]?.priority})`;
}

/**
 * Returns the configured priority if the director advertises a different one, as it does when keepalived is running a
 * stale configuration. Skips directors with custom configurations, scripts or commands, which may change the priority.
 */
function getExpectedPriorityIfWrong(
  lab: Lab,
  vrrp: VrrpInstance,
  { node, newest: { priority } }: AdvertSender,
): number | undefined {
  const configured = getVrrpMember(vrrp, node.name).priority;
  return node.keepalived || !isUnmodifiedNode(node, lab.scenario) || priority === configured ? undefined : configured;
}

/** Builds the checks of an instance's election and adverts. */
export function buildVrrpChecks(lab: Lab, vrrp: VrrpInstance): readonly Check[] {
  return [buildVrrpMasterCheck(vrrp), buildVrrpIdCheck(lab, vrrp), buildVrrpAdvertsCheck(vrrp)];
}

/** Checks which director is master, over a full election period. */
export function buildVrrpMasterCheck(vrrp: VrrpInstance): Check {
  return {
    id: 'vrrp.master',
    subject: vrrp.name,
    expected: describeExpectedMaster(vrrp),
    waitMs: maxStartupElectionMs(vrrp),
    evaluate: (recording) => {
      const { lab } = recording;
      const timing = getMissedAdvertsTiming(recording, vrrp);
      const packets = recording.packets(timing, 'control');
      const senders = findAdvertSenders(lab, vrrp, packets).map((s) => ({
        ...s,
        expected: getExpectedPriorityIfWrong(lab, vrrp, s),
      }));
      const foreign = findForeignAdverts(lab, vrrp, packets);
      const isConfigured = foreign.length === 0 && senders.every((s) => s.expected === undefined);
      const silent = describeSilentMasters(
        recording,
        vrrp,
        senders.map((s) => s.node.name),
      );
      const isElected =
        senders.length === 1 &&
        silent.length === 0 &&
        getEligibleMasters(vrrp).some((name) => isSoleMaster(recording, vrrp, name));
      const names = senders.map(
        (s) => `${s.node.name} (priority ${s.newest.priority}${s.expected ? `, expected ${s.expected}` : ''})`,
      );
      return {
        verdict: isConfigured && isElected ? passAfterElection(recording, vrrp) : 'failed',
        actual: [
          `${formatList(names) || 'no adverts'} in the last ${formatMs(maxElectionMs(vrrp))}`,
          ...silent,
          ...foreign.map(
            (p) => `${p.src} is not a member of ${vrrp.name} but advertises its virtual router ID ${p.id}`,
          ),
        ].join('; '),
        value: formatList(names),
        timing: isConfigured ? timing : undefined,
        ...citeFrames([...senders.map((s) => s.newest), ...foreign], foreign),
      };
    },
  };
}

/** Checks that all directors use the configured virtual router ID, over a full election period. */
export function buildVrrpIdCheck(lab: Lab, vrrp: VrrpInstance): Check {
  const ids = new Set(lab.vrrp.filter((v) => v.segment === vrrp.segment).map((v) => v.id));
  const describeSender = (p: VrrpPacket) =>
    `${findNodeByAddress(lab, p.src)?.name ?? describeMacOwner(lab, p.srcMac)} uses ID ${p.id}`;
  return {
    id: 'vrrp.id',
    subject: vrrp.name,
    expected: `all adverts on ${vrrp.segment} use virtual router ID ${[...ids].join(' or ')} for ${formatMs(maxElectionMs(vrrp))}`,
    waitMs: maxStartupElectionMs(vrrp),
    evaluate: (recording) => {
      const adverts = recording
        .packets({ startUs: recording.stepStartUs - 1000 * maxElectionMs(vrrp) }, 'control')
        .filter((p): p is VrrpPacket => p.kind === 'vrrp' && p.segment === vrrp.segment && p.priority > 0);
      const wrong = adverts.filter((p) => !ids.has(p.id));
      return {
        verdict: adverts.length > 0 && wrong.length === 0 ? passAfterElection(recording, vrrp) : 'failed',
        final: wrong.length > 0,
        actual: [...new Set(adverts.map(describeSender))].join(', ') || 'no adverts',
        ...citeFrames(adverts, wrong),
      };
    },
  };
}

/**
 * Checks that an instance has one master after keepalived has read its configuration again. That may have changed the
 * priorities and the virtual router ID, so any member may win, and adverts are also matched by their addresses.
 */
export function buildSoleMasterCheck(vrrp: VrrpInstance, change: ActionRef<TimeRange>): Check {
  const addresses = vrrp.addresses.map(({ address }) => address);
  return {
    id: 'vrrp.master',
    subject: vrrp.name,
    expected: `exactly one director advertises the addresses of ${vrrp.name}`,
    waitMs: maxElectionMs(vrrp) + maxStartupElectionMs(vrrp),
    evaluate: (recording) => {
      const timing = getMissedAdvertsTiming(recording, vrrp);
      const adverts = recording
        .packets(timing, 'control')
        .filter((p): p is VrrpPacket => p.kind === 'vrrp' && p.priority > 0)
        .filter((p) => p.addresses.some((address) => addresses.includes(address)) || isAdvertForInstance(vrrp, p));
      const senders = vrrp.members.flatMap(({ node }) => {
        const newest = adverts.findLast((p) => isAdvertSentBy(getNode(recording.lab, node), p));
        return newest ? { node, newest } : [];
      });
      const names = formatList(senders.map((s) => `${s.node} (ID ${s.newest.id}, priority ${s.newest.priority})`));
      const isObserved = timing.startUs >= recording.result(change).endUs;
      const silent = describeSilentMasters(
        recording,
        vrrp,
        senders.map((s) => s.node),
      );
      const verdict = senders.length === 1 && silent.length === 0 ? passAfterElection(recording, vrrp) : 'failed';
      return {
        verdict: isObserved ? verdict : 'inconclusive',
        actual: [`${names || 'no adverts'} in the last ${formatMs(maxElectionMs(vrrp))}`, ...silent].join('; '),
        value: names,
        timing,
        ...citeFrames(senders.map((s) => s.newest)),
      };
    },
  };
}

/** Describes the advert settings that master and backups must agree on. */
function describeAdvertSettings(version: number, intervalMs: number, destination: string): string {
  return `version ${version}, every ${formatMs(intervalMs)}, to ${destination}`;
}

/** Checks that the master's adverts match the lab file. A custom configuration may differ from it. */
export function buildVrrpAdvertsCheck(vrrp: VrrpInstance): Check {
  const family = getAdvertFamily(vrrp);
  const group = family === 6 ? 'ff02::12' : (vrrp.group ?? '224.0.0.18');
  // Unicast adverts may go to a member's link-local address, which is not in the lab file.
  const describeDestination = ({ dst }: VrrpPacket) =>
    describeSpecialAddress(requireDefined(parseAddress(dst), dst)) ? dst : 'unicast peers';
  const expectedSettings = describeAdvertSettings(
    vrrp.version,
    vrrp.advertIntervalMs,
    vrrp.unicast ? 'unicast peers' : group,
  );
  return {
    id: 'vrrp.adverts',
    subject: vrrp.name,
    expected: `adverts for ${vrrp.name} are sent as ${expectedSettings}`,
    waitMs: 2 * maxElectionMs(vrrp),
    evaluate: (recording) => {
      const describe = (p: VrrpPacket) => describeAdvertSettings(p.version, p.intervalMs, describeDestination(p));
      const senders = findRecentSenders(recording, vrrp, maxElectionMs(vrrp));
      const adverts = senders.map((s) => s.newest);
      const wrong = adverts.filter((p) => describe(p) !== expectedSettings);
      return {
        verdict: passIf(adverts.length > 0 && wrong.length === 0),
        actual: senders.map((s) => `${s.node.name}: ${describe(s.newest)}`).join('; ') || 'no adverts',
        ...citeFrames(adverts, wrong),
      };
    },
  };
}

/** Evaluates whether exactly these directors are sending adverts: one master, or two in a split brain. */
export function evaluateMasters(recording: Recording, vrrp: VrrpInstance, nodes: readonly string[]): Evaluation {
  const masters = getCurrentMasters(recording, vrrp);
  return {
    verdict: passIf(masters.toSorted().join() === nodes.toSorted().join()),
    actual: `${vrrp.name}: ${formatList(masters) || 'no adverts'} in the last ${formatMs(advertLifetimeMs(vrrp))}`,
    timing: getMissedAdvertsTiming(recording, vrrp),
    ...citeFrames(findRecentSenders(recording, vrrp, advertLifetimeMs(vrrp)).map((s) => s.newest)),
  };
}

/** A period in which a director sent adverts, in microseconds. */
export interface MasterInterval extends TimeRange {
  readonly node: string;
}

/** Returns the intervals in which each director was master, sorted by start time. */
export function findMasterIntervals(
  lab: Lab,
  vrrp: VrrpInstance,
  packets: readonly Packet[],
): readonly MasterInterval[] {
  const intervals: { node: string; startUs: number; endUs: number }[] = [];
  for (const p of packets) {
    if (!isAdvertForInstance(vrrp, p) || p.priority === 0) continue;
    const node = vrrp.members.find((m) => isAdvertSentBy(getNode(lab, m.node), p))?.node;
    const current = intervals.findLast((interval) => interval.node === node);
    // A gap of more than 2.5 advert intervals starts a new master interval.
    if (current && p.timeUs - current.endUs <= vrrp.advertIntervalMs * 2500) current.endUs = p.timeUs;
    else if (node) intervals.push({ node, startUs: p.timeUs, endUs: p.timeUs });
  }
  return intervals;
}

/** Returns for how many milliseconds more than one director sent adverts. */
export function splitBrainDurationMs(intervals: readonly MasterInterval[]): number {
  let overlapUs = 0;
  for (const [i, a] of intervals.entries())
    for (const b of intervals.slice(i + 1))
      overlapUs += Math.max(0, Math.min(a.endUs, b.endUs) - Math.max(a.startUs, b.startUs));
  return overlapUs / 1000;
}
