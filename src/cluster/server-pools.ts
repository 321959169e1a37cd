// A node costs far more than a process, so a large lab runs most of its stand-in servers on one node.

import type { Lab } from '../core/model/lab.ts';
import { getAddressFamily } from '../core/model/lookup.ts';
import type { LabNode } from '../core/model/node.ts';
import { groupBy } from '../core/util/lists.ts';

/** Up to this many servers of one kind keep their own nodes. */
const MAX_SEPARATE_SERVERS = 8;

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

/**
 * Returns a lab in which the proxies' backends share a node, if there are many that only a responder stands in for, and
 * that no step names. Each keeps its addresses, its name in responses, and a process of that name.
 */
export function withServerPools(lab: Lab): Lab {
  const { nodes, caveats, scenario, services, snat, vrrp, ospf, bgp, staticDomains, scripts } = lab;
  const users = [scenario, services, snat, vrrp, ospf, bgp, staticDomains, scripts];
  const named = new Set(JSON.stringify(users).match(/[\w-]+/g));
  const candidates = nodes.filter((node) => isPlainServer(node) && !named.has(node.name));
  const groups = [...groupBy(candidates, getNetworkKey).values()].filter(
    (group) => group.length > MAX_SEPARATE_SERVERS,
  );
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

function isPlainServer(node: LabNode): boolean {
  const isEmpty = (value: unknown) => !value || (typeof value === 'object' && Object.keys(value).length === 0);
  return (
    node.kind === 'realserver' &&
    node.interfaces.length === 1 &&
    node.standIns?.every(({ port, mailbox }) => port && !mailbox) === true &&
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
