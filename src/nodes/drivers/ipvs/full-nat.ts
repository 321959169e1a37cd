import { getAddressFamily, getLinks, getServiceLips, splitServiceByMode } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { toAddressRanges } from '../../../core/net/cidr.ts';
import {
  buildHostAddressCommand,
  EMPTY_NODE_CONFIG,
  FORWARDING_SYSCTLS,
  type NodeConfig,
} from '../../base/node-config.ts';
import { TC_NAT_MODULE } from './module.ts';

/**
 * Emulates Full-NAT, which mainline IPVS does not have. IPVS NAT translates the destination, and tc-ct(8) translates
 * the source on egress to a real server and restores it on ingress. Traffic from the director itself, such as health
 * checks, is not translated.
 */
export function configureFullNat(service: VirtualService, node: LabNode): NodeConfig {
  const lips = getServiceLips(node, service);
  return {
    ...EMPTY_NODE_CONFIG,
    modules: [TC_NAT_MODULE],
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
  const natServices = services.flatMap(splitServiceByMode).filter(({ mode, protocol }) => {
    const { target, source } = modes[mode].forwardingPath;
    return target === 'real' && source === 'client' && protocol === service.protocol;
  });
  return natServices.flatMap((other) =>
    service.realServers
      .filter((r) => other.realServers.some((o) => o.address === r.address && o.port === r.port))
      .map(
        (r) =>
          `${other.mode} service "${other.name}" also forwards to ${r.node} port ${r.port}, so the director cannot determine which packets need source translation; use a different port for one of them`,
      ),
  );
}

/**
 * Returns a message for each service that reaches the same real server port from different LIPs. The filters select a
 * LIP by real server address and port, not by VIP.
 */
export function findLipConflicts(service: VirtualService, services: readonly VirtualService[]): readonly string[] {
  const formatLips = ({ lips }: VirtualService) => lips && [...lips].sort().join(', ');
  if (service.lips === undefined) return [];
  const others = services.filter(
    (s) =>
      modes[s.mode].forwardingPath.source === 'lip' &&
      s.protocol === service.protocol &&
      formatLips(s) !== formatLips(service),
  );
  return others.flatMap((other) =>
    service.realServers
      .filter((r) => other.realServers.some((o) => o.address === r.address && o.port === r.port))
      .map(
        (r) =>
          `service "${other.name}" also forwards to ${r.node} port ${r.port}, from ${formatLips(other) ?? 'any LIP'}, so the director cannot determine which LIP to use; use a different port for one of them, or use driver: dpvs`,
      ),
  );
}

/** Returns the filters of one interface for the real servers behind it. */
function buildNatFilters(service: VirtualService, node: LabNode, device: string): string[] {
  const family = getAddressFamily(service.vip);
  // All filters at one priority must have the same protocol.
  const [protocol, highPriority, lowPriority] = family === 4 ? ['ip', 1, 2] : ['ipv6', 11, 12];
  const deviceLips = getServiceLips(node, service).filter((l) => l.interface === device);
  const lips = deviceLips.map((l) => l.address);
  const link = getLinks(node).find((l) => l.name === device);
  const hosts = (link?.addresses ?? []).map((a) => a.address).filter((a) => getAddressFamily(a) === family);
  const ports = [...new Set(service.realServers.map((r) => r.port))];
  const lines = [`qdisc replace dev ${device} clsact`];
  for (const address of [...hosts, service.vip, ...lips]) {
    lines.push(
      `filter add dev ${device} egress prio ${highPriority} protocol ${protocol} flower src_ip ${address} action ok`,
    );
  }
  for (const realServer of service.realServers) {
    for (const { match, span } of partitionBySourcePort(toAddressRanges(lips))) {
      const addr = span.first === span.last ? span.first : `${span.first}-${span.last}`;
      lines.push(
        `filter add dev ${device} egress prio ${lowPriority} protocol ${protocol} flower dst_ip ${realServer.address} ip_proto ${service.protocol} dst_port ${realServer.port}${match} ct_state -trk action ct commit nat src addr ${addr} pipe action ok`,
      );
    }
  }
  for (const lip of lips) {
    for (const port of ports) {
      lines.push(
        `filter add dev ${device} ingress prio ${highPriority} protocol ${protocol} flower dst_ip ${lip} ip_proto ${service.protocol} src_port ${port} ct_state -trk action ct nat pipe action ok`,
      );
    }
  }
  return lines;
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
