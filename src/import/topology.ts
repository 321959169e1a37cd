import type { Mode } from '../model/words.ts';
import { modes, routesBack } from '../modes/index.ts';
import { type Address, contains, isLoopback, networkOf, parseAddress, type Subnet } from '../net/cidr.ts';
import { AddressAllocator } from './addresses.ts';
import type { VirtualServerConfig } from './conf.ts';
import { plainDevice } from './device-name.ts';
import type { ImportInput, NamedVirtualServer } from './given.ts';
import { type ImportedDirector, isUnconfigured } from './parties.ts';
import { type InferredSegment, isOn, subnetText, unusedSubnet, usualSubnet, wireOf, wiresOf } from './wires.ts';

/** A node's address on a segment. */
export interface AddressAssignment {
  readonly wire: InferredSegment;
  readonly subnet: Subnet;
  readonly address: Address;
  readonly guess: boolean;
  /** Whether the machine is known to have no address in this subnet. */
  readonly absent?: boolean;
}

/** A machine behind the directors: a real server or a sorry server. */
export interface InferredServer {
  readonly name: string;
  readonly placed: readonly AddressAssignment[];
  readonly modes: ReadonlySet<Mode>;
}

/** A router between the directors and NAT real servers that sends replies to the current master. */
export interface BackendRouter {
  /** The address facing the directors. */
  readonly front: AddressAssignment;
  /** The addresses facing the real servers. */
  readonly back: readonly AddressAssignment[];
  /** The router's gateway, which is a floating VRRP address. */
  readonly via: Address;
}

/** The segments and node addresses of an imported lab. */
export interface InferredTopology {
  readonly wires: readonly InferredSegment[];
  readonly directors: ReadonlyMap<string, readonly AddressAssignment[]>;
  readonly router: readonly AddressAssignment[];
  readonly inner: readonly BackendRouter[];
  readonly client: readonly AddressAssignment[];
  readonly servers: ReadonlyMap<string, InferredServer>;
  readonly lips: ReadonlyMap<string, readonly Address[]>;
}

const OUTSIDE = {
  4: ['198.51.100.0/24', '203.0.113.0/24', '192.0.2.0/24'],
  6: ['2001:db8:ffff::/64', 'fd00:ffff::/64'],
} as const;
const UNKNOWN = Array.from({ length: 200 }, (_, i) => `10.254.${i}.0/24`);

/**
 * Infers the lab's network from all known addresses. If there are no services, `probeAddress` is the floating address
 * that the client queries instead.
 */
export function topologyOf(
  given: ImportInput,
  services: readonly NamedVirtualServer[],
  held: Address | undefined,
): InferredTopology {
  return new TopologyBuilder(given, services, held).build();
}

class TopologyBuilder {
  readonly #given: ImportInput;
  readonly #services: readonly VirtualServerConfig[];
  readonly #held: Address | undefined;
  readonly #addresses = new AddressAllocator();
  readonly #vips: readonly Address[];
  #wires: InferredSegment[] = [];
  readonly #routed = new Set<InferredSegment>();
  /** Segments behind a backend router, mapped to that router's gateway. */
  readonly #inner = new Map<InferredSegment, Address>();

  constructor(given: ImportInput, services: readonly NamedVirtualServer[], held: Address | undefined) {
    this.#given = given;
    this.#held = held;
    this.#services = services.map((s) => s.virtual);
    this.#vips = [
      ...given.shared.flatMap((s) => s.members.flatMap((m) => m.instance.vips.map((v) => v.address))),
      ...given.services.map((s) => s.virtual.vip),
    ];
  }

  build(): InferredTopology {
    const { parties, shared, machines, services } = this.#given;
    const backs = services.flatMap(({ virtual: v }) => [
      ...v.reals.map((r) => r.address),
      ...(v.sorry && !isLoopback(v.sorry.address) ? [v.sorry.address] : []),
    ]);
    this.#addresses.use([
      ...[...this.#vips, ...backs],
      ...parties.flatMap((p) => [
        ...p.own.map((o) => o.address),
        ...p.director.lips,
        ...p.director.statics.map((s) => s.address),
        ...p.director.gateways,
      ]),
      ...machines.flatMap((m) => [...m.addresses.map((a) => a.address), ...m.routes.map((r) => r.via)]),
      ...shared.flatMap((s) => s.instance.peers.map((p) => p.address)),
    ]);
    const machineOwn = new Set(machines.flatMap((m) => m.addresses.map((a) => a.address.text)));
    this.#wires = wiresOf(
      parties,
      shared,
      new Set(this.#vips.map((v) => v.text).filter((t) => !machineOwn.has(t) || this.#isMoved(t))),
    );
    this.#placeVips();
    this.#placeServers();
    for (const wire of this.#wires.filter((w) => w.subnets.length === 0)) {
      const subnet = unusedSubnet(UNKNOWN, this.#wires);
      wire.subnets.push(subnet);
      wire.guesses.push(`${subnetText(subnet)}: no addresses on this segment are known`);
    }
    const directors = new Map(parties.map((p) => [p.name, this.#director(p)]));
    const router = this.#router(directors);
    const inner = [...this.#inner].flatMap(([wire, via]) => this.#innerRouter(wire, via));
    const { client, gate } = this.#client();
    this.#name();
    const servers = this.#servers(directors);
    const others = [
      ...router,
      ...gate,
      ...inner.map((i) => i.front),
      ...client,
      ...[...servers.values()].flatMap((s) => s.placed),
    ];
    const third = this.#switched(new Set(others.map((p) => p.wire)));
    return {
      wires: this.#wires,
      directors,
      router: [...router, ...gate, ...(router.length > 0 ? third : [])],
      inner,
      client: [...client, ...(router.length > 0 ? [] : third)],
      servers,
      lips: this.#lips(directors),
    };
  }

  #isMoved(vip: string): boolean {
    return this.#given.shared.some((s) => s.instance.vips.some((v) => v.address.text === vip));
  }

  /** Puts VIPs with no known device on a new segment. Loopback VIPs, which kube-proxy creates, need no segment. */
  #placeVips(): void {
    let wire: InferredSegment | undefined;
    for (const { vip } of this.#given.services.map((s) => s.virtual)) {
      if (wireOf(this.#wires, vip) || isLoopback(vip)) continue;
      wire ??= this.#newWire(this.#given.parties);
      this.#guessSubnet(wire, vip, 'the VIP');
    }
  }

  #newWire(parties: readonly ImportedDirector[]): InferredSegment {
    const wire: InferredSegment = { name: '', subnets: [], guesses: [], devices: new Map() };
    for (const party of parties) this.#join(wire, party);
    this.#wires.push(wire);
    return wire;
  }

  /** Connects a director to a segment using its first unused ethN name. */
  #join(wire: InferredSegment, party: ImportedDirector): void {
    const taken = this.#wires.flatMap((w) => w.devices.get(party.name) ?? []);
    const free = Array.from({ length: taken.length + 1 }, (_, i) => `eth${i}`).find((n) => !taken.includes(n));
    wire.devices.set(party.name, free ?? 'eth99');
  }

  #guessSubnet(wire: InferredSegment, address: Address, what: string): void {
    const own = this.#given.machines.flatMap((m) => m.addresses).find((a) => a.address.text === address.text);
    const known = this.#wires.flatMap((w) => w.subnets);
    const exact = own && networkOf({ address, prefix: own.prefix });
    const subnet = exact && !known.some((s) => contains(s, exact.address)) ? exact : usualSubnet(address, known);
    wire.subnets.push(subnet);
    if (subnet !== exact) wire.guesses.push(`${subnetText(subnet)}: inferred from ${what} ${address.text} alone`);
  }

  /** Puts each real and sorry server on a matching segment, a segment with no subnet yet, or a new one. */
  #placeServers(): void {
    for (const service of this.#services)
      for (const { address, mode } of [
        ...service.reals,
        ...(service.sorry && !isLoopback(service.sorry.address)
          ? [{ address: service.sorry.address, mode: service.mode }]
          : []),
      ]) {
        if (wireOf(this.#wires, address)) continue;
        const far = modes[mode].wire.outer !== 'none';
        const blank = far ? undefined : this.#wires.find((w) => w.subnets.length === 0);
        const via = far || blank ? undefined : this.#movedGateway(service, address, mode);
        const wire = blank ?? this.#newWire(far || via ? [] : this.#given.parties);
        this.#guessSubnet(wire, address, 'the real server');
        if (far) this.#routed.add(wire);
        if (via) this.#inner.set(wire, via);
      }
    // Drop the backend router if another mode needs the directors directly on the segment.
    for (const { address, mode } of this.#services.flatMap((s) => s.reals)) {
      const wire = wireOf(this.#wires, address);
      const { outer } = modes[mode].wire;
      if (wire && outer === 'none' && !routesBack(modes[mode].wire)) this.#inner.delete(wire);
    }
    for (const service of this.#services) {
      for (const { address, mode } of service.reals) {
        const wire = wireOf(this.#wires, address);
        if (!wire) continue;
        const { outer, reply } = modes[mode].wire;
        if (reply === 'others') this.#routed.add(wire);
        if (outer !== 'none' || this.#inner.has(wire)) continue;
        for (const party of this.#given.parties) if (!wire.devices.has(party.name)) this.#join(wire, party);
      }
      const front = wireOf(this.#wires, service.vip);
      if (!front) continue;
      this.#routed.add(front);
      for (const party of this.#given.parties) if (!front.devices.has(party.name)) this.#join(front, party);
    }
  }

  /**
   * Returns the VIP as the return-path gateway for a NAT real server that is on no known director segment. Undefined if
   * there is only one director or the server's actual gateway is known.
   */
  #movedGateway({ vip }: VirtualServerConfig, address: Address, mode: Mode): Address | undefined {
    const { parties, machines } = this.#given;
    const known = machines.some((m) => m.addresses.some((a) => a.address.text === address.text));
    if (parties.length < 2 || known || !routesBack(modes[mode].wire) || vip.family !== address.family) return undefined;
    return this.#isMoved(vip.text) && wireOf(this.#wires, vip) ? vip : undefined;
  }

  #innerRouter(wire: InferredSegment, via: Address): readonly BackendRouter[] {
    const placed = (subnet: Subnet, on: InferredSegment): readonly AddressAssignment[] => {
      const address = this.#addresses.free(subnet);
      return address ? [{ wire: on, subnet, address, guess: true }] : [];
    };
    const [front] = this.#place(via).flatMap((p) => placed(p.subnet, p.wire));
    const back = wire.subnets.flatMap((subnet) => placed(subnet, wire));
    return front ? [{ front, back, via }] : [];
  }

  #place(address: Address, guess = false): AddressAssignment[] {
    const wire = wireOf(this.#wires, address);
    const subnet = wire?.subnets.find((s) => contains(s, address));
    return wire && subnet ? [{ wire, subnet, address, guess }] : [];
  }

  /** Returns a director's known addresses, and allocates any others that it needs. */
  #director(party: ImportedDirector): readonly AddressAssignment[] {
    const statics = isUnconfigured(party, this.#given.parties) ? [] : party.director.statics;
    const known = [
      ...(party.machine?.addresses ?? []).filter((a) => !this.#isMoved(a.address.text)),
      ...[...party.own, ...statics.map((s) => ({ address: s.address, dev: plainDevice(s.dev ?? 'eth0') }))],
    ].map((a) => a.address);
    const placed: AddressAssignment[] = [];
    for (const address of known)
      if (!placed.some((p) => p.address.text === address.text))
        placed.push(...this.#place(address).filter((p) => p.wire.devices.has(party.name)));
    for (const wire of this.#wires.filter((w) => w.devices.has(party.name)))
      for (const subnet of wire.subnets) {
        const { family } = subnet.address;
        if (placed.some((p) => p.subnet === subnet)) continue;
        const here = placed.some((p) => p.wire === wire && p.address.family === family);
        const served = this.#services.some((s) =>
          s.reals.some((r) => modes[r.mode].wire.outer === 'none' && contains(subnet, r.address)),
        );
        // The director needs an address on this subnet to reach the probing client.
        const asked = this.#held !== undefined && contains(subnet, this.#held);
        if (here && !served && !asked) continue;
        const address = this.#addresses.free(subnet);
        const absent = party.machine?.addresses.some((a) => a.address.family === family) === true;
        if (address) placed.push({ wire, subnet, address, guess: true, absent });
      }
    return placed;
  }

  /** Assigns addresses to the router that connects clients, directors and real servers that reply directly. */
  #router(directors: ReadonlyMap<string, readonly AddressAssignment[]>): readonly AddressAssignment[] {
    if (this.#services.length === 0) return [];
    const taken = new Set([...this.#vips, ...[...directors.values()].flat().map((p) => p.address)].map((a) => a.text));
    const { machines, parties } = this.#given;
    const gateways = [
      ...machines.flatMap((m) => m.routes.map((r) => r.via)),
      ...parties.flatMap((p) => p.director.gateways),
    ].filter((a) => !taken.has(a.text));
    const placed: AddressAssignment[] = [];
    for (const address of gateways)
      if (!placed.some((p) => p.address.text === address.text))
        placed.push(...this.#place(address).filter((p) => this.#routed.has(p.wire)));
    for (const wire of this.#routed) {
      const [first] = [...directors.values()].flatMap((own) => own.filter((p) => p.wire === wire));
      for (const subnet of wire.subnets) {
        if (placed.some((p) => p.subnet === subnet)) continue;
        const used =
          subnet === first?.subnet ||
          this.#services.some(
            (s) =>
              contains(subnet, s.vip) ||
              s.reals.some((r) => !routesBack(modes[r.mode].wire) && contains(subnet, r.address)),
          );
        const address = used ? this.#addresses.free(subnet) : undefined;
        if (address) placed.push({ wire, subnet, address, guess: true });
      }
    }
    return placed;
  }

  /** Places the client behind the router and returns the addresses of both on that segment. */
  #client(): { readonly client: readonly AddressAssignment[]; readonly gate: readonly AddressAssignment[] } {
    const families = [...new Set(this.#services.map((s) => s.vip.family))].sort();
    if (families.length === 0) return { client: this.#neighbour(), gate: [] };
    const gate: AddressAssignment[] = [];
    const wire: InferredSegment = {
      name: 'outside',
      subnets: [],
      guesses: ['the client network is unknown; assuming that clients are behind a router'],
      devices: new Map(),
    };
    const client = families.flatMap((family): AddressAssignment[] => {
      const subnet = unusedSubnet(OUTSIDE[family], this.#wires);
      wire.subnets.push(subnet);
      const [at, near] = [10n, 1n].map((n) => parseAddress(subnetHost(subnet, n)));
      if (near) gate.push({ wire, subnet, address: near, guess: false });
      return at ? [{ wire, subnet, address: at, guess: false }] : [];
    });
    this.#wires.push(wire);
    return { client, gate };
  }

  /** Places the client on the same subnet as the probe address, where it sees which director announces it. */
  #neighbour(): readonly AddressAssignment[] {
    const held = this.#held;
    const wire = held && wireOf(this.#wires, held);
    const subnet = held && wire?.subnets.find((s) => contains(s, held));
    const address = subnet && this.#addresses.free(subnet);
    return wire && subnet && address ? [{ wire, subnet, address, guess: true }] : [];
  }

  /**
   * Allocates an address for a third node on each director-only segment that cannot be a direct cable, because it
   * carries VIPs or VLANs. `populated` holds the segments that already have other nodes.
   */
  #switched(shared: ReadonlySet<InferredSegment>): readonly AddressAssignment[] {
    const names = this.#wires.flatMap((w) => [...w.devices.values()]);
    const isTrunk = (w: InferredSegment) =>
      [...w.devices.values()].some((dev) => names.some((n) => n.startsWith(`${dev}.`)));
    return this.#wires
      .filter((w) => w.devices.size > 1 && !shared.has(w) && (isTrunk(w) || this.#vips.some((v) => isOn(w, v))))
      .flatMap((wire) => {
        const [subnet] = wire.subnets;
        const address = subnet && this.#addresses.free(subnet);
        return address ? [{ wire, subnet, address, guess: true }] : [];
      });
  }

  #servers(directors: ReadonlyMap<string, readonly AddressAssignment[]>): ReadonlyMap<string, InferredServer> {
    const servers = new Map<string, InferredServer & { modes: Set<Mode>; placed: AddressAssignment[] }>();
    const nodes: (InferredServer & { modes: Set<Mode>; placed: AddressAssignment[] })[] = [];
    const add = (address: Address, mode: Mode, stem: string) => {
      const own = [...directors].find(([, placed]) => placed.some((p) => p.address.text === address.text));
      const machine = this.#given.machines.find((m) => m.addresses.some((a) => a.address.text === address.text));
      const twin =
        machine &&
        nodes.find((n) => n.placed.some((p) => machine.addresses.some((a) => a.address.text === p.address.text)));
      const found = servers.get(address.text) ?? twin;
      if (found) {
        if (!found.placed.some((p) => p.address.text === address.text)) found.placed.push(...this.#place(address));
        found.modes.add(mode);
        servers.set(address.text, found);
        return;
      }
      const name = own ? own[0] : `${stem}${nodes.filter((n) => n.name.startsWith(stem)).length + 1}`;
      const node = { name, placed: this.#place(address), modes: new Set([mode]) };
      if (!own) nodes.push(node);
      servers.set(address.text, node);
    };
    for (const { reals } of this.#services) for (const { address, mode } of reals) add(address, mode, 'rs');
    for (const { sorry, mode } of this.#services)
      if (sorry && !isLoopback(sorry.address) && !servers.has(sorry.address.text)) add(sorry.address, mode, 'sorry');
    return servers;
  }

  /** Returns each director's LIPs if a service needs them, allocating one on any subnet that has none configured. */
  #lips(directors: ReadonlyMap<string, readonly AddressAssignment[]>): ReadonlyMap<string, readonly Address[]> {
    const needing = this.#services.flatMap((s) => s.reals.filter((r) => modes[r.mode].needsLips));
    const used = new Set<string>();
    return new Map(
      this.#given.parties.map((party) => {
        const own = party.director.lips.filter(
          (l) => !used.has(l.text) && directors.get(party.name)?.some((p) => contains(p.subnet, l)),
        );
        for (const lip of own) used.add(lip.text);
        const subnets = new Set(needing.flatMap((r) => this.#place(r.address).map((p) => p.subnet)));
        const lacking = [...subnets].filter((s) => !own.some((l) => contains(s, l)));
        return [
          party.name,
          needing.length === 0 ? [] : [...own, ...lacking.flatMap((s) => this.#addresses.free(s) ?? [])],
        ];
      }),
    );
  }

  /** Names each segment `front` (has VIPs), `back` or `far` (has no directors). A single segment is named `lan`. */
  #name(): void {
    const inside = this.#wires.filter((w) => w.name === '');
    const isFront = (w: InferredSegment) =>
      this.#vips.some(
        (v) => isOn(w, v) && (this.#services.length === 0 || this.#services.some((s) => s.vip.text === v.text)),
      );
    const count = { front: 0, back: 0, far: 0 };
    for (const wire of inside) {
      const side = isFront(wire) ? 'front' : 'back';
      const kind = wire.devices.size === 0 ? 'far' : side;
      count[kind]++;
      wire.name = inside.length === 1 ? 'lan' : `${kind}${count[kind] === 1 ? '' : count[kind]}`;
    }
  }
}

function subnetHost(subnet: Subnet, host: bigint): string {
  const { text } = networkOf(subnet).address;
  return text.includes(':') ? `${text}${host.toString(16)}` : text.replace(/\d+$/, String(host));
}

/** Formats a subnet for YAML. */
export function quotedSubnet(subnet: Subnet): string {
  const text = subnetText(subnet);
  return text.includes(':') ? `"${text}"` : text;
}
