import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getDirectors,
  getLinks,
  getNodeMacs,
  getServiceLips,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { modes } from '../../core/modes/index.ts';
import { toAddressRanges } from '../../core/net/cidr.ts';
import {
  buildHostAddressCommand,
  FORWARDING_SYSCTLS,
  KERNEL_MODULES,
  type NodeConfig,
} from '../../nodes/base/node-config.ts';

/**
 * Emulates Full-NAT, which mainline IPVS does not have. IPVS NAT translates the destination, and tc-ct(8) translates
 * the source on egress to a real server and restores it on ingress. Traffic from the director itself, such as health
 * checks, is not translated.
 */
export function configureFullNat(service: VirtualService, node: LabNode) {
  const lips = getServiceLips(node, service);
  return {
    modules: [KERNEL_MODULES.tcNat],
    ip: lips.map((l) => buildHostAddressCommand(l.address, l.interface)),
    sysctls: { ...FORWARDING_SYSCTLS, 'net.ipv4.vs.conntrack': '0' },
    tc: [...new Set(lips.map((l) => l.interface))].flatMap((device) => buildNatFilters(service, node, device)),
  };
}

/**
 * Returns a message for each NAT service that shares a real server port with this one. The Full-NAT filters cannot
 * distinguish their packets.
 */
export function findFullNatConflicts(service: VirtualService, services: readonly VirtualService[]): readonly string[] {
  if (modes[service.mode].forwardingPath.source !== 'lip') return [];
  const natServices = services.flatMap(splitServiceByMode).filter(({ mode }) => {
    const { target, source } = modes[mode].forwardingPath;
    return target === 'real' && source === 'client';
  });
  return findSharedServers(service, natServices).map(
    ({ other, node, port }) =>
      `${other.mode} service "${other.name}" also forwards to ${node} port ${port}, so the director cannot determine which packets need source translation; use a different port for one of them`,
  );
}

/**
 * Returns a message for each service that reaches the same real server port from different LIPs. The filters select a
 * LIP by real server address and port, not by VIP.
 */
export function findLipConflicts(service: VirtualService, services: readonly VirtualService[]): readonly string[] {
  const formatLips = ({ lips }: VirtualService) => lips && [...lips].sort().join(', ');
  if (service.lips === undefined) return [];
  const fullNatServices = services.filter((s) => modes[s.mode].forwardingPath.source === 'lip');
  const others = fullNatServices.filter((s) => formatLips(s) !== formatLips(service));
  return findSharedServers(service, others).map(
    ({ other, node, port }) =>
      `service "${other.name}" also forwards to ${node} port ${port}, from ${formatLips(other) ?? 'any LIP'}, so the director cannot determine which LIP to use; use a different port for one of them, or use driver: dpvs`,
  );
}

/** Returns the real servers of a service to which one of the others forwards too, with the same port and protocol. */
function findSharedServers({ protocol, realServers }: VirtualService, others: readonly VirtualService[]) {
  return others.flatMap((other) => {
    const isShared = (r: RealServer) => other.realServers.some((o) => o.address === r.address && o.port === r.port);
    return other.protocol === protocol ? realServers.filter(isShared).map((r) => ({ ...r, other })) : [];
  });
}

/** Returns the filters of one interface for the real servers behind it. */
function buildNatFilters(service: VirtualService, node: LabNode, device: string): string[] {
  const family = getAddressFamily(service.vip);
  // All filters at one priority must have the same protocol.
  const [protocol, highPriority, lowPriority] = family === 4 ? ['ip', 1, 2] : ['ipv6', 11, 12];
  const lips = getServiceLips(node, service).flatMap((l) => (l.interface === device ? l.address : []));
  const link = getLinks(node).find((l) => l.name === device);
  const hosts = (link?.addresses ?? []).map((a) => a.address).filter((a) => getAddressFamily(a) === family);
  const ports = [...new Set(service.realServers.map((r) => r.port))];
  const filter = (direction: string, priority: number, rule: string) =>
    `filter add dev ${device} ${direction} prio ${priority} protocol ${protocol} flower ${rule} action ok`;
  const translations = service.realServers.flatMap((r) =>
    partitionBySourcePort(toAddressRanges(lips)).map(({ match, span: { first, last } }) => {
      const range = first === last ? first : `${first}-${last}`;
      return `dst_ip ${r.address} ip_proto ${service.protocol} dst_port ${r.port}${match} ct_state -trk action ct commit nat src addr ${range} pipe`;
    }),
  );
  const replies = lips.flatMap((lip) =>
    ports.map((port) => `dst_ip ${lip} ip_proto ${service.protocol} src_port ${port} ct_state -trk action ct nat pipe`),
  );
  return [
    `qdisc replace dev ${device} clsact`,
    ...[...hosts, service.vip, ...lips].map((address) => filter('egress', highPriority, `src_ip ${address}`)),
    ...translations.map((rule) => filter('egress', lowPriority, rule)),
    ...replies.map((rule) => filter('ingress', highPriority, rule)),
  ];
}

/**
 * Conntrack accepts one address range per rule, so multiple LIP ranges are selected by client source port. The lowest
 * bit is ignored because Linux assigns even ports first.
 */
function partitionBySourcePort<T>(spans: readonly T[]): { match: string; span: T }[] {
  const bits = Math.ceil(Math.log2(spans.length));
  const classes = 2 ** bits;
  return Array.from({ length: classes }, (_, i) => ({
    match: classes === 1 ? '' : ` src_port ${i * 2}/${(classes - 1) * 2}`,
    span: spans[i % spans.length] as T,
  }));
}

/**
 * Lets hosts behind a director reach the outside using its address. IPVS is not involved: tc-ct(8) translates the
 * source on egress and restores it on ingress.
 */
export function configureTcSnat(rule: SnatRule): Partial<NodeConfig> {
  const [protocol, prio, icmp] = getAddressFamily(rule.to) === 4 ? ['ip', 3, 'icmp'] : ['ipv6', 13, 'icmpv6'];
  const matchRemote = (key: string) => (rule.destination === undefined ? '' : ` ${key} ${rule.destination}`);
  const matchIngress = rule.in === undefined ? '' : `indev ${rule.in} `;
  const filter = (direction: string, match: string, action: string) =>
    rule.protocols.map(
      (p) =>
        `filter add dev ${rule.out} ${direction} prio ${prio} protocol ${protocol} flower ${match} ip_proto ${p === 'icmp' ? icmp : p} ct_state -trk action ct ${action} pipe action ok`,
    );
  const tc = [
    `qdisc replace dev ${rule.out} clsact`,
    ...filter('egress', `${matchIngress}src_ip ${rule.from}${matchRemote('dst_ip')}`, `commit nat src addr ${rule.to}`),
    ...filter('ingress', `dst_ip ${rule.to}${matchRemote('src_ip')}`, 'nat'),
  ];
  return { modules: [KERNEL_MODULES.tcNat], sysctls: FORWARDING_SYSCTLS, tc };
}

/**
 * Marks a service's packets on ingress with tc-skbedit(8), which avoids depending on netfilter. If the director is also
 * a real server, packets from other directors stay unmarked so that they are not balanced twice. A setup script or firewall
 * must do its own marking.
 */
export function configureFwmark(lab: Lab, service: VirtualService, node: LabNode): Partial<NodeConfig> {
  const { vip, port, protocol, realServers, entry } = service;
  if (entry?.kind !== 'mark' || node.setup || node.hasFirewall) return {};
  // All filters at one priority must have the same protocol. Full-NAT and SNAT use other priorities.
  const [family, bypassPriority, markPriority] = getAddressFamily(vip) === 4 ? ['ip', 3, 4] : ['ipv6', 13, 14];
  const isRealServer = realServers.some((r) => r.node === node.name);
  const peerMacs = getDirectors(lab).flatMap((d) => (isRealServer && d !== node ? getNodeMacs(d) : []));
  const enslaved = new Set(node.devices.flatMap((d) => (d.kind === 'bond' || d.kind === 'bridge' ? d.over : [])));
  const links = getLinks(node).filter((l) => !enslaved.has(l.name));
  // In active mode, the client's packets go to port 20.
  const dataPorts = service.ftp?.passivePorts ? [20, service.ftp.passivePorts] : [];
  const rules = [
    ...peerMacs.map((mac) => `prio ${bypassPriority} protocol ${family} flower src_mac ${mac} dst_ip ${vip}`),
    ...[port, ...dataPorts].map(
      (ports) =>
        `prio ${markPriority} protocol ${family} flower dst_ip ${vip} ip_proto ${protocol} dst_port ${ports} action skbedit mark ${entry.mark} pipe`,
    ),
  ];
  const tc = links.flatMap(({ name }) => [
    `qdisc replace dev ${name} clsact`,
    ...rules.map((rule) => `filter add dev ${name} ingress ${rule} action ok`),
  ]);
  return { modules: [KERNEL_MODULES.tcMark], tc };
}
