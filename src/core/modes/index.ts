import { MODES, type Mode as ModeName } from '../model/keywords.ts';
import type { VirtualService } from '../model/service.ts';
import type { ForwardingPath, ModeDefinition } from './mode.ts';

/**
 * Direct routing: the director changes only the frame's MAC address. Real servers hold the VIP too, without answering
 * ARP for it, share a segment with the director, and reply directly to the client.
 */
const dr: ModeDefinition = {
  forwardingPath: { source: 'client', target: 'vip', outer: 'none', replyTo: 'client', replySender: 'real-server' },
  needsLips: false,
  needsSegment: true,
  mapsPorts: false,
};

/**
 * Full-NAT: the director rewrites both addresses. Client → VIP becomes LIP → real server, so the real server needs no
 * special route or address; the reply goes to the LIP, on the director.
 */
const fnat: ModeDefinition = {
  forwardingPath: { source: 'lip', target: 'real', outer: 'none', replyTo: 'lip', replySender: 'director' },
  needsLips: true,
  needsSegment: false,
  mapsPorts: true,
};

/**
 * NAT: the director rewrites only the destination. The real server sees the client's own address, so its reply must be
 * routed through the director, which restores the VIP as its source.
 */
const nat: ModeDefinition = {
  forwardingPath: { source: 'client', target: 'real', outer: 'none', replyTo: 'client', replySender: 'director' },
  needsLips: false,
  needsSegment: false,
  mapsPorts: true,
};

/**
 * Tunnelling: the director encapsulates the unchanged packet and sends it to the real server, which may be several hops
 * away. The real server decapsulates it on a device that has the VIP but does not answer ARP, and replies directly to
 * the client.
 */
const tun: ModeDefinition = {
  forwardingPath: { source: 'client', target: 'vip', outer: 'ipip', replyTo: 'client', replySender: 'real-server' },
  needsLips: false,
  needsSegment: false,
  mapsPorts: false,
};

/** Every forwarding mode of a service, by its name in a lab file. SNAT has no service: see core/model/snat.ts. */
export const modes: Readonly<Record<ModeName, ModeDefinition>> = { nat, fnat, dr, tun };

/** Lists the modes that match a predicate, for example `fnat, dr and tun`. */
export function describeMatchingModes(predicate: (mode: ModeDefinition) => boolean, conjunction: 'and' | 'or'): string {
  const names = MODES.filter((name) => predicate(modes[name]));
  return [names.slice(0, -1).join(', '), ...names.slice(-1)].filter((part) => part !== '').join(` ${conjunction} `);
}

/** Returns whether replies to clients must be routed through the director: it is the gateway of the real servers. */
export function requiresDirectorAsGateway({ replyTo, replySender }: ForwardingPath): boolean {
  return replyTo === 'client' && replySender === 'director';
}

/** Returns whether the director changes only the MAC addresses, so that no router may be between it and a real server. */
export function requiresSharedLink({ outer, target }: ForwardingPath): boolean {
  return outer === 'none' && target === 'vip';
}

/** Returns the expected forwarding path of a service: that of its mode, adjusted for masquerading and tunnel type. */
export function getForwardingPath({
  mode,
  masquerades,
  tunnel,
}: Pick<VirtualService, 'mode' | 'masquerades' | 'tunnel'>): ForwardingPath {
  const { forwardingPath } = modes[mode];
  if (forwardingPath.outer !== 'none' && tunnel) return { ...forwardingPath, outer: tunnel.kind };
  return masquerades && forwardingPath.source === 'client' && forwardingPath.replySender === 'director'
    ? { ...forwardingPath, source: 'director', replyTo: 'director' }
    : forwardingPath;
}
