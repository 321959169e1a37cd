import type { Lab } from '../../../core/model/lab.ts';
import { findEgressLink, getAddressFamily, getForwardingMode, getNode } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { modes } from '../../../core/modes/index.ts';
import type { ConfiguredAddress, VrrpInstanceConfig } from '../../keepalived/config-model.ts';
import type { LintRule } from '../rule.ts';

export const vipAsSourceRule: LintRule = {
  id: 'vip-as-source',
  title: 'an IPv6 VIP that the master uses as its source address',
  reason:
    'A node uses its most recently added IPv6 address as the source for that subnet, unless the address is deprecated. keepalived automatically deprecates only /128 VIPs (keepalived.conf(5), preferred_lft), so the master sends health checks from the VIP. In dr and tun modes the real servers also have that address and reply to themselves, so the master removes them all. *Evidence:* with `2001:db8:10::80/64`, keepalived 2.3.3 sends its checks from the VIP and gets no response.',
  fix: 'Omit the prefix length from the VIP, or add `preferred_lft 0` after it.',
  find: ({ lab, configs }) =>
    [...configs].flatMap(([name, { instances }]) =>
      instances.flatMap((instance) =>
        instance.vips.flatMap((vip) => {
          const server = findServerCheckedFromVip(lab, getNode(lab, name), instance, vip);
          if (server === undefined) return [];
          const message = `as master, ${name} checks ${server} from ${vip.address.text}, which ${server} also has: the replies never reach the director`;
          return [{ location: { configLine: vip.location }, message }];
        }),
      ),
    ),
};

/** Finds a real server that has the VIP and that the master would check from that same address. */
function findServerCheckedFromVip(
  lab: Lab,
  node: LabNode,
  instance: VrrpInstanceConfig,
  { address, dev, usableAsSource }: ConfiguredAddress,
): string | undefined {
  // Health checks do not leave through a vmac or IPvlan device.
  if (address.family === 4 || !usableAsSource || instance.vmac || instance.ipvlan) return undefined;
  const device = dev ?? instance.device;
  return lab.services
    .filter((s) => s.vip === address.text && s.health)
    .flatMap((s) => s.realServers.filter((r) => modes[getForwardingMode(s, r)].forwardingPath.target === 'vip'))
    .find(
      (r) =>
        r.node !== node.name && getAddressFamily(r.address) === 6 && findEgressLink(node, r.address)?.name === device,
    )?.node;
}
