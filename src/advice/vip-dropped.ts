import type { Rule } from './rule.ts';

/** The address owner always accepts packets for its addresses (RFC 5798 §5.2.4). */
const OWNER = 255;

export const vipDropped: Rule = {
  id: 'vip-dropped',
  title: 'a VIP whose packets keepalived drops',
  why: 'In strict mode (`vrrp_strict`), and with `no_accept`, the master drops packets to the addresses of an instance, by rules of nftables or iptables: it answers no ping and no client, and forwards nothing (keepalived.conf(5), accept). *Evidence:* a contract on a kernel with netfilter: no request is answered.',
  instead: 'Leave vrrp_strict out, or write accept in the instance.',
  find: ({ confs }) =>
    [...confs].flatMap(([node, { instances }]) =>
      instances.flatMap(({ name, drops, priority }) =>
        drops === undefined || priority === OWNER
          ? []
          : [{ at: { place: drops }, message: `${node} drops packets to the addresses of ${name} as their master` }],
      ),
    ),
};
