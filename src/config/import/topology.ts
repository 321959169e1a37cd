import type { Mode } from '../../core/model/keywords.ts';
import { modes, requiresDirectorAsGateway, requiresSharedLink } from '../../core/modes/index.ts';
import {
  type Address,
  formatSubnet,
  getHostPrefix,
  getHostRange,
  isInNetwork,
  isLinkLocal,
  isLoopback,
  parseAddress,
  parseSubnet,
  type Subnet,
  subnetContains,
  subnetsOverlap,
  toNetwork,
} from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import type { ImportNotes } from '../../programs/common/notes.ts';
import { stripDeviceAlias, TUNNEL_DEVICE } from '../../programs/common/statements.ts';
import {
  type AddressRange,
  DEFAULT_PREFIX,
  findFloatingGateway,
  includesAddress,
  type VirtualServerConfig,
} from '../../programs/keepalived/config-model.ts';
import { toAddress } from '../../programs/keepalived/read-endpoints.ts';
import { listRoutedVips, listSessionAddresses } from './anycast.ts';
import {
  type Cluster,
  findUnusedName,
  getInstanceDevice,
  type ImportedDirector,
  listBackendHosts,
  listServers,
} from './cluster.ts';
import { getCoveringSubnet, inferSnatRules, listSnatAddresses } from './snat.ts';
import { CLIENT_SUBNETS, findUnusedSubnet, guessSubnet, SubnetPlanner } from './subnets.ts';

/** A segment of the lab, with the devices that are on it. */
interface InferredSegment {
  name: string;
  readonly subnets: Subnet[];
  /** Explanations of anything that was guessed. */
  readonly guesses: string[];
  /** Maps each director to its device on this segment. */
  readonly devices: Map<string, string>;
}

/** A node's address on a segment. */
export interface AddressAssignment {
  readonly segment: InferredSegment;
  readonly subnet: Subnet;
  readonly address: Address;
  readonly isGuessed: boolean;
  /** Whether the machine is known to have no address in this subnet. */
  readonly isAbsentOnMachine?: boolean;
}

/** Finds the segment that contains an address. */
function findInferredSegment(segments: readonly InferredSegment[], address: Address) {
  return segments.find(({ subnets }) => subnets.some((subnet) => subnetContains(subnet, address)));
}

/** Returns a known address with its segment and subnet, or nothing if no segment has it. */
export function locateAddress(segments: readonly InferredSegment[], address: Address): AddressAssignment[] {
  const segment = findInferredSegment(segments, address);
  const subnet = segment?.subnets.find((s) => subnetContains(s, address));
  return segment && subnet ? [{ segment, subnet, address, isGuessed: false }] : [];
}

/** An address on a link. `label` says what it is. */
interface LinkAddress {
  readonly address: Address;
  /** Undefined unless the files or the facts give the subnet. */
  readonly prefix?: number | undefined;
  readonly label: string;
  /** Set if `ip addr` shows the subnet, which then stays as it is. */
  readonly isFact?: boolean;
}

/** One device of a director, and what is known of the addresses on it. */
interface Attachment {
  readonly director: string;
  readonly dev: string;
  readonly addresses: LinkAddress[];
  readonly instances: Set<string>;
}

/** @param vips The addresses that do not permanently belong to a machine. */
function collectAttachments(director: ImportedDirector, { sharedInstances }: Cluster, vips: ReadonlySet<string>) {
  const { config } = director;
  const attachments = new Map<string, Attachment>();
  const getAttachment = (alias: string): Attachment => {
    const dev = stripDeviceAlias(alias);
    const blank = { director: director.name, dev, addresses: [], instances: new Set<string>() };
    const attachment = attachments.get(dev) ?? blank;
    if (dev !== 'lo' && !config.ownDevices.includes(dev)) attachments.set(dev, attachment);
    return attachment;
  };
  const isHostAddress = (address: Address, prefix: number) => prefix >= getHostPrefix(address.family) - 1;
  const add = (dev: string, label: string, address: Address, prefix?: number, isFact = false) => {
    const isHost = !prefix || isHostAddress(address, prefix);
    getAttachment(dev).addresses.push({ address, label, ...(!isHost && { prefix, isFact }) });
  };
  for (const { address, prefix, dev } of director.machine?.addresses ?? [])
    if (!isHostAddress(address, prefix) || !vips.has(address.text)) add(dev, 'the address', address, prefix, true);
  for (const { members, name } of sharedInstances) {
    const instance = members.find((m) => m.director === director.name)?.instance;
    if (!instance) continue;
    const device = getInstanceDevice(instance);
    getAttachment(device).instances.add(name);
    // Linux answers ARP requests for a VIP on the tunnel device too, so clients reach it on the instance's link.
    for (const { address, prefix, dev = device } of instance.vips)
      add(dev === TUNNEL_DEVICE || config.ownDevices.includes(dev) ? device : dev, VIP_LABEL, address, prefix);
    for (const item of instance.tracked) if (item.kind === 'interface') getAttachment(item.name);
    for (const { address } of instance.peers) add(device, 'the peer', address);
  }
  for (const { address, dev } of director.knownAddresses)
    getAttachment(dev).addresses.unshift({ address, label: 'the address' });
  const fixed = [...config.staticAddresses, ...config.portAddresses, ...listSnatAddresses(config)];
  for (const { address, prefix, dev = 'eth0' } of fixed.filter(({ dev }) => dev !== TUNNEL_DEVICE))
    add(dev, 'the address', address, prefix);
  for (const { dev, gateway } of config.driver ? [] : config.linkUses)
    if (gateway) add(dev, 'the gateway', gateway);
    else getAttachment(dev);
  return [...attachments.values()];
}

const VIP_LABEL = 'the VIP';

/** Every link has the link-local subnet, so an address in it says nothing about the segment. */
function listRoutable({ addresses }: Attachment): readonly LinkAddress[] {
  return addresses.filter(({ address }) => !isLinkLocal(address));
}

/** Groups the directors' devices by shared VRRP instance or address, and then by shared subnet as long as each director has one device in a group. */
function groupBySegment(attachments: readonly Attachment[]): readonly (readonly Attachment[])[] {
  const isBlank = (e: Attachment) => e.instances.size + listRoutable(e).length === 0;
  const sharesSubnet = (a: Attachment, b: Attachment) => {
    const isGuess = a.dev === b.dev && [...a.addresses, ...b.addresses].every(({ prefix }) => !prefix);
    const toSubnet = ({ address, prefix }: LinkAddress) => ({
      address,
      prefix: prefix ?? (isGuess ? DEFAULT_PREFIX[address.family] : getHostPrefix(address.family)),
    });
    return listRoutable(a).some((x) => listRoutable(b).some((y) => subnetsOverlap(toSubnet(x), toSubnet(y))));
  };
  const groups = attachments.map((attachment) => [attachment]);
  const merge = (belongTogether: (a: Attachment, b: Attachment) => boolean, isCertain = false) => {
    for (const [i, later] of attachments.entries())
      for (const earlier of attachments.slice(0, i)) {
        const [target = [], source = []] = [earlier, later].map((one) => groups.find((group) => group.includes(one)));
        const hasClash = target.some((a) => source.some((b) => a.director === b.director));
        if (target !== source && (isCertain || !hasClash) && belongTogether(earlier, later))
          target.push(...source.splice(0));
      }
  };
  merge((a, b) => [...a.instances].some((name) => b.instances.has(name)), true);
  merge(
    (a, b) => a.director !== b.director && listRoutable(a).some(({ address }) => includesAddress(b.addresses, address)),
    true,
  );
  merge((a, b) => a.dev === b.dev && sharesSubnet(a, b));
  merge(sharesSubnet);
  merge((a, b) => a.dev === b.dev && (isBlank(a) || isBlank(b)));
  return groups.filter((group) => group[0]);
}

/** Names each segment `front` (has one of `vips`), `back` or `far` (has no directors). A single one is named `lan`. */
function nameSegments(segments: readonly InferredSegment[], vips: readonly Address[]): void {
  const unnamed = segments.filter(({ name }) => name === '');
  for (const segment of unnamed) {
    const side = vips.some((vip) => findInferredSegment([segment], vip)) ? 'front' : 'back';
    const kind = segment.devices.size === 0 ? 'far' : side;
    const name = unnamed.length === 1 ? 'lan' : kind;
    // A segment cannot have the name of a device on another one.
    const taken = segments.flatMap((other) => [other.name, ...(other === segment ? [] : other.devices.values())]);
    segment.name = taken.includes(name) ? findUnusedName(name, taken, 2) : name;
  }
}

/** The host ID from which allocation counts down in a large IPv6 subnet. */
const MAX_IPV6_HOST_ID = 0xfffen;

/**
 * Adds the segment of a client that is behind the router to `segments`, and returns the addresses of both on it.
 * @param routed The routed VIPs and the ends of routing sessions, which may be on no segment yet.
 */
function addClientSegment(
  segments: InferredSegment[],
  services: readonly VirtualServerConfig[],
  planner: SubnetPlanner,
  routed: readonly Address[],
) {
  const families = [...new Set([...services.map((s) => s.vip), ...routed].map(({ family }) => family))].sort();
  const denied = services.flatMap(({ dpvs }) => dpvs.deny ?? []);
  const countDenied = (cidr: string) => denied.filter((entry) => isInNetwork(entry.replace(/\/.*/, ''), cidr)).length;
  const guesses = ['the client network is unknown; assuming that clients are behind a router'];
  const segment: InferredSegment = { name: 'outside', subnets: [], guesses, devices: new Map() };
  const client: AddressAssignment[] = [];
  const gateway: AddressAssignment[] = [];
  for (const family of families) {
    // The client must be on the allow list, if there is one.
    const allowed = services
      .flatMap(({ dpvs }) => dpvs.allow ?? [])
      .flatMap((entry) => parseAddress(entry.includes('/') ? getHostRange(entry).last : entry) ?? [])
      .find((address) => address.family === family && !findInferredSegment(segments, address));
    const known = segments.flatMap((seg) => seg.subnets);
    const candidates = CLIENT_SUBNETS[family].toSorted((a, b) => countDenied(a) - countDenied(b));
    const subnet =
      (allowed && planner.choose(allowed, undefined, { subnets: known })) ??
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
export type InferredTopology = ReturnType<TopologyBuilder['build']>;

/** The addresses of each director, by its name. */
type DirectorAddresses = ReadonlyMap<string, readonly AddressAssignment[]>;

/** The widest network that is taken for a single link, if nothing but its addresses suggests that. */
const MIN_FLAT_PREFIX = { 4: 16, 6: 64 } as const;

function isTunnelled(mode: Mode): boolean {
  return modes[mode].forwardingPath.outer !== 'none';
}

function needsGateway(mode: Mode): boolean {
  return requiresDirectorAsGateway(modes[mode].forwardingPath);
}

/** Infers the lab's network from all known addresses. */
export class TopologyBuilder {
  readonly #cluster: Cluster;
  readonly #services: readonly VirtualServerConfig[];
  /** The real and sorry servers of those services. */
  readonly #servers: ReturnType<typeof listServers>;
  readonly #usedAddresses = new Set<string>();
  readonly #vips: readonly Address[];
  /** They need no segment. `withRouters` adds the way to them. */
  readonly #routedVips: readonly Address[];
  /** The VIPs that are routed to a VRRP address. */
  readonly #floatingRoutes: readonly { readonly vip: Address; readonly via: Address }[];
  #planner = new SubnetPlanner([], () => 0);
  readonly #segments: InferredSegment[] = [];
  /** The subnets that only a single address suggests. */
  readonly #guessed = new Set<Subnet>();
  readonly #routed = new Set<InferredSegment>();
  /** Segments behind a backend router, mapped to that router's gateway. */
  readonly #backendGateways = new Map<InferredSegment, Address>();

  constructor(cluster: Cluster, services: readonly VirtualServerConfig[]) {
    this.#cluster = cluster;
    this.#floatingRoutes = services.flatMap((service) => {
      const [via] = cluster.directors.flatMap(({ config }) => findFloatingGateway(config, service) ?? []);
      return via ? { vip: service.vip, via } : [];
    });
    // Clients reach such a service wherever its gateway is.
    this.#services = services.map((service) => ({
      ...service,
      vip: this.#findFloatingRoute(service.vip)?.via ?? service.vip,
    }));
    this.#servers = this.#services.flatMap(listServers);
    this.#routedVips = listRoutedVips(cluster.directors);
    this.#vips = [
      ...cluster.sharedInstances.flatMap((s) => s.members.flatMap((m) => m.instance.vips.map((v) => v.address))),
      ...cluster.services.map((s) => s.vip),
      // A proxy without VRRP is reached at the director's own addresses.
      ...cluster.directors.flatMap(({ proxy, config }) =>
        proxy && !config.instances[0] ? config.staticAddresses.map((a) => a.address) : [],
      ),
    ];
  }

  build(notes: ImportNotes) {
    const { directors, sharedInstances, machines, services } = this.#cluster;
    const hosts = listBackendHosts(this.#cluster);
    const backends = hosts
      .flatMap((host) => parseAddress(host) ?? [])
      .filter((address) => !isLoopback(address) && !this.#vips.some(({ text }) => text === address.text));
    const ospfNetworks = directors
      .flatMap(({ routing }) => routing?.hints.ospfLinks ?? [])
      .flatMap(({ network = '' }) => parseSubnet(network)?.address ?? []);
    const routed = this.#routedVips[0]
      ? [...this.#routedVips, ...listSessionAddresses(directors), ...ospfNetworks]
      : [];
    const known = [
      ...routed,
      ...backends,
      ...directors.flatMap(({ config }) => config.bfdSessions.map(({ peer }) => peer)),
      ...this.#vips,
      ...services.flatMap(listServers).map(({ address }) => address),
      ...directors.flatMap((p) => [
        ...p.knownAddresses.map((o) => o.address),
        ...p.config.lips,
        ...p.config.staticAddresses.map((s) => s.address),
        ...p.config.gateways,
        ...p.config.checkSources,
        ...p.config.snat.map((rule) => rule.to),
      ]),
      ...machines.flatMap((m) => [...m.addresses.map((a) => a.address), ...m.routes.map((r) => r.via)]),
      ...sharedInstances.flatMap((s) => s.instance.peers.map((p) => p.address)),
    ];
    for (const { text } of known) this.#usedAddresses.add(text);
    const vips = new Set(this.#vips.filter((vip) => !this.#findFact(vip) || this.#isFloating(vip)).map((v) => v.text));
    const names = hosts.filter((host) => !parseAddress(host) && host !== 'localhost');
    this.#planner = new SubnetPlanner(
      uniqueBy(known, ({ text }) => text),
      (subnet) => this.#countGuests(subnet) + names.length,
    );
    const linkLocalSegments = this.#inferSegments(vips, notes);
    this.#placeVips();
    const knownSegments = [...this.#segments];
    this.#placeServers();
    for (const segment of this.#segments.filter((s) => !knownSegments.includes(s))) this.#reportAssumedLink(segment);
    for (const address of backends)
      if (!this.#findSegment(address))
        this.#guessSubnet(this.#findEmptySegment() ?? this.#addSegment(directors), address, 'the backend');
    if (names[0] && !this.#segments[0]) this.#addSegment(directors);
    for (const segment of this.#segments) {
      const family = linkLocalSegments.includes(segment) ? 6 : 4;
      if (segment.subnets.some(({ address }) => family === 4 || address.family === 6)) continue;
      const subnet = findUnusedSubnet(
        family,
        this.#segments.flatMap(({ subnets }) => subnets),
      );
      segment.subnets.push(subnet);
      segment.guesses.push(
        `${formatSubnet(subnet)}: no ${family === 6 ? 'global IPv6 ' : ''}addresses on this segment are known`,
      );
    }
    const directorAddresses = new Map(directors.map((p) => [p.name, this.#assignDirectorAddresses(p)]));
    const router = this.#assignRouterAddresses([...directorAddresses.values()].flat());
    const backendRouters = [...this.#backendGateways].flatMap(([back, via]) => this.#buildBackendRouter(back, via));
    const { client, gateway } =
      (this.#services[0] ?? routed[0])
        ? addClientSegment(this.#segments, this.#services, this.#planner, [
            ...routed,
            ...this.#floatingRoutes.map(({ vip }) => vip),
          ])
        : { client: this.#placeOnLinkClients(), gateway: [] };
    nameSegments(this.#segments, this.#services.length === 0 ? this.#vips : this.#services.map((s) => s.vip));
    const places = [...backends, ...this.#vips, ...[...directorAddresses.values()].flat().map((a) => a.address)];
    const [near] = places.flatMap((address) => locateAddress(this.#segments, address));
    const named = names.flatMap((host) => {
      const address = near && this.#allocateAddress(near.subnet);
      return address ? { host, address } : [];
    });
    const allBackends = [...backends, ...named.map(({ address }) => address)];
    const servers = this.#inferServers(allBackends, directorAddresses);
    this.#connectStages(servers, named);
    const serverLinks = servers.flatMap((s) => s.assignments);
    const others = [...router, ...gateway, ...backendRouters.map((r) => r.front), ...client, ...serverLinks];
    const extraAddresses = this.#populateSwitchedSegments(new Set(others.map((p) => p.segment)));
    const [routerExtras, clientExtras] = (router[0] ?? gateway[0]) ? [extraAddresses, []] : [[], extraAddresses];
    return {
      segments: this.#segments,
      directors: directorAddresses,
      router: [...router, ...gateway, ...routerExtras],
      backendRouters,
      /** One behind the router, or one on each segment of the directors if there are no services. */
      clients: this.#segments
        .map((segment) => [...client, ...clientExtras].filter((a) => a.segment === segment))
        .filter((assignments) => assignments.length > 0)
        .map((assignments, i) => ({ name: i === 0 ? 'client' : `client${i + 1}`, assignments })),
      /** The real servers, sorry servers and backends of proxies. */
      servers,
      /** The host names of backends, by the address that the lab gives them. */
      hostnames: new Map(named.map(({ host, address }) => [address.text, host])),
      floatingRoutes: this.#floatingRoutes,
      lips: this.#assignLips(directorAddresses),
      snat: inferSnatRules(
        this.#cluster,
        (address) => locateAddress(this.#segments, address)[0]?.subnet,
        (subnet, range) => this.#allocateAddress(subnet, range),
        notes,
      ),
    };
  }

  /** Adds a segment for each group of the directors' devices. Returns those that have a link-local VIP. */
  #inferSegments(vips: ReadonlySet<string>, notes: ImportNotes): readonly InferredSegment[] {
    const attachments = this.#cluster.directors.flatMap((director) =>
      collectAttachments(director, this.#cluster, vips),
    );
    const all = groupBySegment(attachments).flatMap((group) => {
      const devices = new Map(group.map(({ director, dev }) => [director, dev]));
      const extra = group.find(({ director, dev }) => devices.get(director) !== dev);
      if (extra)
        notes.addFileError(
          this.#cluster.directors.find(({ name }) => name === extra.director)?.config.file ?? '',
          `${extra.director} has ${extra.dev} and ${devices.get(extra.director)} where another director has one interface; give every director each address on the same interface`,
        );
      const segment: InferredSegment = { name: '', subnets: [], guesses: [], devices };
      this.#segments.push(segment);
      return group.flatMap(({ addresses }) => addresses.map((address) => ({ ...address, segment })));
    });
    const isScoped = ({ address, label }: LinkAddress) => label === VIP_LABEL && isLinkLocal(address);
    const placed = all.filter((one) => !isScoped(one));
    // Facts come first, and a narrow subnet before a wide one that would take its addresses.
    const getRank = ({ isFact, prefix = 0 }: LinkAddress) => (isFact ? 2000 - prefix : prefix);
    for (const { segment, ...one } of placed.toSorted((a, b) => getRank(b) - getRank(a))) {
      const others = placed.filter((other) => other.segment !== segment && other.address.text !== one.address.text);
      this.#addSubnet(
        segment,
        one,
        others.map(({ address }) => address),
      );
    }
    return all.filter(isScoped).map(({ segment }) => segment);
  }

  /** Gives a segment a subnet for an address, unless it is in one already. `foreign` are the addresses on other links. */
  #addSubnet(
    segment: InferredSegment,
    { address, prefix, label, isFact }: LinkAddress,
    foreign: readonly Address[] = [],
  ): void {
    const [found] = locateAddress(this.#segments, address);
    if (found && (found.segment !== segment || found.subnet.prefix <= (prefix ?? Number.POSITIVE_INFINITY))) return;
    const subnets = this.#segments.flatMap((other) => (other === segment && prefix ? [] : other.subnets));
    const stated = prefix === undefined ? undefined : toNetwork({ address, prefix });
    const isExact = isFact && stated && !subnets.some((other) => subnetsOverlap(other, stated));
    const subnet = isExact ? stated : this.#planner.choose(address, prefix, { subnets, addresses: foreign });
    if (!subnet || (found && found.subnet.prefix <= subnet.prefix)) return;
    const reason = stated
      ? subnet.prefix !== prefix && `${label} ${address.text}/${prefix} does not leave room for every node and link`
      : `inferred from ${label} ${address.text} alone`;
    this.#replaceSubnets(segment, subnet, reason);
    if (!stated) this.#guessed.add(subnet);
  }

  /** Adds a subnet in place of those that it contains. With a `reason`, it is a guess. */
  #replaceSubnets({ subnets, guesses }: InferredSegment, subnet: Subnet, reason: string | false): void {
    for (const old of subnets.filter((other) => subnetsOverlap(other, subnet))) {
      subnets.splice(subnets.indexOf(old), 1);
      guesses.splice(0, guesses.length, ...guesses.filter((text) => !text.startsWith(`${formatSubnet(old)}:`)));
    }
    subnets.push(subnet);
    if (reason) guesses.push(`${formatSubnet(subnet)}: ${reason}`);
  }

  /** Joins the guessed subnets of a link into one flat network, if a server lies between them. */
  #joinSubnetsAround(server: Address): void {
    for (const segment of this.#segments) {
      const [first, ...others] = segment.subnets
        .filter((subnet) => this.#guessed.has(subnet) && subnet.address.family === server.family)
        .map(({ address }) => address)
        .sort((a, b) => Number(a.value - b.value));
      const last = others.at(-1);
      const flat = first && last && getCoveringSubnet({ first, last });
      if (!flat || flat.prefix < MIN_FLAT_PREFIX[server.family] || !subnetContains(flat, server)) continue;
      const subnets = this.#segments.flatMap((other) => (other === segment ? [] : other.subnets));
      const subnet = this.#planner.choose(server, flat.prefix, { subnets });
      if (subnet && subnet.prefix <= flat.prefix)
        this.#replaceSubnets(
          segment,
          subnet,
          `one network, because ${server.text} lies between the addresses on this link`,
        );
    }
  }

  /** Returns the node of each real server, sorry server and backend. Addresses of one machine, or of a director, share a node. */
  #inferServers(backends: readonly Address[], directorAddresses: DirectorAddresses): InferredServer[] {
    const servers = new Map<string, InferredServer>();
    const nodes: InferredServer[] = [];
    const createServer = (address: Address, prefix: string): InferredServer => {
      const [director] = [...directorAddresses].find(([, assignments]) => includesAddress(assignments, address)) ?? [];
      const name = director ?? `${prefix}${nodes.filter((node) => node.name.startsWith(prefix)).length + 1}`;
      const server = { name, assignments: [], modes: new Set<Mode>() };
      if (director === undefined) nodes.push(server);
      return server;
    };
    const add = (address: Address, mode: Mode | undefined, prefix: string) => {
      const addresses = this.#cluster.machines.find((m) => includesAddress(m.addresses, address))?.addresses ?? [];
      const server =
        servers.get(address.text) ??
        nodes.find(({ assignments }) => assignments.some((a) => includesAddress(addresses, a.address))) ??
        createServer(address, prefix);
      if (!includesAddress(server.assignments, address))
        server.assignments.push(...locateAddress(this.#segments, address));
      if (mode) server.modes.add(mode);
      servers.set(address.text, server);
    };
    for (const { realServers } of this.#services) for (const { address, mode } of realServers) add(address, mode, 'rs');
    for (const { sorry, mode } of this.#services)
      if (sorry && !isLoopback(sorry.address) && !servers.has(sorry.address.text)) add(sorry.address, mode, 'sorry');
    for (const address of backends) add(address, undefined, 'rs');
    return [...new Set(servers.values())];
  }

  /**
   * Counts the directors, the router or client, and the router of NAT servers. More would widen the subnet of a VIP
   * without need, and the kernel would then send from the VIP, whose route is more specific.
   */
  #countGuests(subnet: Subnet): number {
    const isElsewhere = ({ address }: { readonly address: Address }) => !subnetContains(subnet, address);
    const directors = this.#cluster.directors.filter(({ knownAddresses }) => knownAddresses.every(isElsewhere));
    return (
      directors.length + 1 + Number(this.#servers.some((server) => needsGateway(server.mode) && isElsewhere(server)))
    );
  }

  #findFloatingRoute({ text }: Address) {
    return this.#floatingRoutes.find(({ vip }) => vip.text === text);
  }

  /** Gives a server that runs a proxy an address next to each backend of that proxy. */
  #connectStages(servers: readonly InferredServer[], named: readonly { host: string; address: Address }[]): void {
    const resolve = (host: string) => named.find((one) => one.host === host)?.address ?? parseAddress(host) ?? [];
    for (const { proxy, hosts } of this.#cluster.stages) {
      const backends = proxy.backends.flatMap((backend) => backend.servers.flatMap(({ host }) => resolve(host)));
      for (const { assignments } of servers.filter((s) =>
        hosts.flatMap(resolve).some((a) => includesAddress(s.assignments, a)),
      ))
        for (const { segment, subnet } of backends.flatMap((address) => locateAddress(this.#segments, address)))
          if (!assignments.some((own) => own.subnet === subnet)) assignments.push(...this.#allocate(segment, subnet));
    }
  }

  #isFloating(address: Address): boolean {
    return includesAddress(this.#cluster.vips, address);
  }

  #findFact({ text }: Address) {
    return this.#cluster.machines.flatMap((m) => m.addresses).find(({ address }) => address.text === text);
  }

  #findSegment(address: Address): InferredSegment | undefined {
    return findInferredSegment(this.#segments, address);
  }

  #findEmptySegment(): InferredSegment | undefined {
    return this.#segments.find(({ subnets }) => subnets.length === 0);
  }

  /** Puts VIPs with no known device on a new segment. Loopback VIPs, which kube-proxy creates, need no segment. */
  #placeVips(): void {
    let segment: InferredSegment | undefined;
    for (const { vip } of this.#cluster.services) {
      if (this.#findSegment(vip) || isLoopback(vip) || this.#routedVips[0] || this.#findFloatingRoute(vip)) continue;
      segment ??= this.#addSegment(this.#cluster.directors);
      this.#guessSubnet(segment, vip, 'the VIP');
    }
  }

  #addSegment(directors: readonly ImportedDirector[]): InferredSegment {
    const segment: InferredSegment = { name: '', subnets: [], guesses: [], devices: new Map() };
    this.#attach(segment, directors);
    this.#segments.push(segment);
    return segment;
  }

  /** Connects the directors that are not on a segment yet, each with its first unused ethN name. */
  #attach(segment: InferredSegment, directors: readonly ImportedDirector[] = this.#cluster.directors): void {
    for (const { name } of directors.filter((director) => !segment.devices.has(director.name))) {
      const taken = this.#segments.map(({ devices }) => devices.get(name));
      segment.devices.set(name, findUnusedName('eth', taken, 0));
    }
  }

  #guessSubnet(segment: InferredSegment, address: Address, label: string): void {
    const fact = this.#findFact(address);
    this.#addSubnet(segment, { address, label, ...(fact && { prefix: fact.prefix, isFact: true }) });
  }

  /** Puts each real and sorry server on a matching segment, a segment with no subnet yet, or a new one. */
  #placeServers(): void {
    for (const service of this.#services)
      for (const { address, mode } of listServers(service)) {
        if (!this.#findSegment(address) && !isTunnelled(mode) && !this.#findFact(address))
          this.#joinSubnetsAround(address);
        if (this.#findSegment(address)) continue;
        const emptySegment = isTunnelled(mode) ? undefined : this.#findEmptySegment();
        const via = !isTunnelled(mode) && !emptySegment && this.#isFloatingGateway(service.vip, address, mode);
        const segment = emptySegment ?? this.#addSegment(isTunnelled(mode) || via ? [] : this.#cluster.directors);
        this.#guessSubnet(segment, address, 'the real server');
        if (isTunnelled(mode)) this.#routed.add(segment);
        if (via) this.#backendGateways.set(segment, service.vip);
      }
    // Drop the backend router if another mode needs the directors directly on the segment.
    for (const { address, mode } of this.#servers) {
      const segment = this.#findSegment(address);
      if (segment && !isTunnelled(mode) && !needsGateway(mode)) this.#backendGateways.delete(segment);
    }
    for (const service of this.#services) {
      for (const { address, mode } of listServers(service)) {
        const segment = this.#findSegment(address);
        if (segment && modes[mode].forwardingPath.replySender === 'real-server') this.#routed.add(segment);
        if (segment && !isTunnelled(mode) && !this.#backendGateways.has(segment)) this.#attach(segment);
      }
      const front = this.#findSegment(service.vip);
      if (!front) continue;
      this.#routed.add(front);
      this.#attach(front);
    }
  }

  #reportAssumedLink(segment: InferredSegment): void {
    const server = this.#servers.find(
      ({ address, mode }) => requiresSharedLink(modes[mode].forwardingPath) && findInferredSegment([segment], address),
    );
    const guess = `the directors have another interface, on the link of ${server?.address.text}; DR does not work if a router is in between`;
    if (server) segment.guesses.push(guess);
  }

  /**
   * Returns whether a VIP is the return-path gateway for a NAT real server that is on no known director segment. It is
   * not if there is only one director or the server's actual gateway is known.
   */
  #isFloatingGateway(vip: Address, server: Address, mode: Mode): boolean {
    if (this.#cluster.directors.length < 2 || this.#findFact(server) || !needsGateway(mode)) return false;
    return vip.family === server.family && this.#isFloating(vip) && this.#findSegment(vip) !== undefined;
  }

  /**
   * Returns a router between the directors (`front`) and NAT real servers (`back`). It sends replies to the current master,
   * because its gateway `via` is a floating VRRP address.
   */
  #buildBackendRouter(segment: InferredSegment, via: Address) {
    const [front] = locateAddress(this.#segments, via).flatMap((p) => this.#allocate(p.segment, p.subnet));
    const back = segment.subnets.flatMap((subnet) => this.#allocate(segment, subnet));
    return front ? [{ front, back, via }] : [];
  }

  /** Locates the distinct addresses that are on an accepted segment. */
  #locate(addresses: readonly Address[], accepts: (segment: InferredSegment) => boolean): AddressAssignment[] {
    const distinct = uniqueBy(addresses, ({ text }) => text);
    return distinct.flatMap((address) => locateAddress(this.#segments, address)).filter((a) => accepts(a.segment));
  }

  /** Returns a director's known addresses, and allocates any others that it needs. */
  #assignDirectorAddresses({ name, machine, knownAddresses, config, proxy }: ImportedDirector): AddressAssignment[] {
    const own = (machine?.addresses ?? []).filter(({ address }) => !this.#isFloating(address));
    const onLinks = config.staticAddresses.filter(({ dev }) => dev !== 'lo' && dev !== TUNNEL_DEVICE);
    const known = [...own, ...knownAddresses, ...onLinks].map(({ address }) => address);
    const translated = config.snat.map(({ to }) => to).filter((to) => !this.#isFloating(to));
    const isAttached = ({ devices }: InferredSegment) => devices.has(name);
    const peers = config.instances.flatMap((instance) => instance.peers.map(({ address }) => address));
    const nextHops = [...this.#backendGateways.values(), ...config.gateways, ...peers];
    const assignments = this.#locate([...known, ...config.checkSources, ...translated], isAttached);
    for (const segment of this.#segments.filter(isAttached))
      for (const subnet of segment.subnets) {
        const { family } = subnet.address;
        if (assignments.some((p) => p.subnet === subnet)) continue;
        const hasAddressOnSegment = assignments.some((p) => p.segment === segment && p.address.family === family);
        const hasRealServers = this.#servers.some((r) => !isTunnelled(r.mode) && subnetContains(subnet, r.address));
        // The director needs an address on this subnet to reach the probing client.
        const hasProbeAddress = this.#services.length === 0 && this.#vips.some((vip) => subnetContains(subnet, vip));
        const hasNextHop = nextHops.some((address) => subnetContains(subnet, address));
        if (hasAddressOnSegment && !hasRealServers && !hasProbeAddress && !hasNextHop && !proxy && !config.snat[0])
          continue;
        const isAbsentOnMachine = machine?.addresses.some((a) => a.address.family === family) === true;
        assignments.push(...this.#allocate(segment, subnet).map((a) => ({ ...a, isAbsentOnMachine })));
      }
    return assignments;
  }

  /** Assigns addresses to the router that connects clients, directors and real servers that reply directly. */
  #assignRouterAddresses(directorAddresses: readonly AddressAssignment[]): readonly AddressAssignment[] {
    if (this.#services.length === 0) return [];
    const { machines, directors } = this.#cluster;
    const gateways = [
      ...machines.flatMap((m) => m.routes.map((r) => r.via)),
      ...directors.flatMap((d) => d.config.gateways),
    ].filter((a) => !includesAddress(directorAddresses, a) && !this.#vips.some((vip) => vip.text === a.text));
    // keepalived's own routes take the place of the lab's.
    for (const gateway of directors.flatMap(({ config }) => (config.driver ? [] : config.gateways)))
      for (const { segment } of gateways.includes(gateway) ? locateAddress(this.#segments, gateway) : [])
        this.#routed.add(segment);
    const assignments = this.#locate(gateways, (segment) => this.#routed.has(segment));
    const routedServers = this.#servers.filter(({ mode }) => !needsGateway(mode));
    const neighbours = [...this.#services.map(({ vip }) => vip), ...routedServers.map(({ address }) => address)];
    for (const segment of this.#routed)
      for (const subnet of segment.subnets) {
        const isFirst =
          subnet ===
          directorAddresses.find((p) => p.segment === segment && p.address.family === subnet.address.family)?.subnet;
        const isUsed = isFirst || neighbours.some((address) => subnetContains(subnet, address));
        if (isUsed && !assignments.some((p) => p.subnet === subnet))
          assignments.push(...this.#allocate(segment, subnet));
      }
    return assignments;
  }

  /** Places a client in each subnet with a VIP, where it sees which director announces it. */
  #placeOnLinkClients(): readonly AddressAssignment[] {
    return this.#segments.flatMap((segment) =>
      segment.subnets
        .filter((subnet) => this.#vips.some((vip) => subnetContains(subnet, vip)))
        .flatMap((subnet) => this.#allocate(segment, subnet)),
    );
  }

  /**
   * Allocates an address for a third node on each director-only segment. On a point-to-point link, a cut would take the
   * carrier from both directors. `populated` holds the segments that already have other nodes.
   */
  #populateSwitchedSegments(populated: ReadonlySet<InferredSegment>): readonly AddressAssignment[] {
    return this.#segments
      .filter((segment) => segment.devices.size > 1 && !populated.has(segment))
      .flatMap((segment) => segment.subnets.slice(0, 1).flatMap((subnet) => this.#allocate(segment, subnet)));
  }

  /** Allocates the highest free address in a subnet, and in `range` if given. Returns undefined if there is none. */
  #allocateAddress(subnet: Subnet, range?: AddressRange): Address | undefined {
    const network = toNetwork(subnet).address;
    const hostBits = BigInt(getHostPrefix(network.family) - subnet.prefix);
    const highest = network.value + (network.family === 6 && hostBits > 16n ? MAX_IPV6_HOST_ID : (1n << hostBits) - 2n);
    const first = range && range.first.value > network.value ? range.first.value : network.value + 1n;
    const last = range && range.last.value < highest ? range.last.value : highest;
    for (let value = last; value >= first; value--) {
      const address = toAddress(value, network);
      if (this.#usedAddresses.has(address.text)) continue;
      this.#usedAddresses.add(address.text);
      return address;
    }
    return undefined;
  }

  #allocate(segment: InferredSegment, subnet: Subnet): readonly AddressAssignment[] {
    const address = this.#allocateAddress(subnet);
    return address ? [{ segment, subnet, address, isGuessed: true }] : [];
  }

  /** Returns each director's LIPs if a service needs them, allocating one on any subnet that has none configured. */
  #assignLips(directorAddresses: DirectorAddresses) {
    const servers = this.#services.flatMap((s) => s.realServers.filter((r) => modes[r.mode].needsLips));
    const subnets = new Set(servers.flatMap((r) => locateAddress(this.#segments, r.address).map((p) => p.subnet)));
    const used = new Set<string>();
    const lips = new Map<string, readonly Address[]>();
    for (const { name, config } of servers[0] ? this.#cluster.directors : []) {
      const isNearby = (lip: Address) => directorAddresses.get(name)?.some((p) => subnetContains(p.subnet, lip));
      const configured = uniqueBy(config.lips, ({ text }) => text).filter((l) => !used.has(l.text) && isNearby(l));
      for (const { text } of configured) used.add(text);
      const withoutLip = [...subnets].filter((s) => !configured.some((lip) => subnetContains(s, lip)));
      lips.set(name, [...configured, ...withoutLip.flatMap((s) => this.#allocateAddress(s) ?? [])]);
    }
    return lips;
  }
}
