import { MODES, type Mode } from '../../core/model/keywords.ts';
import type { TunnelOptions, VirtualService } from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import type { ForwardingPath } from '../../core/modes/mode.ts';
import { GUE_PORT } from '../../core/net/packet.ts';

/** How each tool spells a forwarding method. */
export interface ForwardingMethod {
  /** After `lb_kind` and `lvs_method` in keepalived.conf(5). */
  readonly keepalived: string;
  /** In the Forward column of `ipvsadm -Ln`. */
  readonly column: string;
  /** The short ipvsadm(8) option. */
  readonly option: string;
  readonly longOption: string;
}

const METHODS = {
  masquerading: { keepalived: 'NAT', column: 'Masq', option: '-m', longOption: '--masquerading' },
  gatewaying: { keepalived: 'DR', column: 'Route', option: '-g', longOption: '--gatewaying' },
  tunnelling: { keepalived: 'TUN', column: 'Tunnel', option: '-i', longOption: '--ipip' },
  /** DPVS only (see its `ipvsadm --help`). */
  fullNat: { keepalived: 'FNAT', column: 'FullNat', option: '-b', longOption: '--fullnat' },
};

/** Returns the flags of a hash scheduler, in the order in which ipvsadm prints them. */
export function getHashFlags({ scheduler, hashesPort, fallsBack }: VirtualService): readonly string[] {
  return [...(fallsBack ? [`${scheduler}-fallback`] : []), ...(hashesPort ? [`${scheduler}-port`] : [])];
}

/** Returns the method that implements a forwarding path. */
export function getForwardingMethod({ source, target, outer }: ForwardingPath): ForwardingMethod {
  if (target === 'real') return source === 'lip' ? METHODS.fullNat : METHODS.masquerading;
  return outer === 'none' ? METHODS.gatewaying : METHODS.tunnelling;
}

/** Looks up a mode by any tool's name for its forwarding method. */
export function findModeByMethodName(name: string): Mode | undefined {
  return MODES.find((mode) => Object.values(getForwardingMethod(modes[mode].forwardingPath)).includes(name));
}

/** Adds a GRE or GUE tunnel's options to the Forward column, as in `Tunnel (gre:+c)`. */
export function formatTunnelColumn(column: string, { kind, checksum }: TunnelOptions): string {
  return `${column} (${kind}${kind === 'gue' ? `:${GUE_PORT}` : ''}:${checksum ? '+c' : '-c'})`;
}
