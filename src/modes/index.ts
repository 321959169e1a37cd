import type { Service } from '../model/service.ts';
import { MODES, type Mode as ModeName } from '../model/words.ts';
import { dr } from './dr.ts';
import { fnat } from './fnat.ts';
import type { ForwardingPath, ModeDefinition } from './mode.ts';
import { nat } from './nat.ts';
import { tun } from './tun.ts';

/** Every forwarding mode of a service, by its name in a lab file. SNAT has no service: see model/snat.ts. */
export const modes: Readonly<Record<ModeName, ModeDefinition>> = { nat, fnat, dr, tun };

/** Lists the modes that match a predicate, for example `fnat, dr and tun`. */
export function modesThat(are: (mode: ModeDefinition) => boolean, and: 'and' | 'or'): string {
  const names = MODES.filter((name) => are(modes[name]));
  return [names.slice(0, -1).join(', '), ...names.slice(-1)].filter((part) => part !== '').join(` ${and} `);
}

/** Returns whether replies to clients must be routed through the director: it is the gateway of the real servers. */
export function routesBack({ back, reply }: ForwardingPath): boolean {
  return back === 'client' && reply === 'director';
}

/** Returns the expected forwarding path of a service: that of its mode, adjusted for masquerading and tunnel type. */
export function wireOf({
  mode,
  masquerades,
  tunnel,
}: Pick<Service, 'mode' | 'masquerades' | 'tunnel'>): ForwardingPath {
  const { wire } = modes[mode];
  if (wire.outer !== 'none' && tunnel) return { ...wire, outer: tunnel.kind };
  return masquerades && wire.source === 'client' && wire.reply === 'director'
    ? { ...wire, source: 'director', back: 'director' }
    : wire;
}
