// A blank DPVS director needs no address in the lab file, so its place in the network is read from what was typed into it.

import { findSubnetLink, getLinkSegment, getLinks, getNodeAddresses, type Link } from '../../core/model/lookup.ts';
import type { HostAddress, LabNode } from '../../core/model/node.ts';
import { formatSubnet, getHostRange, isInNetwork, type Subnet, toAddress } from '../../core/net/cidr.ts';
import { findMachineSupport } from '../../programs/drivers/index.ts';
import { listServers } from '../import/cluster.ts';
import { requireAddress } from '../resolve/resolver.ts';
import { findKernelLink, type Topology } from './context.ts';

type Segments = ReadonlyMap<string, readonly Subnet[]>;

function listVips({ cluster }: Topology): readonly string[] {
  return [...cluster.vips.map(({ address }) => address.text), ...cluster.services.map(({ vip }) => vip.text)];
}

function listUsedAddresses(topology: Topology): readonly string[] {
  const { nodes, machines, cluster } = topology;
  return [
    ...listVips(topology),
    ...nodes.flatMap(getNodeAddresses),
    ...machines.flatMap(({ addresses }) => addresses.map(({ address }) => address)),
    ...machines.flatMap(({ routes = [] }) => routes.flatMap(({ via }) => via ?? [])),
    ...cluster.directors.flatMap(({ config }) => config.lips.map(({ text }) => text)),
    ...cluster.services.flatMap(listServers).map(({ address }) => address.text),
  ];
}

function selectInSubnet<T extends { readonly address: string }>(items: readonly T[], subnet: Subnet): readonly T[] {
  return items.filter(({ address }) => isInNetwork(address, formatSubnet(subnet)));
}

/** Returns the highest address of a subnet that is not taken, and takes it. */
function takeAddress(subnet: Subnet, taken: Set<string>): readonly string[] {
  const { last } = getHostRange(formatSubnet(subnet));
  for (let { value } = requireAddress(last); value > subnet.address.value; value--) {
    const { text } = toAddress(value, subnet.address);
    if (taken.has(text)) continue;
    taken.add(text);
    return [text];
  }
  return [];
}

function readDataPlane(node: LabNode, topology: Topology, segments: Segments, taken: Set<string>): Partial<LabNode> {
  const { addresses = [], routes = [] } = topology.machines.find((machine) => machine.node === node.name) ?? {};
  const { lips = [], portAddresses = [] } =
    topology.cluster.directors.find(({ name }) => name === node.name)?.config ?? {};
  const onPorts = [
    ...addresses,
    ...portAddresses.map(({ address, dev = '' }) => ({ address: address.text, device: dev })),
  ];
  const typed = addresses.filter(({ address }) => !listVips(topology).includes(address));
  const known = [...typed, ...getLinks(node).flatMap((link) => link.addresses)];
  const selectOnLink = (items: typeof addresses, link: Link) =>
    items.filter(({ device }) => findKernelLink(node, device) === link);
  const listSubnets = (link: Link) => {
    const direct = segments.get(getLinkSegment(node, link)) ?? [];
    if (direct.length > 0) return direct;
    // A switch bridges this link to other segments.
    return [...segments.values()]
      .flat()
      .filter((subnet) => selectInSubnet(selectOnLink(onPorts, link), subnet).length > 0);
  };
  const listOwn = (link: Link, subnet: Subnet): readonly HostAddress[] => {
    const { prefix } = subnet;
    const isLowerLink = node.devices.some((device) => 'over' in device && device.over.includes(link.name));
    if (!isLowerLink && selectInSubnet(known, subnet).length === 0)
      return takeAddress(subnet, taken).map((address) => ({ address, prefix, isPlaceholder: true }));
    const own = new Set(selectInSubnet(selectOnLink(typed, link), subnet).map(({ address }) => address));
    return [...own].map((address) => ({ address, prefix }));
  };
  const withAddresses = <L extends Link>(link: L): L => {
    const added = listSubnets(link).flatMap((subnet) => listOwn(link, subnet));
    return { ...link, addresses: [...link.addresses, ...added] };
  };
  const links = { interfaces: node.interfaces.map(withAddresses), devices: node.devices.map(withAddresses) };
  const findLink = (address = '') => findSubnetLink({ ...node, ...links }, address);
  return {
    ...links,
    lips: lips.flatMap(({ text: address }) => {
      const link = findLink(address);
      return link ? { address, interface: link.name } : [];
    }),
    routes: [...routes.filter(({ via }) => findLink(via)), ...node.routes],
  };
}

/**
 * Returns the addresses, LIPs and routes of each such director, by its name. Full-NAT works with only VIPs and LIPs, but the
 * model knows a link's subnets from its own addresses. A link that has none gets an unused one, in the model only.
 */
export function readDataPlanes(topology: Topology, segments: Segments): ReadonlyMap<string, Partial<LabNode>> {
  if (topology.machines.length === 0) return new Map();
  const taken = new Set(listUsedAddresses(topology));
  const directors = topology.nodes.filter(findMachineSupport);
  return new Map(directors.map((node) => [node.name, readDataPlane(node, topology, segments, taken)]));
}
