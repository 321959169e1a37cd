// A node costs far more than a process, so a large lab runs most of its stand-in servers on a few nodes.

import type { Lab } from '../core/model/lab.ts';
import { getAddressFamily, getForwardingMode, getRealServerPorts, getRoutingDomains } from '../core/model/lookup.ts';
import type { LabNode } from '../core/model/node.ts';
import type { VirtualService } from '../core/model/service.ts';
import { isAlikeService } from '../core/model/service-classes.ts';
import { modes } from '../core/modes/index.ts';
import { formatEndpoint } from '../core/net/cidr.ts';
import { pluralize } from '../core/text/format.ts';
import { groupBy, listGroups } from '../core/util/lists.ts';
import { memoize } from '../core/util/memoize.ts';
import { httpApp } from '../nodes/apps/http.ts';
import { getAppServer, getServiceApp } from '../nodes/apps/index.ts';

/** Up to this many servers of one kind keep their own nodes. */
export const MAX_SEPARATE_SERVERS = 8;

/** A node with any other property has more than a responder. */
const PLAIN_KEYS: ReadonlySet<string> = new Set<keyof LabNode>([
  'name',
  'kind',
  'kernel',
  'interfaces',
  'routes',
  'hostnames',
  'responder',
  'serve',
  'standIns',
  'pages',
  'pageTexts',
]);

/** Groups the servers that only a responder stands in for by the path of their packets. Leaves out small groups. */
export function groupPoolableServers(nodes: readonly LabNode[]): readonly (readonly [LabNode, ...LabNode[]])[] {
  return listGroups(nodes.filter(isPlainServer), getNetworkKey).filter((group) => group.length > MAX_SEPARATE_SERVERS);
}

/** Returns a key that is equal for the servers whose packets take the same path. A server with settings of its own has its own key. */
export function getServerPathKey(node: LabNode): string {
  return isPlainServer(node) ? getNetworkKey(node) : node.name;
}

/**
 * Returns a lab in which alike servers share a few nodes, if no step names them. Each keeps its addresses, and its name in
 * responses.
 */
export function withServerPools(lab: Lab): Lab {
  const { nodes, caveats, preparedServices = lab.services } = lab;
  const services = preparedServices.filter((service) => needsSeparateServers(lab, service));
  const users = [lab.scenario, services, lab.snat, lab.vrrp, getRoutingDomains(lab), lab.scripts];
  const named = new Set(JSON.stringify(users).match(/[\w-]+/g));
  const groups = groupPoolableServers(nodes.filter(({ name }) => !named.has(name)))
    .flatMap((servers) => separateByEndpoint(lab, servers))
    .filter((servers) => servers.length > 1);
  if (groups.length === 0) return lab;
  const pooled = new Set(groups.flat());
  const text = `the nodes of ${pooled.size} servers that no step names, by ${pluralize(groups.length, 'shared node')}`;
  return {
    ...lab,
    nodes: [...nodes.filter((node) => !pooled.has(node)), ...groups.map(createPool)],
    caveats: { ...caveats, replaced: [...(caveats?.replaced ?? []), text] },
  };
}

export function isPooledServer({ nodes }: Lab, name: string): boolean {
  return nodes.some(({ pooledServers = [] }) => pooledServers.some((server) => server.name === name));
}

/** A check script is observed by stopping the servers that it contacts. Only the responder can be several servers. */
function needsSeparateServers(lab: Lab, service: VirtualService): boolean {
  if (getAppServer(getServiceApp(service)) !== httpApp) return true;
  const runsScript = ['misc', 'custom'].includes(service.health?.probe.kind ?? '');
  return (runsScript || service.sorry !== undefined) && !isAlikeService(lab, service.name);
}

/** A port of a VIP. In DR and TUN mode, all real servers of a service listen there. */
interface SharedEndpoint {
  readonly vip: string;
  readonly port: number;
}

const getSharedEndpoints = memoize((services: readonly VirtualService[]) => {
  const endpoints = services.flatMap((service) =>
    service.realServers
      .filter((server) => modes[getForwardingMode(service, server)].forwardingPath.target === 'vip')
      .flatMap((server) =>
        getRealServerPorts(service, server).map((port) => ({ node: server.node, vip: service.vip, port })),
      ),
  );
  return groupBy(endpoints, ({ node }) => node);
});

/** Lists the ports of VIPs on which a real server listens. */
export function listSharedEndpoints(lab: Lab, { name }: LabNode): readonly SharedEndpoint[] {
  return getSharedEndpoints(lab.preparedServices ?? lab.services).get(name) ?? [];
}

/**
 * Divides servers into groups in which no two listen on the same port of a VIP. A director tells such servers apart only by their
 * MAC or tunnel address, so each needs another node. With servers of their own, any number of services then need only as many
 * nodes as the largest has servers.
 */
function separateByEndpoint(lab: Lab, servers: readonly LabNode[]): readonly (readonly [LabNode, ...LabNode[]])[] {
  const groups: { readonly servers: [LabNode, ...LabNode[]]; readonly endpoints: Set<string> }[] = [];
  for (const server of servers) {
    const endpoints = listSharedEndpoints(lab, server).map(({ vip, port }) => formatEndpoint(vip, port));
    const group = groups.find((one) => !endpoints.some((endpoint) => one.endpoints.has(endpoint)));
    if (!group) {
      groups.push({ servers: [server], endpoints: new Set(endpoints) });
      continue;
    }
    group.servers.push(server);
    for (const endpoint of endpoints) group.endpoints.add(endpoint);
  }
  return groups.map((group) => group.servers);
}

function isPlainServer(node: LabNode): boolean {
  const isServedByResponder = (protocol: string) => node.responder !== undefined && ['tcp', 'tls'].includes(protocol);
  const isEmpty = (value: unknown) => !value || (typeof value === 'object' && Object.keys(value).length === 0);
  return (
    node.kind === 'realserver' &&
    node.interfaces.length === 1 &&
    (node.standIns ?? node.responder) !== undefined &&
    node.serve.every(({ protocol, expectsProxyHeader }) => isServedByResponder(protocol) && !expectsProxyHeader) &&
    (node.standIns ?? []).every(({ port, mailbox }) => port && !mailbox) &&
    (node.pages ?? []).every(({ content }) => typeof content === 'string') &&
    Object.entries(node).every(([key, value]) => PLAIN_KEYS.has(key) || isEmpty(value))
  );
}

/** Returns a key that is the same for nodes whose packets take the same path. */
function getNetworkKey({ kernel, routes, interfaces }: LabNode): string {
  const links = interfaces.map(({ name, segment, mtu, addresses }) => [
    name,
    segment,
    mtu,
    addresses.map(({ address, prefix }) => [getAddressFamily(address), prefix]),
  ]);
  return JSON.stringify([kernel, routes, links]);
}

/** The node has the name and the MAC address of the first server. */
function createPool(servers: readonly [LabNode, ...LabNode[]]): LabNode {
  const { hostnames: _, standIns: __, pages: ___, pageTexts: ____, ...first } = servers[0];
  const addresses = servers.flatMap(({ interfaces }) => interfaces.flatMap((link) => link.addresses));
  const mac = first.interfaces[0]?.mac ?? '';
  const withSharedMac = (server: LabNode) => ({
    ...server,
    interfaces: server.interfaces.map((link) => ({ ...link, mac })),
  });
  return {
    ...first,
    interfaces: first.interfaces.map((link) => ({ ...link, addresses })),
    pooledServers: servers.map(withSharedMac),
  };
}
