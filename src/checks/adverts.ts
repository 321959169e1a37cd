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
import type { Bed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { droppedBy } from './dropped.ts';
import { framesOf } from './frames.ts';
import { newestAdverts, type Sender, senders, sends } from './sender.ts';
import { keepalivedStarts } from './starting.ts';

/**
 * Returns the newest adverts among these packets that carry an instance's id and come from none of its members: another cluster
 * has the same id on this segment, and each takes the other's master for its own.
 */
export function strangers(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly VrrpPacket[] {
  return newestAdverts(vrrp, packets).filter((p) => !vrrp.members.some((m) => sends(vrrp, nodeOf(lab, m.node), p)));
}

/** How late an advert may be on a busy machine, in milliseconds. */
export const SCHEDULING_MARGIN_MS = 1000;

/** Returns the longest time from the last advert to the takeover by the slowest member, in milliseconds. */
function election(vrrp: VrrpInstance): number {
  return Math.max(...vrrp.members.map((m) => masterDownInterval(vrrp, m.priority))) + SCHEDULING_MARGIN_MS;
}

/**
 * Returns how long after a start of the lab there may be no master, or another one, in milliseconds: directors wait before they take
 * part (vrrp_startup_delay), and one that started later than others before it takes over from them (preempt_delay).
 */
function settling(vrrp: VrrpInstance): number {
  return 2 * election(vrrp) + vrrp.startupDelay + vrrp.preemptDelay;
}

/** Returns how long before now checks of any kind look for adverts, in milliseconds; see `Wire.forget`. */
export function lookBack(lab: Lab): number {
  return Math.max(0, ...lab.vrrp.map(election));
}

/** Returns the senders of an instance's adverts in the last `ms` milliseconds, the newest sender first. */
function heardIn(bed: Bed, vrrp: VrrpInstance, ms: number): readonly Sender[] {
  return senders(bed.lab, vrrp, bed.wire.since(bed.wire.newest - ms * 1000));
}

/** Returns how long a master's last advert counts, in milliseconds: until the next one is due, plus the margin. */
function freshness(vrrp: VrrpInstance): number {
  return 1.5 * vrrp.advert + SCHEDULING_MARGIN_MS;
}

/**
 * Returns the current senders of an instance's adverts: the sender of the newest advert, and each sender of an advert
 * within one and a half intervals before it. Two masters that alternate both send within that time.
 */
function heardLately(bed: Bed, vrrp: VrrpInstance): readonly Sender[] {
  const heard = heardIn(bed, vrrp, freshness(vrrp));
  const turn = (1.5 * vrrp.advert + JITTER_MS) * 1000;
  return heard.filter((s) => s.newest.at >= (heard[0]?.newest.at ?? 0) - turn);
}

/** Returns for how many milliseconds the wires have been watched. */
export function watched(bed: Bed): number {
  return (bed.wire.newest - (bed.wire.since(0)[0]?.at ?? bed.wire.newest)) / 1000;
}

/**
 * Returns whether these senders are exactly one director, and one that may be master in a healthy lab: the best member,
 * or one as good as it, or any member where preemption is off.
 */
function isRightAlone(vrrp: VrrpInstance, heard: readonly Sender[]): boolean {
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
export function mastersOf(bed: Bed, vrrp: VrrpInstance): readonly string[] {
  return heardLately(bed, vrrp).map((s) => s.node.name);
}

/** Returns whether this director, and no other, sends adverts of an instance now. */
export function isMasterAlone(bed: Bed, vrrp: VrrpInstance, node: string): boolean {
  const [master, rival] = mastersOf(bed, vrrp);
  return master === node && rival === undefined;
}

/**
 * Waits until exactly one director sends adverts: the named one, or else the right one. Returns without an error when
 * this takes too long after every director has started; `masterCheck` then reports it.
 */
export async function masterSettles(bed: Bed, vrrp: VrrpInstance, node?: string): Promise<void> {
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
 * Returns the priority that a director should send, if it sends another one: keepalived may run with an older configuration than
 * its file. Configurations, scripts and commands of the user's own may set other priorities than the lab file.
 */
function unmeant(lab: Lab, vrrp: VrrpInstance, { node, newest: { priority } }: Sender): number | undefined {
  const meant = memberOf(vrrp, node.name).priority;
  return node.keepalived || !isAsMade(node, lab.scenario) || priority === meant ? undefined : meant;
}

/**
 * Checks which director is master, from the adverts on the wire. A director that is about to take over sends nothing
 * until its own election, so the result is known only after the slowest member has had time for it. The check covers
 * that whole time: of two masters that reject each other's adverts, one may be silent for seconds, because keepalived
 * restarts its timer with every advert that it receives.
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
      const words = (sender: Sender) => {
        const other = unmeant(bed.lab, vrrp, sender);
        return `${sender.node.name} (priority ${sender.newest.priority}${other === undefined ? '' : `, not ${other}`})`;
      };
      const others = strangers(bed.lab, vrrp, bed.wire.since(bed.wire.newest - election(vrrp) * 1000));
      const seen = heard.map(words).join(' and ') || 'none';
      const foreign = others.map((p) => `; ${p.src} is no director of ${vrrp.name}, and sends its id ${p.id}`).join('');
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

/** Returns the directors of an instance. */
export function namesIn({ members }: VrrpInstance): readonly string[] {
  return members.map((m) => m.node);
}

/** Returns what keepalived and the firewalls of directors say of why another one is master, or none. */
export async function whyNotMaster(bed: Bed, nodes: readonly string[]): Promise<string | undefined> {
  const said = nodes.map(async (node) => {
    const log = await bed.logOf(node, { timestamps: false });
    const words = [failingScripts(log), faultyInstances(log), refusedAdvert(log) ?? []].flat();
    // A firewall that does not know VRRP makes every director master.
    return [...words.map((w) => `${node}: ${w}`), ...(await droppedBy(bed, nodeOf(bed.lab, node)))];
  });
  const all = (await Promise.all(said)).flat();
  return all.length === 0 ? undefined : all.join(', ');
}

/** Checks that all directors use the same virtual router ID; this too is known only after the slowest election. */
export function idCheck(lab: Lab, vrrp: VrrpInstance): CheckSpec {
  const ids = new Set(lab.vrrp.filter((v) => v.segment === vrrp.segment).map((v) => v.id));
  return {
    id: 'vrrp.id',
    subject: vrrp.name,
    promise: `every advert on ${vrrp.segment} carries virtual router id ${[...ids].join(' or ')}, for ${formatMs(election(vrrp))}`,
    within: 2 * election(vrrp),
    every: 50,
    look: async (bed) => {
      const adverts = bed.wire
        .since(0)
        .filter((p): p is VrrpPacket => p.kind === 'vrrp' && p.segment === vrrp.segment && p.priority > 0);
      const nameOf = (p: VrrpPacket) => lab.nodes.find((n) => hasAddress(n, p.src))?.name ?? bed.nameOfMac(p.srcMac);
      const heard = [...new Set(adverts.map((p) => `${nameOf(p)} id ${p.id}`))];
      const strangers = adverts.filter((p) => !ids.has(p.id));
      return {
        ok: heard.length > 0 && strangers.length === 0 && watched(bed) >= election(vrrp),
        final: strangers.length > 0,
        seen: heard.join(', ') || 'no advert',
        evidence: evidenceOf(vrrp),
        frames: framesOf(adverts.slice(-2), strangers),
      };
    },
  };
}

/** Describes how adverts of an instance are sent: backups wait, and take them, by these words. */
function manner(version: number, interval: number, to: string): string {
  return `version ${version}, every ${formatMs(interval)}, to ${to}`;
}

/** Checks that the master sends its adverts as the lab file says: a configuration of the user's own may say otherwise. */
export function advertsCheck(vrrp: VrrpInstance): CheckSpec {
  const family = familyOf(vrrp.addresses[0]?.address ?? '');
  const group = family === 6 ? 'ff02::12' : (vrrp.group ?? '224.0.0.18');
  // Unicast may go to the link-local address of a member, which the lab file does not name.
  const to = ({ dst }: VrrpPacket) => (notAHost(found(parseAddress(dst), dst)) ? dst : 'each other');
  const right = manner(vrrp.version, vrrp.advert, vrrp.unicast ? 'each other' : group);
  return {
    id: 'vrrp.adverts',
    subject: vrrp.name,
    promise: `adverts of ${vrrp.name} are of ${right}`,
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
        seen: heard.map((h) => h.words).join('; ') || 'no advert',
        evidence: evidenceOf(vrrp),
        frames: framesOf(
          heard.map((h) => h.newest),
          wrong,
        ),
      });
    },
  };
}

/**
 * Checks that exactly these directors send adverts of an instance now: one master, or two that do not hear each other.
 */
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
export interface Reign {
  readonly node: string;
  readonly from: number;
  readonly to: number;
}

/** Returns when each director was master, from the adverts since a time: periods in the order of their start. */
export function reigns(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): readonly Reign[] {
  const all: Reign[] = [];
  for (const { node: name } of vrrp.members) {
    const node = nodeOf(lab, name);
    let open: Reign | undefined;
    for (const p of packets) {
      if (p.kind !== 'vrrp' || p.id !== vrrp.id || p.segment !== vrrp.segment || !sends(vrrp, node, p)) continue;
      if (p.priority === 0) continue;
      // Two adverts further apart than this belong to different periods.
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
export function twoMasters(stretches: readonly Reign[]): number {
  let overlap = 0;
  for (const [i, a] of stretches.entries())
    for (const b of stretches.slice(i + 1))
      if (a.node !== b.node) overlap += Math.max(0, Math.min(a.to, b.to) - Math.max(a.from, b.from));
  return overlap / 1000;
}

function evidenceOf(vrrp: VrrpInstance): readonly string[] {
  return [`${vrrp.segment}.pcap (vrrp)`];
}
