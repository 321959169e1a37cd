import { listUndeclaredVips, listVipDirectors } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  findSubnetLink,
  getDirectors,
  getPrimaryClient,
  getRealServerName,
  type Link,
  listServices,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { formatWalk } from '../../core/model/route-walk.ts';
import { findReturnPathDirectors } from '../../core/model/routing.ts';
import { walkDomain } from '../../core/model/routing-graph.ts';
import type { BlackBoxService, Service, VirtualService } from '../../core/model/service.ts';
import { getForwardingPath } from '../../core/modes/index.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { groupBy } from '../../core/util/lists.ts';
import { getVipDevice } from '../../nodes/base/realserver.ts';
import { getDriver } from '../../programs/drivers/index.ts';

/**
 * A topology diagram: nodes are columns, segments are rows, and each cell lists the node's addresses on that segment.
 */
export interface Graph {
  readonly title: string;
  readonly columns: readonly GraphColumn[];
  readonly rows: readonly GraphRow[];
  /** A description of each service's packet path. */
  readonly paths: readonly GraphPath[];
}

interface GraphColumn {
  readonly name: string;
  readonly kind: string;
  /** The node's virtual devices, and addresses that are not on a segment. */
  readonly notes: readonly string[];
}

interface GraphRow {
  readonly segment: string;
  readonly subnets: readonly string[];
  /** The addresses of each column on the segment; undefined if the node is not on it. */
  readonly cells: readonly (readonly string[] | undefined)[];
}

export interface GraphPath {
  readonly title: string;
  readonly request: string;
  readonly reply: string;
}

export function buildGraph(lab: Lab): Graph {
  return {
    title: lab.source === '' ? lab.name : `${lab.name}: ${lab.source}`,
    columns: lab.nodes.map((n) => ({ name: n.name, kind: n.kind, notes: getNodeNotes(lab, n) })),
    rows: lab.segments.map((s) => ({
      segment: s.name,
      subnets: [...s.subnets, ...(s.mtu === undefined ? [] : [`MTU ${s.mtu}`])],
      cells: lab.nodes.map((n) => getSegmentLabels(lab, n, s.name)),
    })),
    paths: [
      ...lab.services.flatMap(splitServiceByMode).map((s) => describeServicePath(lab, s)),
      ...(lab.blackBoxServices ?? []).map((s) => describeBlackBoxPath(lab, s)),
      ...lab.snat.map(describeSnatPath),
    ],
  };
}

function getSegmentLabels(lab: Lab, node: LabNode, segment: string): readonly string[] | undefined {
  const interfaces = node.interfaces.filter((i) => i.segment === segment);
  if (interfaces.length === 0) return undefined;
  return interfaces.flatMap((iface) => [
    ...getLinkLabels(lab, node, iface),
    ...node.devices.filter((d) => 'over' in d && d.over.includes(iface.name)).map((d) => d.name),
  ]);
}

function getLinkLabels(lab: Lab, node: LabNode, { name, addresses }: Link): readonly string[] {
  return [
    ...addresses.flatMap(({ address, isPlaceholder }) => (isPlaceholder ? [] : address)),
    ...getLinkVips(lab, node, name).map((vip) => `VIP ${vip}`),
    ...node.lips.filter((l) => l.interface === name).map((l) => `LIP ${l.address}`),
  ];
}

/** Returns the VIPs that a director holds, or may take over, on a link. */
function getLinkVips(lab: Lab, node: LabNode, link: string): readonly string[] {
  if (node.kind !== 'director') return [];
  const vips = new Set([...listServices(lab).map((s) => s.vip), ...listUndeclaredVips(lab)]);
  return [...vips].filter((vip) => (findSubnetLink(node, vip)?.name ?? 'lo') === link);
}

function getNodeNotes(lab: Lab, node: LabNode): readonly string[] {
  const devices = node.devices.map((d) => {
    const underlay = 'over' in d ? `over ${d.over.join(', ')}` : `${d.local} to ${d.remote}`;
    const addresses = getLinkLabels(lab, node, d);
    return `${d.name} (${d.kind} ${underlay})${addresses.length > 0 ? ` ${addresses.join(', ')}` : ''}`;
  });
  const hiddenVips = lab.services
    .flatMap(splitServiceByMode)
    .filter((s) => s.realServers.some((r) => r.node === node.name))
    .flatMap((s) => {
      const device = getVipDevice(s);
      return device === undefined ? [] : [`VIP ${s.vip} on ${device}`];
    });
  // A data plane such as DPVS keeps its VIPs outside the kernel.
  const hasDataPlane = node.driver !== undefined && getDriver(node).dataPlane !== undefined;
  const loopbacks = (node.loopbacks ?? []).map((address) => `${address} on lo`);
  return [
    ...devices,
    ...loopbacks,
    ...getLinkVips(lab, node, 'lo').map((vip) => `VIP ${vip}${hasDataPlane ? '' : ' on lo'}`),
    ...new Set(hiddenVips),
  ];
}

function formatAlternatives(nodes: readonly LabNode[]): string {
  return nodes.map(({ name }) => name).join(' or ');
}

/** Describes the routers between the client and the directors of a routed VIP. */
function describeWalk(lab: Lab, service: Service): string | undefined {
  const domain = findRoutingDomain(lab, service.name);
  if (!domain) return undefined;
  const from = getPrimaryClient(lab, service).name;
  return formatWalk(walkDomain(lab, domain, { from, vip: service.vip }));
}

function describeServicePath(lab: Lab, service: VirtualService): GraphPath {
  const balancers = formatAlternatives(getDirectors(lab));
  const { entry } = service;
  const port = entry?.kind === 'ports' ? '*' : service.port;
  const realServers = service.realServers
    .map((r) => `${r.node} ${formatEndpoint(r.address, entry?.kind === 'ports' ? port : r.port)}`)
    .join(', ');
  const names = service.realServers.map(getRealServerName).join(', ');
  const client = getPrimaryClient(lab, service).name;
  const vip = `${formatEndpoint(service.vip, port)}${entry?.kind === 'mark' ? `, mark ${entry.mark}` : ''}`;
  const lips = [...new Set(getDirectors(lab).flatMap((d) => d.lips.map((l) => l.address)))].join(', ');
  const { source, target, outer, replySender } = getForwardingPath(service);
  const sender = { lip: `LIP ${lips}`, director: balancers, client: 'the client' }[source];
  const destination = target === 'vip' ? `${names}, still to ${service.vip}` : `${realServers}, from ${sender}`;
  return {
    title: `${service.name}  ${service.protocol} ${vip}  ${service.mode}, ${service.scheduler}`,
    request: `${describeWalk(lab, service) ?? `${client} → ${balancers}`} → ${destination}${outer === 'none' ? '' : `, inside ${outer.toUpperCase()}`}`,
    reply:
      replySender === 'director' ? `${names} → ${balancers} → ${client}` : describeDirectReplies(lab, service, client),
  };
}

/**
 * Describes replies that real servers send from the VIP, either directly or through a director acting as their gateway.
 */
function describeDirectReplies(lab: Lab, service: VirtualService, client: string): string {
  const nodes = service.realServers.map(({ node }) => node);
  const paths = [...groupBy(nodes, (node) => findReturnPathDirectors(lab, service, node).join(' or '))].map(
    ([gateway, names]) => `${names.join(', ')}${gateway && ` → ${gateway}`} → ${client}`,
  );
  return `${paths.join('; ')}, from ${service.vip}`;
}

function describeSnatPath(rule: Lab['snat'][number]): GraphPath {
  return {
    title: `${rule.name}  ${rule.protocols.join(', ')} from ${rule.from}  snat`,
    request: `${rule.inside} → ${rule.director} → ${rule.outside}, from ${rule.to}`,
    reply: `${rule.outside} → ${rule.director} → ${rule.inside}`,
  };
}

function describeBlackBoxPath(lab: Lab, service: BlackBoxService): GraphPath {
  const client = getPrimaryClient(lab, service).name;
  const directors = formatAlternatives(listVipDirectors(lab, service.vip));
  const endpoint = service.isDerived ? '' : ` ${formatEndpoint(service.vip, service.port)}`;
  const app = service.needsDetection ? '' : `, ${service.app}`;
  return {
    title: `${service.name}  ${service.protocol}${endpoint}  black box${app}`,
    request: `${describeWalk(lab, service) ?? `${client} → ${directors}`}${service.servers ? ` → ${service.servers.join(', ')}` : ''}`,
    reply: `${directors} → ${client}, from ${service.vip}`,
  };
}
