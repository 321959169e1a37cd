// A blank DPVS director needs no address in the lab file, so its place in the network is read from what was typed into it.

import { findSubnetLink, getLinkSegment, getLinks, getNodeAddresses, type Link } from '../../core/model/lookup.ts';
import type { HostAddress, LabNode } from '../../core/model/node.ts';
import { formatSubnet, getHostRange, isInNetwork, type Subnet, toAddress } from '../../core/net/cidr.ts';
import { findMachineSupport } from '../../programs/drivers/index.ts';
import { listServers } from '../import/cluster.ts';
import { requireAddress } from '../resolve/resolver.ts';
import type { Topology } from './context.ts';
import { findKernelLink } from './context.ts';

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

/**
 * Returns the addresses, LIPs and routes of each such director, by its name. Full-NAT works with only VIPs and LIPs, but the
 * model knows a link's subnets from its own addresses. A link that has none gets an unused one, in the model only.
 */
export function readDataPlanes(
  { nodes, machines, cluster }: Topology,
  segments: ReadonlyMap<string, readonly Subnet[]>,
): ReadonlyMap<string, Partial<LabNode>> {
  const vips = [...cluster.vips.map(({ address }) => address.text), ...cluster.services.map(({ vip }) => vip.text)];
  const taken = new Set([
    ...vips,
    ...nodes.flatMap(getNodeAddresses),
    ...machines.flatMap(({ addresses }) => addresses.map(({ address }) => address)),
    ...machines.flatMap(({ routes = [] }) => routes.flatMap(({ via }) => via ?? [])),
    ...cluster.directors.flatMap(({ config }) => config.lips.map(({ text }) => text)),
    ...cluster.services.flatMap(listServers).map(({ address }) => address.text),
  ]);
  const read = (node: LabNode): Partial<LabNode> => {
    const { addresses = [], routes = [] } = machines.find((machine) => machine.node === node.name) ?? {};
    const { lips = [], portAddresses = [] } = cluster.directors.find(({ name }) => name === node.name)?.config ?? {};
    const onPorts = [
      ...addresses,
      ...portAddresses.map(({ address, dev = '' }) => ({ address: address.text, device: dev })),
    ];
    const listSubnets = (link: Link) => {
      const direct = segments.get(getLinkSegment(node, link)) ?? [];
      if (direct.length > 0) return direct;
      // A switch bridges this link to other segments.
      const own = onPorts.filter(({ device }) => findKernelLink(node, device) === link);
      return [...segments.values()]
        .flat()
        .filter((subnet) => own.some(({ address }) => isInNetwork(address, formatSubnet(subnet))));
    };
    const listAddresses = (link: Link, subnet: Subnet): readonly HostAddress[] => {
      const isInSubnet = ({ address }: { readonly address: string }) => isInNetwork(address, formatSubnet(subnet));
      const typed = addresses
        .filter((one) => isInSubnet(one) && findKernelLink(node, one.device) === link && !vips.includes(one.address))
        .map(({ address }) => address);
      const isLowerLink = node.devices.some((device) => 'over' in device && device.over.includes(link.name));
      const isKnown = [
        ...addresses.filter(({ address }) => !vips.includes(address)),
        ...getLinks(node).flatMap((one) => one.addresses),
      ].some(isInSubnet);
      const own = isKnown || isLowerLink ? [...new Set(typed)] : takeAddress(subnet, taken);
      return own.map((address) => ({ address, prefix: subnet.prefix }));
    };
    const withAddresses = <L extends Link>(link: L): L => {
      const subnets = listSubnets(link);
      return { ...link, addresses: [...link.addresses, ...subnets.flatMap((subnet) => listAddresses(link, subnet))] };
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
  };
  return new Map(machines.length > 0 ? nodes.filter(findMachineSupport).map((node) => [node.name, read(node)]) : []);
}
