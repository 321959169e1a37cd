// Places the nodes of an imported lab on its segments, and gives them their addresses.

import type { Mode } from '../../core/model/keywords.ts';
import { modes } from '../../core/modes/index.ts';
import {
  type Address,
  getHostRange,
  includesAddress,
  isInNetwork,
  isLoopback,
  parseAddress,
  type Subnet,
  subnetContains,
  toAddress,
} from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import type { ImportNotes, Omission } from '../../programs/common/notes.ts';
import { TUNNEL_DEVICE } from '../../programs/common/statements.ts';
import type { VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import { listAdmittedSubnets } from './admitted-clients.ts';
import { type Cluster, findUnusedName, getInstanceDevice, type ImportedDirector } from './cluster.ts';
import { type BackendRouter, connectGateways } from './gateways.ts';
import { type AddressAssignment, type InferredSegment, isTunnelled, Network, needsGateway } from './segments.ts';
import { chooseTunnelPeer, findTunnel, inferSnatRules } from './snat.ts';
import { CLIENT_SUBNETS, findUnusedSubnet, guessSubnet, listClientSubnets } from './subnets.ts';

/** Names each segment `front` (has one of `vips`), `back` or `far` (has no directors). A single one is named `lan`. */
function nameSegments(segments: readonly InferredSegment[], vips: readonly Address[]): void {
  const unnamed = segments.filter(({ name }) => name === '');
  for (const segment of unnamed) {
    const side = vips.some((vip) => segment.subnets.some((subnet) => subnetContains(subnet, vip))) ? 'front' : 'back';
    const kind = segment.devices.size === 0 ? 'far' : side;
    const name = unnamed.length === 1 ? 'lan' : kind;
    // A segment cannot have the name of a device on another one.
    const taken = segments.flatMap((other) => [other.name, ...(other === segment ? [] : other.devices.values())]);
    segment.name = taken.includes(name) ? findUnusedName(name, taken, 2) : name;
  }
}

/** Adds the segment of a client that is behind the router, and returns the addresses of both on it. */
function addClientSegment(net: Network) {
  const { segments, services, planner, routedAddresses, floatingRoutes } = net;
  const routed = [...routedAddresses, ...floatingRoutes.map(({ vip }) => vip)];
  const families = [...new Set([...services.map((s) => s.vip), ...routed].map(({ family }) => family))].sort();
  const denied = services.flatMap(({ dpvs }) => dpvs.deny ?? []);
  const dropped = net.cluster.directors.flatMap(({ routing }) => routing?.hints.droppedNetworks ?? []);
  const countDenied = (cidr: string) => denied.filter((entry) => isInNetwork(entry.replace(/\/.*/, ''), cidr)).length;
  const text = 'the client network is unknown; assuming that clients are behind a router';
  const segment: InferredSegment = {
    name: 'outside',
    subnets: [],
    guesses: [{ kind: 'address', text }],
    devices: new Map(),
  };
  const client: AddressAssignment[] = [];
  const gateway: AddressAssignment[] = [];
  for (const family of families) {
    // The client must be on the allow list, if there is one.
    const allowed = services
      .flatMap(({ dpvs }) => dpvs.allow ?? [])
      .flatMap((entry) => parseAddress(entry.includes('/') ? getHostRange(entry).last : entry) ?? [])
      .find((address) => address.family === family && !net.locate([address])[0]);
    const known = segments.flatMap((seg) => seg.subnets);
    // Behind a virtual server, such a daemon may be one that the lab does not run.
    const admitted = services.length > 0 ? [] : listAdmittedSubnets(net.cluster.admittedNetworks ?? [], family);
    const usual = CLIENT_SUBNETS[family].toSorted((a, b) => countDenied(a) - countDenied(b));
    const candidates = [...admitted, ...listClientSubnets(usual, family, dropped)];
    const subnet =
      (allowed && planner.choose(allowed, undefined, known)) ??
      findUnusedSubnet(family, [...known, ...routed.map(guessSubnet)], candidates);
    const getHost = (id: bigint) => toAddress(subnet.address.value + id, subnet.address);
    segment.subnets.push(subnet);
    client.push({ segment, subnet, address: allowed ?? getHost(10n), isGuessed: false });
    gateway.push({ segment, subnet, address: getHost(allowed?.text === getHost(1n).text ? 2n : 1n), isGuessed: false });
  }
  segments.push(segment);
  return { client, gateway };
}

/** A machine behind the directors: a real server or a sorry server. */
export interface InferredServer {
  readonly name: string;
  readonly assignments: AddressAssignment[];
  readonly modes: Set<Mode>;
}

/** The segments and node addresses of an imported lab. */
export type InferredTopology = ReturnType<typeof inferTopology>;

/** The addresses of each director, by its name. */
type DirectorAddresses = ReadonlyMap<string, readonly AddressAssignment[]>;

/** Infers the lab's network from all known addresses. `tested` are the services that a lab can test. */
export function inferTopology(cluster: Cluster, tested: readonly VirtualServerConfig[], notes: ImportNotes) {
  const net = new Network(cluster, tested);
  notes.misfits.push(...net.misfits);
  const { segments, services, vips, backends, floatingRoutes, planner } = net;
  const directorAddresses = new Map<string, readonly AddressAssignment[]>();
  for (const director of cluster.directors) {
    const senders = listFreeVrrpSenders(net, director, [...directorAddresses.values()].flat());
    directorAddresses.set(director.name, assignDirectorAddresses(net, director, senders));
  }
  notes.misfits.push(...findUnconfirmedSenders(net, directorAddresses));
  const directorLinks = [...directorAddresses.values()].flat();
  const frontRouter = assignRouterAddresses(net, directorLinks);
  const natRouters = [...net.backendGateways].flatMap(([back, via]) => buildBackendRouter(net, back, via));
  const nearClient = placeNearClient(net, directorLinks);
  const hasNearClient = nearClient.length > 0;
  const { client, gateway } =
    (services[0] ?? net.routedAddresses[0]) && !hasNearClient
      ? addClientSegment(net)
      : { client: hasNearClient ? nearClient : placeOnLinkClients(net), gateway: [] };
  const { router, backendRouters: remoteRouters } = connectGateways(net, frontRouter, directorLinks, client);
  const backendRouters = [...natRouters, ...remoteRouters];
  nameSegments(segments, services.length === 0 ? vips : services.map((s) => s.vip));
  const [near] = net.locate([...backends, ...vips, ...directorLinks.map((a) => a.address)]);
  const named = net.backendNames.flatMap((host) => {
    const address = near && planner.allocate(near.subnet);
    return address ? { host, address } : [];
  });
  const servers = inferServers(net, [...backends, ...named.map(({ address }) => address)], directorAddresses);
  connectStages(net, servers, named);
  const serverLinks = servers.flatMap((s) => s.assignments);
  const others = [...router, ...gateway, ...backendRouters.map((r) => r.front), ...client, ...serverLinks];
  const extraAddresses = populateSwitchedSegments(net, new Set(others.map((p) => p.segment)));
  const [routerExtras, clientExtras] = (router[0] ?? gateway[0]) ? [extraAddresses, []] : [[], extraAddresses];
  const configs = cluster.directors.map(({ config }) => config);
  const namedServers = [...(cluster.serverAddresses ?? [])].map(([host, address]) => ({ host, address }));
  return {
    segments,
    directors: directorAddresses,
    router: [...router, ...gateway, ...routerExtras],
    backendRouters,
    /** Whether the client of the services is on the link of their VIPs, because the directors have no gateway. */
    hasNearClient,
    /** One behind the router, or one on each segment of the directors if there are no services. */
    clients: segments
      .map((segment) => [...client, ...clientExtras].filter((a) => a.segment === segment))
      .filter((assignments) => assignments.length > 0)
      .map((assignments, i) => ({ name: i === 0 ? 'client' : `client${i + 1}`, assignments })),
    /** The real servers, sorry servers and backends of proxies. */
    servers,
    /** The host names of servers, by the address that the lab gives them. */
    hostnames: new Map([...named, ...namedServers].map(({ host, address }) => [address.text, host])),
    /** The addresses that the lab gives to the host names of VIPs. */
    vipAddresses: cluster.vipAddresses ?? new Map<string, Address>(),
    floatingRoutes,
    lips: assignLips(net, directorAddresses),
    snat: inferSnatRules(
      cluster,
      (address) => findTunnel(configs, address) ?? net.locate([address])[0]?.subnet,
      (subnet, range) =>
        findTunnel(configs, subnet.address) ? chooseTunnelPeer(subnet) : planner.allocate(subnet, range),
      notes,
    ),
  };
}

/** Returns the node of each real server, sorry server and backend. Addresses of one machine, or of a director, share a node. */
function inferServers(net: Network, backends: readonly Address[], directorAddresses: DirectorAddresses) {
  const servers = new Map<string, InferredServer>();
  const nodes: InferredServer[] = [];
  const mirrored = net.cluster.machines.filter(({ root }) => root);
  const mirroredNames = mirrored.map(({ name }) => name);
  const lastNumbers = new Map<string, number>();
  const takeName = (prefix: string) => {
    const name = findUnusedName(prefix, mirroredNames, (lastNumbers.get(prefix) ?? 0) + 1);
    lastNumbers.set(prefix, Number(name.slice(prefix.length)));
    return name;
  };
  const createServer = (address: Address, prefix: string): InferredServer => {
    const [director] = [...directorAddresses].find(([, assignments]) => includesAddress(assignments, address)) ?? [];
    const machine = mirrored.find(({ addresses }) => includesAddress(addresses, address));
    const name = director ?? machine?.name ?? takeName(prefix);
    const assignments = net.locate(machine ? [address, ...machine.addresses.map((own) => own.address)] : []);
    const server = { name, assignments, modes: new Set<Mode>() };
    if (director === undefined) nodes.push(server);
    return server;
  };
  const findOnSameMachine = (address: Address) => {
    const addresses = net.cluster.machines.find((m) => includesAddress(m.addresses, address))?.addresses;
    return addresses && nodes.find(({ assignments }) => assignments.some((a) => includesAddress(addresses, a.address)));
  };
  const add = (address: Address, mode: Mode | undefined, prefix: string) => {
    const server = servers.get(address.text) ?? findOnSameMachine(address) ?? createServer(address, prefix);
    if (!includesAddress(server.assignments, address)) server.assignments.push(...net.locate([address]));
    if (mode) server.modes.add(mode);
    servers.set(address.text, server);
  };
  for (const { realServers } of net.services) for (const { address, mode } of realServers) add(address, mode, 'rs');
  for (const { sorry, mode } of net.services)
    if (sorry && !isLoopback(sorry.address) && !servers.has(sorry.address.text)) add(sorry.address, mode, 'sorry');
  for (const address of backends) add(address, undefined, 'rs');
  return [...new Set(servers.values())];
}

/** Gives a server that runs a proxy an address next to each backend of that proxy. */
function connectStages(
  net: Network,
  servers: readonly InferredServer[],
  named: readonly { host: string; address: Address }[],
): void {
  const resolve = (host: string) => named.find((one) => one.host === host)?.address ?? parseAddress(host) ?? [];
  for (const { proxy, hosts } of net.cluster.stages) {
    const backends = proxy.backends.flatMap((backend) => backend.servers.flatMap(({ host }) => resolve(host)));
    const addresses = hosts.flatMap(resolve);
    for (const { assignments } of servers.filter((s) => addresses.some((a) => includesAddress(s.assignments, a))))
      for (const { segment, subnet } of net.locate(backends))
        if (!assignments.some((own) => own.subnet === subnet)) assignments.push(...net.allocate(segment, [subnet]));
  }
}

/**
 * Returns a router between the directors (`front`) and NAT real servers (`back`). It sends replies to the current master,
 * because its gateway `via` is a floating VRRP address.
 */
function buildBackendRouter(net: Network, segment: InferredSegment, via: Address): readonly BackendRouter[] {
  const [front] = net.locate([via]).flatMap((p) => net.allocate(p.segment, [p.subnet]));
  const back = net.allocate(segment, segment.subnets);
  return front ? [{ front, back, via }] : [];
}

/**
 * Lists the addresses from which the firewalls accept VRRP and that no other node has, the likeliest for a director first:
 * rules often name only the peers of their machine.
 */
function listFreeVrrpSenders(
  net: Network,
  director: ImportedDirector,
  assigned: readonly AddressAssignment[],
): readonly Address[] {
  const { directors, machines } = net.cluster;
  const known = [
    ...directors.flatMap(({ knownAddresses }) => knownAddresses),
    ...machines.flatMap(({ addresses }) => addresses),
  ];
  const taken = [...[...assigned, ...known].map(({ address }) => address), ...net.vips];
  const peers = directors.filter((peer) => peer !== director);
  // A derived backup loads the rules of its original.
  const senders = peers.flatMap((peer) => (peer.derived ? directors[0] : peer)?.vrrpSenders ?? []);
  const isInOwnRules = (address: Address) => director.vrrpSenders?.some(({ text }) => text === address.text) === true;
  return senders
    .filter((sender) => !taken.some(({ text }) => text === sender.text))
    .toSorted((a, b) => Number(isInOwnRules(a)) - Number(isInOwnRules(b)));
}

/**
 * Finds the directors whose address only firewalls name. The lab would make a mistyped address there work. Firewalls do not
 * confirm each other, because they are usually copies.
 */
function findUnconfirmedSenders(net: Network, directorAddresses: DirectorAddresses): readonly Omission[] {
  const given = net.cluster.directors.filter(({ derived }) => !derived);
  const peers = given.flatMap(({ config }) => config.instances.flatMap((instance) => instance.peers));
  const isConfirmed = (address: Address) => includesAddress([...peers, ...net.servers], address);
  return [...directorAddresses].flatMap(([name, assignments]) =>
    assignments
      .filter(({ isVrrpSender, address }) => isVrrpSender && !isConfirmed(address))
      .map(({ address }) => ({
        subject: `address ${address.text}`,
        text: `the lab gives it to ${name} because a firewall accepts VRRP from it, but only firewalls name that address; give the folder of each director, or read them with \`lab import ssh://HOST ...\``,
        isReplaced: false,
      })),
  );
}

/** Returns a director's known addresses, and allocates any others that it needs, from `senders` if possible. */
function assignDirectorAddresses(net: Network, director: ImportedDirector, senders: readonly Address[]) {
  const { name, machine, knownAddresses, config, proxy } = director;
  const own = (machine?.addresses ?? []).filter(({ address }) => !net.isFloating(address));
  const onLinks = config.staticAddresses.filter(({ dev }) => dev !== 'lo' && dev !== TUNNEL_DEVICE);
  const known = [...own, ...knownAddresses, ...onLinks].map(({ address }) => address);
  const translated = config.snat
    .flatMap(({ to, otherAddresses }) => [to, ...otherAddresses])
    .filter((to) => !net.isFloating(to));
  const isAttached = ({ devices }: InferredSegment) => devices.has(name);
  const peers = config.instances.flatMap((instance) => instance.peers.map(({ address }) => address));
  const nextHops = [...net.backendGateways.values(), ...config.gateways, ...peers];
  const guessed = knownAddresses.filter(({ isGuessed }) => isGuessed);
  const assignments = net
    .locate([...known, ...config.checkSources, ...translated])
    .filter((a) => isAttached(a.segment))
    .map((a): AddressAssignment => ({ ...a, isGuessed: includesAddress(guessed, a.address) }));
  const sendingDevices = [...config.instances.map(getInstanceDevice), ...config.linkUses.map(({ dev }) => dev)];
  // keepalived only tracks such a link, and the files give it no address.
  const staysUnnumbered = ({ isBlank, devices }: InferredSegment) =>
    isBlank && net.hasCompleteDirectors() && !sendingDevices.includes(devices.get(name) ?? '');
  for (const segment of net.segments.filter((one) => isAttached(one) && !staysUnnumbered(one)))
    for (const subnet of segment.subnets) {
      const { family } = subnet.address;
      if (assignments.some((p) => p.subnet === subnet)) continue;
      const hasAddressOnSegment = assignments.some((p) => p.segment === segment && p.address.family === family);
      const hasRealServers = net.servers.some((r) => !isTunnelled(r.mode) && subnetContains(subnet, r.address));
      // The director needs an address on this subnet to reach the probing client.
      const hasProbeAddress = net.services.length === 0 && net.vips.some((vip) => subnetContains(subnet, vip));
      const hasNextHop = nextHops.some((address) => subnetContains(subnet, address));
      const hasLip = config.lips.some((lip) => subnetContains(subnet, lip));
      const isNeeded = hasRealServers || hasProbeAddress || hasNextHop || hasLip || proxy || config.snat.length > 0;
      if (hasAddressOnSegment && !isNeeded) continue;
      const isAbsentOnMachine = machine?.addresses.some((a) => a.address.family === family) === true;
      // A further address would give the machine a route that it does not have.
      if (isAbsentOnMachine && machine?.isComplete) continue;
      const sender = senders.find((address) => subnetContains(subnet, address));
      const guesses = sender
        ? [{ segment, subnet, address: sender, isGuessed: true, isVrrpSender: true }]
        : net.allocate(segment, [subnet]);
      assignments.push(...guesses.map((guess) => ({ ...guess, isAbsentOnMachine })));
    }
  return machine ? assignments : withPrimaryAddresses(net, assignments);
}

/**
 * Puts a further address before a VIP that is a director's only one in a subnet, if other servers have that VIP too, as
 * with DR. They would ignore ARP requests that come from it.
 */
function withPrimaryAddresses(net: Network, assignments: readonly AddressAssignment[]): AddressAssignment[] {
  const sharesVip = ({ vip, realServers }: VirtualServerConfig) =>
    includesAddress(realServers, vip) &&
    realServers.some(({ address, mode }) => address.text !== vip.text && modes[mode].forwardingPath.target === 'vip');
  const sharedVips = net.services.filter(sharesVip).map(({ vip }) => vip.text);
  return assignments.flatMap((own) => {
    const isAlone = !assignments.some((other) => other !== own && other.subnet === own.subnet);
    return isAlone && sharedVips.includes(own.address.text) ? [...net.allocate(own.segment, [own.subnet]), own] : own;
  });
}

/** Assigns addresses to the router that connects clients, directors and real servers that reply directly. */
function assignRouterAddresses(
  net: Network,
  directorAddresses: readonly AddressAssignment[],
): readonly AddressAssignment[] {
  if (net.services.length === 0) return [];
  const { machines, directors } = net.cluster;
  const gateways = [
    ...machines.flatMap((m) => m.routes.map((r) => r.via)),
    ...directors.flatMap((d) => d.config.gateways),
  ].filter(
    (a) => !includesAddress([...directorAddresses, ...net.servers], a) && !net.vips.some((vip) => vip.text === a.text),
  );
  // keepalived's own routes take the place of the lab's.
  const own = directors.flatMap(({ config }) => (config.driver ? [] : config.gateways));
  for (const { segment } of net.locate(own.filter((gateway) => gateways.includes(gateway)))) net.routed.add(segment);
  const assignments = net.locate(gateways).filter(({ segment }) => net.routed.has(segment));
  const routedServers = net.servers.filter(({ mode }) => !needsGateway(mode));
  const neighbours = [...net.services.map(({ vip }) => vip), ...routedServers.map(({ address }) => address)];
  for (const segment of net.routed)
    for (const subnet of segment.subnets) {
      const isFirst =
        subnet ===
        directorAddresses.find((p) => p.segment === segment && p.address.family === subnet.address.family)?.subnet;
      const isUsed = isFirst || neighbours.some((address) => subnetContains(subnet, address));
      if (isUsed && !assignments.some((p) => p.subnet === subnet)) assignments.push(...net.allocate(segment, [subnet]));
    }
  return assignments;
}

/** Places the clients of directors whose files give their whole network, and no gateway: they serve only their own links. */
function placeNearClient(net: Network, directorLinks: readonly AddressAssignment[]): readonly AddressAssignment[] {
  if (!net.hasCompleteDirectors() || net.listDefaultGateways().length > 0 || net.floatingRoutes.length > 0) return [];
  const vips = net.locate(net.services.map(({ vip }) => vip));
  const subnets = [...new Set(vips.map(({ subnet }) => subnet))];
  const isOwn = (subnet: Subnet) => directorLinks.some((link) => link.subnet === subnet);
  if (!subnets.every(isOwn)) return [];
  const listVipSubnets = (segment: InferredSegment) => subnets.filter((subnet) => segment.subnets.includes(subnet));
  return net.segments.flatMap((segment) => net.allocate(segment, listVipSubnets(segment)));
}

/**
 * Places a client in each subnet with a VIP, where it sees which director announces it. In a subnet without a free address,
 * it takes the place of the gateway, through which the real clients come.
 */
function placeOnLinkClients(net: Network): readonly AddressAssignment[] {
  const hasVip = (subnet: Subnet) => net.vips.some((vip) => subnetContains(subnet, vip));
  const gateways = net.locate(net.listDefaultGateways()).filter(({ address }) => !net.isFloating(address));
  const place = (segment: InferredSegment, subnet: Subnet) =>
    net.allocate(segment, [subnet])[0] ?? gateways.find((gateway) => gateway.subnet === subnet) ?? [];
  return net.segments.flatMap((segment) => segment.subnets.filter(hasVip).flatMap((subnet) => place(segment, subnet)));
}

/**
 * Allocates an address for a third node on each director-only segment. On a point-to-point link, a cut would take the
 * carrier from both directors. `populated` holds the segments that already have other nodes.
 */
function populateSwitchedSegments(net: Network, populated: ReadonlySet<InferredSegment>): readonly AddressAssignment[] {
  return net.segments
    .filter((segment) => segment.devices.size > 1 && !populated.has(segment))
    .flatMap((segment) => net.allocate(segment, segment.subnets.slice(0, 1)));
}

/** Returns each director's LIPs if a service needs them, allocating one for the servers of any link that has none configured. */
function assignLips(net: Network, directorAddresses: DirectorAddresses) {
  const servers = net.services.flatMap((s) => s.realServers.filter((r) => modes[r.mode].needsLips));
  const subnets = new Set(net.locate(servers.map((r) => r.address)).map((p) => p.subnet));
  const used = new Set<string>();
  const lips = new Map<string, readonly Address[]>();
  for (const { name, config } of servers[0] ? net.cluster.directors : []) {
    const isNearby = (lip: Address) => directorAddresses.get(name)?.some((p) => subnetContains(p.subnet, lip));
    const configured = uniqueBy(config.lips, ({ text }) => text).filter((l) => !used.has(l.text) && isNearby(l));
    for (const { text } of configured) used.add(text);
    const lipLinks = net.locate(configured);
    const hasLipOnLink = (subnet: Subnet) =>
      lipLinks.some(
        ({ segment, address }) => segment.subnets.includes(subnet) && address.family === subnet.address.family,
      );
    // The servers behind a router are reached from the link of the director's first LIP in their family.
    const isAttached = (subnet: Subnet) => directorAddresses.get(name)?.some((own) => own.subnet === subnet);
    const findSource = (subnet: Subnet) => {
      const lip = net.locate(config.lips).find(({ address }) => address.family === subnet.address.family);
      return isAttached(subnet) ? subnet : (lip?.subnet ?? subnet);
    };
    const sources = new Set([...subnets].map(findSource));
    const withoutLip = [...sources].filter((subnet) => !hasLipOnLink(subnet));
    lips.set(name, [...configured, ...withoutLip.flatMap((s) => net.planner.allocate(s) ?? [])]);
  }
  return lips;
}
