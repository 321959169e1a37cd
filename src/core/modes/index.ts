import { MODES, type Mode as ModeName } from '../model/keywords.ts';
import type { VirtualService } from '../model/service.ts';
import { dr } from './dr.ts';
import { fnat } from './fnat.ts';
import type { ForwardingPath, ModeDefinition } from './mode.ts';
import { nat } from './nat.ts';
import { tun } from './tun.ts';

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
