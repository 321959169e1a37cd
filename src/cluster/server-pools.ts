// A node costs far more than a process, so a large lab runs most of its stand-in servers on one node.

import type { Lab } from '../core/model/lab.ts';
import { getAddressFamily, getForwardingMode, getRoutingDomains } from '../core/model/lookup.ts';
import type { LabNode } from '../core/model/node.ts';
import type { VirtualService } from '../core/model/service.ts';
import { modes } from '../core/modes/index.ts';
import { listGroups } from '../core/util/lists.ts';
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
  'standIns',
  'pages',
  'pageTexts',
]);

/** Groups the servers that only a responder stands in for by the path of their packets. Leaves out small groups. */
export function groupAlikeServers(nodes: readonly LabNode[]): readonly (readonly [LabNode, ...LabNode[]])[] {
  return listGroups(nodes.filter(isPlainServer), getNetworkKey).filter((group) => group.length > MAX_SEPARATE_SERVERS);
}

/**
 * Returns a lab in which alike servers share a node, if no step names them. Each keeps its addresses, its name in
 * responses, and a process of that name.
 */
export function withServerPools(lab: Lab): Lab {
  const { nodes, caveats, preparedServices = lab.services } = lab;
  const services = preparedServices.filter(needsSeparateServers);
  const users = [lab.scenario, services, lab.snat, lab.vrrp, getRoutingDomains(lab), lab.scripts];
  const named = new Set(JSON.stringify(users).match(/[\w-]+/g));
  const groups = groupAlikeServers(nodes.filter(({ name }) => !named.has(name)));
  if (!groups[0]) return lab;
  const pooled = new Set(groups.flat());
  const pools = groups.map(createPool);
  const texts = groups.map(
    ([first, ...others]) =>
      `the nodes of ${others.length + 1} servers that no step names, by one process each on ${first.name}`,
  );
  return {
    ...lab,
    nodes: [...nodes.filter((node) => !pooled.has(node)), ...pools],
    caveats: { ...caveats, replaced: [...(caveats?.replaced ?? []), ...texts] },
  };
}

/**
 * In DR and TUN mode, real servers listen on the same address, so only their nodes tell them apart. A check script is
 * observed by stopping the servers that it contacts.
 */
function needsSeparateServers(service: VirtualService): boolean {
  return (
    service.sorry !== undefined ||
    ['misc', 'custom'].includes(service.health?.probe.kind ?? '') ||
    getAppServer(getServiceApp(service)) !== httpApp ||
    service.realServers.some((r) => modes[getForwardingMode(service, r)].forwardingPath.target === 'vip')
  );
}

function isPlainServer(node: LabNode): boolean {
  const isEmpty = (value: unknown) => !value || (typeof value === 'object' && Object.keys(value).length === 0);
  return (
    node.kind === 'realserver' &&
    node.interfaces.length === 1 &&
    (node.standIns ?? node.responder) !== undefined &&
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
  const { hostnames: _, standIns: __, pages: ___, ...first } = servers[0];
  const addresses = servers.flatMap(({ interfaces }) => interfaces.flatMap((link) => link.addresses));
  return { ...first, interfaces: first.interfaces.map((link) => ({ ...link, addresses })), pooledServers: servers };
}
