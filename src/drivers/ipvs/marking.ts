import type { Lab } from '../../model/lab.ts';
import { directors, familyOf, linksOf, macsOf } from '../../model/lookup.ts';
import type { LabNode } from '../../model/node.ts';
import type { Service } from '../../model/service.ts';
import type { KernelModule } from '../../nodes/modules.ts';
import { type NodeConfig, nothing } from '../../nodes/part.ts';

/** The traffic control modules needed to set a mark. */
const MARKS: KernelModule = { name: 'act_skbedit', also: ['cls_flower', 'sch_ingress'] };

/**
 * Marks a service's packets on ingress with tc-skbedit(8), which avoids depending on netfilter. If the director is also
 * a real server, packets from other directors stay unmarked so that they are not balanced twice. A custom setup script
 * must do its own marking.
 */
export function marking(lab: Lab, { vip, port, protocol, reals }: Service, mark: number, node: LabNode): NodeConfig {
  if (node.setup) return nothing;
  // All filters at one priority must have the same protocol. Full-NAT and SNAT use other priorities.
  const [family, balanced, prio] = familyOf(vip) === 4 ? ['ip', 3, 4] : ['ipv6', 13, 14];
  const others = reals.some((r) => r.node === node.name) ? directors(lab).filter((d) => d !== node) : [];
  const under = new Set(node.devices.flatMap((d) => (d.kind === 'bond' || d.kind === 'bridge' ? d.over : [])));
  const links = linksOf(node).filter((l) => !under.has(l.name));
  return {
    ...nothing,
    modules: [MARKS],
    tc: links.flatMap(({ name }) => [
      `qdisc replace dev ${name} clsact`,
      ...others
        .flatMap((d) => macsOf(d))
        .map(
          (mac) =>
            `filter add dev ${name} ingress prio ${balanced} protocol ${family} flower src_mac ${mac} dst_ip ${vip} action ok`,
        ),
      `filter add dev ${name} ingress prio ${prio} protocol ${family} flower dst_ip ${vip} ip_proto ${protocol} dst_port ${port} action skbedit mark ${mark} pipe action ok`,
    ]),
  };
}
