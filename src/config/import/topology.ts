import type { Mode } from '../../core/model/keywords.ts';
import { modes, requiresDirectorAsGateway, requiresSharedLink } from '../../core/modes/index.ts';
import {
  type Address,
  formatSubnet,
  isLoopback,
  parseAddress,
  type Subnet,
  subnetContains,
  toNetwork,
} from '../../core/net/cidr.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import type { NamedVirtualServer } from './cluster.ts';
import { type ImportedDirector, includesAddress } from './directors.ts';
import { type InferredServer, inferServers, listServers } from './infer-servers.ts';
import type { ImportInput } from './read-input.ts';
import {
  AddressAllocator,
  type AddressAssignment,
  addClientSegment,
  addGuessedSubnet,
  findInferredSegment,
  findUnusedSubnet,
  type InferredSegment,
  inferSegments,
  locateAddress,
  nameSegments,
} from './segments.ts';
import { type InferredSnatRule, inferSnatRules } from './snat.ts';

/** A router between the directors and NAT real servers that sends replies to the current master. */
interface BackendRouter {
  /** The address facing the directors. */
  readonly front: AddressAssignment;
  /** The addresses facing the real servers. */
  readonly back: readonly AddressAssignment[];
  /** The router's gateway, which is a floating VRRP address. */
  readonly via: Address;
}

/** The segments and node addresses of an imported lab. */
export interface InferredTopology {
  readonly segments: readonly InferredSegment[];
  readonly directors: ReadonlyMap<string, readonly AddressAssignment[]>;
  readonly router: readonly AddressAssignment[];
  readonly backendRouters: readonly BackendRouter[];
  /** One behind the router, or one on each segment of the directors if there are no services. */
  readonly clients: readonly { readonly name: string; readonly assignments: readonly AddressAssignment[] }[];
  /** The real servers, sorry servers and backends of proxies, by address. */
  readonly servers: ReadonlyMap<string, InferredServer>;
  /** The host names of backends, by the address that the lab gives them. */
  readonly hostnames: ReadonlyMap<string, string>;
  readonly lips: ReadonlyMap<string, readonly Address[]>;
  readonly snat: readonly InferredSnatRule[];
}

const FALLBACK_SUBNETS = Array.from({ length: 200 }, (_, i) => `10.254.${i}.0/24`);

function isTunnelled(mode: Mode): boolean {
  return modes[mode].forwardingPath.outer !== 'none';
}

function needsGateway(mode: Mode): boolean {
  return requiresDirectorAsGateway(modes[mode].forwardingPath);
}

/** Infers the lab's network from all known addresses. */
export class TopologyBuilder {
  readonly #input: ImportInput;
  readonly #services: readonly VirtualServerConfig[];
  /** The real and sorry servers of those services. */
  readonly #servers: ReturnType<typeof listServers>;
  readonly #allocator = new AddressAllocator();
  readonly #vips: readonly Address[];
  #segments: InferredSegment[] = [];
  readonly #routed = new Set<InferredSegment>();
  /** Segments behind a backend router, mapped to that router's gateway. */
  readonly #backendGateways = new Map<InferredSegment, Address>();

  constructor(input: ImportInput, services: readonly NamedVirtualServer[]) {
    this.#input = input;
    this.#services = services.map((s) => s.config);
    this.#servers = this.#services.flatMap(listServers);
    this.#vips = [
      ...input.sharedInstances.flatMap((s) => s.members.flatMap((m) => m.instance.vips.map((v) => v.address))),
      ...input.services.map((s) => s.config.vip),
      // A proxy without VRRP is reached at the director's own addresses.
      ...input.directors.flatMap(({ proxy, config }) =>
        proxy && !config.instances[0] ? config.staticAddresses.map((a) => a.address) : [],
      ),
    ];
  }

  build(notes: ImportNotes): InferredTopology {
    const { directors, sharedInstances, machines, services } = this.#input;
    const serverAddresses = services.flatMap(({ config }) => listServers(config).map(({ address }) => address));
    const hosts = [
      ...new Set(directors.flatMap(({ proxy }) => proxy?.backends.flatMap((b) => b.servers.map((s) => s.host)) ?? [])),
    ];
    const backends = hosts
      .flatMap((host) => parseAddress(host) ?? [])
      .filter((address) => !isLoopback(address) && !this.#vips.some(({ text }) => text === address.text));
    this.#allocator.reserve([
      ...backends,
      ...directors.flatMap(({ config }) => config.bfdSessions.map(({ peer }) => peer)),
      ...this.#vips,
      ...serverAddresses,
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
    ]);
    const vips = new Set(this.#vips.filter((vip) => !this.#findFact(vip) || this.#isFloating(vip)).map((v) => v.text));
    this.#segments = inferSegments(directors, sharedInstances, vips);
    this.#placeVips();
    const knownSegments = [...this.#segments];
    this.#placeServers();
    for (const segment of this.#segments.filter((s) => !knownSegments.includes(s))) this.#reportAssumedLink(segment);
    for (const address of backends)
      if (!this.#findSegment(address))
        this.#guessSubnet(this.#findEmptySegment() ?? this.#addSegment(directors), address, 'the backend');
    for (const segment of this.#segments.filter((seg) => seg.subnets.length === 0)) {
      const subnet = findUnusedSubnet(FALLBACK_SUBNETS, this.#segments);
      segment.subnets.push(subnet);
      segment.guesses.push(`${formatSubnet(subnet)}: no addresses on this segment are known`);
    }
    const directorAddresses = new Map(directors.map((p) => [p.name, this.#assignDirectorAddresses(p)]));
    const router = this.#assignRouterAddresses([...directorAddresses.values()].flat());
    const backendRouters = [...this.#backendGateways].flatMap(([segment, via]) =>
      this.#buildBackendRouter(segment, via),
    );
    const { client, gateway } =
      this.#services.length > 0
        ? addClientSegment(this.#segments, this.#services)
        : { client: this.#placeOnLinkClients(), gateway: [] };
    nameSegments(this.#segments, this.#services.length === 0 ? this.#vips : this.#services.map((s) => s.vip));
    const [near] = [...backends, ...this.#vips].flatMap((address) => locateAddress(this.#segments, address));
    const named = hosts
      .filter((host) => !parseAddress(host) && host !== 'localhost')
      .flatMap((host) =>
        (near ? this.#allocate(near.segment, near.subnet) : []).map(({ address }) => ({ host, address })),
      );
    const allBackends = [...backends, ...named.map(({ address }) => address)];
    const servers = inferServers(this.#services, allBackends, machines, this.#segments, directorAddresses);
    const serverLinks = [...servers.values()].flatMap((s) => s.assignments);
    const others = [...router, ...gateway, ...backendRouters.map((r) => r.front), ...client, ...serverLinks];
    const extraAddresses = this.#populateSwitchedSegments(new Set(others.map((p) => p.segment)));
    const [routerExtras, clientExtras] = router[0] ? [extraAddresses, []] : [[], extraAddresses];
    return {
      segments: this.#segments,
      directors: directorAddresses,
      router: [...router, ...gateway, ...routerExtras],
      backendRouters,
      clients: this.#segments
        .map((segment) => [...client, ...clientExtras].filter((a) => a.segment === segment))
        .filter((assignments) => assignments.length > 0)
        .map((assignments, i) => ({ name: i === 0 ? 'client' : `client${i + 1}`, assignments })),
      servers,
      hostnames: new Map(named.map(({ host, address }) => [address.text, host])),
      lips: this.#assignLips(directorAddresses),
      snat: inferSnatRules(
        directors.flatMap(({ name, config }) => config.snat.map((rule) => ({ ...rule, director: name }))),
        (address) => locateAddress(this.#segments, address)[0]?.subnet,
        (subnet, range) => this.#allocator.allocate(subnet, range),
        notes,
      ),
    };
  }

  #isFloating(address: Address): boolean {
    return this.#input.sharedInstances.some(({ instance }) => includesAddress(instance.vips, address));
  }

  #findFact({ text }: Address) {
    return this.#input.machines.flatMap((m) => m.addresses).find(({ address }) => address.text === text);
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
    for (const { vip } of this.#input.services.map((s) => s.config)) {
      if (this.#findSegment(vip) || isLoopback(vip)) continue;
      segment ??= this.#addSegment(this.#input.directors);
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
  #attach(segment: InferredSegment, directors = this.#input.directors): void {
    for (const { name } of directors.filter((director) => !segment.devices.has(director.name))) {
      let index = 0;
      while (this.#segments.some(({ devices }) => devices.get(name) === `eth${index}`)) index++;
      segment.devices.set(name, `eth${index}`);
    }
  }

  #guessSubnet(segment: InferredSegment, address: Address, label: string): void {
    const fact = this.#findFact(address);
    const exact = fact && toNetwork(fact);
    const known = this.#segments.flatMap((seg) => seg.subnets);
    if (exact && !this.#findSegment(exact.address)) segment.subnets.push(exact);
    else addGuessedSubnet(segment, address, label, known);
  }

  /** Puts each real and sorry server on a matching segment, a segment with no subnet yet, or a new one. */
  #placeServers(): void {
    for (const service of this.#services)
      for (const { address, mode } of listServers(service)) {
        if (this.#findSegment(address)) continue;
        const emptySegment = isTunnelled(mode) ? undefined : this.#findEmptySegment();
        const via = !isTunnelled(mode) && !emptySegment && this.#isFloatingGateway(service.vip, address, mode);
        const segment = emptySegment ?? this.#addSegment(isTunnelled(mode) || via ? [] : this.#input.directors);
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
    if (this.#input.directors.length < 2 || this.#findFact(server) || !needsGateway(mode)) return false;
    return vip.family === server.family && this.#isFloating(vip) && this.#findSegment(vip) !== undefined;
  }

  #buildBackendRouter(segment: InferredSegment, via: Address): readonly BackendRouter[] {
    const [front] = locateAddress(this.#segments, via).flatMap((p) => this.#allocate(p.segment, p.subnet));
    const back = segment.subnets.flatMap((subnet) => this.#allocate(segment, subnet));
    return front ? [{ front, back, via }] : [];
  }

  /** Locates the distinct addresses that are on an accepted segment. */
  #locate(addresses: readonly Address[], accepts: (segment: InferredSegment) => boolean): AddressAssignment[] {
    const distinct = [...new Map(addresses.map((address) => [address.text, address])).values()];
    return distinct.flatMap((address) => locateAddress(this.#segments, address)).filter((a) => accepts(a.segment));
  }

  /** Returns a director's known addresses, and allocates any others that it needs. */
  #assignDirectorAddresses({ name, machine, knownAddresses, config, proxy }: ImportedDirector): AddressAssignment[] {
    const own = (machine?.addresses ?? []).filter(({ address }) => !this.#isFloating(address));
    const known = [...own, ...knownAddresses, ...config.staticAddresses].map(({ address }) => address);
    const translated = config.snat.map(({ to }) => to).filter((to) => !this.#isFloating(to));
    const isAttached = ({ devices }: InferredSegment) => devices.has(name);
    const assignments = this.#locate([...known, ...config.checkSources, ...translated], isAttached);
    for (const segment of this.#segments.filter(isAttached))
      for (const subnet of segment.subnets) {
        const { family } = subnet.address;
        if (assignments.some((p) => p.subnet === subnet)) continue;
        const hasAddressOnSegment = assignments.some((p) => p.segment === segment && p.address.family === family);
        const hasRealServers = this.#servers.some((r) => !isTunnelled(r.mode) && subnetContains(subnet, r.address));
        // The director needs an address on this subnet to reach the probing client.
        const hasProbeAddress = this.#services.length === 0 && this.#vips.some((vip) => subnetContains(subnet, vip));
        if (hasAddressOnSegment && !hasRealServers && !hasProbeAddress && !proxy && !config.snat[0]) continue;
        const isAbsentOnMachine = machine?.addresses.some((a) => a.address.family === family) === true;
        assignments.push(...this.#allocate(segment, subnet).map((a) => ({ ...a, isAbsentOnMachine })));
      }
    return assignments;
  }

  /** Assigns addresses to the router that connects clients, directors and real servers that reply directly. */
  #assignRouterAddresses(directorAddresses: readonly AddressAssignment[]): readonly AddressAssignment[] {
    if (this.#services.length === 0) return [];
    const { machines, directors } = this.#input;
    const gateways = [
      ...machines.flatMap((m) => m.routes.map((r) => r.via)),
      ...directors.flatMap((d) => d.config.gateways),
    ].filter((a) => !includesAddress(directorAddresses, a) && !this.#vips.some((vip) => vip.text === a.text));
    const assignments = this.#locate(gateways, (segment) => this.#routed.has(segment));
    const routedServers = this.#servers.filter(({ mode }) => !needsGateway(mode));
    const neighbours = [...this.#services.map(({ vip }) => vip), ...routedServers.map(({ address }) => address)];
    for (const segment of this.#routed)
      for (const subnet of segment.subnets) {
        const isFirst = subnet === directorAddresses.find((p) => p.segment === segment)?.subnet;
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

  #allocate(segment: InferredSegment, subnet: Subnet): readonly AddressAssignment[] {
    const address = this.#allocator.allocate(subnet);
    return address ? [{ segment, subnet, address, isGuessed: true }] : [];
  }

  /** Returns each director's LIPs if a service needs them, allocating one on any subnet that has none configured. */
  #assignLips(directorAddresses: InferredTopology['directors']): InferredTopology['lips'] {
    const servers = this.#services.flatMap((s) => s.realServers.filter((r) => modes[r.mode].needsLips));
    const subnets = new Set(servers.flatMap((r) => locateAddress(this.#segments, r.address).map((p) => p.subnet)));
    const used = new Set<string>();
    const lips = new Map<string, readonly Address[]>();
    for (const { name, config } of servers[0] ? this.#input.directors : []) {
      const isNearby = (lip: Address) => directorAddresses.get(name)?.some((p) => subnetContains(p.subnet, lip));
      const distinct = [...new Map(config.lips.map((lip) => [lip.text, lip])).values()];
      const configured = distinct.filter((lip) => !used.has(lip.text) && isNearby(lip));
      for (const { text } of configured) used.add(text);
      const withoutLip = [...subnets].filter((s) => !configured.some((lip) => subnetContains(s, lip)));
      lips.set(name, [...configured, ...withoutLip.flatMap((s) => this.#allocator.allocate(s) ?? [])]);
    }
    return lips;
  }
}
