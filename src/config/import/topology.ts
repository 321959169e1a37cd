import type { Mode } from '../../core/model/keywords.ts';
import { modes, requiresDirectorAsGateway, requiresSharedLink } from '../../core/modes/index.ts';
import { type Address, isLoopback, parseAddress, type Subnet, subnetContains, toNetwork } from '../../core/net/cidr.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { stripDeviceAlias } from '../keepalived/statements.ts';
import type { NamedVirtualServer } from './cluster.ts';
import type { ImportedDirector } from './directors.ts';
import { type InferredServer, inferServers, listServers } from './infer-servers.ts';
import type { ImportInput } from './read-input.ts';
import {
  AddressAllocator,
  type AddressAssignment,
  addClientSegment,
  findInferredSegment,
  findUnusedSubnet,
  formatInferredSubnet,
  guessSubnet,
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

/** Infers the lab's network from all known addresses. */
export function inferTopology(
  input: ImportInput,
  services: readonly NamedVirtualServer[],
  notes: ImportNotes,
): InferredTopology {
  return new TopologyBuilder(input, services).build(notes);
}

class TopologyBuilder {
  readonly #input: ImportInput;
  readonly #services: readonly VirtualServerConfig[];
  readonly #allocator = new AddressAllocator();
  readonly #vips: readonly Address[];
  #segments: InferredSegment[] = [];
  readonly #routed = new Set<InferredSegment>();
  /** Segments behind a backend router, mapped to that router's gateway. */
  readonly #backendGateways = new Map<InferredSegment, Address>();

  constructor(input: ImportInput, services: readonly NamedVirtualServer[]) {
    this.#input = input;
    this.#services = services.map((s) => s.config);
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
    const machineAddresses = new Set(machines.flatMap((m) => m.addresses.map((a) => a.address.text)));
    this.#segments = inferSegments(
      directors,
      sharedInstances,
      new Set(this.#vips.map((v) => v.text).filter((t) => !machineAddresses.has(t) || this.#isFloating(t))),
    );
    this.#placeVips();
    const knownSegments = [...this.#segments];
    this.#placeServers();
    for (const segment of this.#segments.filter((s) => !knownSegments.includes(s))) this.#reportAssumedLink(segment);
    for (const address of backends)
      if (!findInferredSegment(this.#segments, address))
        this.#guessSubnet(
          this.#segments.find((s) => s.subnets.length === 0) ?? this.#addSegment(directors),
          address,
          'the backend',
        );
    for (const segment of this.#segments.filter((seg) => seg.subnets.length === 0)) {
      const subnet = findUnusedSubnet(FALLBACK_SUBNETS, this.#segments);
      segment.subnets.push(subnet);
      segment.guesses.push(`${formatInferredSubnet(subnet)}: no addresses on this segment are known`);
    }
    const directorAddresses = new Map(directors.map((p) => [p.name, this.#assignDirectorAddresses(p)]));
    const router = this.#assignRouterAddresses(directorAddresses);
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
    const servers = inferServers(
      this.#services,
      [...backends, ...named.map(({ address }) => address)],
      machines,
      this.#segments,
      directorAddresses,
    );
    const others = [
      ...router,
      ...gateway,
      ...backendRouters.map((i) => i.front),
      ...client,
      ...[...servers.values()].flatMap((s) => s.assignments),
    ];
    const extraAddresses = this.#populateSwitchedSegments(new Set(others.map((p) => p.segment)));
    return {
      segments: this.#segments,
      directors: directorAddresses,
      router: [...router, ...gateway, ...(router.length > 0 ? extraAddresses : [])],
      backendRouters,
      clients: this.#segments
        .map((segment) =>
          [...client, ...(router.length > 0 ? [] : extraAddresses)].filter((a) => a.segment === segment),
        )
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

  #isFloating(vip: string): boolean {
    return this.#input.sharedInstances.some((s) => s.instance.vips.some((v) => v.address.text === vip));
  }

  /** Puts VIPs with no known device on a new segment. Loopback VIPs, which kube-proxy creates, need no segment. */
  #placeVips(): void {
    let segment: InferredSegment | undefined;
    for (const { vip } of this.#input.services.map((s) => s.config)) {
      if (findInferredSegment(this.#segments, vip) || isLoopback(vip)) continue;
      segment ??= this.#addSegment(this.#input.directors);
      this.#guessSubnet(segment, vip, 'the VIP');
    }
  }

  #addSegment(directors: readonly ImportedDirector[]): InferredSegment {
    const segment: InferredSegment = { name: '', subnets: [], guesses: [], devices: new Map() };
    for (const director of directors) this.#attachDirector(segment, director);
    this.#segments.push(segment);
    return segment;
  }

  /** Connects a director to a segment using its first unused ethN name. */
  #attachDirector(segment: InferredSegment, director: ImportedDirector): void {
    const taken = this.#segments.flatMap((seg) => seg.devices.get(director.name) ?? []);
    const free = Array.from({ length: taken.length + 1 }, (_, i) => `eth${i}`).find((n) => !taken.includes(n));
    segment.devices.set(director.name, free ?? 'eth99');
  }

  #guessSubnet(segment: InferredSegment, address: Address, label: string): void {
    const fact = this.#input.machines.flatMap((m) => m.addresses).find((a) => a.address.text === address.text);
    const known = this.#segments.flatMap((seg) => seg.subnets);
    const exact = fact && toNetwork({ address, prefix: fact.prefix });
    const subnet = exact && !known.some((s) => subnetContains(s, exact.address)) ? exact : guessSubnet(address, known);
    segment.subnets.push(subnet);
    if (subnet !== exact)
      segment.guesses.push(`${formatInferredSubnet(subnet)}: inferred from ${label} ${address.text} alone`);
  }

  /** Puts each real and sorry server on a matching segment, a segment with no subnet yet, or a new one. */
  #placeServers(): void {
    for (const service of this.#services)
      for (const { address, mode } of listServers(service)) {
        if (findInferredSegment(this.#segments, address)) continue;
        const isTunnelled = modes[mode].forwardingPath.outer !== 'none';
        const emptySegment = isTunnelled ? undefined : this.#segments.find((seg) => seg.subnets.length === 0);
        const via = isTunnelled || emptySegment ? undefined : this.#findFloatingGateway(service, address, mode);
        const segment = emptySegment ?? this.#addSegment(isTunnelled || via ? [] : this.#input.directors);
        this.#guessSubnet(segment, address, 'the real server');
        if (isTunnelled) this.#routed.add(segment);
        if (via) this.#backendGateways.set(segment, via);
      }
    // Drop the backend router if another mode needs the directors directly on the segment.
    for (const { address, mode } of this.#services.flatMap(listServers)) {
      const segment = findInferredSegment(this.#segments, address);
      const { outer } = modes[mode].forwardingPath;
      if (segment && outer === 'none' && !requiresDirectorAsGateway(modes[mode].forwardingPath))
        this.#backendGateways.delete(segment);
    }
    for (const service of this.#services) {
      for (const { address, mode } of listServers(service)) {
        const segment = findInferredSegment(this.#segments, address);
        if (!segment) continue;
        const { outer, replySender } = modes[mode].forwardingPath;
        if (replySender === 'real-server') this.#routed.add(segment);
        if (outer !== 'none' || this.#backendGateways.has(segment)) continue;
        for (const director of this.#input.directors)
          if (!segment.devices.has(director.name)) this.#attachDirector(segment, director);
      }
      const front = findInferredSegment(this.#segments, service.vip);
      if (!front) continue;
      this.#routed.add(front);
      for (const director of this.#input.directors)
        if (!front.devices.has(director.name)) this.#attachDirector(front, director);
    }
  }

  #reportAssumedLink(segment: InferredSegment): void {
    const server = this.#services
      .flatMap(listServers)
      .find(
        ({ address, mode }) =>
          requiresSharedLink(modes[mode].forwardingPath) && findInferredSegment([segment], address),
      );
    if (server)
      segment.guesses.push(
        `the directors have another interface, on the link of ${server.address.text}; DR does not work if a router is in between`,
      );
  }

  /**
   * Returns the VIP as the return-path gateway for a NAT real server that is on no known director segment. Undefined if
   * there is only one director or the server's actual gateway is known.
   */
  #findFloatingGateway({ vip }: VirtualServerConfig, address: Address, mode: Mode): Address | undefined {
    const { directors, machines } = this.#input;
    const known = machines.some((m) => m.addresses.some((a) => a.address.text === address.text));
    if (
      directors.length < 2 ||
      known ||
      !requiresDirectorAsGateway(modes[mode].forwardingPath) ||
      vip.family !== address.family
    )
      return undefined;
    return this.#isFloating(vip.text) && findInferredSegment(this.#segments, vip) ? vip : undefined;
  }

  #buildBackendRouter(segment: InferredSegment, via: Address): readonly BackendRouter[] {
    const [front] = locateAddress(this.#segments, via).flatMap((p) => this.#allocate(p.segment, p.subnet));
    const back = segment.subnets.flatMap((subnet) => this.#allocate(segment, subnet));
    return front ? [{ front, back, via }] : [];
  }

  /** Returns a director's known addresses, and allocates any others that it needs. */
  #assignDirectorAddresses(director: ImportedDirector): readonly AddressAssignment[] {
    const known = [
      ...(director.machine?.addresses ?? []).filter((a) => !this.#isFloating(a.address.text)),
      ...director.knownAddresses,
      ...director.config.staticAddresses.map((s) => ({ address: s.address, dev: stripDeviceAlias(s.dev ?? 'eth0') })),
    ]
      .map((a) => a.address)
      .concat(
        director.config.checkSources,
        director.config.snat.flatMap(({ to }) => (this.#isFloating(to.text) ? [] : to)),
      );
    const assignments: AddressAssignment[] = [];
    for (const address of known)
      if (!assignments.some((p) => p.address.text === address.text))
        assignments.push(...locateAddress(this.#segments, address).filter((p) => p.segment.devices.has(director.name)));
    for (const segment of this.#segments.filter((seg) => seg.devices.has(director.name)))
      for (const subnet of segment.subnets) {
        const { family } = subnet.address;
        if (assignments.some((p) => p.subnet === subnet)) continue;
        const hasAddressOnSegment = assignments.some((p) => p.segment === segment && p.address.family === family);
        const hasRealServers = this.#services.some((s) =>
          listServers(s).some(
            (r) => modes[r.mode].forwardingPath.outer === 'none' && subnetContains(subnet, r.address),
          ),
        );
        // The director needs an address on this subnet to reach the probing client.
        const hasProbeAddress = this.#services.length === 0 && this.#vips.some((vip) => subnetContains(subnet, vip));
        if (
          hasAddressOnSegment &&
          !hasRealServers &&
          !hasProbeAddress &&
          !director.proxy &&
          director.config.snat.length === 0
        )
          continue;
        const address = this.#allocator.allocate(subnet);
        const absent = director.machine?.addresses.some((a) => a.address.family === family) === true;
        if (address) assignments.push({ segment, subnet, address, isGuessed: true, isAbsentOnMachine: absent });
      }
    return assignments;
  }

  /** Assigns addresses to the router that connects clients, directors and real servers that reply directly. */
  #assignRouterAddresses(
    directorAddresses: ReadonlyMap<string, readonly AddressAssignment[]>,
  ): readonly AddressAssignment[] {
    if (this.#services.length === 0) return [];
    const taken = new Set(
      [...this.#vips, ...[...directorAddresses.values()].flat().map((p) => p.address)].map((a) => a.text),
    );
    const { machines, directors } = this.#input;
    const gateways = [
      ...machines.flatMap((m) => m.routes.map((r) => r.via)),
      ...directors.flatMap((p) => p.config.gateways),
    ].filter((a) => !taken.has(a.text));
    const assignments: AddressAssignment[] = [];
    for (const address of gateways)
      if (!assignments.some((p) => p.address.text === address.text))
        assignments.push(...locateAddress(this.#segments, address).filter((p) => this.#routed.has(p.segment)));
    for (const segment of this.#routed) {
      const [first] = [...directorAddresses.values()].flatMap((addresses) =>
        addresses.filter((p) => p.segment === segment),
      );
      for (const subnet of segment.subnets) {
        if (assignments.some((p) => p.subnet === subnet)) continue;
        const used =
          subnet === first?.subnet ||
          this.#services.some(
            (s) =>
              subnetContains(subnet, s.vip) ||
              listServers(s).some(
                (r) => !requiresDirectorAsGateway(modes[r.mode].forwardingPath) && subnetContains(subnet, r.address),
              ),
          );
        const address = used ? this.#allocator.allocate(subnet) : undefined;
        if (address) assignments.push({ segment, subnet, address, isGuessed: true });
      }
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
  #assignLips(
    directorAddresses: ReadonlyMap<string, readonly AddressAssignment[]>,
  ): ReadonlyMap<string, readonly Address[]> {
    const fullNatServers = this.#services.flatMap((s) => s.realServers.filter((r) => modes[r.mode].needsLips));
    const used = new Set<string>();
    return new Map(
      this.#input.directors.map((director) => {
        const configuredLips = director.config.lips.filter(
          (l, i, all) =>
            !used.has(l.text) &&
            all.findIndex(({ text }) => text === l.text) === i &&
            directorAddresses.get(director.name)?.some((p) => subnetContains(p.subnet, l)),
        );
        for (const lip of configuredLips) used.add(lip.text);
        const subnets = new Set(
          fullNatServers.flatMap((r) => locateAddress(this.#segments, r.address).map((p) => p.subnet)),
        );
        const subnetsWithoutLip = [...subnets].filter((s) => !configuredLips.some((l) => subnetContains(s, l)));
        return [
          director.name,
          fullNatServers.length === 0
            ? []
            : [...configuredLips, ...subnetsWithoutLip.flatMap((s) => this.#allocator.allocate(s) ?? [])],
        ];
      }),
    );
  }
}
