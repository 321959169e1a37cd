import { subnetContains, toNetwork } from '../../core/net/cidr.ts';
import type { DirectorConfig, VirtualServerConfig } from './config-model.ts';

/**
 * Returns whether no statement puts a service's VIP on the director, although clients must resolve it: it is in the
 * subnet of a VRRP address. A VIP in another subnet may be routed to the director.
 */
export function isVipUnmanaged(
  { instances, staticAddresses }: DirectorConfig,
  { vip, mark, quorum }: VirtualServerConfig,
): boolean {
  const floating = instances.flatMap((instance) => instance.vips);
  const isAssigned = [...floating, ...staticAddresses].some(({ address }) => address.text === vip.text);
  if (isAssigned || mark !== undefined || quorum?.up !== undefined) return false;
  return floating.some(({ address, prefix = address.family === 4 ? 24 : 64 }) =>
    subnetContains(toNetwork({ address, prefix }), vip),
  );
}
