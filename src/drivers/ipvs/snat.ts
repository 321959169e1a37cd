import { familyOf } from '../../model/lookup.ts';
import type { SnatRule } from '../../model/snat.ts';
import { FORWARDING, type NodeConfig, nothing } from '../../nodes/part.ts';
import { TRANSLATION } from './module.ts';

/**
 * Lets hosts behind a director reach the outside using its address. IPVS is not involved: tc-ct(8) translates the
 * source on egress and restores it on ingress.
 */
export function snatOf(rule: SnatRule): NodeConfig {
  const [protocol, prio, icmp] = familyOf(rule.to) === 4 ? ['ip', 3, 'icmp'] : ['ipv6', 13, 'icmpv6'];
  const far = (key: string) => (rule.destination === undefined ? '' : ` ${key} ${rule.destination}`);
  const near = rule.in === undefined ? '' : `indev ${rule.in} `;
  const filter = (way: string, match: string, action: string) =>
    rule.protocols.map(
      (p) =>
        `filter add dev ${rule.out} ${way} prio ${prio} protocol ${protocol} flower ${match} ip_proto ${p === 'icmp' ? icmp : p} ct_state -trk action ct ${action} pipe action ok`,
    );
  return {
    ...nothing,
    modules: [TRANSLATION],
    sysctls: FORWARDING,
    tc: [
      `qdisc replace dev ${rule.out} clsact`,
      ...filter('egress', `${near}src_ip ${rule.from}${far('dst_ip')}`, `commit nat src addr ${rule.to}`),
      ...filter('ingress', `dst_ip ${rule.to}${far('src_ip')}`, 'nat'),
    ],
  };
}
