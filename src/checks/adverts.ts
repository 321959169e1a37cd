import { failingScripts, faultyInstances, refusedAdvert } from '../drivers/keepalived-words.ts';
import { eventually } from '../eventually.ts';
import { isAsMade } from '../model/customization.ts';
import type { Lab } from '../model/lab.ts';
import { bestOf, familyOf, found, hasAddress, memberOf, nodeOf, tieWords } from '../model/lookup.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { JITTER_MS, masterDownInterval } from '../model/vrrp-timers.ts';
import { notAHost, parseAddress } from '../net/cidr.ts';
import { formatMs } from '../net/duration.ts';
import type { Packet, VrrpPacket } from '../net/packet.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { droppedBy } from './dropped.ts';
import { framesOf } from './frames.ts';
import { type AdvertSender, newestAdverts, senders, sends } from './sender.ts';
import { keepalivedStarts } from './starting.ts';

/**
 * Returns the latest adverts that use an instance's virtual router ID but do not come from its members. This happens
 * when two clusters on one segment share an ID and join each other's election.
 */
export function strangers(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly VrrpPacket[] {
  return newestAdverts(vrrp, packets).filter((p) => !vrrp.members.some((m) => sends(vrrp, nodeOf(lab, m.node), p)));
}

/** Allowance for late adverts on a busy machine. */
export const SCHEDULING_MARGIN_MS = 1000;

/** Returns the longest time from the last advert to the takeover by the slowest member, in milliseconds. */
function election(vrrp: VrrpInstance): number {
  return Math.max(...vrrp.members.map((m) => masterDownInterval(vrrp, m.priority))) + SCHEDULING_MARGIN_MS;
}

/**
 * Returns how long the expected master can take to emerge after the lab starts. Directors wait before joining the
 * election (vrrp_startup_delay), and a late starter waits before preempting (preempt_delay).
 */
function settling(vrrp: VrrpInstance): number {
  return 2 * election(vrrp) + vrrp.startupDelay + vrrp.preemptDelay;
}

/** Returns how much capture history the VRRP checks need. */
export function lookBack(lab: Lab): number {
  return Math.max(0, ...lab.vrrp.map(election));
}

/** Returns the members that sent adverts in the last `windowMs`, most recent first. */
function heardIn(bed: Testbed, vrrp: VrrpInstance, ms: number): readonly AdvertSender[] {
  return senders(bed.lab, vrrp, bed.wire.since(bed.wire.newest - ms * 1000));
}

/** Returns how long a director counts as master after its last advert. */
function freshness(vrrp: VrrpInstance): number {
  return 1.5 * vrrp.advert + SCHEDULING_MARGIN_MS;
}

/**
 * Returns the current senders of an instance's adverts: the sender of the newest advert, and each sender of an advert
 * within one and a half intervals before it. Two masters that alternate both send within that time.
 */
function heardLately(bed: Testbed, vrrp: VrrpInstance): readonly AdvertSender[] {
  const heard = heardIn(bed, vrrp, freshness(vrrp));
  const turn = (1.5 * vrrp.advert + JITTER_MS) * 1000;
  return heard.filter((s) => s.newest.at >= (heard[0]?.newest.at ?? 0) - turn);
}

/** Returns the time span of the captured packets. */
export function watched(bed: Testbed): number {
  return (bed.wire.newest - (bed.wire.since(0)[0]?.at ?? bed.wire.newest)) / 1000;
}

/**
 * Returns whether there is exactly one sender and it is a valid master: a member with the highest priority, or any
 * member if preemption is off.
 */
function isRightAlone(vrrp: VrrpInstance, heard: readonly AdvertSender[]): boolean {
  const may = vrrp.preempt ? bestOf(vrrp) : vrrp.members;
  return heard.length === 1 && may.some((m) => m.node === heard[0]?.node.name);
}

/** Describes which director must be master in a healthy lab. */
function masterWords(vrrp: VrrpInstance): string {
  const best = bestOf(vrrp);
  const names = best.map((m) => m.node);
  if (!vrrp.preempt) return `exactly one director sends adverts for ${vrrp.name}: ${tieWords(vrrp)}`;
  return best.length > 1
    ? `exactly one of ${names.join(' and ')} sends adverts for ${vrrp.name}: ${tieWords(vrrp)}`
    : `${names.join()} is the only director that sends adverts for ${vrrp.name}: it has the highest priority (${best[0]?.priority})`;
}

/** Returns the directors that send adverts of an instance now: one in a healthy lab. */
export function mastersOf(bed: Testbed, vrrp: VrrpInstance): readonly string[] {
  return heardLately(bed, vrrp).map((s) => s.node.name);
}

/** Returns whether this director, and no other, sends adverts of an instance now. */
export function isMasterAlone(bed: Testbed, vrrp: VrrpInstance, node: string): boolean {
  const [master, rival] = mastersOf(bed, vrrp);
  return master === node && rival === undefined;
}

/**
 * Waits until `node` (by default, the expected master) is the only director sending adverts. Returns silently on
 * timeout; the `vrrp.master` check reports the problem.
 */
export async function masterSettles(bed: Testbed, vrrp: VrrpInstance, node?: string): Promise<void> {
  const settled = () =>
    node === undefined ? isRightAlone(vrrp, heardLately(bed, vrrp)) : isMasterAlone(bed, vrrp, node);
  if (settled()) return;
  await keepalivedStarts(
    bed,
    vrrp.members.map((m) => m.node),
  );
  const look = () => (settled() ? true : undefined);
  await eventually(look, { within: settling(vrrp), every: 20, signal: bed.signal });
}

/**
 * Returns the configured priority if the director advertises a different one, as it does when keepalived is running a
 * stale configuration. Skips directors with custom configurations, scripts or commands, which may change the priority.
 */
function unmeant(lab: Lab, vrrp: VrrpInstance, { node, newest: { priority } }: AdvertSender): number | undefined {
  const meant = memberOf(vrrp, node.name).priority;
  return node.keepalived || !isAsMade(node, lab.scenario) || priority === meant ? undefined : meant;
}

/**
 * Checks which director is master, based on captured adverts.
 * A director is silent until it takes over, so the check observes a full election period of the slowest member. Even
 * with two masters that reject each other's adverts, one can be silent for seconds, because keepalived restarts its
 * timer on every advert it receives.
 */
export function masterCheck(vrrp: VrrpInstance): CheckSpec {
  return {
    id: 'vrrp.master',
    subject: vrrp.name,
    promise: masterWords(vrrp),
    within: settling(vrrp),
    every: 50,
    look: async (bed) => {
      const heard = heardIn(bed, vrrp, election(vrrp));
      const words = (sender: AdvertSender) => {
        const other = unmeant(bed.lab, vrrp, sender);
        return `${sender.node.name} (priority ${sender.newest.priority}${other === undefined ? '' : `, expected ${other}`})`;
      };
      const others = strangers(bed.lab, vrrp, bed.wire.since(bed.wire.newest - election(vrrp) * 1000));
      const seen = heard.map(words).join(' and ') || 'none';
      const foreign = others
        .map((p) => `; ${p.src} is not a member of ${vrrp.name} but advertises its virtual router ID ${p.id}`)
        .join('');
      const asMeant = heard.every((s) => unmeant(bed.lab, vrrp, s) === undefined);
      return {
        ok: isRightAlone(vrrp, heard) && asMeant && others.length === 0 && watched(bed) >= election(vrrp),
        seen: `${seen} in the last ${formatMs(election(vrrp))}${foreign}`,
        evidence: evidenceOf(vrrp),
        frames: framesOf([...heard.map((s) => s.newest), ...others], [...others]),
      };
    },
    why: (bed) => whyNotMaster(bed, namesIn(vrrp)),
  };
}

export function namesIn({ members }: VrrpInstance): readonly string[] {
  return members.map((m) => m.node);
}

/** Searches the directors' keepalived logs and firewall counters for the cause of a wrong or missing master. */
export async function whyNotMaster(bed: Testbed, nodes: readonly string[]): Promise<string | undefined> {
  const said = nodes.map(async (node) => {
    const log = await bed.logOf(node, { timestamps: false });
    const words = [failingScripts(log), faultyInstances(log), refusedAdvert(log) ?? []].flat();
    // A firewall that blocks VRRP makes every director a master.
    return [...words.map((w) => `${node}: ${w}`), ...(await droppedBy(bed, nodeOf(bed.lab, node)))];
  });
  const all = (await Promise.all(said)).flat();
  return all.length === 0 ? undefined : all.join(', ');
}

/** Checks that all directors use the configured virtual router ID, over a full election period. */
export function idCheck(lab: Lab, vrrp: VrrpInstance): CheckSpec {
  const ids = new Set(lab.vrrp.filter((v) => v.segment === vrrp.segment).map((v) => v.id));
  return {
    id: 'vrrp.id',
    subject: vrrp.name,
    promise: `all adverts on ${vrrp.segment} use virtual router ID ${[...ids].join(' or ')} for ${formatMs(election(vrrp))}`,
    within: 2 * election(vrrp),
    every: 50,
    look: async (bed) => {
      const adverts = bed.wire
        .since(0)
        .filter((p): p is VrrpPacket => p.kind === 'vrrp' && p.segment === vrrp.segment && p.priority > 0);
      const nameOf = (p: VrrpPacket) => lab.nodes.find((n) => hasAddress(n, p.src))?.name ?? bed.nameOfMac(p.srcMac);
      const heard = [...new Set(adverts.map((p) => `${nameOf(p)} uses ID ${p.id}`))];
      const strangers = adverts.filter((p) => !ids.has(p.id));
      return {
        ok: heard.length > 0 && strangers.length === 0 && watched(bed) >= election(vrrp),
        final: strangers.length > 0,
        seen: heard.join(', ') || 'no adverts',
        evidence: evidenceOf(vrrp),
        frames: framesOf(adverts.slice(-2), strangers),
      };
    },
  };
}

/** Describes the advert settings that master and backups must agree on. */
function manner(version: number, interval: number, to: string): string {
  return `version ${version}, every ${formatMs(interval)}, to ${to}`;
}

/** Checks that the master's adverts match the lab file. A custom configuration may differ from it. */
export function advertsCheck(vrrp: VrrpInstance): CheckSpec {
  const family = familyOf(vrrp.addresses[0]?.address ?? '');
  const group = family === 6 ? 'ff02::12' : (vrrp.group ?? '224.0.0.18');
  // Unicast adverts may go to a member's link-local address, which is not in the lab file.
  const to = ({ dst }: VrrpPacket) => (notAHost(found(parseAddress(dst), dst)) ? dst : 'unicast peers');
  const right = manner(vrrp.version, vrrp.advert, vrrp.unicast ? 'unicast peers' : group);
  return {
    id: 'vrrp.adverts',
    subject: vrrp.name,
    promise: `adverts for ${vrrp.name} are sent as ${right}`,
    within: 2 * election(vrrp),
    every: 50,
    look: (bed) => {
      const heard = heardIn(bed, vrrp, election(vrrp)).map(({ node, newest }) => {
        const said = manner(newest.version, newest.interval, to(newest));
        return { newest, isRight: said === right, words: `${node.name}: ${said}` };
      });
      const wrong = heard.filter((h) => !h.isRight).map((h) => h.newest);
      return Promise.resolve({
        ok: heard.length > 0 && wrong.length === 0,
        seen: heard.map((h) => h.words).join('; ') || 'no adverts',
        evidence: evidenceOf(vrrp),
        frames: framesOf(
          heard.map((h) => h.newest),
          wrong,
        ),
      });
    },
  };
}

/** Observes whether exactly these directors are sending adverts: one master, or two in a split brain. */
export function mastersCheck(vrrp: VrrpInstance, nodes: readonly string[]): CheckSpec['look'] {
  return async (bed) => {
    const heard = mastersOf(bed, vrrp);
    return {
      ok: heard.length === nodes.length && nodes.every((n) => heard.includes(n)),
      seen: `${vrrp.name}: ${heard.join(' and ') || 'none'} in the last ${formatMs(freshness(vrrp))}`,
      evidence: evidenceOf(vrrp),
    };
  };
}

/** A period in which a director sent adverts, in microseconds. */
export interface MasterInterval {
  readonly node: string;
  readonly from: number;
  readonly to: number;
}

/** Returns the intervals in which each director was master, sorted by start time. */
export function reigns(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly MasterInterval[] {
  const all: MasterInterval[] = [];
  for (const { node: name } of vrrp.members) {
    const node = nodeOf(lab, name);
    let open: MasterInterval | undefined;
    for (const p of packets) {
      if (p.kind !== 'vrrp' || p.id !== vrrp.id || p.segment !== vrrp.segment || !sends(vrrp, node, p)) continue;
      if (p.priority === 0) continue;
      // A gap of more than 2.5 advert intervals starts a new master interval.
      if (open && p.at - open.to <= vrrp.advert * 2500) open = { ...open, to: p.at };
      else {
        if (open) all.push(open);
        open = { node: name, from: p.at, to: p.at };
      }
    }
    if (open) all.push(open);
  }
  return all.sort((a, b) => a.from - b.from);
}

/** Returns for how many milliseconds more than one director sent adverts. */
export function twoMasters(stretches: readonly MasterInterval[]): number {
  let overlap = 0;
  for (const [i, a] of stretches.entries())
    for (const b of stretches.slice(i + 1))
      if (a.node !== b.node) overlap += Math.max(0, Math.min(a.to, b.to) - Math.max(a.from, b.from));
  return overlap / 1000;
}

function evidenceOf(vrrp: VrrpInstance): readonly string[] {
  return [`${vrrp.segment}.pcap (vrrp)`];
}
