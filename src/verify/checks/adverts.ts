import { isUnmodifiedNode } from '../../core/model/customization.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  describeElectionTie,
  getAddressFamily,
  getNode,
  getPreferredMasters,
  getVrrpMember,
  hasAddress,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { JITTER_MS, masterDownIntervalMs } from '../../core/model/vrrp-timers.ts';
import { describeSpecialAddress, parseAddress } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { Packet, VrrpPacket } from '../../core/net/packet.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { findAdvertRejection, findFailingTrackScripts, findFaultStateMessages } from '../../nodes/keepalived/log.ts';
import type { CheckSpec } from './check.ts';
import { selectEvidenceFrames } from './frames.ts';
import { waitForKeepalivedStartup } from './keepalived-startup.ts';
import { diagnosePacketDrops } from './packet-drops.ts';
import type { Testbed } from './testbed.ts';
import { type AdvertSender, findAdvertSenders, findLatestAdverts, isAdvertSentBy } from './vrrp-sender.ts';

/**
 * Returns the latest adverts that use an instance's virtual router ID but do not come from its members. This happens
 * when two clusters on one segment share an ID and join each other's election.
 */
export function findForeignAdverts(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly VrrpPacket[] {
  return findLatestAdverts(vrrp, packets).filter(
    (p) => !vrrp.members.some((m) => isAdvertSentBy(vrrp, getNode(lab, m.node), p)),
  );
}

/** Allowance for late adverts on a busy machine. */
export const SCHEDULING_MARGIN_MS = 1000;

/** Returns the longest time from the last advert to the takeover by the slowest member, in milliseconds. */
function maxElectionMs(vrrp: VrrpInstance): number {
  return Math.max(...vrrp.members.map((m) => masterDownIntervalMs(vrrp, m.priority))) + SCHEDULING_MARGIN_MS;
}

/**
 * Returns how long the expected master can take to emerge after the lab starts. Directors wait before joining the
 * election (vrrp_startup_delay), and a late starter waits before preempting (preempt_delay).
 */
function maxStartupElectionMs(vrrp: VrrpInstance): number {
  return 2 * maxElectionMs(vrrp) + vrrp.startupDelayMs + vrrp.preemptDelayMs;
}

/** Returns how much capture history the VRRP checks need. */
export function advertLookbackMs(lab: Lab): number {
  return Math.max(0, ...lab.vrrp.map(maxElectionMs));
}

/** Returns the members that sent adverts in the last `windowMs`, most recent first. */
function findRecentSenders(testbed: Testbed, vrrp: VrrpInstance, windowMs: number): readonly AdvertSender[] {
  return findAdvertSenders(
    testbed.lab,
    vrrp,
    testbed.capture.packetsSince(testbed.capture.latestTimeUs - windowMs * 1000),
  );
}

/** Returns how long a director counts as master after its last advert. */
function advertLifetimeMs(vrrp: VrrpInstance): number {
  return 1.5 * vrrp.advertIntervalMs + SCHEDULING_MARGIN_MS;
}

/**
 * Returns the current senders of an instance's adverts: the sender of the newest advert, and each sender of an advert
 * within one and a half intervals before it. Two masters that alternate both send within that time.
 */
function findCurrentSenders(testbed: Testbed, vrrp: VrrpInstance): readonly AdvertSender[] {
  const advertisers = findRecentSenders(testbed, vrrp, advertLifetimeMs(vrrp));
  const windowUs = (1.5 * vrrp.advertIntervalMs + JITTER_MS) * 1000;
  return advertisers.filter((s) => s.newest.timeUs >= (advertisers[0]?.newest.timeUs ?? 0) - windowUs);
}

/** Returns the time span of the captured packets. */
export function captureDurationMs(testbed: Testbed): number {
  return (
    (testbed.capture.latestTimeUs - (testbed.capture.packetsSince(0)[0]?.timeUs ?? testbed.capture.latestTimeUs)) / 1000
  );
}

/**
 * Returns whether there is exactly one sender and it is a valid master: a member with the highest priority, or any
 * member if preemption is off.
 */
function hasExpectedSoleMaster(vrrp: VrrpInstance, advertisers: readonly AdvertSender[]): boolean {
  const eligible = vrrp.preempt ? getPreferredMasters(vrrp) : vrrp.members;
  return advertisers.length === 1 && eligible.some((m) => m.node === advertisers[0]?.node.name);
}

/** Describes which director must be master in a healthy lab. */
function describeExpectedMaster(vrrp: VrrpInstance): string {
  const best = getPreferredMasters(vrrp);
  const names = best.map((m) => m.node);
  if (!vrrp.preempt) return `exactly one director sends adverts for ${vrrp.name}: ${describeElectionTie(vrrp)}`;
  return best.length > 1
    ? `exactly one of ${names.join(' and ')} sends adverts for ${vrrp.name}: ${describeElectionTie(vrrp)}`
    : `${names.join()} is the only director that sends adverts for ${vrrp.name}: it has the highest priority (${best[0]?.priority})`;
}

/** Returns the directors that send adverts of an instance now: one in a healthy lab. */
export function getCurrentMasters(testbed: Testbed, vrrp: VrrpInstance): readonly string[] {
  return findCurrentSenders(testbed, vrrp).map((s) => s.node.name);
}

/** Returns whether this director, and no other, sends adverts of an instance now. */
export function isSoleMaster(testbed: Testbed, vrrp: VrrpInstance, node: string): boolean {
  const [master, rival] = getCurrentMasters(testbed, vrrp);
  return master === node && rival === undefined;
}

/**
 * Waits until `node` (by default, the expected master) is the only director sending adverts. Returns silently on
 * timeout; the `vrrp.master` check reports the problem.
 */
export async function waitForSoleMaster(testbed: Testbed, vrrp: VrrpInstance, node?: string): Promise<void> {
  const isSettled = () =>
    node === undefined
      ? hasExpectedSoleMaster(vrrp, findCurrentSenders(testbed, vrrp))
      : isSoleMaster(testbed, vrrp, node);
  if (isSettled()) return;
  await waitForKeepalivedStartup(
    testbed,
    vrrp.members.map((m) => m.node),
  );
  const poll = () => (isSettled() ? true : undefined);
  await pollUntil(poll, { timeoutMs: maxStartupElectionMs(vrrp), intervalMs: 20, signal: testbed.signal });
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

/**
 * Checks which director is master, based on captured adverts.
 * A director is silent until it takes over, so the check observes a full election period of the slowest member. Even
 * with two masters that reject each other's adverts, one can be silent for seconds, because keepalived restarts its
 * timer on every advert it receives.
 */
export function buildVrrpMasterCheck(vrrp: VrrpInstance): CheckSpec {
  return {
    id: 'vrrp.master',
    subject: vrrp.name,
    expected: describeExpectedMaster(vrrp),
    timeoutMs: maxStartupElectionMs(vrrp),
    intervalMs: 50,
    observe: async (testbed) => {
      const advertisers = findRecentSenders(testbed, vrrp, maxElectionMs(vrrp));
      const describeSender = (sender: AdvertSender) => {
        const expectedPriority = getExpectedPriorityIfWrong(testbed.lab, vrrp, sender);
        return `${sender.node.name} (priority ${sender.newest.priority}${expectedPriority === undefined ? '' : `, expected ${expectedPriority}`})`;
      };
      const foreignAdverts = findForeignAdverts(
        testbed.lab,
        vrrp,
        testbed.capture.packetsSince(testbed.capture.latestTimeUs - maxElectionMs(vrrp) * 1000),
      );
      const senderList = advertisers.map(describeSender).join(' and ') || 'none';
      const foreign = foreignAdverts
        .map((p) => `; ${p.src} is not a member of ${vrrp.name} but advertises its virtual router ID ${p.id}`)
        .join('');
      const prioritiesMatch = advertisers.every((s) => getExpectedPriorityIfWrong(testbed.lab, vrrp, s) === undefined);
      return {
        ok:
          hasExpectedSoleMaster(vrrp, advertisers) &&
          prioritiesMatch &&
          foreignAdverts.length === 0 &&
          captureDurationMs(testbed) >= maxElectionMs(vrrp),
        actual: `${senderList} in the last ${formatMs(maxElectionMs(vrrp))}${foreign}`,
        evidence: getVrrpEvidence(vrrp),
        frames: selectEvidenceFrames([...advertisers.map((s) => s.newest), ...foreignAdverts], [...foreignAdverts]),
      };
    },
    diagnose: (testbed) => diagnoseElection(testbed, getVrrpMemberNames(vrrp)),
  };
}

export function getVrrpMemberNames({ members }: VrrpInstance): readonly string[] {
  return members.map((m) => m.node);
}

/** Searches the directors' keepalived logs and firewall counters for the cause of a wrong or missing master. */
export async function diagnoseElection(testbed: Testbed, nodes: readonly string[]): Promise<string | undefined> {
  const reasonsByNode = nodes.map(async (node) => {
    const log = await testbed.readLog(node, { timestamps: false });
    const problems = [findFailingTrackScripts(log), findFaultStateMessages(log), findAdvertRejection(log) ?? []].flat();
    // A firewall that blocks VRRP makes every director a master.
    return [
      ...problems.map((w) => `${node}: ${w}`),
      ...(await diagnosePacketDrops(testbed, getNode(testbed.lab, node))),
    ];
  });
  const reasons = (await Promise.all(reasonsByNode)).flat();
  return reasons.length === 0 ? undefined : reasons.join(', ');
}

/** Checks that all directors use the configured virtual router ID, over a full election period. */
export function buildVrrpIdCheck(lab: Lab, vrrp: VrrpInstance): CheckSpec {
  const ids = new Set(lab.vrrp.filter((v) => v.segment === vrrp.segment).map((v) => v.id));
  return {
    id: 'vrrp.id',
    subject: vrrp.name,
    expected: `all adverts on ${vrrp.segment} use virtual router ID ${[...ids].join(' or ')} for ${formatMs(maxElectionMs(vrrp))}`,
    timeoutMs: 2 * maxElectionMs(vrrp),
    intervalMs: 50,
    observe: async (testbed) => {
      const adverts = testbed.capture
        .packetsSince(0)
        .filter((p): p is VrrpPacket => p.kind === 'vrrp' && p.segment === vrrp.segment && p.priority > 0);
      const getSenderName = (p: VrrpPacket) =>
        lab.nodes.find((n) => hasAddress(n, p.src))?.name ?? testbed.describeMac(p.srcMac);
      const advertisers = [...new Set(adverts.map((p) => `${getSenderName(p)} uses ID ${p.id}`))];
      const foreignAdverts = adverts.filter((p) => !ids.has(p.id));
      return {
        ok: advertisers.length > 0 && foreignAdverts.length === 0 && captureDurationMs(testbed) >= maxElectionMs(vrrp),
        final: foreignAdverts.length > 0,
        actual: advertisers.join(', ') || 'no adverts',
        evidence: getVrrpEvidence(vrrp),
        frames: selectEvidenceFrames(adverts.slice(-2), foreignAdverts),
      };
    },
  };
}

/** Describes the advert settings that master and backups must agree on. */
function describeAdvertSettings(version: number, intervalMs: number, destination: string): string {
  return `version ${version}, every ${formatMs(intervalMs)}, to ${destination}`;
}

/** Checks that the master's adverts match the lab file. A custom configuration may differ from it. */
export function buildVrrpAdvertsCheck(vrrp: VrrpInstance): CheckSpec {
  const family = getAddressFamily(vrrp.addresses[0]?.address ?? '');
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
    timeoutMs: 2 * maxElectionMs(vrrp),
    intervalMs: 50,
    observe: (testbed) => {
      const advertisers = findRecentSenders(testbed, vrrp, maxElectionMs(vrrp)).map(({ node, newest }) => {
        const settings = describeAdvertSettings(newest.version, newest.intervalMs, describeDestination(newest));
        return { newest, matches: settings === expectedSettings, description: `${node.name}: ${settings}` };
      });
      const wrong = advertisers.filter((h) => !h.matches).map((h) => h.newest);
      return Promise.resolve({
        ok: advertisers.length > 0 && wrong.length === 0,
        actual: advertisers.map((h) => h.description).join('; ') || 'no adverts',
        evidence: getVrrpEvidence(vrrp),
        frames: selectEvidenceFrames(
          advertisers.map((h) => h.newest),
          wrong,
        ),
      });
    },
  };
}

/** Observes whether exactly these directors are sending adverts: one master, or two in a split brain. */
export function createMastersObserver(vrrp: VrrpInstance, nodes: readonly string[]): CheckSpec['observe'] {
  return async (testbed) => {
    const advertisers = getCurrentMasters(testbed, vrrp);
    return {
      ok: advertisers.length === nodes.length && nodes.every((n) => advertisers.includes(n)),
      actual: `${vrrp.name}: ${advertisers.join(' and ') || 'none'} in the last ${formatMs(advertLifetimeMs(vrrp))}`,
      evidence: getVrrpEvidence(vrrp),
    };
  };
}

/** A period in which a director sent adverts, in microseconds. */
export interface MasterInterval {
  readonly node: string;
  readonly startUs: number;
  readonly endUs: number;
}

/** Returns the intervals in which each director was master, sorted by start time. */
export function findMasterIntervals(
  lab: Lab,
  vrrp: VrrpInstance,
  packets: readonly Packet[],
): readonly MasterInterval[] {
  const intervals: MasterInterval[] = [];
  for (const { node: name } of vrrp.members) {
    const node = getNode(lab, name);
    let current: MasterInterval | undefined;
    for (const p of packets) {
      if (p.kind !== 'vrrp' || p.id !== vrrp.id || p.segment !== vrrp.segment || !isAdvertSentBy(vrrp, node, p))
        continue;
      if (p.priority === 0) continue;
      // A gap of more than 2.5 advert intervals starts a new master interval.
      if (current && p.timeUs - current.endUs <= vrrp.advertIntervalMs * 2500)
        current = { ...current, endUs: p.timeUs };
      else {
        if (current) intervals.push(current);
        current = { node: name, startUs: p.timeUs, endUs: p.timeUs };
      }
    }
    if (current) intervals.push(current);
  }
  return intervals.sort((a, b) => a.startUs - b.startUs);
}

/** Returns for how many milliseconds more than one director sent adverts. */
export function splitBrainDurationMs(intervals: readonly MasterInterval[]): number {
  let overlapUs = 0;
  for (const [i, a] of intervals.entries())
    for (const b of intervals.slice(i + 1))
      if (a.node !== b.node) overlapUs += Math.max(0, Math.min(a.endUs, b.endUs) - Math.max(a.startUs, b.startUs));
  return overlapUs / 1000;
}

function getVrrpEvidence(vrrp: VrrpInstance): readonly string[] {
  return [`${vrrp.segment}.pcap (vrrp)`];
}
