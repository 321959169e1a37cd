// A master is normally known by its adverts. These functions find the masters that send none.
import { getNode, getNodeMacs, hasAddress } from '../../core/model/lookup.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { JITTER_MS } from '../../core/model/vrrp.ts';
import type { Packet } from '../../core/net/packet.ts';
import type { Recording } from '../recording/recording.ts';
import { findKeepalivedLaunchUs } from './keepalived-startup.ts';

/** Linux repeats a request for an unresolved address once a second (retrans_time_ms in arp(7)). */
export const ADDRESS_RESOLUTION_RETRY_MS = 1000;

/**
 * Returns the state of an instance according to what the running keepalived had logged by `timeUs`: MASTER, BACKUP or
 * FAULT. Undefined if keepalived does not run, or has logged none.
 */
export function findLoggedState(
  recording: Recording,
  vrrp: VrrpInstance,
  node: string,
  timeUs: number,
): string | undefined {
  const lines = recording.logs(node, findKeepalivedLaunchUs(recording, node, 0)).filter((l) => l.timeUs <= timeUs);
  const name = vrrp.members.find((m) => m.node === node)?.instanceName ?? vrrp.name;
  const latest = lines.findLast(
    ({ text }) =>
      text.startsWith('keepalived: ended ') ||
      (text.includes(`(${name})`) && /[Ee]ntering \w+ (STATE|state)|removing VIPs/.test(text)),
  );
  // keepalived logs the removal after it has left the MASTER state, and does not always name the new one.
  const state = lines.findLast(({ text }) => text.includes(`(${name})`) && /[Ee]ntering \w+ (STATE|state)/.test(text));
  const logged = /[Ee]ntering (\w+)/.exec(state?.text ?? '')?.[1];
  if (!latest || latest.text.startsWith('keepalived: ended ')) return undefined;
  // An instance whose script fails from the start is in FAULT, which keepalived 2.3.3 does not log.
  if (!logged) return lines.some(({ text }) => /VRRP_Script\(.*\) failed/.test(text)) ? 'FAULT' : undefined;
  return logged === 'MASTER' && latest !== state ? 'BACKUP' : logged;
}

/**
 * Describes the masters other than `senders` that only their logs show. Of two masters that reject each other's adverts,
 * one can stay silent, because keepalived restarts its timer on every advert it receives. Use this only while all
 * members run: the log of a killed master also ends in the MASTER state.
 */
export function describeSilentMasters(
  recording: Recording,
  vrrp: VrrpInstance,
  senders: readonly string[],
): readonly string[] {
  return vrrp.members
    .filter(
      ({ node }) => !senders.includes(node) && findLoggedState(recording, vrrp, node, recording.nowUs) === 'MASTER',
    )
    .map(({ node }) => `${node} is in the MASTER state according to its log`);
}

/** Returns the address that a broadcast ARP request or a multicast neighbour solicitation asks for. */
function getUnresolvedAddress(packet: Packet): string | undefined {
  const isRequest =
    (packet.kind === 'arp' && packet.op === 'request') || (packet.kind === 'neighbour' && packet.op === 'solicitation');
  return isRequest && /^(ff|33):/.test(packet.dstMac) ? packet.target : undefined;
}

/**
 * Returns the requests with which unicast masters tried to resolve a peer's address. The kernel holds back their adverts
 * until the peer answers, so these requests are all that the capture shows of a master whose peer is down.
 */
export function findBlockedAdverts(recording: Recording, vrrp: VrrpInstance, startUs: number) {
  if (!vrrp.unicast) return [];
  // A prediction's copy of an instance lacks the members that faults have disabled.
  const declared = recording.lab.vrrp.find(({ name }) => name === vrrp.name) ?? vrrp;
  const members = declared.members.map(({ node }) => getNode(recording.lab, node));
  return recording.packets({ startUs }, 'control').flatMap((packet) => {
    const address = packet.segment === vrrp.segment && getUnresolvedAddress(packet);
    const sender = members.find((member) => getNodeMacs(member).includes(packet.srcMac));
    if (!address || !sender || !members.some((peer) => peer !== sender && hasAddress(peer, address))) return [];
    // keepalived sends its first advert just before it logs the new state.
    const loggedUs = Math.min(packet.timeUs + 1000 * JITTER_MS, recording.nowUs);
    return findLoggedState(recording, vrrp, sender.name, loggedUs) === 'MASTER' ? { node: sender.name, packet } : [];
  });
}
