import { getAddressFamily } from '../../../core/model/lookup.ts';
import type { SnatRule } from '../../../core/model/snat.ts';
import { EMPTY_NODE_CONFIG, FORWARDING_SYSCTLS, type NodeConfig } from '../../base/node-config.ts';
import { TC_NAT_MODULE } from './module.ts';

/**
 * Lets hosts behind a director reach the outside using its address. IPVS is not involved: tc-ct(8) translates the
 * source on egress and restores it on ingress.
 */
export function configureTcSnat(rule: SnatRule): NodeConfig {
  const [protocol, prio, icmp] = getAddressFamily(rule.to) === 4 ? ['ip', 3, 'icmp'] : ['ipv6', 13, 'icmpv6'];
  const matchRemote = (key: string) => (rule.destination === undefined ? '' : ` ${key} ${rule.destination}`);
  const matchIngress = rule.in === undefined ? '' : `indev ${rule.in} `;
  const filter = (direction: string, match: string, action: string) =>
    rule.protocols.map(
      (p) =>
        `filter add dev ${rule.out} ${direction} prio ${prio} protocol ${protocol} flower ${match} ip_proto ${p === 'icmp' ? icmp : p} ct_state -trk action ct ${action} pipe action ok`,
    );
  return {
    ...EMPTY_NODE_CONFIG,
    modules: [TC_NAT_MODULE],
    sysctls: FORWARDING_SYSCTLS,
    tc: [
      `qdisc replace dev ${rule.out} clsact`,
      ...filter(
        'egress',
        `${matchIngress}src_ip ${rule.from}${matchRemote('dst_ip')}`,
        `commit nat src addr ${rule.to}`,
      ),
      ...filter('ingress', `dst_ip ${rule.to}${matchRemote('src_ip')}`, 'nat'),
    ],
  };
}
