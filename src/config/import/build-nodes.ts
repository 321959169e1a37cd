import { addsAddressWithDpip } from '../../core/model/dpip.ts';
import { MODES } from '../../core/model/keywords.ts';
import { parseKniName } from '../../core/model/kni.ts';
import { modes, requiresDirectorAsGateway } from '../../core/modes/index.ts';
import { type Address, isLoopback, subnetContains } from '../../core/net/cidr.ts';
import { MSMTPD_PACKAGE } from '../../nodes/apps/smtp.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import { toServedProtocol } from '../resolve/app.ts';
import { listImportedLips } from './build-services.ts';
import { addSnatHosts, hasFixedSnatAddress } from './build-snat.ts';
import type { ImportContext } from './context.ts';
import { findHighestPriorityMember, type ImportedDirector } from './directors.ts';
import { type ImportSection, toYamlMap, unwrapSingle } from './document.ts';
import { inferServiceApp, listHealthCheckPorts } from './health.ts';
import type { InferredServer } from './infer-servers.ts';
import { buildMailProgram } from './mail.ts';
import { type AddressAssignment, formatInferredSubnet } from './segments.ts';

type RouteEntry = readonly [destination: string, gateway: string];

/** Adds the client, routers, directors and servers to the `nodes` section. */
export function addImportedNodes(nodes: ImportSection, context: ImportContext): void {
  const { clients, router, backendRouters, servers, directors } = context.topology;
  for (const client of clients) addClient(nodes, client, context);
  if (router.length > 0)
    nodes.add(
      'gw',
      { kind: 'switch', ...buildInterfaces(router) },
      { guesses: describeGuessedAddresses(router, 'the router') },
    );
  for (const [i, { front, back, via }] of backendRouters.entries()) {
    const subnets = back.map((a) => formatInferredSubnet(a.subnet)).join(' and ');
    const guesses = [
      `${subnets} is behind a router whose gateway is ${via.text}: no VRRP instance has an address there`,
      ...describeGuessedAddresses([front, ...back], 'this router'),
    ];
    const node = { kind: 'switch', ...buildInterfaces([front, ...back]), routes: toYamlMap([toDefaultRoute(via)]) };
    nodes.add(`inner${i === 0 ? '' : i + 1}`, node, { guesses });
  }
  for (const director of context.input.directors) addDirector(nodes, director, context);
  for (const server of new Set(servers.values())) if (!directors.has(server.name)) addServer(nodes, server, context);
  addSnatHosts(nodes, context);
}

function addClient(
  nodes: ImportSection,
  { name, assignments }: ImportContext['topology']['clients'][number],
  { topology, instances, routedPaths, probeTargets, probePort }: ImportContext,
): void {
  const [routedPath] = routedPaths;
  const vips = instances.flatMap(({ instance }) => instance.vips.map((vip) => vip.address));
  const gateways = routedPath
    ? vips
        .filter(
          (vip) => vip.family === routedPath.address.family && assignments.some((a) => subnetContains(a.subnet, vip)),
        )
        .slice(0, 1)
    : topology.router.filter((a) => a.segment === assignments[0]?.segment).map((a) => a.address);
  const isTarget = routedPaths.some((path) => assignments.some(({ address }) => address === path.address));
  const guesses = describeGuessedAddresses(assignments, name === 'client' ? 'the client' : name);
  if (isTarget)
    guesses.push(`the directors are routers, and their VIPs are the gateways of ${routedPath?.client} and ${name}`);
  const routes = toYamlMap(gateways.map(toDefaultRoute));
  const serve = isTarget ? [`${probePort}/tcp`] : undefined;
  // Every client must reach a service, which a node on a heartbeat link cannot.
  const isClient =
    topology.router.length > 0 || probeTargets.some(({ client }) => client === name || gateways.length > 0);
  nodes.add(name, { kind: isClient ? 'client' : 'host', ...buildInterfaces(assignments), routes, serve }, { guesses });
}

function addDirector(nodes: ImportSection, director: ImportedDirector, context: ImportContext): void {
  const { input, topology, services, instances, probeTargets, probePort } = context;
  const { name, config } = director;
  const assignments = topology.directors.get(name) ?? [];
  const guesses = describeGuessedAddresses(assignments, name);
  if (director.derived)
    guesses.unshift(
      `${name} is a backup with the same configuration as ${input.directors[0]?.name}, apart from its addresses and a lower priority`,
    );
  const floating = instances.flatMap(({ instance }) => instance.vips.map((vip) => vip.address.text));
  const fixed = services
    .map((s) => s.config.vip.text)
    .filter((vip) => !config.portAddresses.some(({ address }) => address.text === vip))
    .filter((vip) => !services.some(({ config: s }) => s.vip.text === vip && addsAddressWithDpip(s.quorum?.up ?? '')))
    .filter((vip) => !floating.includes(vip) && !assignments.some((a) => a.address.text === vip));
  if (fixed[0])
    guesses.push(
      `${name} always has ${fixed[0]}${new Set(fixed).size > 1 ? ' and the other VIPs' : ''}, which no VRRP instance manages`,
    );
  const virtualPorts = topology.segments.flatMap(
    ({ devices }) => /^(bond.*|.*\.\d+)\.kni$/.exec(devices.get(name) ?? '')?.[1] ?? [],
  );
  if (virtualPorts.length > 0) guesses.push(`${virtualPorts.join(' and ')} of ${name} behaves like a plain port`);
  if (config.driver && listDirectorRoutes(director, context).length > 0)
    guesses.push(`DPVS on ${name} has routes to its neighbours and the clients`);
  const node = nodes.addSection(name, { origin: { kind: 'director', name }, guesses });
  node.add('kind', 'director');
  // With packet sockets, the kernel would have the fixed address too, and reset the translated connections.
  if (instances.length > 0 && hasFixedSnatAddress(name, context)) node.add('ports', 'virtio');
  const interfaces = buildInterfaces(assignments);
  const segments = topology.segments.filter((s) => s.name in interfaces);
  for (const segment of segments) node.add(segment.name, interfaces[segment.name]);
  const devices = segments.filter((s) => s.devices.has(name)).map((s) => [s.name, s.devices.get(name)] as const);
  node.addOptional('interface_names', toYamlMap(devices));
  const portNames = devices.flatMap(([segment, device = '']) => {
    const port = config.ports.get(device);
    return port === undefined || port === parseKniName(device) ? [] : [[segment, port] as const];
  });
  node.add('port_names', toYamlMap(portNames));
  node.addOptional('routes', toYamlMap(listDirectorRoutes(director, context)));
  const lips = listImportedLips(name, context);
  const guessedLips = lips.filter((lip) => !config.lips.some(({ text }) => text === lip));
  if (lips.length > 0)
    node.add('lips', lips, {
      guesses: guessedLips.map((lip) => `${name} has no LIP of its own for these real servers; expecting ${lip}`),
    });
  const ports = services.flatMap(({ config }) =>
    config.sorry && isLoopback(config.sorry.address) ? listSorryPorts(config) : [],
  );
  // The directors of a cluster run the same programs, whichever of them tracks one.
  const standIns = [...input.standIns.values()];
  if (probeTargets.some(({ shared }) => shared.members.some((m) => m.director === name)))
    ports.push(`${probePort}/tcp`);
  ports.push(...standIns.flatMap((s) => [...s.ports]));
  if (ports.length > 0) node.addOptional('serve', new Set(ports));
  const [routedPath] = context.routedPaths;
  if (routedPath)
    node.add('sysctls', {
      [routedPath.address.family === 4 ? 'net.ipv4.ip_forward' : 'net.ipv6.conf.all.forwarding']: 1,
    });
  if (instances.length > 0) node.add('carrier', true);
  const copies = input.copies.get(name);
  if (!copies) return;
  node.add('keepalived', copies.keepalived);
  if (copies.keepalived) node.add('config_test', false);
  else node.add('manual', true);
  node.add('config_id', director.configId);
  node.add(
    'environment',
    toYamlMap(director.environment.map((pair) => [pair.replace(/=.*/s, ''), pair.slice(pair.indexOf('=') + 1)])),
  );
  node.add('setup', copies.setup);
  const programs: [string, object][] = [...new Map(standIns.flatMap((s) => [...s.programs]))];
  const mailProgram = buildMailProgram(director, context);
  if (mailProgram) programs.push(['msmtpd', mailProgram]);
  node.add('packages', mailProgram && [MSMTPD_PACKAGE]);
  node.addOptional('programs', toYamlMap(programs));
  if (Object.keys(copies.files).length === 0) return;
  const files = node.addSection('files');
  for (const [path, copy] of Object.entries(copies.files)) files.addOptional(path, copy, undefined, `files:${path}`);
}

function listDirectorRoutes(
  { name, machine, config }: ImportedDirector,
  { topology }: ImportContext,
): readonly RouteEntry[] {
  const subnets = (topology.directors.get(name) ?? []).map((a) => a.subnet);
  // A DPVS script that has routes and names its clients must reach them without the lab's default route.
  const namesClients = config.tree.length === 0 && config.services.some(({ dpvs }) => dpvs.allow);
  const scriptGateways = namesClients ? config.gateways : [];
  const routes = [
    ...[4, 6]
      .filter((family) => !scriptGateways.some((gateway) => gateway.family === family))
      .flatMap((family) => topology.router.find((a) => a.address.family === family && subnets.includes(a.subnet)) ?? [])
      .map((a) => toDefaultRoute(a.address)),
    ...topology.backendRouters.flatMap(({ front, back }) =>
      back.map((a): RouteEntry => [formatInferredSubnet(a.subnet), front.address.text]),
    ),
    ...(machine?.routes ?? [])
      .filter((r) => r.to !== 'default' && subnets.some((subnet) => subnetContains(subnet, r.via)))
      .map((r): RouteEntry => [r.to, r.via.text]),
  ];
  return [...new Map(routes.map((route) => [route.join(), route])).values()];
}

function addServer(nodes: ImportSection, server: InferredServer, context: ImportContext): void {
  const services = context.services.map((s) => s.config);
  const findRealServers = (s: VirtualServerConfig) => s.realServers.filter((r) => hasAddress(server, r.address));
  const sorryServices = services.filter((s) => s.sorry && hasAddress(server, s.sorry.address));
  const isRealServer = services.some((s) => findRealServers(s).length > 0);
  const ports = isRealServer
    ? services.flatMap((s) => findRealServers(s).flatMap((r) => listHealthCheckPorts(s, r)))
    : sorryServices.flatMap(listSorryPorts);
  // A sorry server that receives packets addressed to the VIP must be set up like a real server.
  const needsVip = sorryServices.some((s) => modes[s.mode].forwardingPath.target === 'vip');
  const { routes, guesses } = inferReturnRoutes(server, context);
  const node = {
    kind: isRealServer || needsVip ? 'realserver' : 'host',
    ...buildInterfaces(server.assignments),
    routes: toYamlMap(routes),
    serve: ports.length > 0 ? new Set(ports) : undefined,
  };
  nodes.add(server.name, node, { origin: { kind: 'real', name: server.assignments[0]?.address.text ?? '' }, guesses });
}

/** Chooses a server's default routes from the machine facts, or else from the forwarding modes of its services. */
function inferReturnRoutes(
  server: InferredServer,
  { input, topology, services, instances, pinnedServers }: ImportContext,
): { readonly routes: readonly RouteEntry[]; readonly guesses: readonly string[] } {
  const machine = input.machines.find((m) => m.addresses.some((a) => hasAddress(server, a.address)));
  const masters = instances.flatMap((s) => findHighestPriorityMember(s)?.director ?? []);
  const directorAddresses = [...masters, ...topology.directors.keys()].flatMap((d) => topology.directors.get(d) ?? []);
  const vips = instances.flatMap((s) => s.instance.vips.map((v) => v.address));
  const usedModes = MODES.filter((m) => server.modes.has(m));
  const directReplyMode = usedModes.find((m) => modes[m].forwardingPath.replySender === 'real-server');
  const lips = usedModes.some((m) => modes[m].needsLips) ? [...topology.lips.values()].flat() : [];
  const gateways = new Map<number, Address>();
  const guesses: string[] = [];
  for (const { subnet, address } of server.assignments) {
    if (gateways.has(address.family)) continue;
    const findOnSubnet = (list: readonly AddressAssignment[]) => list.find((a) => a.subnet === subnet)?.address;
    const director = findOnSubnet(directorAddresses);
    const router = findOnSubnet(topology.router);
    const localVips = vips.filter((vip) => subnetContains(subnet, vip));
    const actualGateway = machine?.routes.find((r) => r.to === 'default' && subnetContains(subnet, r.via))?.via;
    let gateway = [...localVips, director, router].find((a) => a && a.text === actualGateway?.text);
    // NAT replies must pass through the director, and so must replies to a LIP on another subnet.
    const repliesViaDirector =
      usedModes.some((m) => requiresDirectorAsGateway(modes[m].forwardingPath)) ||
      lips.some((lip) => lip.family === address.family && !subnetContains(subnet, lip));
    if (!gateway && repliesViaDirector) {
      const failoverGateway =
        localVips.find((vip) => !services.some((s) => s.config.vip.text === vip.text)) ??
        localVips[0] ??
        findOnSubnet(topology.backendRouters.flatMap((r) => r.back));
      gateway = failoverGateway ?? director;
      if (!gateway) continue;
      if (failoverGateway || input.directors.length === 1)
        guesses.push(
          `${server.name}'s default gateway is ${gateway.text}, so that its replies return through the director`,
        );
      else {
        pinnedServers.add(server);
        guesses.push(
          `${server.name}'s gateway is a director's fixed address, which does not fail over: no VRRP instance has an address in ${formatInferredSubnet(subnet)}`,
        );
      }
      if (directReplyMode)
        guesses.push(
          `${server.name} serves both NAT and ${directReplyMode.toUpperCase()}, so its replies go through the director`,
        );
    }
    if (directReplyMode) gateway ??= router;
    if (gateway) gateways.set(address.family, gateway);
  }
  return { routes: [...gateways.values()].map(toDefaultRoute), guesses };
}

function hasAddress(server: InferredServer, address: Address): boolean {
  return server.assignments.some((a) => a.address.text === address.text);
}

function toDefaultRoute(gateway: Address): RouteEntry {
  return [gateway.family === 4 ? 'default' : '::/0', gateway.text];
}

/** Returns the sorry server's port as `PORT/PROTOCOL`, if the service has one. */
function listSorryPorts(service: VirtualServerConfig): readonly string[] {
  const { sorry, protocol } = service;
  return sorry ? [`${sorry.port}/${toServedProtocol(inferServiceApp(service) ?? 'http', protocol)}`] : [];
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

function describeGuessedAddresses(assignments: readonly AddressAssignment[], owner: string): string[] {
  return assignments
    .filter((a) => a.isGuessed)
    .map(({ segment, subnet, address, isAbsentOnMachine }) =>
      isAbsentOnMachine
        ? `${owner}'s address in ${formatInferredSubnet(subnet)}: ip addr shows none, so the lab assigns ${address.text}; the result does not show that the machine works without it`
        : `${owner}'s address on ${segment.name} is unknown; using the free address ${address.text}`,
    );
}
