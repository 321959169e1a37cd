import { MODES, type Mode as ModeName } from '../model/keywords.ts';
import type { VirtualService } from '../model/service.ts';
import { formatList } from '../text/format.ts';
import type { ForwardingPath, ModeDefinition } from './mode.ts';

/** Every forwarding mode of a service, by its name in a lab file. SNAT has no service: see core/model/snat.ts. */
export const modes: Readonly<Record<ModeName, ModeDefinition>> = {
  /**
   * NAT: the director rewrites only the destination. The real server sees the client's own address, so its reply must
   * be routed through the director, which restores the VIP as its source.
   */
  nat: {
    forwardingPath: { source: 'client', target: 'real', outer: 'none', replyTo: 'client', replySender: 'director' },
    needsLips: false,
    mapsPorts: true,
  },
  /**
   * Full-NAT: the director rewrites both addresses. Client → VIP becomes LIP → real server, so the real server needs no
   * special route or address; the reply goes to the LIP, on the director.
   */
  fnat: {
    forwardingPath: { source: 'lip', target: 'real', outer: 'none', replyTo: 'lip', replySender: 'director' },
    needsLips: true,
    mapsPorts: true,
  },
  /**
   * Direct routing: the director changes only the frame's MAC address. Real servers hold the VIP too, without answering
   * ARP for it, share a segment with the director, and reply directly to the client.
   */
  dr: {
    forwardingPath: { source: 'client', target: 'vip', outer: 'none', replyTo: 'client', replySender: 'real-server' },
    needsLips: false,
    mapsPorts: false,
  },
  /**
   * Tunnelling: the director encapsulates the unchanged packet and sends it to the real server, which may be several
   * hops away. The real server decapsulates it on a device that has the VIP but does not answer ARP, and replies
   * directly to the client.
   */
  tun: {
    forwardingPath: { source: 'client', target: 'vip', outer: 'ipip', replyTo: 'client', replySender: 'real-server' },
    needsLips: false,
    mapsPorts: false,
  },
};

/** Lists the modes that match a predicate, for example `fnat, dr and tun`. */
export function describeMatchingModes(predicate: (mode: ModeDefinition) => boolean, conjunction: 'and' | 'or'): string {
  const names = MODES.filter((name) => predicate(modes[name]));
  return formatList(names, conjunction);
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
export function getForwardingPath(service: Pick<VirtualService, 'mode' | 'masquerades' | 'tunnel'>): ForwardingPath {
  const path = modes[service.mode].forwardingPath;
  if (service.tunnel && path.outer !== 'none') return { ...path, outer: service.tunnel.kind };
  if (service.masquerades && requiresDirectorAsGateway(path))
    return { ...path, source: 'director', replyTo: 'director' };
  return path;
}

/** Returns whether only the running directors can show if they masquerade the clients of a service. */
export function mayMasquerade({ mode, masquerades }: Pick<VirtualService, 'mode' | 'masquerades'>): boolean {
  return masquerades === undefined && requiresDirectorAsGateway(modes[mode].forwardingPath);
}
