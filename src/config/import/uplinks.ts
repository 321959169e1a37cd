// Reads from a director's files on which links its routing daemon looks for routers.

import {
  type Address,
  getHostPrefix,
  isInNetwork,
  isLoopback,
  parseAddress,
  parseDestination,
  parseSubnet,
  type Subnet,
  subnetContains,
  subnetsOverlap,
  toNetwork,
} from '../../core/net/cidr.ts';
import {
  type BgpNeighbour,
  type RoutingHints,
  type RoutingProtocol,
  selectSessions,
} from '../../programs/common/routing-hints.ts';
import { DEVICE_NAME } from '../hosts/network.ts';
import { findPeeringObstacle } from './anycast.ts';
import type { Cluster, ImportedDirector } from './cluster.ts';
import { listPairedAddresses } from './director-addresses.ts';
import type { MachineFacts } from './facts.ts';
import { guessSubnet } from './subnets.ts';

/** What a director's file says about a link to a router. Any part may be unknown. */
export interface Uplink {
  readonly family: 4 | 6;
  readonly neighbour?: Address | undefined;
  readonly local?: Address | undefined;
  readonly device?: string | undefined;
  /** The link's subnet, or a larger network that has it. */
  readonly network?: Subnet | undefined;
  readonly isPointToPoint?: boolean | undefined;
  readonly isUnnumbered?: true;
  /** The address of a multihop neighbour beyond this link, which the router then has on `lo`. */
  readonly remote?: Address;
}

/**
 * Lists the neighbours that lead to the clients, beginning with those that seem to get a VIP. Beside an external
 * neighbour, an internal one is another machine of the owner's.
 */
function selectUpstreams(
  neighbours: readonly BgpNeighbour[],
  hints: RoutingHints,
  vips: readonly Address[],
): readonly BgpNeighbour[] {
  const isInternal = ({ as, localAs }: BgpNeighbour) => as !== undefined && as === localAs;
  const getsVip = ({ address, isReceiveOnly }: BgpNeighbour) =>
    !isReceiveOnly && vips.some(({ text }) => hints.getRouteCost('bgp', text, address) !== undefined);
  const getRank = (one: BgpNeighbour) => (getsVip(one) ? 0 : 2) + Number(isInternal(one));
  const ranked = neighbours.toSorted((a, b) => getRank(a) - getRank(b));
  const [best] = ranked;
  if (!best) return [];
  return ranked.filter((one) => one === best || (!one.isReceiveOnly && isInternal(one) === isInternal(best)));
}

type MachineLinks = Pick<MachineFacts, 'addresses' | 'routes' | 'dhcpDevices'>;

/** Returns the links of the folder from which a director boots. A derived one has that of its original. */
function findMirroredLinks(director: ImportedDirector, { directors }: Cluster): MachineLinks | undefined {
  const machine = director.derived ? directors[0]?.machine : director.machine;
  if (!machine?.root) return undefined;
  if (!director.derived) return machine;
  const paired = listPairedAddresses(director);
  const shared = machine.addresses.filter(
    ({ dev, address }) => !paired.some((one) => one.dev === dev && one.address.family === address.family),
  );
  const routes = (director.routing?.hostLinks ?? []).flatMap((link) => link.routes);
  return { ...machine, addresses: [...shared, ...paired], routes: [...routes, ...machine.routes] };
}

/**
 * Returns the link over which a machine reaches a distant neighbour. Undefined if that is on one of its links, or if
 * nothing is known of them.
 */
function findGatewayUplink(machine: MachineLinks, remote: Address, source: Address | undefined): Uplink | undefined {
  const { family } = remote;
  const links = machine.addresses.filter(({ address }) => address.family === family);
  if (links.some((link) => subnetContains(link, remote))) return undefined;
  const findGateway = (link: Subnet) =>
    machine.routes.find(({ to, via }) => to === 'default' && subnetContains(link, via))?.via;
  const link = links.find(findGateway) ?? links.find((one) => source && subnetContains(one, source)) ?? links[0];
  if (link) {
    const local = source && subnetContains(link, source) ? source : undefined;
    return { family, remote, local, neighbour: findGateway(link), device: link.dev, network: toNetwork(link) };
  }
  // DHCP or a router advertisement gives the machine its address in this family.
  const device = machine.dhcpDevices?.[0] ?? machine.addresses[0]?.dev;
  return device === undefined ? undefined : { family, remote, local: source, device };
}

/** Returns a director's router ID if that may be its address. One that was copied from another machine's file is not. */
function findRouterIdAddress({ routing, machine }: ImportedDirector, { machines }: Cluster): Address | undefined {
  const id = parseAddress(routing?.hints.routerId ?? '');
  const owners = machines.filter(({ addresses }) => addresses.some(({ address }) => address.text === id?.text));
  return owners.length === 0 || owners.some((owner) => owner === machine) ? id : undefined;
}

/** Lists the links on which a director's daemon looks for routers of a family, by protocol. Other directors are no routers. */
export function listUplinks(
  director: ImportedDirector,
  cluster: Cluster,
  vips: readonly Address[],
  vipFamily: 4 | 6,
): Readonly<Record<RoutingProtocol, readonly Uplink[]>> {
  const { routing, config, machine } = director;
  if (!routing) return { bgp: [], ospf: [] };
  const { addresses, ospfLinks, findOspfSettings } = routing.hints;
  const id = findRouterIdAddress(director, cluster);
  // Only the files of a machine can show that its next hop is not its own address.
  const isShared = (text: string) =>
    cluster.directors.some((other) => other !== director && other.routing?.hints.bgpNextHops.includes(text));
  const nextHops = (machine ? [] : routing.hints.bgpNextHops)
    .filter((text) => !isShared(text))
    .flatMap((text) => parseAddress(text) ?? []);
  const findOwnAddress = (neighbour?: Address) =>
    [...(id ? [id] : []), ...nextHops.filter(({ text }) => text !== neighbour?.text)]
      .filter((own) => !vips.some(({ text }) => text === own.text))
      .find((own) => neighbour && subnetContains(guessSubnet(neighbour), own));
  const directorAddresses = cluster.directors.flatMap(({ routing: other, machine: facts }) => [
    ...(facts?.addresses ?? []).map(({ address }) => address.text),
    other?.hints.routerId,
    ...(other?.hints.neighbours ?? []).map(({ localAddress }) => localAddress),
  ]);
  const assigned = [...addresses, ...(routing.tunnelAddresses ?? [])].flatMap(({ device, address }) => {
    const subnet = parseSubnet(address);
    return subnet ? { device, subnet } : [];
  });
  const mirrored = findMirroredLinks(director, cluster);
  const onMachine = machine?.addresses ?? listPairedAddresses(director);
  const known = [...assigned, ...onMachine.map((subnet) => ({ device: subnet.dev, subnet }))];
  const listInterfaceUplinks = (device: string, isV6Only = false): Uplink[] => {
    // FRR peers with the other address of an IPv4 /30 or /31, if the interface has one.
    const network = known
      .flatMap((one) => (one.device === device ? one.subnet : []))
      .find(({ address, prefix }) => address.family === 4 && [30, 31].includes(prefix));
    if (network && !isV6Only) return [{ family: 4, device, local: network.address, network }];
    return [{ family: vipFamily, device, isUnnumbered: true }];
  };
  const isRouter = ({ address }: BgpNeighbour) => {
    const parsed = parseAddress(address);
    // The daemon gets to reject anything else, such as the placeholder of a tutorial.
    const isAddressOrInterface = parseDestination(address, 4) !== undefined || DEVICE_NAME.test(address);
    return isAddressOrInterface && !directorAddresses.includes(address) && !(parsed && isLoopback(parsed));
  };
  const listCandidates = (hints: RoutingHints) => {
    const sessions = selectSessions(hints.neighbours.filter(isRouter), vipFamily);
    // A range only admits routers that may not exist, so it counts if the file names none that gets its routes.
    const named = sessions.filter(({ address }) => parseSubnet(address) === undefined);
    return named.some(({ isReceiveOnly }) => !isReceiveOnly) ? named : sessions;
  };
  const ownVips = vips.filter(({ family }) => family === vipFamily);
  const listUpstreams = (hints: RoutingHints) => selectUpstreams(listCandidates(hints), hints, ownVips);
  // A session that another director uses for its VIPs may lack its export or have a wrong AS in this file.
  const used = cluster.directors.flatMap((other) => (other.routing ? listUpstreams(other.routing.hints) : []));
  const shared = listCandidates(routing.hints).filter((one) => used.some(({ address }) => address === one.address));
  const upstreams = new Set([...listUpstreams(routing.hints), ...shared]);
  const bgp = [...upstreams].flatMap(
    ({
      address,
      localAddress = '',
      device,
      isV6Only,
      isLinkLocal,
      isMultihop,
      as,
      localAs,
      families,
    }): Uplink | Uplink[] => {
      if (isLinkLocal) return device ? { family: vipFamily, device, isUnnumbered: true } : [];
      const [neighbour, range] = [parseAddress(address), parseSubnet(address)];
      if (!neighbour && !range) return listInterfaceUplinks(address, isV6Only);
      // An internal neighbour may be any number of hops away.
      const isInTunnel = routing.tunnelAddresses?.some((tunnel) => isInNetwork(address, tunnel.address));
      const mayBeDistant = (isMultihop || as === localAs) && !isInTunnel;
      const distant =
        mayBeDistant && neighbour && mirrored && findGatewayUplink(mirrored, neighbour, parseAddress(localAddress));
      if (distant) return distant;
      const link = assigned.find(({ subnet }) => neighbour && subnetContains(subnet, neighbour));
      const source = parseAddress(localAddress);
      if (mayBeDistant && neighbour && source && !link && !machine) {
        // The next hop of the other family comes from the interface that has the source address, and `lo` has only VIPs.
        const needsLink = vips.some(({ family }) => family !== neighbour.family && families.includes(family));
        const isAssigned = assigned.some(({ subnet }) => subnet.address.text === source.text);
        if (needsLink && !isAssigned && !subnetContains(guessSubnet(neighbour), source))
          return { family: source.family, remote: neighbour, local: source };
      }
      return {
        family: (neighbour ?? range?.address)?.family ?? 4,
        neighbour,
        local: link?.subnet.address ?? parseAddress(localAddress) ?? findOwnAddress(neighbour),
        device: link?.device ?? device,
        network: link?.subnet ?? range,
      };
    },
  );
  const ospf = ospfLinks
    .filter(({ family }) => family === vipFamily)
    .map(({ family, device, network: text = '' }): Uplink => {
      const network = parseSubnet(text);
      const own = assigned.find(({ device: name, subnet }) =>
        device
          ? name === device && subnet.address.family === family
          : network && subnetsOverlap(network, subnet) && subnet.prefix < getHostPrefix(family),
      );
      const { address: { text: address = '' } = {}, prefix = 0 } = own?.subnet ?? network ?? {};
      const name = own?.device ?? device;
      const settings = findOspfSettings({ name: name ?? 'eth0', addresses: [{ address, prefix }] }, family);
      return {
        family,
        device: name,
        neighbour: config.gateways.find((gateway) => own && subnetContains(own.subnet, gateway)),
        local: own?.subnet.address,
        network: own?.subnet ?? network,
        isPointToPoint: settings?.isPointToPoint,
      };
    });
  const hasVip = ({ network }: Uplink) => Number(vips.some((vip) => network && subnetContains(network, vip)));
  const ranked = ospf.toSorted((a, b) => hasVip(a) - hasVip(b));
  const isPossible = (protocol: RoutingProtocol) => !findPeeringObstacle(cluster.directors, protocol, vipFamily);
  return { bgp: isPossible('bgp') ? bgp : [], ospf: isPossible('ospf') ? ranked.slice(0, 1) : [] };
}

/**
 * Lists the protocols that the routers speak for the VIPs of a family. A VIP needs one by which a file seems to announce it,
 * or else any that is `possible`.
 */
export function chooseProtocols(
  { directors }: Cluster,
  vips: readonly Address[],
  possible: readonly RoutingProtocol[],
) {
  const announces = (protocol: RoutingProtocol, { text }: Address) =>
    directors.some(({ routing }) =>
      [undefined, ...(routing?.hints.neighbours ?? [])].some(
        (neighbour) => routing?.hints.getRouteCost(protocol, text, neighbour?.address) !== undefined,
      ),
    );
  const chosen = vips.map((vip) => possible.find((protocol) => announces(protocol, vip)) ?? possible[0]);
  return possible.filter((protocol) => chosen.includes(protocol));
}
