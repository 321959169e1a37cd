import type { LintRule } from '../rule.ts';

/** The address owner always accepts packets for its addresses (RFC 5798 §5.2.4). */
const OWNER_PRIORITY = 255;

export const vipDroppedRule: LintRule = {
  id: 'vip-dropped',
  title: 'a VIP whose packets keepalived drops',
  reason:
    'With `vrrp_strict` or `no_accept`, the master installs nftables or iptables rules that drop packets to the virtual addresses. It does not respond to pings or clients, and forwards nothing (keepalived.conf(5), accept). *Evidence:* on a kernel with netfilter, no request gets a response.',
  fix: 'Remove vrrp_strict, or add accept to the instance.',
  find: ({ configs }) =>
    [...configs].flatMap(([node, { instances }]) =>
      instances.flatMap(({ name, noAcceptLocation, priority }) =>
        noAcceptLocation === undefined || priority === OWNER_PRIORITY
          ? []
          : [
              {
                location: { configLine: noAcceptLocation },
                message: `${node} drops packets to the addresses of ${name} while it is master`,
              },
            ],
      ),
    ),
};
