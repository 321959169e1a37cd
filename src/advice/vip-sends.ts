import type { ConfiguredAddress, VrrpInstanceConfig } from '../import/conf.ts';
import type { Lab } from '../model/lab.ts';
import { familyOf, linkTowards, modeOf, nodeOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import { modes } from '../modes/index.ts';
import type { LintRule } from './rule.ts';

export const vipSends: LintRule = {
  id: 'vip-as-source',
  title: 'an IPv6 VIP that the master uses as its source address',
  why: 'A node uses its most recently added IPv6 address as the source for that subnet, unless the address is deprecated. keepalived automatically deprecates only /128 VIPs (keepalived.conf(5), preferred_lft), so the master sends health checks from the VIP. In dr and tun modes the real servers also have that address and reply to themselves, so the master removes them all. *Evidence:* with `2001:db8:10::80/64`, keepalived 2.3.3 sends its checks from the VIP and gets no response.',
  instead: 'Omit the prefix length from the VIP, or add `preferred_lft 0` after it.',
  find: ({ lab, confs }) =>
    [...confs].flatMap(([name, { instances }]) =>
      instances.flatMap((instance) =>
        instance.vips.flatMap((vip) => {
          const asked = checkedFrom(lab, nodeOf(lab, name), instance, vip);
          if (asked === undefined) return [];
          const message = `as master, ${name} checks ${asked} from ${vip.address.text}, which ${asked} also has: the replies never reach the director`;
          return [{ at: { place: vip.place }, message }];
        }),
      ),
    ),
};

/** Finds a real server that has the VIP and that the master would check from that same address. */
function checkedFrom(
  lab: Lab,
  node: LabNode,
  instance: VrrpInstanceConfig,
  { address, dev, sends }: ConfiguredAddress,
): string | undefined {
  // Health checks do not leave through a vmac or IPvlan device.
  if (address.family === 4 || !sends || instance.vmac || instance.ipvlan) return undefined;
  const device = dev ?? instance.device;
  return lab.services
    .filter((s) => s.vip === address.text && s.health)
    .flatMap((s) => s.reals.filter((r) => modes[modeOf(s, r)].wire.target === 'vip'))
    .find((r) => r.node !== node.name && familyOf(r.address) === 6 && linkTowards(node, r.address)?.name === device)
    ?.node;
}
