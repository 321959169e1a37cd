import { MODES } from '../../core/model/keywords.ts';
import type { ConnectionLimit } from '../../core/model/service.ts';
import { modes, requiresDirectorAsGateway } from '../../core/modes/index.ts';
import { type Address, isLoopback, subnetContains } from '../../core/net/cidr.ts';
import { drivers } from '../../nodes/drivers/index.ts';
import { formatTableEntryKey } from '../../nodes/drivers/table-entry.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import { formatConfigLocation, type ImportNotes } from '../keepalived/notes.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import { getCommonTunnel } from '../keepalived/tunnels.ts';
import { toServedProtocol } from '../resolve/app.ts';
import {
  findHighestPriorityMember,
  findProbeAddress,
  type ImportedDirector,
  isUnconfiguredPeer,
  type SharedVrrpInstance,
} from './directors.ts';
import { formatImportedHealth, inferAppFromCheckers, listHealthCheckPorts, quoteYamlScalar } from './health.ts';
import {
  describeVirtualServer,
  type GeneratedLine,
  type ImportExclusions,
  type ImportInput,
  type LineOrigin,
  type NamedVirtualServer,
} from './input.ts';
import { sayInstance } from './instance-lines.ts';
import { formatInferredSubnet } from './segments.ts';
import { LAB, Sheet } from './sheet.ts';
import {
  type AddressAssignment,
  formatYamlSubnet,
  type InferredServer,
  type InferredTopology,
  inferTopology,
} from './topology.ts';
import {
  buildDefaultRoutes,
  describeGuessedAddresses,
  formatDefaultRoutes,
  formatYamlAddress,
  formatYamlInterfaces,
  formatYamlRouteKey,
} from './yaml-format.ts';

/** Where directors answer a client that asks them instead of a service. */
const HELD_PORT = '80/tcp';

/** Returns a limit as the lab file says it. */
function limitText({ upper, lower }: ConnectionLimit): string {
  return lower === undefined ? String(upper) : `{ upper: ${upper}, lower: ${lower} }`;
}

/** Returns the port of a service's sorry server, as a node's own list has it. */
function sorryPorts(service: VirtualServerConfig): readonly string[] {
  const { sorry, protocol } = service;
  return sorry ? [`${sorry.port}/${toServedProtocol(inferAppFromCheckers(service) ?? 'http', protocol)}`] : [];
}

/** Returns a service's name in a director's table. */
function entryOf({ mark, vip, port, protocol }: VirtualServerConfig): string {
  return formatTableEntryKey(
    mark === undefined
      ? { protocol, address: vip.text, port }
      : { protocol: 'fwm', address: String(mark), port: 0, family: vip.family },
  );
}

/** Returns the lab file of what was read, line by line, without what was dropped. Tells what of the rest is not said. */
export function linesOf(given: ImportInput, dropped: ImportExclusions, notes: ImportNotes): readonly GeneratedLine[] {
  return new Writer(given, dropped, notes).lines();
}

class Writer {
  readonly #given: ImportInput;
  readonly #notes: ImportNotes;
  readonly #services: readonly NamedVirtualServer[];
  readonly #shared: readonly SharedVrrpInstance[];
  /** What a client asks if there are no services: an address that directors answer themselves. */
  readonly #held: { readonly shared: SharedVrrpInstance; readonly address: Address } | undefined;
  readonly #net: InferredTopology;
  readonly #sheet: Sheet;
  /** Real servers whose replies go to one director alone, as a guess: without it they reach no client. */
  readonly #bound = new Set<InferredServer>();

  constructor(given: ImportInput, dropped: ImportExclusions, notes: ImportNotes) {
    this.#given = given;
    this.#sheet = new Sheet(dropped);
    this.#notes = notes;
    this.#services = given.services.filter(
      (s) =>
        !this.#sheet.isDropped({ kind: 'service', name: s.name }) &&
        !s.config.realServers.some((r) => this.#sheet.isDropped({ kind: 'real', name: r.address.text })),
    );
    this.#shared = given.sharedInstances.filter((s) => !this.#sheet.isDropped({ kind: 'instance', name: s.name }));
    this.#held =
      this.#services.length > 0
        ? undefined
        : this.#shared.flatMap((shared) => {
            const address = findProbeAddress(shared);
            return address ? [{ shared, address }] : [];
          })[0];
    this.#net = inferTopology(given, this.#services, this.#held?.address);
  }

  lines(): readonly GeneratedLine[] {
    this.#sheet.say(`lab: ${this.#given.lab}`);
    this.#sheet.say(`source: ${JSON.stringify(this.#given.source)}`);
    if (this.#services.some(({ config: v }) => v.realServers.some((r) => r.address.family !== v.vip.family)))
      this.#sheet.say(`driver: ${Object.values(drivers).find((d) => d.mixedFamilyError === undefined)?.name}`);
    this.#sheet.say('');
    this.#sheet.say('segments:');
    for (const wire of this.#net.segments) {
      const subnets = wire.subnets.map(formatYamlSubnet);
      this.#sheet.say(`  ${wire.name}: ${subnets.length === 1 ? subnets[0] : `[${subnets.join(', ')}]`}`, LAB, {
        guesses: wire.guesses,
      });
    }
    this.#nodes();
    const [first] = this.#given.directors;
    const timeouts = first?.config.timeouts;
    if (timeouts && this.#services.length > 0) {
      const { tcp, fin, udp } = timeouts;
      this.#sheet.say('');
      this.#sheet.say(
        `timeouts: { tcp: ${formatLabDuration(tcp)}, fin: ${formatLabDuration(fin)}, udp: ${formatLabDuration(udp)} }`,
        {
          kind: 'lab',
          name: 'timeouts',
        },
      );
    }
    if (this.#services.length > 0) {
      this.#sheet.say('');
      this.#sheet.say('services:');
      for (const service of this.#services) this.#service(service);
      this.#untested();
    }
    if (this.#shared.length > 0) {
      this.#sheet.say('');
      this.#sheet.say('vrrp:');
      const of = { ...this.#given, services: this.#services, net: this.#net, notes: this.#notes };
      for (const shared of this.#shared) sayInstance(this.#sheet, of, shared);
    }
    this.#scenario();
    return this.#sheet.lines;
  }

  #nodes(): void {
    this.#sheet.say('');
    this.#sheet.say('nodes:');
    const { client, router } = this.#net;
    const gates = router.filter((p) => p.segment === client[0]?.segment);
    if (client.length > 0)
      this.#sheet.say(
        `  client: { kind: client, ${[formatYamlInterfaces(client), ...(gates.length > 0 ? [`routes: { ${formatDefaultRoutes(gates)} }`] : [])].join(', ')} }`,
        LAB,
        { guesses: describeGuessedAddresses(client, 'the client’s address') },
      );
    if (router.length > 0)
      this.#sheet.say(`  gw: { kind: switch, ${formatYamlInterfaces(router)} }`, LAB, {
        guesses: describeGuessedAddresses(router, 'the router’s address'),
      });
    for (const [i, { front, back, via }] of this.#net.backendRouters.entries()) {
      const subnets = back.map((p) => formatInferredSubnet(p.subnet)).join(' and ');
      this.#sheet.say(
        `  inner${i === 0 ? '' : i + 1}: { kind: switch, ${formatYamlInterfaces([front, ...back])}, routes: { ${formatDefaultRoutes([{ address: via }])} } }`,
        LAB,
        {
          guesses: [
            `${subnets} is behind a router, whose gateway is ${via.text}: no instance has an address there`,
            ...describeGuessedAddresses([front, ...back], 'this router’s address'),
          ],
        },
      );
    }
    for (const director of this.#given.directors) this.#director(director);
    const written = new Set<InferredServer>();
    for (const [, server] of this.#net.servers) {
      if (written.has(server) || this.#net.directors.has(server.name)) continue;
      written.add(server);
      this.#server(server);
    }
  }

  #director(director: ImportedDirector): void {
    const { name, generated, machine } = director;
    const origin: LineOrigin = { kind: 'director', name };
    const placed = this.#net.directors.get(name) ?? [];
    const stranger = isUnconfiguredPeer(director, this.#given.directors);
    const reason = stranger ? [`${name} has no configuration here: the lab generates one`] : [];
    this.#sheet.say(`  ${name}:`, origin, {
      guesses: [...reason, ...describeGuessedAddresses(placed, `${name}’s address`)],
    });
    this.#sheet.say('    kind: director', origin);
    for (const wire of this.#net.segments) {
      const own = placed.filter((p) => p.segment === wire);
      if (own.length > 0) this.#sheet.say(`    ${formatYamlInterfaces(own)}`, origin);
    }
    const named = this.#net.segments.flatMap((w) => {
      const device = w.devices.get(name);
      return device !== undefined && placed.some((p) => p.segment === w)
        ? [`${w.name}: ${quoteYamlScalar(device)}`]
        : [];
    });
    if (!generated && named.length > 0)
      this.#sheet.part({ ...origin, part: 'cards' }, `    interface_names: { ${named.join(', ')} }`);
    const routes = [
      ...buildDefaultRoutes(placed, this.#net.router),
      ...this.#net.backendRouters.flatMap(({ front, back }) =>
        back.map((p) => `${formatYamlRouteKey(formatInferredSubnet(p.subnet))}: ${formatYamlAddress(front.address)}`),
      ),
      ...(machine?.routes ?? [])
        .filter((r) => r.to !== 'default' && placed.some((p) => subnetContains(p.subnet, r.via)))
        .map((r) => `${formatYamlRouteKey(r.to)}: ${formatYamlAddress(r.via)}`),
    ];
    if (routes.length > 0)
      this.#sheet.part({ ...origin, part: 'routes' }, `    routes: { ${[...new Set(routes)].join(', ')} }`);
    const lips = this.#net.lips.get(name) ?? [];
    if (lips.length > 0) this.#sheet.say(`    lips: [${lips.map(formatYamlAddress).join(', ')}]`, origin);
    const own = this.#services.flatMap(({ config }) =>
      config.sorry && isLoopback(config.sorry.address) ? sorryPorts(config) : [],
    );
    if (this.#held?.shared.members.some((m) => m.director === name)) own.push(HELD_PORT);
    if (own.length > 0) this.#sheet.part({ ...origin, part: 'serve' }, `    serve: [${[...new Set(own)].join(', ')}]`);
    const copies = this.#given.copies.get(name);
    if (!copies || generated) return;
    this.#sheet.say(`    keepalived: ${quoteYamlScalar(copies.keepalived)}`, origin);
    const files = Object.entries(copies.files);
    if (files.length > 0) this.#sheet.say('    files:', origin);
    for (const [to, from] of files)
      this.#sheet.part({ ...origin, part: `files:${to}` }, `      ${quoteYamlScalar(to)}: ${quoteYamlScalar(from)}`);
  }

  #server(server: InferredServer): void {
    const [first] = server.assignments;
    const origin: LineOrigin = { kind: 'real', name: first?.address.text ?? '' };
    const ofSorry = this.#services.filter(
      (s) => s.config.sorry && server.assignments.some((p) => p.address.text === s.config.sorry?.address.text),
    );
    const isReal = this.#services.some((s) =>
      s.config.realServers.some((r) => server.assignments.some((p) => p.address.text === r.address.text)),
    );
    const serve = new Set(isReal ? this.#checked(server) : ofSorry.flatMap((s) => sorryPorts(s.config)));
    const { routes, guess } = this.#wayBack(server);
    // A sorry server that gets packets to the VIP holds it, as real servers do.
    const holds = isReal || ofSorry.some((s) => modes[s.config.mode].forwardingPath.target === 'vip');
    const words = [
      `kind: ${holds ? 'realserver' : 'host'}`,
      formatYamlInterfaces(server.assignments),
      ...(routes.length > 0 ? [`routes: { ${routes.join(', ')} }`] : []),
      ...(serve.size > 0 ? [`serve: [${[...serve].join(', ')}]`] : []),
    ];
    this.#sheet.say(`  ${server.name}: { ${words.join(', ')} }`, origin, { guesses: guess });
  }

  /** Returns the ports of a real server that only health checks connect to. */
  #checked(server: InferredServer): readonly string[] {
    return this.#services.flatMap(({ config }) =>
      config.realServers
        .filter((r) => server.assignments.some((p) => p.address.text === r.address.text))
        .flatMap((r) => listHealthCheckPorts(config, r)),
    );
  }

  /** Returns the directors' addresses, those of masters first. */
  #mastersFirst(): readonly AddressAssignment[] {
    const masters = this.#shared.flatMap((s) => findHighestPriorityMember(s)?.director ?? []);
    return [...new Set([...masters, ...this.#net.directors.keys()])].flatMap((d) => this.#net.directors.get(d) ?? []);
  }

  /** Returns the default routes of a server by the modes of its services: replies of NAT go by the director. */
  #wayBack(server: InferredServer): { readonly routes: readonly string[]; readonly guess: readonly string[] } {
    const guess: string[] = [];
    const machine = this.#given.machines.find((m) =>
      m.addresses.some((a) => server.assignments.some((p) => p.address.text === a.address.text)),
    );
    const routes = new Map<string, string>();
    for (const { subnet, address } of server.assignments) {
      const key = address.family === 4 ? 'default' : '"::/0"';
      if (routes.has(key)) continue;
      const realServer = machine?.routes.find((r) => r.to === 'default' && subnetContains(subnet, r.via))?.via;
      const moved = this.#shared
        .flatMap((s) => s.instance.vips.map((v) => v.address))
        .filter((v) => subnetContains(subnet, v));
      const plain = moved.find((v) => !this.#services.some((s) => s.config.vip.text === v.text)) ?? moved[0];
      const director = this.#mastersFirst().find((p) => p.subnet === subnet)?.address;
      const router = this.#net.router.find((p) => p.subnet === subnet)?.address;
      const inner = this.#net.backendRouters.flatMap((i) => i.back).find((p) => p.subnet === subnet)?.address;
      const known = [...moved, ...(director ? [director] : []), ...(router ? [router] : [])].find(
        (a) => a.text === realServer?.text,
      );
      // So do those to a LIP on another subnet.
      const used = MODES.filter((m) => server.modes.has(m));
      const lips = used.some((m) => modes[m].needsLips) ? [...this.#net.lips.values()].flat() : [];
      const nat =
        used.some((m) => requiresDirectorAsGateway(modes[m].forwardingPath)) ||
        lips.some((l) => l.family === address.family && !subnetContains(subnet, l));
      const straight = used.find((m) => modes[m].forwardingPath.replySender === 'others');
      const chosen = known ?? (nat ? (plain ?? inner ?? director) : straight ? router : undefined);
      if (!chosen) continue;
      if (nat && !known && !plain && !inner && this.#given.directors.length > 1) {
        this.#bound.add(server);
        guess.push(
          `${server.name}’s gateway is a director’s own address, which does not move: no instance has an address in ${formatYamlSubnet(subnet)}`,
        );
      }
      if (nat && straight && !known)
        guess.push(
          `${server.name} is a real server of NAT and of ${straight.toUpperCase()}: its replies go by the director`,
        );
      routes.set(key, formatYamlAddress(chosen));
    }
    return { routes: [...routes].map(([to, via]) => `${to}: ${via}`), guess };
  }

  #service({ name, config: v }: NamedVirtualServer): void {
    const origin: LineOrigin = { kind: 'service', name };
    const at = (part: string) => ({ ...origin, part });
    this.#sheet.say(`  # ${formatConfigLocation(v.location)}`, origin);
    this.#sheet.say(`  ${name}:`, origin, { location: v.location });
    this.#sheet.say(`    vip: ${formatYamlAddress(v.vip)}`, origin);
    this.#sheet.say(`    port: ${v.port}`, origin);
    if (v.mark !== undefined) this.#sheet.say(`    mark: ${v.mark}`, origin);
    if (v.protocol !== 'tcp') this.#sheet.say(`    protocol: ${quoteYamlScalar(v.protocol)}`, origin);
    this.#sheet.say(`    mode: ${quoteYamlScalar(v.mode)}`, origin);
    this.#sheet.say(`    scheduler: ${quoteYamlScalar(v.scheduler)}`, origin);
    const app = inferAppFromCheckers(v);
    if (app) this.#sheet.say(`    app: ${app}`, origin);
    if (v.hashesPort) this.#sheet.say('    hash: port', origin);
    if (v.fallsBack) this.#sheet.part(at('fallback'), '    fallback: true', v.location);
    if (v.persistence) {
      const { timeoutMs, mask } = v.persistence;
      this.#sheet.say(
        `    persistence: ${mask === undefined ? formatLabDuration(timeoutMs) : `{ time: ${formatLabDuration(timeoutMs)}, mask: ${mask} }`}`,
        origin,
      );
    }
    const tunnel = getCommonTunnel(v);
    if (typeof tunnel === 'object')
      this.#sheet.say(
        `    tunnel: ${tunnel.checksum ? `{ kind: ${tunnel.kind}, checksum: true }` : tunnel.kind}`,
        origin,
      );
    if (v.ops) this.#sheet.part(at('ops'), '    ops: true', v.location);
    const realServers = v.realServers.map((r) => {
      const server = this.#net.servers.get(r.address.text);
      const several = (server?.assignments.length ?? 0) > 1;
      const twin = v.realServers.some((o) => o !== r && this.#net.servers.get(o.address.text) === server);
      const more = [
        ...(r.mode === v.mode ? [] : [`mode: ${quoteYamlScalar(r.mode)}`]),
        ...(twin || r.port === v.port ? [] : [`port: ${r.port}`]),
        ...(several ? [`address: ${formatYamlAddress(r.address)}`] : []),
        ...(r.limit ? [`limit: ${limitText(r.limit)}`] : []),
      ];
      return `${server?.name ?? 'unknown'}${twin ? `:${r.port}` : ''}: ${more.length === 0 ? r.weight : `{ weight: ${r.weight}, ${more.join(', ')} }`}`;
    });
    this.#sheet.say(`    reals: { ${realServers.join(', ')} }`, origin);
    const health = this.#sheet.isDropped({ kind: 'service', name, part: 'health' })
      ? undefined
      : formatImportedHealth(v, this.#notes);
    if (!health) {
      for (const [what, place] of [
        ['quorum', v.quorum && v.location],
        ['alpha', v.alpha ? v.location : undefined],
        ['ha_suspend', v.haSuspendLocation],
        ['sorry_server', v.sorry?.location],
      ] as const)
        if (place)
          this.#notes.warn(place, `${what} of ${describeVirtualServer(v)}: a lab says it beside a health check only`);
      return;
    }
    this.#sheet.part(at('health'), `    health: ${health}`, v.realServers[0]?.checkers[0]?.statement.location);
    if (v.quorum) {
      const { weight, up, down } = v.quorum;
      const words = [
        `weight: ${weight}`,
        ...(up === undefined ? [] : [`up: ${quoteYamlScalar(up)}`]),
        ...(down === undefined ? [] : [`down: ${quoteYamlScalar(down)}`]),
      ];
      this.#sheet.part(at('quorum'), `    quorum: { ${words.join(', ')} }`, v.location);
    }
    if (v.alpha) this.#sheet.part(at('alpha'), '    alpha: true', v.location);
    if (v.omega && v.quorum?.down !== undefined) this.#sheet.part(at('omega'), '    omega: true', v.location);
    if (v.haSuspendLocation) this.#sheet.part(at('suspend'), '    suspend: true', v.haSuspendLocation);
    if (!v.sorry) return;
    const { address, location } = v.sorry;
    const sorry = isLoopback(address) ? formatYamlAddress(address) : this.#net.servers.get(address.text)?.name;
    if (sorry !== undefined) this.#sheet.part(at('sorry'), `    sorry: ${sorry}`, location);
  }

  /** Says which services the directors' own configurations have that the lab does not. */
  #untested(): void {
    const { services, directors, copies } = this.#given;
    if (copies.size === 0) return;
    const lost = services.filter((s) => !this.#services.includes(s)).map(({ config }) => entryOf(config));
    const marks = directors.filter((p) => copies.has(p.name)).flatMap((p) => p.config.marks.map((m) => `fwm ${m}`));
    const entries = [...new Set([...lost, ...marks])].filter(
      (e) => !this.#services.some((s) => entryOf(s.config) === e),
    );
    if (entries.length === 0) return;
    this.#sheet.say('');
    this.#sheet.say(`untested: [${entries.map(quoteYamlScalar).join(', ')}]`);
  }

  /** Says the steps where more than contracts is to be tested: the master lost, or who is master where no service is. */
  #scenario(): void {
    const moves = (s: SharedVrrpInstance, vip: string) => s.instance.vips.some((v) => v.address.text === vip);
    const shared =
      this.#shared.find((s) => s.members.length > 1 && this.#services.some((n) => moves(s, n.config.vip.text))) ??
      this.#shared.find((s) => s.members.length > 1);
    if (!shared && this.#services.length > 0) return;
    const alone = this.#services.length === 0 ? this.#shared.filter((s) => !this.#isTied(s)) : [];
    if (this.#services.length + alone.length === 0 && !this.#held) return;
    this.#sheet.say('');
    this.#sheet.say('scenario:');
    if (shared && this.#services.some((s) => s.config.realServers.some((r) => this.#isBound(r.address))))
      this.#sayFirst(shared);
    for (const { name } of this.#services) this.#sheet.say(`  - contract: ${name}`, { kind: 'service', name });
    for (const s of alone)
      this.#sheet.say(`  - check: { master: ${findHighestPriorityMember(s)?.director}, of: ${s.name} }`, {
        kind: 'instance',
        name: s.name,
      });
    const all = this.#services.filter((s) => shared && moves(shared, s.config.vip.text));
    const moved = all.find((s) => !s.config.realServers.some((r) => this.#isBound(r.address)));
    if (shared && all.length > 0 && !moved)
      this.#notes.warn(
        shared.instance.location,
        'what the loss of the master costs is not tested: the real servers’ gateway, which is a guess, would be lost with it',
      );
    const step = { kind: 'lab', name: 'the scenario', part: 'fault' } as const;
    if (this.#held)
      this.#sheet.say(
        `  - fault: { inject: "kill:${findHighestPriorityMember(this.#held.shared)?.director}", vip: ${formatYamlAddress(this.#held.address)} }`,
        step,
      );
    if (shared && moved)
      this.#sheet.say(
        `  - fault: { inject: "kill:${findHighestPriorityMember(shared)?.director}", service: ${moved.name} }`,
        step,
      );
  }

  /**
   * Says the steps that make the best director master where the first one stays it: real servers reply through that director alone.
   */
  #sayFirst({ name, instance, members }: SharedVrrpInstance): void {
    const best = findHighestPriorityMember({ name, instance, members });
    if (!best || best.instance.startsAsMaster || instance.preempt) return;
    const origin: LineOrigin = { kind: 'instance', name };
    for (const { director } of members.filter((m) => m !== best))
      this.#sheet.say(`  - run: { on: ${director}, command: "svc stop keepalived && svc start keepalived" }`, origin);
    this.#sheet.say(`  - check: { master: ${best.director}, of: ${name} }`, origin);
  }

  #isBound(address: Address): boolean {
    const server = this.#net.servers.get(address.text);
    return server !== undefined && this.#bound.has(server);
  }

  /** Returns whether the first master of an instance stays it, and tells that no step can name it then. */
  #isTied({ name, instance, members }: SharedVrrpInstance): boolean {
    const best = Math.max(...members.map((m) => m.priority));
    const tied = members.filter((m) => m.priority === best).map((m) => m.director);
    if (tied.length < 2) return false;
    this.#notes.warn(
      instance.location,
      `which director is master of "${name}" is not tested: ${tied.join(' and ')} have priority ${best}, and the first one stays it`,
    );
    return true;
  }
}
