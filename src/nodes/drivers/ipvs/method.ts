import type { TunnelOptions, VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { GUE_PORT } from '../../../core/net/packet.ts';
import { type ForwardingMethod, formatTunnelColumn, getForwardingMethod } from '../methods.ts';

/** How each tool spells an IPVS forwarding method, including its encapsulation. */
type IpvsMethod = Pick<ForwardingMethod, 'keepalived' | 'column'> & {
  /** The options of ipvsadm(8). */
  readonly options: readonly string[];
};

/** Adds the options for a tunnel type other than IP-in-IP. */
function withEncapsulation(
  { keepalived, column, option }: ForwardingMethod,
  { kind, checksum }: TunnelOptions,
): IpvsMethod {
  const port = kind === 'gue' ? [String(GUE_PORT)] : [];
  return {
    keepalived: [keepalived, 'type', kind, ...port.map((p) => `port ${p}`), ...(checksum ? ['csum'] : [])].join(' '),
    column: formatTunnelColumn(column, { kind, checksum }),
    options: [
      option,
      '--tun-type',
      kind,
      ...port.flatMap((p) => ['--tun-port', p]),
      ...(checksum ? ['--tun-csum'] : []),
    ],
  };
}

/** Returns the IPVS method for a service's mode. Full-NAT uses NAT, with source translation added separately. */
export function getIpvsMethod({ mode, tunnel }: Pick<VirtualService, 'mode' | 'tunnel'>): IpvsMethod {
  const { forwardingPath } = modes[mode];
  const method = getForwardingMethod({ ...forwardingPath, source: 'client' });
  if (forwardingPath.outer !== 'none' && tunnel) return withEncapsulation(method, tunnel);
  return { keepalived: method.keepalived, column: method.column, options: [method.option] };
}
