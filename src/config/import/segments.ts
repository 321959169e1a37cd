// Infers the segments of an imported lab and their subnets.

import type { Mode } from '../../core/model/keywords.ts';
import { modes, requiresDirectorAsGateway, requiresSharedLink } from '../../core/modes/index.ts';
import {
  type Address,
  describeSpecialAddress,
  formatSubnet,
  getHostPrefix,
  includesAddress,
  isLinkLocal,
  parseAddress,
  parseSubnet,
  type Subnet,
  subnetContains,
  subnetsOverlap,
  toNetwork,
} from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import type { Omission } from '../../programs/common/notes.ts';
import { stripDeviceAlias, TUNNEL_DEVICE } from '../../programs/common/statements.ts';
import {
  DEFAULT_PREFIX,
  findFloatingGateway,
  type VirtualServerConfig,
} from '../../programs/keepalived/config-model.ts';
import type { Guess } from '../guesses.ts';
import { listRoutedVips, listSessionAddresses } from './anycast.ts';
import {
  type Cluster,
  findUnusedName,
  getInstanceDevice,
  type ImportedDirector,
  listBackendHosts,
  listServers,
  resolveHostName,
} from './cluster.ts';
import { listPairedAddresses } from './director-addresses.ts';
import { getCoveringSubnet, listSnatAddresses } from './snat.ts';
import { findUnusedSubnet, guessSubnet, SubnetPlanner } from './subnets.ts';

/** A segment of the lab, with the devices that are on it. */
export interface InferredSegment {
  name: string;
  readonly subnets: Subnet[];
  /** One with a `subnet` goes when that subnet is replaced. */
  readonly guesses: (Guess & { readonly subnet?: Subnet })[];
  /** Maps each director to its device on this segment. */
  readonly devices: Map<string, string>;
  /** The directors whose device here no file names or implies, and that have another one. */
  inventedFor?: Set<string>;
  /** Set if no file has an address on it. */
  isBlank?: boolean;
}

/** A node's address on a segment. */
export interface AddressAssignment {
  readonly segment: InferredSegment;
  readonly subnet: Subnet;
  readonly address: Address;
  readonly isGuessed: boolean;
  /** Whether the machine is known to have no address in this subnet. */
  readonly isAbsentOnMachine?: boolean;
  /** Whether the guess is an address from which a firewall accepts VRRP. */
  readonly isVrrpSender?: boolean;
}

/** Returns a known address with its segment and subnet, or nothing if no segment has it. */
export function locateAddress(segments: readonly InferredSegment[], address: Address): AddressAssignment[] {
  const contains = (subnet: Subnet) => subnetContains(subnet, address);
  const segment = segments.find(({ subnets }) => subnets.some(contains));
  const subnet = segment?.subnets.find(contains);
  return segment && subnet ? [{ segment, subnet, address, isGuessed: false }] : [];
}

/** Returns the first name ethN that a director has on no segment. */
export function findUnusedDevice(segments: readonly InferredSegment[], director: string): string {
  const taken = segments.map(({ devices }) => devices.get(director));
  return findUnusedName('eth', taken, 0);
}

/** An address on a link. `label` says what it is. */
interface LinkAddress {
  readonly address: Address;
  /** Undefined unless the files give the subnet. */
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
function collectAttachments(
  director: ImportedDirector,
  { sharedInstances, directors }: Cluster,
  vips: ReadonlySet<string>,
) {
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
  for (const { address, prefix, dev } of listPairedAddresses(director))
    getAttachment(dev).addresses.push({ address, label: 'the address', prefix, isFact: true });
  const peerAddresses = directors.flatMap((other) => (other === director ? [] : (other.machine?.addresses ?? [])));
  for (const own of director.machine?.addresses ?? []) {
    const { address, prefix, dev } = own;
    // A /31 is a link if another director has its other address (RFC 3021).
    const isPeer = (other: Subnet) => other.address.text !== address.text && subnetContains(own, other.address);
    if (isHostAddress(address, prefix) && peerAddresses.some(isPeer))
      getAttachment(dev).addresses.push({ address, label: 'the address', prefix, isFact: true });
    else if (!isHostAddress(address, prefix) || !vips.has(address.text)) add(dev, 'the address', address, prefix, true);
  }
  // A derived backup boots from the folder of its original, so it has the same interfaces.
  const original = director.derived ? directors[0]?.machine : undefined;
  for (const { dev } of original?.root ? original.addresses : []) getAttachment(dev);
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
  for (const { address, prefix, dev = 'eth0' } of fixed.filter(({ dev }) => dev !== TUNNEL_DEVICE)) {
    const ospfPrefix = prefix && !isHostAddress(address, prefix) ? undefined : findOspfPrefix([director], address);
    add(dev, 'the address', address, ospfPrefix ?? prefix, ospfPrefix !== undefined);
  }
  for (const { dev, gateway } of config.driver ? [] : config.linkUses)
    if (gateway) add(dev, 'the gateway', gateway);
    else getAttachment(dev);
  return [...attachments.values()];
}

/** A link that is guessed wider than a `network` of OSPF would get addresses on which the daemon does not run. */
function findOspfPrefix(directors: readonly ImportedDirector[], address: Address): number | undefined {
  const links = directors.flatMap(({ routing }) => routing?.hints.ospfLinks ?? []);
  const networks = links.flatMap(({ network = '' }) => parseSubnet(network) ?? []);
  const isSmallLink = ({ prefix }: Subnet) =>
    prefix > DEFAULT_PREFIX[address.family] && prefix < getHostPrefix(address.family) - 1;
  return networks.find((network) => isSmallLink(network) && subnetContains(network, address))?.prefix;
}

/** Lists the small networks in which the directors must have their link to an OSPF router. One with a VIP is the last choice. */
function listOspfUplinks(directors: readonly ImportedDirector[], vips: readonly Address[]): readonly Subnet[] {
  const hasVip = (network: Subnet) => vips.some((vip) => subnetContains(network, vip));
  return directors.flatMap(({ routing }) => {
    const networks = (routing?.hints.ospfLinks ?? []).flatMap(({ network = '' }) => parseSubnet(network) ?? []);
    const uplink = networks.find((network) => !hasVip(network)) ?? networks[0];
    return uplink && uplink.prefix > DEFAULT_PREFIX[uplink.address.family] ? uplink : [];
  });
}

const VIP_LABEL = 'the VIP';

/** Every link has the link-local subnet, so an address in it says nothing about the segment. */
function listRoutable({ addresses }: Attachment): readonly LinkAddress[] {
  return addresses.filter(({ address }) => !isLinkLocal(address));
}

/** Groups the directors' devices by shared VRRP instance, and then by shared address or subnet, as long as each director has one device in a group. */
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
  const merge = (belongTogether: (a: Attachment, b: Attachment) => boolean) => {
    for (const [i, later] of attachments.entries())
      for (const earlier of attachments.slice(0, i)) {
        const [target = [], source = []] = [earlier, later].map((one) => groups.find((group) => group.includes(one)));
        const hasClash = target.some((a) => source.some((b) => a.director === b.director));
        if (!hasClash && belongTogether(earlier, later)) target.push(...source.splice(0));
      }
  };
  merge((a, b) => [...a.instances].some((name) => b.instances.has(name)));
  merge((a, b) => listRoutable(a).some(({ address }) => includesAddress(b.addresses, address)));
  merge((a, b) => a.dev === b.dev && sharesSubnet(a, b));
  merge(sharesSubnet);
  merge((a, b) => a.dev === b.dev && (isBlank(a) || isBlank(b)));
  return groups.filter((group) => group[0]);
}

/** Finds the instances and VIPs that directors have on links which the lab cannot join, because one of them has both links. */
function findSplitLinks(groups: readonly (readonly Attachment[])[]): readonly Omission[] {
  const listSubjects = ({ instances, addresses }: Attachment) => [
    ...[...instances].map((name) => `instance ${name}`),
    ...addresses.flatMap(({ label, address }) =>
      label === VIP_LABEL && !isLinkLocal(address) ? `address ${address.text}` : [],
    ),
  ];
  const uses = groups.flatMap((group) =>
    group.flatMap((attachment) => listSubjects(attachment).map((subject) => ({ ...attachment, subject, group }))),
  );
  return uses.flatMap(({ subject, group, director, dev }) => {
    const other = uses.find((use) => use.subject === subject && use.group !== group && use.director !== director);
    if (!other) return [];
    const text = `${director} has it on ${dev} and ${other.director} on ${other.dev}, which seem to be different links; check the interfaces`;
    return { subject: `link of ${subject}`, text, isReplaced: true };
  });
}

/** The widest network that is taken for a single link, if nothing but its addresses suggests that. */
const MIN_FLAT_PREFIX = { 4: 16, 6: 64 } as const;

export function isTunnelled(mode: Mode): boolean {
  return modes[mode].forwardingPath.outer !== 'none';
}

export function needsGateway(mode: Mode): boolean {
  return requiresDirectorAsGateway(modes[mode].forwardingPath);
}

/** The segments on which all known addresses fit. */
export class Network {
  readonly cluster: Cluster;
  /** Those that the lab tests. Clients reach one whose VIP is routed to a VRRP address wherever that address is. */
  readonly services: readonly VirtualServerConfig[];
  /** The real and sorry servers of those services. */
  readonly servers: ReturnType<typeof listServers>;
  readonly vips: readonly Address[];
  /** The VIPs that are routed to a VRRP address. */
  readonly floatingRoutes: readonly { readonly vip: Address; readonly via: Address }[];
  /** The routed VIPs and the ends of routing sessions. They need no segment: `withRouters` adds the way to them. */
  readonly routedAddresses: readonly Address[];
  /** The backends of proxies that have an address, and those that have a host name. */
  readonly backends: readonly Address[];
  readonly backendNames: readonly string[];
  readonly planner: SubnetPlanner;
  readonly segments: InferredSegment[] = [];
  /** The segments that need the router. */
  readonly routed = new Set<InferredSegment>();
  /** Segments behind a backend router, mapped to that router's gateway. */
  readonly backendGateways = new Map<InferredSegment, Address>();
  /** The segments of servers that the directors can only reach by their own routes, because their files give every link. */
  readonly remoteSegments = new Set<InferredSegment>();
  readonly misfits: Omission[] = [];
  /** The subnets that only a single address suggests. */
  readonly #guessed = new Set<Subnet>();
  readonly #ospfUplinks: readonly Subnet[];

  constructor(cluster: Cluster, services: readonly VirtualServerConfig[]) {
    const { directors, sharedInstances, machines } = cluster;
    this.cluster = cluster;
    this.floatingRoutes = services.flatMap((service) => {
      const [via] = directors.flatMap(({ config }) => findFloatingGateway(config, service) ?? []);
      return via ? { vip: service.vip, via } : [];
    });
    this.services = services.map((s) => ({ ...s, vip: this.#findFloatingRoute(s.vip)?.via ?? s.vip }));
    this.servers = this.services.flatMap(listServers);
    this.vips = [
      ...sharedInstances.flatMap((s) => s.members.flatMap((m) => m.instance.vips.map((v) => v.address))),
      ...cluster.services.map((s) => s.vip).filter((vip) => !describeSpecialAddress(vip)),
      // A proxy without VRRP is reached at the director's own addresses.
      ...directors.flatMap(({ proxy, config }) =>
        proxy && !config.instances[0] ? config.staticAddresses.map((a) => a.address) : [],
      ),
    ];
    const hosts = listBackendHosts(cluster).map((host) => resolveHostName(cluster, host)?.text ?? host);
    this.backendNames = hosts.filter((host) => !parseAddress(host) && host !== 'localhost');
    this.backends = hosts
      .flatMap((host) => parseAddress(host) ?? [])
      .filter((address) => !describeSpecialAddress(address) && !this.vips.some(({ text }) => text === address.text));
    const ospfNetworks = directors
      .flatMap(({ routing }) => routing?.hints.ospfLinks ?? [])
      .flatMap(({ network = '' }) => parseSubnet(network)?.address ?? []);
    const routedVips = listRoutedVips(directors);
    const isRouted = routedVips.length > 0;
    this.routedAddresses = isRouted ? [...routedVips, ...listSessionAddresses(directors), ...ospfNetworks] : [];
    this.#ospfUplinks = isRouted ? listOspfUplinks(directors, routedVips) : [];
    const known = [
      // The planner would widen a subnet until the address of a network is that of a host.
      ...this.routedAddresses.filter((address) => !ospfNetworks.includes(address)),
      ...this.backends,
      ...directors.flatMap(({ config }) => config.bfdSessions.map(({ peer }) => peer)),
      ...this.vips,
      ...cluster.services.flatMap(listServers).map(({ address }) => address),
      ...directors.flatMap((p) => [
        ...p.knownAddresses.map((o) => o.address),
        ...(p.vrrpSenders ?? []),
        ...p.config.lips,
        ...p.config.staticAddresses.map((s) => s.address),
        ...p.config.gateways,
        ...p.config.checkSources,
        ...p.config.snat.map((rule) => rule.to),
      ]),
      ...machines.flatMap((m) => [...m.addresses.map((a) => a.address), ...m.routes.map((r) => r.via)]),
      ...machines.flatMap(({ policyGateways = [] }) => policyGateways),
      ...sharedInstances.flatMap((s) => s.instance.peers.map((p) => p.address)),
    ];
    this.planner = new SubnetPlanner(known, (subnet) => this.#countGuests(subnet) + this.backendNames.length);
    this.#placeAddresses();
  }

  #placeAddresses(): void {
    const linkLocalSegments = this.#inferSegments();
    this.#placeVips();
    const knownSegments = [...this.segments];
    this.#placeServers();
    for (const segment of this.segments.filter((s) => !knownSegments.includes(s))) this.#reportAssumedLink(segment);
    for (const address of this.backends) {
      if (this.#findSegment(address)) continue;
      const segment = this.#addRemoteSegment() ?? this.#findEmptySegment() ?? this.#addSegment();
      this.#guessSubnet(segment, address, 'the backend');
    }
    const needsLink = this.backendNames.length > 0 || this.routedAddresses.length === 0;
    if (needsLink && !this.segments[0]) this.#addSegment();
    for (const segment of this.segments) {
      const family = linkLocalSegments.includes(segment) ? 6 : 4;
      const needsFamily = family === 6 || this.#carriesIpv4Adverts(segment);
      if (segment.subnets.some(({ address }) => !needsFamily || address.family === family)) continue;
      segment.isBlank = family === 4 && segment.subnets.length === 0;
      const used = this.segments.flatMap(({ subnets }) => subnets);
      const reason = `no ${family === 6 ? 'global IPv6 ' : ''}addresses on this segment are known`;
      this.#replaceSubnets(segment, findUnusedSubnet(family, used), reason, 'address');
    }
  }

  /** The VIPs of an instance may all be on other links. Its adverts still need a source address of their family. */
  #carriesIpv4Adverts({ devices }: InferredSegment): boolean {
    const members = this.cluster.sharedInstances.flatMap((shared) => shared.members);
    return members.some(
      ({ director, instance }) =>
        devices.get(director) === getInstanceDevice(instance) && instance.vips[0]?.address.family === 4,
    );
  }

  /** Adds a segment for each group of the directors' devices. Returns those that have a link-local VIP. */
  #inferSegments(): readonly InferredSegment[] {
    const vips = new Set(this.vips.filter((vip) => !this.#findFact(vip) || this.isFloating(vip)).map((v) => v.text));
    const attachments = this.cluster.directors.flatMap((director) => collectAttachments(director, this.cluster, vips));
    const groups = groupBySegment(attachments);
    this.misfits.push(...findSplitLinks(groups).slice(0, 1));
    const all = groups.flatMap((group) => {
      const devices = new Map(group.map(({ director, dev }) => [director, dev]));
      const segment: InferredSegment = { name: '', subnets: [], guesses: [], devices };
      this.segments.push(segment);
      return group.flatMap(({ addresses }) => addresses.map((address) => ({ ...address, segment })));
    });
    const isScoped = ({ address, label }: LinkAddress) => label === VIP_LABEL && isLinkLocal(address);
    const placed = all.filter((one) => !isScoped(one));
    // The machines' subnets come first, and a narrow subnet before a wide one that would take its addresses.
    const getRank = ({ isFact, prefix = 0 }: LinkAddress) => (isFact ? 2000 - prefix : prefix);
    for (const { segment, ...one } of placed.toSorted((a, b) => getRank(b) - getRank(a))) {
      const others = placed.filter((other) => other.segment !== segment && other.address.text !== one.address.text);
      const foreign = others.map(({ address }) => address);
      this.#addSubnet(segment, one, foreign);
    }
    return all.filter(isScoped).map(({ segment }) => segment);
  }

  /** Gives a segment a subnet for an address, unless it is in one already. `foreign` are the addresses on other links. */
  #addSubnet(segment: InferredSegment, own: LinkAddress, foreign: readonly Address[] = []): void {
    const { address, prefix, label, isFact } = own;
    const [found] = locateAddress(this.segments, address);
    if (found && (found.segment !== segment || found.subnet.prefix <= (prefix ?? Number.POSITIVE_INFINITY))) return;
    const subnets = this.segments.flatMap((other) => (other === segment && prefix ? [] : other.subnets));
    const stated = prefix === undefined ? undefined : toNetwork({ address, prefix });
    const isExact = isFact && stated && !subnets.some((other) => subnetsOverlap(other, stated));
    // Subnets cannot overlap, so a guess must leave room for the link to the OSPF router.
    const uplinks = stated ? [] : this.#ospfUplinks.filter((network) => !subnetContains(network, address));
    const avoided = [...foreign, ...uplinks.map((network) => network.address)];
    const subnet = isExact ? stated : this.planner.choose(address, prefix, subnets, avoided);
    if (!subnet || (found && found.subnet.prefix <= subnet.prefix)) return;
    const reason = stated
      ? subnet.prefix !== prefix && `${label} ${address.text}/${prefix} does not leave room for every node and link`
      : `inferred from ${label} ${address.text} alone`;
    this.#replaceSubnets(segment, subnet, reason, stated ? undefined : 'address');
    if (!stated) this.#guessed.add(subnet);
  }

  /** Adds a subnet in place of those that it contains. With a `reason`, it is a guess. */
  #replaceSubnets(
    { subnets, guesses }: InferredSegment,
    subnet: Subnet,
    reason: string | false,
    kind?: Guess['kind'],
  ): void {
    for (const old of subnets.filter((other) => subnetsOverlap(other, subnet))) {
      subnets.splice(subnets.indexOf(old), 1);
      guesses.splice(0, guesses.length, ...guesses.filter((guess) => guess.subnet !== old));
    }
    subnets.push(subnet);
    if (reason) guesses.push({ subnet, kind, text: `${formatSubnet(subnet)}: ${reason}` });
  }

  /** Joins the guessed subnets of a link into one flat network, if a server lies between them. */
  #joinSubnetsAround(server: Address): void {
    for (const segment of this.segments) {
      const [first, ...others] = segment.subnets
        .filter((subnet) => this.#guessed.has(subnet) && subnet.address.family === server.family)
        .map(({ address }) => address)
        .sort((a, b) => Number(a.value - b.value));
      const last = others.at(-1);
      const flat = first && last && getCoveringSubnet({ first, last });
      if (!flat || flat.prefix < MIN_FLAT_PREFIX[server.family] || !subnetContains(flat, server)) continue;
      const subnets = this.segments.flatMap((other) => (other === segment ? [] : other.subnets));
      const subnet = this.planner.choose(server, flat.prefix, subnets);
      const reason = `one network, because ${server.text} lies between the addresses on this link`;
      if (subnet && subnet.prefix <= flat.prefix) this.#replaceSubnets(segment, subnet, reason);
    }
  }

  /**
   * Counts the directors, the router or client, and the router of NAT servers. More would widen the subnet of a VIP
   * without need, and the kernel would then send from the VIP, whose route is more specific.
   */
  #countGuests(subnet: Subnet): number {
    const isElsewhere = ({ address }: { readonly address: Address }) => !subnetContains(subnet, address);
    const directors = this.cluster.directors.filter(({ knownAddresses }) => knownAddresses.every(isElsewhere));
    return (
      directors.length + 1 + Number(this.servers.some((server) => needsGateway(server.mode) && isElsewhere(server)))
    );
  }

  #findFloatingRoute({ text }: Address) {
    return this.floatingRoutes.find(({ vip }) => vip.text === text);
  }

  isFloating(address: Address): boolean {
    return includesAddress(this.cluster.vips, address);
  }

  #findFact({ text }: Address) {
    return this.cluster.machines.flatMap((m) => m.addresses).find(({ address }) => address.text === text);
  }

  #findSegment(address: Address): InferredSegment | undefined {
    return locateAddress(this.segments, address)[0]?.segment;
  }

  /** Finds the segment whose guessed subnet would have an address, if it did not have to leave room for a link of OSPF. */
  #findNarrowedSegment(address: Address): InferredSegment | undefined {
    const isNear = (subnet: Subnet) => subnetsOverlap(guessSubnet(address), subnet);
    if (!this.#ospfUplinks.some((network) => isNear(network) && !subnetContains(network, address))) return undefined;
    return this.segments.find(({ subnets }) => subnets.some((subnet) => this.#guessed.has(subnet) && isNear(subnet)));
  }

  #findEmptySegment(): InferredSegment | undefined {
    return this.segments.find(({ subnets }) => subnets.length === 0);
  }

  /** Puts VIPs with no known device on a new segment. Loopback VIPs, which kube-proxy creates, need no segment. */
  #placeVips(): void {
    let segment: InferredSegment | undefined;
    for (const { vip } of this.cluster.services) {
      if (
        this.#findSegment(vip) ||
        describeSpecialAddress(vip) ||
        this.routedAddresses[0] ||
        this.#findFloatingRoute(vip)
      )
        continue;
      segment ??= this.#findUplinkSegment() ?? this.#addSegment();
      this.#guessSubnet(segment, vip, 'the VIP');
    }
  }

  /** Returns whether the files of every director give all of its interfaces and routes. */
  hasCompleteDirectors(): boolean {
    return this.cluster.directors.every(({ machine, derived }) => machine?.isComplete || derived);
  }

  /** Finds the segment on which clients arrive, if the directors can get no further link for them. */
  #findUplinkSegment(): InferredSegment | undefined {
    if (!this.hasCompleteDirectors()) return undefined;
    const [gateway] = this.locate(this.listDefaultGateways());
    return gateway?.segment ?? this.segments[0];
  }

  /** Lists the default gateways in the directors' folders. */
  listDefaultGateways(): readonly Address[] {
    const routes = this.cluster.directors.flatMap(({ machine }) => machine?.routes ?? []);
    return routes.filter(({ to }) => to === 'default').map(({ via }) => via);
  }

  /** Returns undefined if the directors may have a further link instead. */
  #addRemoteSegment(): InferredSegment | undefined {
    if (!this.hasCompleteDirectors()) return undefined;
    const segment = this.#addSegment(false);
    this.remoteSegments.add(segment);
    return segment;
  }

  #addSegment(isAttached = true): InferredSegment {
    const segment: InferredSegment = { name: '', subnets: [], guesses: [], devices: new Map() };
    if (isAttached) this.#attach(segment);
    this.segments.push(segment);
    return segment;
  }

  /** Connects the directors that are not on a segment yet, each by an interface with DHCP or its first unused ethN name. */
  #attach(segment: InferredSegment): void {
    if (this.remoteSegments.has(segment)) return;
    for (const { name, machine } of this.cluster.directors.filter((director) => !segment.devices.has(director.name))) {
      const taken = this.segments.map(({ devices }) => devices.get(name));
      const dhcpDevice = machine?.dhcpDevices?.find((device) => !taken.includes(device));
      const hasOtherLink = taken.some((device) => device !== undefined);
      if (hasOtherLink && dhcpDevice === undefined) segment.inventedFor = new Set(segment.inventedFor).add(name);
      segment.devices.set(name, dhcpDevice ?? findUnusedDevice(this.segments, name));
    }
  }

  #guessSubnet(segment: InferredSegment, address: Address, label: string): void {
    const fact = this.#findFact(address);
    const prefix = fact?.prefix ?? findOspfPrefix(this.cluster.directors, address);
    this.#addSubnet(segment, { address, label, ...(prefix !== undefined && { prefix, isFact: true }) });
  }

  /** Puts each real and sorry server on a matching segment, a segment with no subnet yet, or a new one. */
  #placeServers(): void {
    const oneArmSegments = new Map<InferredSegment, Address>();
    for (const service of this.services)
      for (const { address, mode } of listServers(service)) {
        if (!this.#findSegment(address) && !isTunnelled(mode) && !this.#findFact(address))
          this.#joinSubnetsAround(address);
        if (this.#findSegment(address)) continue;
        const emptySegment = isTunnelled(mode)
          ? undefined
          : (this.#addRemoteSegment() ?? this.#findNarrowedSegment(address) ?? this.#findEmptySegment());
        const via = !isTunnelled(mode) && !emptySegment && this.#isFloatingGateway(service.vip, address, mode);
        const isOneArm = !emptySegment && this.#sendsFromFront(service, mode);
        const isRouted = isTunnelled(mode) || isOneArm;
        const segment = emptySegment ?? this.#addSegment(!isRouted && !via);
        this.#guessSubnet(segment, address, 'the real server');
        if (isTunnelled(mode)) this.routed.add(segment);
        if (isOneArm) oneArmSegments.set(segment, address);
        if (via) this.backendGateways.set(segment, service.vip);
      }
    // Drop the backend router if another mode needs the directors directly on the segment.
    for (const { address, mode } of this.servers) {
      const segment = this.#findSegment(address);
      if (segment && !isTunnelled(mode) && !needsGateway(mode)) this.backendGateways.delete(segment);
    }
    for (const service of this.services) {
      for (const { address, mode } of listServers(service)) {
        const segment = this.#findSegment(address);
        if (segment && modes[mode].forwardingPath.replySender === 'real-server') this.routed.add(segment);
        if (!segment || isTunnelled(mode) || this.backendGateways.has(segment)) continue;
        if (!oneArmSegments.has(segment) || !this.#sendsFromFront(service, mode)) this.#attach(segment);
      }
      const front = this.#findSegment(service.vip);
      if (!front) continue;
      this.routed.add(front);
      this.#attach(front);
    }
    for (const [segment, server] of oneArmSegments) {
      // Another service may need the directors on that link.
      if (segment.devices.size > 0) continue;
      this.routed.add(segment);
      segment.guesses.push({
        text: `${server.text} is behind the router, because the LIPs are on the link of the VIP`,
      });
    }
  }

  /** Returns whether a service sends from LIPs on the link of its VIP, so that it needs no link to its servers. */
  #sendsFromFront({ vip, lips }: VirtualServerConfig, mode: Mode): boolean {
    const front = this.#findSegment(vip);
    if (!front || !modes[mode].needsLips) return false;
    return lips.length > 0 && lips.every((lip) => this.#findSegment(lip) === front);
  }

  #reportAssumedLink(segment: InferredSegment): void {
    const server = this.servers.find(
      ({ address, mode }) => requiresSharedLink(modes[mode].forwardingPath) && this.#findSegment(address) === segment,
    );
    const guess = `the directors have another interface, on the link of ${server?.address.text}; DR does not work if a router is in between`;
    if (server && segment.devices.size > 0) segment.guesses.push({ text: guess });
  }

  /**
   * Returns whether a VIP is the return-path gateway for a NAT real server that is on no known director segment. It is
   * not if there is only one director or the server's actual gateway is known.
   */
  #isFloatingGateway(vip: Address, server: Address, mode: Mode): boolean {
    if (this.cluster.directors.length < 2 || this.#findFact(server) || !needsGateway(mode)) return false;
    return vip.family === server.family && this.isFloating(vip) && this.#findSegment(vip) !== undefined;
  }

  /** Locates the distinct addresses that are on a segment. */
  locate(addresses: readonly Address[]): AddressAssignment[] {
    return uniqueBy(addresses, ({ text }) => text).flatMap((address) => locateAddress(this.segments, address));
  }

  /** Returns a free address in each of these subnets of a segment that has one left. */
  allocate(segment: InferredSegment, subnets: readonly Subnet[]): readonly AddressAssignment[] {
    return subnets.flatMap((subnet) => {
      const address = this.planner.allocate(subnet);
      return address ? { segment, subnet, address, isGuessed: true } : [];
    });
  }
}
