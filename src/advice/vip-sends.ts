import type { Held, Instance } from '../import/conf.ts';
import type { Lab } from '../model/lab.ts';
import { familyOf, linkTowards, modeOf, nodeOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import { modes } from '../modes/index.ts';
import type { Rule } from './rule.ts';

export const vipSends: Rule = {
  id: 'vip-as-source',
  title: 'an IPv6 VIP from which the master sends',
  why: 'An IPv6 address that was added last is the source of what a node sends to its subnet, unless it is deprecated. keepalived deprecates VIPs with the prefix 128 alone by itself (keepalived.conf(5), preferred_lft). So the master checks its real servers from the VIP; under dr and tun they have that address, too, and reply to themselves: the master takes them all out. *Evidence:* with `2001:db8:10::80/64` keepalived 2.3.3 sends its checks from there, and none is answered.',
  instead: 'Write the VIP without its prefix, or `preferred_lft 0` behind it.',
  find: ({ lab, confs }) =>
    [...confs].flatMap(([name, { instances }]) =>
      instances.flatMap((instance) =>
        instance.vips.flatMap((vip) => {
          const asked = checkedFrom(lab, nodeOf(lab, name), instance, vip);
          if (asked === undefined) return [];
          const message = `as master, ${name} checks ${asked} from ${vip.address.text}, which ${asked} has, too: no reply comes back`;
          return [{ at: { place: vip.place }, message }];
        }),
      ),
    ),
};

/** Finds a real server that has the VIP and that the master would check from that same address. */
function checkedFrom(lab: Lab, node: LabNode, instance: Instance, { address, dev, sends }: Held): string | undefined {
  // Health checks do not leave through a vmac or IPvlan device.
  if (address.family === 4 || !sends || instance.vmac || instance.ipvlan) return undefined;
  const device = dev ?? instance.device;
  return lab.services
    .filter((s) => s.vip === address.text && s.health)
    .flatMap((s) => s.reals.filter((r) => modes[modeOf(s, r)].wire.target === 'vip'))
    .find((r) => r.node !== node.name && familyOf(r.address) === 6 && linkTowards(node, r.address)?.name === device)
    ?.node;
}
