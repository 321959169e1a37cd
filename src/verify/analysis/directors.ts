import { ObservationError } from '../../core/errors/observation-error.ts';
import {
  findRoutingDomain,
  findVrrpInstanceByAddress,
  getDirectors,
  getEgressLinkOrFirst,
  getLinkSegment,
  getNode,
  getNodeMacs,
  getPreferredMasters,
  getServiceClients,
  getServiceDirectors,
  getVrrpMemberNames,
  hasAddress,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service, VirtualService } from '../../core/model/service.ts';
import { getAdvertSegments, JITTER_MS, type VrrpInstance } from '../../core/model/vrrp.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import type { Packet } from '../../core/net/packet.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';
import { findKeepalivedLaunchUs } from './keepalived-startup.ts';
import { readRouteWalk } from './routes.ts';
import { type AdvertSender, findAdvertSenders, isAdvertSentBy, readAdverts } from './vrrp-sender.ts';

/** Returns the members that sent adverts in the last `windowMs`, most recent first. */
export function findRecentSenders(recording: Recording, vrrp: VrrpInstance, windowMs: number): readonly AdvertSender[] {
  return findAdvertSenders(recording.lab, vrrp, readAdverts(recording, vrrp, recording.nowUs - 1000 * windowMs));
}

/** Returns how long a director counts as master after its last advert: no backup replaces it sooner. */
export function advertLifetimeMs(vrrp: VrrpInstance): number {
  return 3 * vrrp.advertIntervalMs;
}

/** A period in which a director counts as master, from a packet until that expires or the director sends the next. */
export interface MasterPeriod extends TimeRange {
  readonly node: string;
  /** An advert, or the request for a unicast peer's address that stands for one. */
  readonly packet: Packet;
}

/** Returns the periods in which members count as master, in order of their start, as far as they can reach `sinceUs`. */
export function findMasterPeriods(recording: Recording, vrrp: VrrpInstance, sinceUs: number): readonly MasterPeriod[] {
  const lifetimeUs = 1000 * advertLifetimeMs(vrrp);
  const blockedLifetimeUs = lifetimeUs + 1000 * ADDRESS_RESOLUTION_RETRY_MS;
  const adverts = readAdverts(recording, vrrp, sinceUs - lifetimeUs);
  // The request may be for another instance, which took over a moment earlier. The advert itself is then the better evidence.
  const precedesAdvert = (node: string, { timeUs }: Packet) =>
    adverts.some(
      (p) =>
        p.timeUs >= timeUs && p.timeUs <= timeUs + 1000 * JITTER_MS && isAdvertSentBy(getNode(recording.lab, node), p),
    );
  const blocked = findBlockedAdverts(recording, vrrp, sinceUs - blockedLifetimeUs).filter(
    ({ node, packet }) => !precedesAdvert(node, packet),
  );
  const findPeriods = (node: string) =>
    [
      ...adverts
        .filter((packet) => isAdvertSentBy(getNode(recording.lab, node), packet))
        .map((packet) => ({ packet, durationUs: packet.priority > 0 ? lifetimeUs : 0 })),
      ...blocked.filter((b) => b.node === node).map(({ packet }) => ({ packet, durationUs: blockedLifetimeUs })),
    ]
      .sort((a, b) => a.packet.timeUs - b.packet.timeUs)
      .flatMap(({ packet, durationUs }, i, sent) => {
        const endUs = Math.min(packet.timeUs + durationUs, sent[i + 1]?.packet.timeUs ?? Number.POSITIVE_INFINITY);
        return durationUs > 0 ? { node, packet, startUs: packet.timeUs, endUs } : [];
      });
  return vrrp.members.flatMap(({ node }) => findPeriods(node)).sort((a, b) => a.startUs - b.startUs);
}

/** Returns how soon after a period's packet a director that is still master sends the next one. */
export function maxSilenceUs(vrrp: VrrpInstance, { packet }: MasterPeriod): number {
  return 1000 * (1.5 * vrrp.advertIntervalMs + JITTER_MS + (packet.kind === 'vrrp' ? 0 : ADDRESS_RESOLUTION_RETRY_MS));
}

/** Returns the current masters, most recent sender first. */
export function getCurrentMasters(recording: Recording, vrrp: VrrpInstance): readonly string[] {
  const periods = findMasterPeriods(recording, vrrp, recording.nowUs)
    .filter(({ endUs }) => endUs >= recording.nowUs)
    .reverse();
  const isRecent = (period: MasterPeriod) => period.startUs >= (periods[0]?.startUs ?? 0) - maxSilenceUs(vrrp, period);
  return [...new Set(periods.filter(isRecent).map(({ node }) => node))];
}

export function isSoleMaster(recording: Recording, vrrp: VrrpInstance, node: string): boolean {
  return getCurrentMasters(recording, vrrp).join() === node;
}

/** Returns the directors that may be master in a healthy lab. */
export function getEligibleMasters(vrrp: VrrpInstance): readonly string[] {
  return (vrrp.preempt ? getPreferredMasters(vrrp) : vrrp.members).map((m) => m.node);
}

/** Returns the director that is sending adverts, or the expected master if none is. */
export function getMaster(recording: Recording, vrrp: VrrpInstance): LabNode {
  const name = getCurrentMasters(recording, vrrp)[0] ?? requireDefined(vrrp.members[0], 'member').node;
  return getNode(recording.lab, name);
}

/** Returns the master of a service's VRRP instance. Without VRRP, it is the director that last claimed the VIP. */
export function getActiveDirector(recording: Recording, { vip }: Pick<Service, 'vip'>): LabNode {
  const vrrp = findVrrpInstanceByAddress(recording.lab, vip);
  if (vrrp) return getMaster(recording, vrrp);
  const directors = getDirectors(recording.lab);
  const claims = directors.length > 1 ? findAddressClaims(recording.packets({}, 'control'), [vip]) : [];
  const owners = claims.flatMap((p) => directors.filter((d) => getNodeMacs(d).includes(p.srcMac)));
  const owner = owners.at(-1) ?? directors[0];
  if (!owner) throw new ObservationError('the lab has no director');
  return owner;
}

/** Returns the active director of a service, or those that its clients' routes reach (all members if there is no route). */
export function getActiveDirectors(recording: Recording, service: Service): readonly LabNode[] {
  const domain = findRoutingDomain(recording.lab, service.name);
  if (!domain) return [getActiveDirector(recording, service)];
  const clients = getServiceClients(recording.lab, service);
  const walks = clients.map(({ name }) => readRouteWalk(recording, domain, name, service.vip));
  const nextHops = domain.members.filter((name) => walks.some(({ shares }) => shares.has(name)));
  return (nextHops.length > 0 ? nextHops : domain.members).map((name) => getNode(recording.lab, name));
}

/** Returns the segment on which a node reaches an address. */
export function getEgressSegment(node: LabNode, address: string): string {
  return getLinkSegment(node, getEgressLinkOrFirst(node, address));
}

/**
 * Returns the directors whose tables track the health of a service's real servers: all of them, or only the master if
 * backups suspend the service or its health checks.
 */
export function getHealthCheckingDirectors(recording: Recording, service: VirtualService): readonly LabNode[] {
  if (!service.suspends) return getServiceDirectors(recording.lab, service);
  const vrrp = findVrrpInstanceByAddress(recording.lab, service.vip);
  if (!vrrp) return getActiveDirectors(recording, service);
  const masters = getCurrentMasters(recording, vrrp);
  return getDirectors(recording.lab).filter((d) => masters.includes(d.name));
}

/** Returns the frames with which nodes claimed one of these addresses: ARP packets and neighbour advertisements. */
export function findAddressClaims(packets: readonly Packet[], addresses: readonly string[]) {
  return packets.flatMap((p) => {
    const address = p.kind === 'arp' ? p.sender : p.kind === 'neighbour' && p.op === 'advertisement' && p.target;
    return address && addresses.includes(address) ? { ...p, address } : [];
  });
}

/** Linux repeats a request for an unresolved address once a second (retrans_time_ms in arp(7)). */
const ADDRESS_RESOLUTION_RETRY_MS = 1000;

/** Returns what a member's keepalived calls an instance. */
function getInstanceName(vrrp: VrrpInstance, node: string): string {
  return vrrp.members.find((member) => member.node === node)?.instanceName ?? vrrp.name;
}

/**
 * Returns the state of an instance according to what the running keepalived had logged by `timeUs`: MASTER, BACKUP or
 * FAULT. Undefined if keepalived does not run, or has logged none.
 */
export function findLoggedState(recording: Recording, vrrp: VrrpInstance, node: string, timeUs = recording.nowUs) {
  const lines = recording.logs(node, findKeepalivedLaunchUs(recording, node, 0)).filter((l) => l.timeUs <= timeUs);
  const name = getInstanceName(vrrp, node);
  const isExit = (text: string) => text.startsWith('keepalived: ended ');
  const isState = (text: string) => text.includes(`(${name})`) && /[Ee]ntering \w+ (STATE|state)/.test(text);
  // keepalived logs the removal after it has left the MASTER state, and does not always name the new one.
  const isRemoval = (text: string) => text.includes(`(${name})`) && text.includes('removing VIPs');
  const latest = lines.findLast(({ text }) => isExit(text) || isState(text) || isRemoval(text));
  if (!latest || isExit(latest.text)) return undefined;
  const state = lines.findLast(({ text }) => isState(text));
  const logged = /[Ee]ntering (\w+)/.exec(state?.text ?? '')?.[1];
  // An instance whose script fails from the start is in FAULT, which keepalived 2.3.3 does not log.
  if (!logged) return lines.some(({ text }) => /VRRP_Script\(.*\) failed/.test(text)) ? 'FAULT' : undefined;
  return logged === 'MASTER' && latest !== state ? 'BACKUP' : logged;
}

/** keepalived logs this for each address of a new master (vrrp_send_update in vrrp/vrrp.c). The group is the address. */
const ANNOUNCEMENT = /\) Sending\/queueing (?:gratuitous ARPs|Unsolicited Neighbour Adverts) on \S+ for (\S+)/;

/**
 * Lists the addresses that a director has announced for an instance since keepalived last read its files. Unlike its adverts,
 * that includes those of `virtual_ipaddress_excluded`.
 */
export function listAnnouncedAddresses(recording: Recording, vrrp: VrrpInstance, node: string): readonly string[] {
  const name = getInstanceName(vrrp, node);
  const log = recording.logs(node).map(({ text }) => text);
  const loadIndex = log.findLastIndex((text) => /Starting Keepalived|: Reloading\b/.test(text));
  const own = log.slice(loadIndex + 1).filter((text) => text.includes(`(${name})`));
  return own.flatMap((text) => parseAddress(ANNOUNCEMENT.exec(text)?.[1] ?? '')?.text ?? []);
}

/**
 * Describes the masters other than `senders` that only their logs show. Of two masters that reject each other's adverts,
 * one can stay silent, because keepalived restarts its timer on every advert it receives. Use this only while all
 * members run: the log of a killed master also ends in the MASTER state.
 */
export function describeSilentMasters(recording: Recording, vrrp: VrrpInstance, senders: readonly AdvertSender[]) {
  return getVrrpMemberNames(vrrp)
    .filter((name) => !senders.some(({ node }) => node.name === name))
    .filter((name) => findLoggedState(recording, vrrp, name) === 'MASTER')
    .map((name) => `${name} is in the MASTER state according to its log`);
}

/** Returns the address that a broadcast ARP request or a multicast neighbour solicitation asks for. */
function getUnresolvedAddress(packet: Packet): string | undefined {
  const isRequest =
    (packet.kind === 'arp' && packet.op === 'request') || (packet.kind === 'neighbour' && packet.op === 'solicitation');
  return isRequest && /^(ff|33):/.test(packet.dstMac) ? packet.target : undefined;
}

/**
 * Returns when a new master sent the advert that its first packet stands for. If the kernel was already resolving the peer
 * for another instance, the advert causes no request of its own, and only the log shows when it was queued.
 */
export function findFirstAdvertTimeUs(recording: Recording, vrrp: VrrpInstance, node: string, first: Packet): number {
  const address = getUnresolvedAddress(first);
  if (!address) return first.timeUs;
  const startUs = first.timeUs - 1000 * (ADDRESS_RESOLUTION_RETRY_MS + JITTER_MS);
  const isEarlierRequest = (packet: Packet) =>
    packet.timeUs < first.timeUs && packet.srcMac === first.srcMac && getUnresolvedAddress(packet) === address;
  const previous = recording.packets({ startUs }, 'control').findLast(isEarlierRequest);
  if (!previous) return first.timeUs;
  const promotion = `(${getInstanceName(vrrp, node)}) Entering MASTER STATE`;
  const logged = recording.logs(node, previous.timeUs).find(({ text }) => text.includes(promotion));
  return Math.min(first.timeUs, logged?.timeUs ?? first.timeUs);
}

/** journald notifies its readers at most this long after a line (POST_CHANGE_TIMER_INTERVAL_USEC in systemd's journald). */
const JOURNAL_DELAY_MS = 250;

/**
 * Returns the requests with which unicast masters tried to resolve a peer's address. The kernel holds back their adverts
 * until the peer answers, so these requests are all that the capture shows of a master whose peer is down.
 */
function findBlockedAdverts(recording: Recording, vrrp: VrrpInstance, startUs: number) {
  if (!vrrp.unicast) return [];
  // A prediction's copy of an instance lacks the members that faults have disabled.
  const declared = recording.lab.vrrp.find(({ name }) => name === vrrp.name) ?? vrrp;
  const members = declared.members.map(({ node }) => getNode(recording.lab, node));
  return recording.packets({ startUs }, 'control').flatMap((packet) => {
    const address = getAdvertSegments(vrrp).includes(packet.segment) && getUnresolvedAddress(packet);
    const sender = members.find((member) => getNodeMacs(member).includes(packet.srcMac));
    if (!address || !sender || !members.some((peer) => peer !== sender && hasAddress(peer, address))) return [];
    // keepalived sends its first advert just before it logs the new state.
    const logDelayMs = JITTER_MS + (sender.isBlank ? JOURNAL_DELAY_MS : 0);
    const loggedUs = Math.min(packet.timeUs + 1000 * logDelayMs, recording.nowUs);
    return findLoggedState(recording, vrrp, sender.name, loggedUs) === 'MASTER' ? { node: sender.name, packet } : [];
  });
}
