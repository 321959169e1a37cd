// Writes the topology of an import as a lab file. Everything else is derived from the directors' files on every run.

import { basename, relative, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { stringify } from 'yaml';
import type { Diagnostic } from '../../core/errors/diagnostic.ts';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { mapVersions } from '../../core/model/change.ts';
import { addsAddressWithDpip } from '../../core/model/dpvs.ts';
import { MODES } from '../../core/model/keywords.ts';
import { listensOn } from '../../core/model/proxy.ts';
import { modes, requiresDirectorAsGateway } from '../../core/modes/index.ts';
import type { Subnet } from '../../core/net/cidr.ts';
import { type Address, formatSubnet, getHostPrefix, includesAddress, subnetContains } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
import { tryReadConfigText } from '../../programs/common/files.ts';
import { ImportNotes, type ImportWarning, toDisplayPath } from '../../programs/common/notes.ts';
import type { TunnelConfig } from '../../programs/keepalived/config-model.ts';
import { type Guess, renderGuess, renderOmission } from '../guesses.ts';
import { findLimitViolation } from '../source.ts';
import { findServerDevice } from './boot-files.ts';
import {
  type Cluster,
  describeVirtualServer,
  findHighestPriorityMember,
  type ImportedDirector,
  type ProxyFiles,
} from './cluster.ts';
import { listStandbyInstances } from './derive-peers.ts';
import { listManagerFiles } from './director-files.ts';
import { omitUnknownFiles } from './formats.ts';
import { readHostCluster } from './hosts.ts';
import { findServiceObstacle, isUnannounced } from './obstacles.ts';
import { fitOwnRouter } from './own-router.ts';
import { type ImportRequest, readImportInput } from './read-input.ts';
import { repairNetwork } from './repair.ts';
import { type RoutedTopology, withRouters } from './routing.ts';
import { type AddressAssignment, locateAddress } from './segments.ts';
import { findTunnel, type SnatSide } from './snat.ts';
import { type InferredServer, type InferredTopology, inferTopology } from './topology.ts';
import { haveSameDirectors, withAddressesOfBoth } from './versions.ts';

/** The address family that the directors route between their segments, if they are routers. */
type RoutedFamily = 4 | 6 | undefined;

/** A cluster with only the services that a lab can test, and its network. */
interface ImportContext extends Cluster {
  readonly topology: RoutedTopology;
  readonly routedFamily: RoutedFamily;
  readonly ownRouter: ReturnType<typeof fitOwnRouter>;
  readonly args: ImportRequest['args'];
  /** The name that loose files have for the interface of a real server. */
  readonly serverDevice: string | undefined;
  /** Returns the path under which the lab file refers to a file. */
  readonly refer: (file: string) => string;
}

const ONE_LINE_STYLE = {
  collectionStyle: 'flow',
  lineWidth: 0,
  blockQuote: false,
  singleQuote: false,
  doubleQuotedAsJSON: true,
} as const;

/** Renders `key: value` on one line, below a comment for each guess. */
export function renderEntry(key: string, value: unknown, guesses: readonly (Guess | string)[] = []): readonly string[] {
  if (value === undefined) return [];
  const text = stringify(value, ONE_LINE_STYLE).trim().replaceAll(' ::/0:', ' "::/0":');
  return [...guesses.map(renderGuess), `${key}: ${text}`];
}

/** Renders a node that no file describes. The comment on its line marks it as the lab's own. */
export function renderOwnNode(
  name: string,
  node: unknown,
  mark: Guess,
  guesses: readonly (Guess | string)[] = [],
): readonly string[] {
  const [entry] = renderEntry(name, node);
  return entry === undefined ? [] : [...guesses.map(renderGuess), `${entry}  ${renderGuess(mark)}`];
}

export const OWN_ROUTER: Guess = { kind: 'node', text: "the lab's router" };
export const OWN_CLIENT: Guess = { kind: 'node', text: "the lab's client" };
export const STAND_IN: Guess = { kind: 'server', text: 'a stand-in' };

export function renderSection(key: string, lines: readonly string[]): readonly string[] {
  return lines[0] ? [`${key}:`, ...lines.map((line) => `  ${line}`)] : [];
}

/** Returns undefined for no entries, so that the key is left out. */
function toMapping(entries: readonly (readonly [string, unknown])[]): object | undefined {
  return entries[0] && Object.fromEntries(entries);
}

function listTestedServices(cluster: Cluster): Cluster['services'] {
  return cluster.services.filter(
    (service) => !findServiceObstacle(service, cluster) && !isUnannounced(service, cluster),
  );
}

function inferNetwork(cluster: Cluster, notes: ImportNotes, hasStaticRoutes = false): RoutedTopology {
  const services = listTestedServices(cluster);
  return withRouters(() => inferTopology(cluster, services, notes), cluster, hasStaticRoutes);
}

/** Returns undefined unless the request has two versions that fit on one network. */
function inferSharedNetwork(cluster: Cluster, request: ImportRequest): RoutedTopology | undefined {
  const notes = new ImportNotes();
  const { versions } = request;
  const { old, new: current } = mapVersions((version) =>
    isDeepStrictEqual(versions?.[version], request.files)
      ? cluster
      : versions && readImportInput({ ...request, files: versions[version] }, notes),
  );
  if (!old || !current || !haveSameDirectors({ old, new: current })) return undefined;
  const topology = inferNetwork(withAddressesOfBoth(cluster, { old, new: current }), notes);
  return notes.diagnostics.count > 0 ? undefined : topology;
}

function renderImportedLab(cluster: Cluster, request: ImportRequest, notes: ImportNotes): string {
  const services = listTestedServices(cluster);
  const hasStaticRoutes = request.simplerGuess?.hasStaticRoutes;
  const topology = inferSharedNetwork(cluster, request) ?? inferNetwork(cluster, notes, hasStaticRoutes);
  const referred = new Set<string>();
  const refer = (file: string) => {
    referred.add(resolve(file));
    if (request.folder === undefined) return resolve(file);
    const path = relative(request.folder, resolve(file));
    return path.startsWith('../') ? path : `./${path}`;
  };
  const tested = { ...cluster, services };
  const given = request.hasHostFolders ? (request.strayFiles ?? []) : request.files;
  const ownRouter = request.versions || hasStaticRoutes ? undefined : fitOwnRouter(cluster, topology);
  const context = {
    ...tested,
    ownRouter,
    topology,
    routedFamily: findRoutedFamily(tested, topology, notes),
    refer,
    args: request.args,
    serverDevice: findServerDevice(given.map((path) => ({ path, text: tryReadConfigText(path, request) ?? '' }))),
  };
  const segments = topology.segments.flatMap((s) =>
    renderEntry(s.name, s.subnets.length > 0 ? unwrapSingle(s.subnets.map(formatSubnet)) : 'none', s.guesses),
  );
  const marked = cluster.services.flatMap(({ name, vip, port, protocol, mark, passivePorts, isMarkGuessed }) => {
    const hasRules = request.hasHostFolders || cluster.directors.some(({ firewall }) => firewall?.[0]);
    const advice = hasRules ? '' : '; give the output of iptables-save as a further file';
    const packets = `${describeVirtualServer({ vip, port, protocol })}${passivePorts ? ' and of its data ports' : ''}`;
    const text = `a firewall rule marks the packets of ${packets}${advice}`;
    const guesses: Guess[] = isMarkGuessed ? [{ kind: 'mark', text }] : [];
    const ftp = passivePorts && { passive_ports: passivePorts };
    return mark === undefined ? [] : renderEntry(name, { vip: vip.text, port, protocol, mark, ftp }, guesses);
  });
  const source = request.files.map((file) => basename(file)).join(', ');
  const nodes = renderNodes(context);
  const inputs = given.filter((file) => !referred.has(resolve(file))).map(refer);
  const header = { lab: request.lab, source, inputs: inputs[0] && inputs };
  const sections = [
    Object.entries(header).flatMap(([key, value]) => renderEntry(key, value)),
    renderSection('segments', segments),
    renderSection('nodes', nodes),
    renderSection('services', marked),
  ];
  const { yaml, omissions } = repairNetwork(joinSections(sections));
  const routerSubject = ownRouter && `file ${toDisplayPath(ownRouter.router.file.path)}`;
  const misfits = notes.misfits.filter(({ subject }) => subject !== routerSubject);
  const skippedFiles = omitUnknownFiles(request.unknownFiles ?? [], notes);
  const comments = uniqueBy([...misfits, ...omissions, ...skippedFiles], ({ subject }) => subject).map(renderOmission);
  return joinSections([[yaml.trimEnd()], comments]);
}

export function joinSections(sections: readonly (readonly string[])[]): string {
  return `${sections.flatMap((lines) => (lines[0] ? lines.join('\n') : [])).join('\n\n')}\n`;
}

function renderNodes(context: ImportContext): readonly string[] {
  const { clients, router, otherRouters, staticRoutes, routeGuesses, backendRouters, servers, directors } =
    context.topology;
  const floating = context.topology.floatingRoutes.map(
    ({ vip, via }): RouteEntry => [`${vip.text}/${getHostPrefix(vip.family)}`, via.text],
  );
  const floatingGuesses = floating.slice(0, 1).map(([to, via]) => `the router sends ${to} to the VRRP address ${via}`);
  const { unnumbered, sources, routerLoopbacks } = context.topology;
  const buildUnnumbered = (index: number) =>
    toMapping(
      unnumbered.filter(({ routerIndex }) => routerIndex === index).map(({ segment }) => [segment.name, 'none']),
    );
  const sourceRoutes = sources.map(
    ({ address, segment }): RouteEntry => [`${address.text}/${getHostPrefix(address.family)}`, segment.name],
  );
  const { ownRouter } = context;
  const gateway = router[0] && {
    kind: 'switch',
    ...buildInterfaces(router),
    ...buildUnnumbered(0),
    ...(ownRouter && {
      [ownRouter.router.program.name]: context.refer(ownRouter.router.file.path),
      interface_names: toMapping([...ownRouter.devices]),
    }),
    loopbacks: routerLoopbacks.length > 0 ? routerLoopbacks : undefined,
    routes: toMapping([...staticRoutes, ...floating, ...sourceRoutes]),
  };
  const gatewayGuesses = [
    ...routeGuesses,
    ...floatingGuesses,
    ...(sources.length > 0 ? ["the router has routes to the directors' own addresses on lo"] : []),
    ...describeGuessedAddresses(router, 'the router'),
  ];
  return [
    ...clients.flatMap((client, i) => renderClient(client, i > 0, context)),
    ...(ownRouter
      ? renderEntry('gw', gateway, ['the clients are on a further link of the router', ...gatewayGuesses])
      : renderOwnNode('gw', gateway, OWN_ROUTER, gatewayGuesses)),
    ...otherRouters.flatMap((assignments, i) =>
      renderOwnNode(
        `gw${i + 2}`,
        { kind: 'switch', ...buildInterfaces(assignments), ...buildUnnumbered(i + 1) },
        OWN_ROUTER,
        [`gw${i + 2} must learn the same routes as gw, but no client is behind it`],
      ),
    ),
    ...backendRouters.flatMap(({ front, back, via, isRemote }, i) => {
      const subnets = back.map((a) => formatSubnet(a.subnet)).join(' and ');
      const node = { kind: 'switch', ...buildInterfaces([front, ...back]), routes: toMapping([toDefaultRoute(via)]) };
      return renderOwnNode(`inner${i === 0 ? '' : i + 1}`, node, OWN_ROUTER, [
        isRemote
          ? `the router in front of ${subnets} sends the responses to ${via.text}`
          : `the servers in ${subnets} respond through the master, as NAT needs: no file says how, so the lab routes them to ${via.text}`,
        ...describeGuessedAddresses([front, ...back], 'this router'),
      ]);
    }),
    ...context.directors.flatMap((director) => renderDirector(director, context)),
    ...servers.flatMap((server) => (directors.has(server.name) ? [] : renderServer(server, context))),
    ...renderSnatHosts(context),
  ];
}

type Client = InferredTopology['clients'][number];

/** Lists the VRRP addresses on a client's subnets. */
function listNearbyVips({ assignments }: Client, { sharedInstances }: Cluster) {
  return sharedInstances.flatMap((shared) =>
    shared.instance.vips.flatMap(({ address, dev }) =>
      dev !== 'lo' && assignments.some(({ subnet }) => subnetContains(subnet, address)) ? { shared, address } : [],
    ),
  );
}

/** Directors without services count as routers if they track no program, and have different instances on different segments. */
function findRoutedFamily(cluster: Cluster, topology: InferredTopology, notes: ImportNotes): RoutedFamily {
  const { services, sharedInstances: instances, directors } = cluster;
  const [[near] = [], ...others] = topology.clients.map((c) => listNearbyVips(c, cluster)).filter((vips) => vips[0]);
  const far = others
    .flat()
    .find(({ shared, address }) => shared !== near?.shared && address.family === near?.address.family);
  const { machines } = cluster;
  if (machines.length > 0 && !machines.some(({ forwards }) => forwards)) return undefined;
  if (!far || services[0] || topology.snat[0] || directors.some(({ proxy }) => proxy)) return undefined;
  if (!instances.some(({ instance }) => instance.tracked.some(({ kind }) => kind === 'script' || kind === 'process')))
    return far.address.family;
  const text = 'forwarding between the segments: directors that track a program count as proxies';
  notes.warn(far.shared.instance.location, text);
  return undefined;
}

function renderClient(client: Client, isFar: boolean, context: ImportContext): readonly string[] {
  const { name, assignments } = client;
  const { topology, directors, sharedInstances, routedFamily } = context;
  const vips = listNearbyVips(client, context);
  const gateways = routedFamily
    ? vips.flatMap(({ address }) => (address.family === routedFamily ? address : [])).slice(0, 1)
    : uniqueBy(
        topology.router
          .filter(({ subnet }) => assignments.some((own) => own.subnet === subnet))
          .map(({ address }) => address),
        ({ family }) => family,
      );
  const isTarget = routedFamily && isFar && gateways[0];
  const listeners = directors.flatMap(({ proxy }) => proxy?.listeners ?? []);
  const isServed = ({ shared, address }: (typeof vips)[number]) =>
    listeners[0]
      ? listeners.some((listener) => listensOn(listener, address.text))
      : !shared.instance.keywordLocations.has('no_accept');
  // Every client must reach a service, which a node on a heartbeat link cannot.
  const isClient = gateways[0] ?? (!topology.snat[0] && (vips.some(isServed) || (listeners[0] && !sharedInstances[0])));
  // With a route, it would be expected to reach the VIPs of other links, from which the directors cannot respond.
  const staysOnLink = topology.hasNearClient && topology.clients.length > 1;
  const node = {
    kind: isClient ? 'client' : 'host',
    ...buildInterfaces(assignments),
    routes: toMapping(staysOnLink ? [] : gateways.map(toDefaultRoute)),
    serve: isTarget ? ['80/tcp'] : undefined,
  };
  const guess = 'the directors are routers, and their VIPs are the gateways of the clients';
  const nearGuess = "the clients are on the link of the VIPs, because the directors' files name no gateway";
  return renderOwnNode(name, node, OWN_CLIENT, [isTarget ? guess : [], topology.hasNearClient ? nearGuess : []].flat());
}

function renderDirector(director: ImportedDirector, context: ImportContext): readonly string[] {
  const { directors, topology, services, vips, routedFamily, refer } = context;
  const { name, config, conf, proxy, routing, derived, environment = [] } = director;
  const assignments = topology.directors.get(name) ?? [];
  const root = director.machine?.root;
  const original = derived ? directors[0]?.name : undefined;
  // The files may add these VIPs. Each run reads their scripts, and says what it assumes.
  const mayBeClaimed = ({ vip, alpha, quorum }: (typeof services)[number]) =>
    (alpha && quorum?.up !== undefined) || includesAddress(config.staticAddresses, vip) || routing !== undefined;
  const fixed = services
    .filter((service) => config.driver || !mayBeClaimed(service))
    .filter(
      ({ vip }) =>
        !includesAddress([...config.portAddresses, ...(config.kniAddresses ?? []), ...vips, ...assignments], vip),
    )
    .map(({ vip }) => vip.text)
    .filter((vip) => !services.some((s) => s.vip.text === vip && addsAddressWithDpip(s.quorum?.up ?? '')));
  const unnumbered = topology.unnumbered.filter((link) => link.director === name);
  const loopbacks = topology.sources
    .filter((source) => source.director === name && source.isGuessed)
    .map(({ address }) => address.text);
  const segments = topology.segments.filter(
    (segment) =>
      (segment.isBlank && segment.devices.has(name)) ||
      [...assignments, ...unnumbered].some((a) => a.segment === segment),
  );
  const devices = segments.flatMap(({ name: segment, devices }) =>
    devices.has(name) ? [[segment, devices.get(name) ?? ''] as const] : [],
  );
  const virtualPorts = devices.flatMap(([, device]) => /^(bond.*|.*\.\d+)\.kni$/.exec(device)?.[1] ?? []);
  const routes = listDirectorRoutes(director, topology);
  const guessedLips = (topology.lips.get(name) ?? [])
    .map(({ text }) => text)
    .filter((lip) => !config.lips.some(({ text }) => text === lip));
  // Among directors with VRRP, such a VIP is tested only if something leads the clients to one of them.
  const isRouted = routing !== undefined || topology.floatingRoutes.some(({ vip }) => fixed.includes(vip.text));
  const hasFixedVips = directors.length === 1 || vips.length === 0 || isRouted;
  const guesses = [
    !root &&
      hasFixedVips &&
      fixed[0] &&
      `${name} always has ${fixed[0]}${new Set(fixed).size > 1 ? ' and the other VIPs' : ''}, which no VRRP instance manages`,
    !root && conf && config.rules && `${name} loads ${basename(config.rules.file)} when it boots`,
    virtualPorts[0] && `${virtualPorts.join(' and ')} of ${name} behaves like a plain port`,
    config.driver &&
      routes[0] &&
      config.routes.length === 0 &&
      `DPVS on ${name} has routes to its neighbours and the clients`,
  ];
  // The comment is on the line of the address, where it also marks the link as guessed.
  const links = segments.map((segment) => {
    const own = assignments.filter((a) => a.segment === segment);
    const isInvented = segment.inventedFor?.has(name) && own.every(({ isGuessed }) => isGuessed);
    const markLink = (guess: Guess): Guess => (isInvented ? { ...guess, kind: 'link' } : guess);
    return [
      ...renderEntry(segment.name, buildInterfaces(own)[segment.name] ?? 'none'),
      ...describeGuessedAddresses(own, name).slice(0, 1).map(markLink).map(renderGuess),
    ].join('  ');
  });
  const stages = listStages([name, ...assignments.map(({ address }) => address.text)], context, true);
  const firewalls = [...(director.firewall ?? []), ...(director.machine?.firewall ?? [])];
  const files = {
    root: root && refer(root),
    keepalived: conf && unwrapSingle([config.file, ...(director.appended ?? [])].map(refer)),
    ipvsadm:
      !conf && !config.manager && (config.services[0] ?? config.snat[0])
        ? refer(config.file)
        : config.rules && refer(config.rules.file),
    ...(config.manager && {
      [config.manager.program]: unwrapSingle(listManagerFiles(config).map(({ path }) => refer(path))),
    }),
    ...(routing && { [routing.program.name]: refer(routing.file.path) }),
    ...referToProxies(proxy ? [proxy, ...stages] : stages, context),
  };
  const hostnames = listKnownNames(assignments, context);
  const vipNames = [...context.topology.vipAddresses].map(([host, { text }]) => [host, text] as const);
  const variables = environment.map((pair) => [pair.replace(/=.*/s, ''), pair.slice(pair.indexOf('=') + 1)] as const);
  const describeLip = (lip: string) => `${name} has no LIP of its own for these real servers; expecting ${lip}`;
  const given = derived ? directors[0] : undefined;
  const standby = given ? listStandbyInstances(given.config) : [];
  const mastered = config.instances.filter((own) =>
    standby.some((other) => other.name === own.name && other.priority < own.priority),
  );
  const masteredNames = mastered.map((own) => own.name);
  const exception = masteredNames.length > 0 ? `, but the master of ${formatList(masteredNames)}` : '';
  const givenInstances = directors[0]?.config.instances ?? [];
  const lowerPriority = givenInstances.some(({ priority }) => priority > 1) ? ' and a lower priority' : '';
  const hasDefaultNames = devices.every(([, device], i) => device === `eth${i}`) && !config.driver;
  const forwarding = routedFamily === 4 ? 'net.ipv4.ip_forward' : 'net.ipv6.conf.all.forwarding';
  return renderSection(name, [
    ...guesses.flatMap((guess) => (guess ? renderGuess(guess) : [])),
    'kind: director',
    ...Object.entries(derived ? {} : files).flatMap(([key, value]) => renderEntry(key, value)),
    ...renderEntry('arguments', files.ipvsadm && !derived ? context.args : undefined),
    ...renderEntry('backup_of', original, [
      config.instances.length > 0
        ? `${name} is a backup with the same files as ${original}, apart from its addresses${lowerPriority}${exception}`
        : `${name} is a second director with the same files as ${original}, apart from its addresses and its router ID`,
    ]),
    ...renderEntry('firewall', referToAll(firewalls, context)),
    ...renderEntry('dpvs_conf', director.dpvsConf && refer(director.dpvsConf)),
    ...renderEntry('hostnames', hostnames.length > 0 ? hostnames : undefined),
    ...renderEntry(
      'extra_hosts',
      toMapping(vipNames),
      vipNames.map(([host, vip]) => `${host} resolves to ${vip}`),
    ),
    ...renderEntry('config_id', director.configId),
    ...renderEntry('environment', toMapping(variables)),
    ...links,
    ...renderEntry('loopbacks', loopbacks.length > 0 ? loopbacks : undefined, [
      `${name} has ${formatList(loopbacks)} on lo before the VIPs, and sends from there to its servers`,
    ]),
    ...renderEntry('interface_names', hasDefaultNames ? undefined : toMapping(devices)),
    ...renderEntry('devices', toMapping((config.tunnels ?? []).map(toDevice))),
    ...renderEntry('routes', toMapping(routes)),
    ...renderEntry('lips', guessedLips[0] && guessedLips, guessedLips.map(describeLip)),
    ...renderEntry('sysctls', routedFamily && !directors[0]?.machine?.root ? { [forwarding]: 1 } : undefined),
  ]);
}

function toDevice({ name, kind, local, remote, address, prefix }: TunnelConfig) {
  return [name, { [kind]: { local: local.text, remote: remote.text }, address: `${address.text}/${prefix}` }] as const;
}

function referToAll(files: readonly string[], { refer }: ImportContext) {
  return files[0] && unwrapSingle(files.map(refer));
}

function findMachine({ assignments }: InferredServer, { machines }: Cluster) {
  return machines.find(({ addresses }) => addresses.some(({ address }) => includesAddress(assignments, address)));
}

/** Lists the later proxies that run on the node with these names and addresses. */
function listStages(names: readonly string[], { stages }: Cluster, isDirector = false): readonly ProxyFiles[] {
  return stages.flatMap(({ proxy, hosts }) =>
    (hosts[0] ? hosts.some((host) => names.includes(host)) : isDirector) ? proxy : [],
  );
}

function referToProxies(proxies: readonly ProxyFiles[], { refer }: ImportContext): object {
  return Object.fromEntries(proxies.map(({ program, sources }) => [program, unwrapSingle(sources.map(refer))]));
}

/** Lists the names that the machines' files have for these addresses. */
function listKnownNames(assignments: readonly AddressAssignment[], { machines }: Cluster): readonly string[] {
  const entries = machines.flatMap(({ names = [] }) => [...names]);
  return [...new Set(entries.filter(([, address]) => includesAddress(assignments, address)).map(([name]) => name))];
}

function renderServer(server: InferredServer, context: ImportContext): readonly string[] {
  const { routes, guesses } = inferReturnRoutes(server, context);
  const addresses = server.assignments.map(({ address }) => address.text);
  const hostnames = addresses.flatMap((address) => context.topology.hostnames.get(address) ?? []);
  const names = [...hostnames, ...listKnownNames(server.assignments, context)];
  const machine = findMachine(server, context);
  const devices = server.assignments.map(
    ({ segment, address }) =>
      [segment.name, machine?.addresses.find((own) => own.address.text === address.text)?.dev] as const,
  );
  const { serverDevice = 'eth0' } = context;
  const firstSegment = server.assignments[0]?.segment.name;
  const node = {
    kind: 'realserver',
    ...buildInterfaces(server.assignments),
    ...(firstSegment && serverDevice !== 'eth0' && { interface_names: { [firstSegment]: serverDevice } }),
    ...(machine?.root && { root: context.refer(machine.root), interface_names: toMapping(devices) }),
    routes: toMapping(routes),
    hostnames: names.length > 0 ? names : undefined,
    ...referToProxies(listStages([...hostnames, ...addresses], context), context),
    firewall: referToAll(machine?.firewall ?? [], context),
  };
  const all = [...guesses, ...hostnames.map((host) => `${host} is next to the directors`)];
  return machine ? renderEntry(server.name, node, all) : renderOwnNode(server.name, node, STAND_IN, all);
}

/** Adds an inside and an outside host for each SNAT rule. A host that several rules share is named after the first. */
function renderSnatHosts(context: ImportContext): readonly string[] {
  const {
    topology: { segments, snat, directors },
    vips,
  } = context;
  const configs = context.directors.map(({ config }) => config);
  return snat.flatMap((rule) => {
    const { name, director, inside, outside, config } = rule;
    const buildHost = (address: Address, isRouted: boolean) => {
      const { segment, subnet } = locateAddress(segments, address)[0] ?? {};
      const gateway = [...vips, ...(directors.get(director) ?? [])].find(
        (candidate) => isRouted && subnet && subnetContains(subnet, candidate.address),
      );
      return {
        kind: 'host',
        [segment?.name ?? 'unknown']: address.text,
        routes: gateway && toMapping([toDefaultRoute(gateway.address)]),
      };
    };
    const tunnel = findTunnel(configs, inside);
    const tunnelHost = tunnel && {
      ...buildHost(tunnel.remote, false),
      devices: toMapping([
        toDevice({ ...tunnel, name: 'uplink', local: tunnel.remote, remote: tunnel.local, address: inside }),
      ]),
      routes: toMapping([toDefaultRoute(tunnel.address)]),
    };
    const ifFirst = (side: SnatSide, host: object) =>
      snat.find((r) => r[side] === rule[side]) === rule ? host : undefined;
    const server = { ...buildHost(outside, config.destination !== undefined), serve: ['80/tcp', '80/udp'] };
    const guess = `the hosts of ${name} are next to the director, which is the gateway of the inside`;
    return [
      ...renderEntry(`${name}-in`, ifFirst('inside', tunnelHost ?? buildHost(inside, true)), [guess]),
      ...renderEntry(`${name}-out`, ifFirst('outside', server)),
    ];
  });
}

/** Returns the only item of a list, or else the list. Many lab file keys accept both forms. */
export function unwrapSingle<T>(items: readonly T[]): T | readonly T[] | undefined {
  return items.length > 1 ? items : items[0];
}

type RouteEntry = readonly [destination: string, gateway: string];

function listDirectorRoutes(
  { name, machine, config, routing }: ImportedDirector,
  topology: RoutedTopology,
): RouteEntry[] {
  const subnets = (topology.directors.get(name) ?? []).map((a) => a.subnet);
  // A DPVS script that has routes and names its clients must reach them without the lab's default route.
  const namesClients = config.tree.length === 0 && config.services.some(({ dpvs }) => dpvs.allow);
  const scriptGateways = namesClients ? config.gateways : [];
  // DPVS answers clients through the port on which it announces the VIPs. The router got those links last.
  const gateways = routing && config.driver ? topology.router.toReversed() : topology.router;
  const uplink = topology.unnumbered.find(({ director, routerIndex }) => director === name && routerIndex === 0);
  const findDefaultRoute = (family: number): RouteEntry[] => {
    const candidates = gateways.filter(({ address }) => address.family === family);
    if (uplink && candidates.length > 0) return [[family === 4 ? 'default' : '::/0', uplink.segment.name]];
    const stated = machine?.routes.filter(({ to }) => to === 'default').map(({ via }) => via.text) ?? [];
    const nearby = candidates.filter(({ subnet }) => subnets.includes(subnet));
    // Only clients behind the router need a route that the files do not have.
    const needsRoute = !topology.hasNearClient && (!machine?.isComplete || config.services.length > 0);
    const gateway = nearby.find(({ address }) => stated.includes(address.text)) ?? (needsRoute ? nearby[0] : undefined);
    return gateway ? [toDefaultRoute(gateway.address)] : [];
  };
  return [
    ...[4, 6]
      .filter((family) => !scriptGateways.some((gateway) => gateway.family === family))
      .flatMap(findDefaultRoute),
    ...topology.backendRouters
      .filter(({ isRemote }) => !isRemote)
      .flatMap(({ front, back }) => back.map((a): RouteEntry => [formatSubnet(a.subnet), front.address.text])),
    ...(machine?.routes ?? [])
      .filter((r) => r.to !== 'default' && subnets.some((subnet) => subnetContains(subnet, r.via)))
      .map((r): RouteEntry => [r.to, r.via.text]),
  ];
}

/** Chooses a server's default routes from its folder, or else from the forwarding modes of its services. */
function inferReturnRoutes(server: InferredServer, context: ImportContext) {
  const { directors, topology, services, sharedInstances, vips } = context;
  const machine = findMachine(server, context);
  const masters = sharedInstances.flatMap((s) => findHighestPriorityMember(s)?.director ?? []);
  const directorAddresses = [...masters, ...topology.directors.keys()].flatMap((d) => topology.directors.get(d) ?? []);
  const usedModes = MODES.filter((m) => server.modes.has(m));
  const directReplyMode = usedModes.find((m) => modes[m].forwardingPath.replySender === 'real-server');
  const lips = usedModes.some((m) => modes[m].needsLips) ? [...topology.lips.values()].flat() : [];
  const gateways = new Map<number, Address>();
  const guesses: (Guess | string)[] = [];
  for (const { subnet, address } of server.assignments) {
    if (gateways.has(address.family)) continue;
    const findOnSubnet = (list: readonly AddressAssignment[]) => list.find((a) => a.subnet === subnet)?.address;
    const director = findOnSubnet(directorAddresses);
    const router = findOnSubnet(topology.router);
    const localVips = getVipsBySubnet(vips)(subnet);
    const actualGateway = machine?.routes.find((r) => r.to === 'default' && subnetContains(subnet, r.via))?.via;
    let gateway = [...localVips, director, router].find((a) => a && a.text === actualGateway?.text);
    const isBehindRouter = !director && router !== undefined;
    // NAT replies must pass through the director, and so must replies to a LIP that no router leads to.
    const repliesViaDirector =
      usedModes.some((m) => requiresDirectorAsGateway(modes[m].forwardingPath)) ||
      (!isBehindRouter && lips.some((lip) => lip.family === address.family && !subnetContains(subnet, lip)));
    // A machine whose folder lacks that route does not have it.
    if (repliesViaDirector && isBehindRouter)
      guesses.push({
        kind: 'gateway',
        text: `the router sends the replies of ${server.name} to the clients, past the directors`,
      });
    else if (!gateway && repliesViaDirector && !machine) {
      const failoverGateway =
        localVips.find((vip) => !getServiceVips(services).has(vip.text)) ??
        localVips[0] ??
        findOnSubnet(topology.backendRouters.flatMap((r) => r.back));
      gateway = failoverGateway ?? director;
      if (!gateway) continue;
      const { name } = server;
      guesses.push(
        failoverGateway || directors.length === 1
          ? `${name}'s default gateway is ${gateway.text}, so that its replies return through the director`
          : {
              kind: 'gateway',
              text: `${name}'s gateway is a director's fixed address, which does not fail over: no VRRP instance has an address in ${formatSubnet(subnet)}`,
            },
      );
      const otherMode = directReplyMode?.toUpperCase();
      if (otherMode) guesses.push(`${name} serves both NAT and ${otherMode}, so its replies go through the director`);
    }
    if (directReplyMode && !(topology.hasNearClient && machine?.isComplete)) gateway ??= router;
    // Without a director on its link, a server can only respond through a router.
    if (!director) gateway ??= router ?? findOnSubnet(topology.backendRouters.flatMap(({ back }) => back));
    if (gateway) gateways.set(address.family, gateway);
  }
  return { routes: [...gateways.values()].map(toDefaultRoute), guesses };
}

function toDefaultRoute(gateway: Address): RouteEntry {
  return [gateway.family === 4 ? 'default' : '::/0', gateway.text];
}

/** Groups a node's addresses by segment name. */
function buildInterfaces(assignments: readonly AddressAssignment[]): Record<string, unknown> {
  return Object.fromEntries(
    assignments.map(({ segment }) => [
      segment.name,
      unwrapSingle(assignments.filter((a) => a.segment === segment).map((a) => a.address.text)),
    ]),
  );
}

function describeGuessedAddresses(assignments: readonly AddressAssignment[], owner: string): Guess[] {
  return assignments
    .filter((a) => a.isGuessed)
    .map(({ segment, subnet, address, isAbsentOnMachine, isVrrpSender }) =>
      isAbsentOnMachine
        ? {
            text: `${owner}'s address in ${formatSubnet(subnet)}: its files have none, so the lab assigns ${address.text}; the result does not show that the machine works without it`,
          }
        : {
            kind: 'address',
            text: `${owner}'s address on ${segment.name} is unknown; using ${isVrrpSender ? `${address.text}, from which the firewall accepts VRRP` : `the free address ${address.text}`}`,
          },
    );
}

/** The generated lab file, and what the import could not place. */
export interface ImportResult {
  readonly yaml: string;
  /** The paths of the files that the lab is derived from. */
  readonly inputs: readonly string[];
  /** The files that must have a role in the lab: those that were given, and the hosts' firewall rules. */
  readonly files: readonly string[];
  readonly warnings: readonly ImportWarning[];
}

/** Infers a topology for the user's files. Fails if they contain errors. */
export function importLab(request: ImportRequest): Result<ImportResult, readonly Diagnostic[]> {
  const notes = new ImportNotes();
  const cluster = (request.hasHostFolders ? readHostCluster : readImportInput)(request, notes);
  const yaml = cluster && renderImportedLab(cluster, request, notes);
  const violation = yaml && findLimitViolation(yaml);
  if (violation)
    notes.addFileError(request.files[0] ?? '', `${violation.message}; import a subset of the configuration`);
  if (yaml === undefined || notes.diagnostics.count > 0) return fail(notes.listErrors());
  const firewalls = (cluster?.machines ?? []).flatMap(({ firewall }) => firewall);
  const files = [...request.files, ...(request.strayFiles ?? []), ...firewalls];
  return ok({ yaml, files, inputs: [...notes.inputs.keys()], warnings: notes.getWarnings() });
}

const getVipsBySubnet = memoize((vips: ImportContext['vips']) =>
  memoize((subnet: Subnet) => vips.map(({ address }) => address).filter((vip) => subnetContains(subnet, vip))),
);

const getServiceVips = memoize((services: ImportContext['services']) => new Set(services.map(({ vip }) => vip.text)));
