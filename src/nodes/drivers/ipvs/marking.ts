import type { Lab } from '../../../core/model/lab.ts';
import { getAddressFamily, getDirectors, getLinks, getNodeMacs } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import type { KernelModule } from '../../base/modules.ts';
import { EMPTY_NODE_CONFIG, type NodeConfig } from '../../base/node-config.ts';

/** The traffic control modules needed to set a mark. */
const MARK_MODULE: KernelModule = { name: 'act_skbedit', companions: ['cls_flower', 'sch_ingress'] };

/**
 * Marks a service's packets on ingress with tc-skbedit(8), which avoids depending on netfilter. If the director is also
 * a real server, packets from other directors stay unmarked so that they are not balanced twice. A custom setup script
 * must do its own marking.
 */
export function configureFwmark(
  lab: Lab,
  { vip, port, protocol, realServers }: VirtualService,
  mark: number,
  node: LabNode,
): NodeConfig {
  if (node.setup) return EMPTY_NODE_CONFIG;
  // All filters at one priority must have the same protocol. Full-NAT and SNAT use other priorities.
  const [family, bypassPriority, markPriority] = getAddressFamily(vip) === 4 ? ['ip', 3, 4] : ['ipv6', 13, 14];
  const otherDirectors = realServers.some((r) => r.node === node.name)
    ? getDirectors(lab).filter((d) => d !== node)
    : [];
  const enslaved = new Set(node.devices.flatMap((d) => (d.kind === 'bond' || d.kind === 'bridge' ? d.over : [])));
  const links = getLinks(node).filter((l) => !enslaved.has(l.name));
  return {
    ...EMPTY_NODE_CONFIG,
    modules: [MARK_MODULE],
    tc: links.flatMap(({ name }) => [
      `qdisc replace dev ${name} clsact`,
      ...otherDirectors
        .flatMap((d) => getNodeMacs(d))
        .map(
          (mac) =>
            `filter add dev ${name} ingress prio ${bypassPriority} protocol ${family} flower src_mac ${mac} dst_ip ${vip} action ok`,
        ),
      `filter add dev ${name} ingress prio ${markPriority} protocol ${family} flower dst_ip ${vip} ip_proto ${protocol} dst_port ${port} action skbedit mark ${mark} pipe action ok`,
    ]),
  };
}
