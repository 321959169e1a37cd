// What blank nodes add to a lab besides their files: the addresses, sockets and programs that were found on them. The kinds of the
// nodes say what is intended: every real server serves, and every director can take over.

import { describeCustomApp } from '../../core/model/derived-services.ts';
import { toFact } from '../../core/model/facts.ts';
import { PROTOCOLS } from '../../core/model/keywords.ts';
import type { Lab, RequiredServer } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findSubnetLink,
  getDirectors,
  getNode,
  getNodeAddresses,
  getPreferredMasters,
  getRoutingDomains,
  getServiceVrrpInstances,
  hasAddress,
  isVipManaged,
  listNodesOfKind,
  listServices,
} from '../../core/model/lookup.ts';
import { lacksKeepalivedUnit, type Machine } from '../../core/model/machine.ts';
import type { LabNode, UserProgram } from '../../core/model/node.ts';
import { isSocket, isWildcard, listensOn } from '../../core/model/proxy.ts';
import { findServerNode } from '../../core/model/proxy-servers.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import {
  type BlackBoxService,
  isVirtualService,
  type Service,
  type UnknownTimers,
  type VirtualService,
} from '../../core/model/service.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { formatWarning } from '../../core/model/warnings.ts';
import { formatEndpoint, isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { CUSTOM_BUILD_DRIVER } from '../../programs/drivers/index.ts';
import { listServers, listTakeoverPrograms, withNames } from '../import/cluster.ts';
import type { DeriveContext, Topology } from './context.ts';
import { UNKNOWN_RECOVERY_MS } from './unknown-timers.ts';

/** The default hold time is 180 s in FRR, and 240 s in BIRD. */
const BGP_RECOVERY_MS = 270_000;
const BGP_PORT = 179;
const HTTP_PORT = 80;
/** The services whose ports are not meant for the clients. */
const MANAGEMENT_UNIT =
  /^(systemd-.*|ssh|pcsd.*|corosync.*|heartbeat|conntrackd|frr|bird6?|exabgp|rpc.*|chrony|ntp.*|snmpd|.*exporter)$/;
const BALANCER_UNIT = /^(dpvs|keepalived|haproxy|nginx|ldirectord|pacemaker|corosync|conntrackd|frr|bird6?)$/;

function listClientSockets({ sockets }: Machine): Machine['sockets'] {
  return sockets.filter(({ unit = '' }) => !MANAGEMENT_UNIT.test(unit));
}

/** Lists the programs that serve clients, each with its ports, and those that balance them. */
export function listMachinePrograms(machine: Machine): readonly UserProgram[] {
  const sockets = listClientSockets(machine);
  const listPorts = (name: string) => sockets.filter(({ unit }) => unit === name).map((s) => `${s.protocol}:${s.port}`);
  return machine.units
    .filter(({ isRunning }) => isRunning)
    .map(({ name, restartDelayMs }) => ({
      name,
      command: `systemctl start ${name}`,
      ready: [...new Set(listPorts(name))],
      ...(restartDelayMs !== undefined && { restartDelayMs }),
    }))
    .filter(({ name, ready }) => ready.length > 0 || BALANCER_UNIT.test(name));
}

/** Returns the machines of the directors, or in a lab without any, of the servers that have a VIP. */
function listBalancers({ nodes, machines }: Pick<Topology, 'nodes' | 'machines'>): readonly Machine[] {
  const directors = getDirectors({ nodes }).map(({ name }) => name);
  if (directors.length > 0) return machines.filter(({ node }) => directors.includes(node));
  return machines.filter((machine) => machine.addresses.length > 0 && listClientSockets(machine).length > 0);
}

/** Returns the items that pass a test, or all if none does. */
function prefer<T>(items: readonly T[], test: (item: T) => boolean): readonly T[] {
  return items.some(test) ? items.filter(test) : items;
}

/** Lists the addresses that the balancers have besides those of the lab file, and that are meant for the clients. */
export function listMachineVips(topology: Topology): readonly string[] {
  const { nodes, cluster } = topology;
  const isOnSubnetOf = (kind: LabNode['kind'], address: string) =>
    listNodesOfKind({ nodes }, kind).some((node) => findSubnetLink(node, address));
  const added = listBalancers(topology).flatMap(({ addresses }) => addresses);
  const isShared = (address: string) => added.filter((other) => other.address === address).length > 1;
  // An address on the loopback interface of one director is its router ID.
  const held = prefer(added, ({ address, device }) => device !== 'lo' || isShared(address));
  const all = new Set([...held.map(({ address }) => address), ...cluster.vips.map(({ address }) => address.text)]);
  const isForClients = (address: string) => isOnSubnetOf('client', address) || isShared(address);
  const preferred = prefer([...all], isForClients);
  // The others are gateways of the real servers.
  return prefer(preferred, (address) => isForClients(address) || !isOnSubnetOf('realserver', address));
}

/** Declares a service for each port on which a balancer listens, and that no file explains. */
export function declareListeners(topology: Topology): Record<string, Pick<Service, 'vip' | 'port' | 'protocol'>> {
  const { nodes, cluster, file } = topology;
  const balancers = listBalancers(topology);
  const vips = listMachineVips(topology);
  const own = balancers.flatMap(({ node }) => getNodeAddresses(getNode({ nodes }, node)));
  const isOnClientSubnet = (address: string) => nodes.some((n) => n.kind === 'client' && findSubnetLink(n, address));
  const fronts = vips.length > 0 ? vips : prefer(own, isOnClientSubnet);
  const proxies = cluster.directors.flatMap(({ proxy }) => proxy ?? []);
  const endpoints = balancers
    .flatMap(listClientSockets)
    .filter(({ unit }) => !proxies.some(({ program }) => program === unit))
    .flatMap((socket) => {
      const isElsewhere = !isWildcard(socket) && !own.includes(socket.address);
      const addresses = isElsewhere ? [socket.address] : fronts.filter((vip) => listensOn(socket, vip));
      return addresses.map((vip) => ({ vip, port: socket.port, protocol: socket.protocol }));
    });
  const isForwarded = ({ vip, port, protocol }: (typeof endpoints)[number]) =>
    cluster.services.some((s) => s.vip.text === vip && s.protocol === protocol && [0, port].includes(s.port));
  const isNamed = ({ vip, port, protocol }: (typeof endpoints)[number]) =>
    file.untested?.includes(`${protocol} ${formatEndpoint(vip, port)}`) ||
    Object.values(file.services ?? {}).some((s) => s.vip === vip && s.port === port);
  const distinct = uniqueBy(endpoints, JSON.stringify).filter((one) => !isForwarded(one) && !isNamed(one));
  const named = withNames(distinct, ({ port, protocol }) => `port${port}${protocol === 'udp' ? 'udp' : ''}`);
  return Object.fromEntries(named.map(({ name, ...endpoint }) => [name, endpoint]));
}

/** Lists the directors whose tables or files have a virtual service. */
function listConfiguredDirectors({ cluster }: Topology, { vip, protocol }: Service): readonly string[] {
  return cluster.directors
    .filter(({ config }) => config.services.some((s) => s.vip.text === vip && s.protocol === protocol))
    .map(({ name }) => name);
}

/** Returns whether a script or a cluster manager may load a service's table only on the director that has its VIP. */
function movesWithVip(lab: Lab, service: VirtualService, topology: Topology): boolean {
  const isCheckedByKeepalived = service.health && !lab.nodes.some(({ tableManager }) => tableManager);
  if (isCheckedByKeepalived || listConfiguredDirectors(topology, service).length === getDirectors(lab).length)
    return false;
  const members = topology.cluster.sharedInstances.flatMap((shared) => shared.members);
  return !isVipManaged(lab, service) || members.some((member) => listTakeoverPrograms(member).length > 0);
}

/** Lists the balancers, beginning with the one that has a service's VIP while all are healthy. */
function listActiveFirst(lab: Lab, service: Service, balancers: readonly Machine[]): readonly string[] {
  const masters = getServiceVrrpInstances(lab, service).flatMap(getPreferredMasters);
  const isActive = ({ node, addresses }: Machine) =>
    masters.length > 0
      ? masters.some((master) => master.node === node)
      : addresses.some(({ address }) => address === service.vip);
  return balancers.toSorted((a, b) => Number(isActive(b)) - Number(isActive(a))).map(({ node }) => node);
}

/** Returns what is unknown about a service. Undefined if the files that were read explain all that happens to it. */
function findUnknownTimers(lab: Lab, service: Service, topology: Topology): UnknownTimers | undefined {
  const balancers = listBalancers(topology);
  const hasUnknownFailover = balancers.length > 1 && !isVipManaged(lab, service);
  const hasUnknownTable = isVirtualService(service) && movesWithVip(lab, service, topology);
  // The file of a table manager is read only where it runs, so the checks of a backup are unknown.
  const checksServers = isVirtualService(service)
    ? hasUnknownTable && service.health !== undefined
    : !(service as BlackBoxService).backends && listRequiredServers(lab, topology).length > 0;
  if (balancers.length === 0 || !(hasUnknownFailover || checksServers || hasUnknownTable)) return undefined;
  const usesBgp = balancers.some(({ sockets }) => sockets.some(({ port }) => port === BGP_PORT));
  return {
    recoveryMs: usesBgp ? BGP_RECOVERY_MS : UNKNOWN_RECOVERY_MS,
    balancers: listActiveFirst(lab, service, balancers),
    checksServers,
  };
}

/**
 * Lists the real servers that the daemons' files leave out. A table, or a program without a reader, cannot show that: a health
 * check may have removed the server.
 */
function listUnconfiguredServers(lab: Lab, { cluster, machines }: Topology): readonly string[] {
  const tables = machines.flatMap(({ files }) => files['ipvsadm'] ?? []);
  const virtualServers = cluster.directors.flatMap(({ config }) => config.services);
  const backends = cluster.directors.flatMap(({ proxy }) => proxy?.backends ?? []);
  const hosts = [
    ...virtualServers.flatMap(listServers).map(({ address }) => address.text),
    ...backends.flatMap(({ servers }) => servers).map(({ host }) => host),
  ];
  const isFromTable = virtualServers.some(({ location }) => tables.includes(location.file));
  const hasUnknownServers = lab.blackBoxServices?.some((service) => service.backends === undefined);
  const hasHostNames = hosts.some((host) => !parseAddress(host));
  if (hosts.length === 0 || isFromTable || hasUnknownServers || hasHostNames) return [];
  return lab.nodes
    .filter((node) => node.kind === 'realserver' && !hosts.some((host) => hasAddress(node, host)))
    .map(({ name }) => name);
}

function describeUnconfiguredServer(node: string): FileFinding {
  const warning = { id: 'unused-server', node } as const;
  return { id: 'files.safe', subject: node, verdict: 'warning', warning, actual: formatWarning(warning) };
}

/** Lists the real servers that no virtual service uses, each with the ports that a proxy's files name. */
function listRequiredServers(lab: Lab, topology: Topology): readonly RequiredServer[] {
  const balancers = listBalancers(topology).map(({ node }) => node);
  const listed = lab.services.flatMap((service) => [...getSchedulableServers(service), service.sorry ?? []].flat());
  const backends = topology.cluster.directors.flatMap(({ proxy }) => proxy?.backends ?? []);
  // The lab may have found no request for a backend, or may leave its service out.
  const hasSeveralBackends = new Set(backends.map(({ name }) => name)).size > 1;
  const listPorts = (node: LabNode): readonly RequiredServer[] =>
    backends.flatMap(({ servers, mayHaveIdleServers = false }) =>
      servers
        .filter(({ host }) => hasAddress(node, host))
        .map(({ port }) => ({ node: node.name, port, mayBeIdle: mayHaveIdleServers || hasSeveralBackends })),
    );
  const servers = lab.nodes
    .filter(({ kind, name }) => kind === 'realserver' && !balancers.includes(name))
    .filter(({ name }) => !listed.some(({ node }) => node === name))
    .flatMap((node) => (listPorts(node).length > 0 ? listPorts(node) : [{ node: node.name }]));
  return uniqueBy(servers, ({ node, port }) => `${node} ${port}`);
}

/** Leaves out what a proxy's files only suggest about the lab's own servers, since no stand-in is there to confirm it. */
function omitGuesses({ servers: _, response: __, reachesStandIns: ___, ...service }: BlackBoxService): BlackBoxService {
  return service;
}

/** With ECMP or a virtual MAC address that no file explains, packets do not show which director is active. */
function hidesActiveDirector(lab: Lab, service: Service, { machines }: Topology): boolean {
  const isOffInterface = ({ node, addresses }: Machine) =>
    addresses.some(
      ({ address, device }) => address === service.vip && !getNode(lab, node).interfaces.some((i) => i.name === device),
    );
  const directors = machines.filter(({ node }) => getNode(lab, node).kind === 'director');
  return directors.length > 1 && !isVipManaged(lab, service) && directors.some(isOffInterface);
}

function toBlackBoxService({ name, vip, port, protocol }: Pick<Service, 'name' | 'vip' | 'port' | 'protocol'>) {
  return { name, vip, port, protocol, ...describeCustomApp(protocol, undefined) } satisfies BlackBoxService;
}

/** Returns whether a server is not the user's, so that it responds only if the lab has set it up. */
function needsStandIn(address: string, { file, nodes }: Topology): boolean {
  return file.stand_ins === true && !findNodeByAddress({ nodes }, address)?.isBlank;
}

/** Lists the virtual servers of blank directors that the model cannot describe. Requests still show whether their servers work. */
function listUnmodelledServices({ findings = [] }: Lab, topology: Topology) {
  const services = listBalancers(topology).length > 0 ? topology.cluster.services : [];
  const ownServices = services.filter(
    (one) => !listServers(one).some(({ address }) => needsStandIn(address.text, topology)),
  );
  return ownServices.flatMap(({ name, vip, port, protocol: text, mark }) => {
    const protocol = PROTOCOLS.find((known) => known === text);
    const subject = `${protocol} ${formatEndpoint(vip.text, port)}`;
    const finding = findings.find((one) => one.id === 'files.tested' && one.subject === subject);
    if (!finding || !protocol || port === 0 || mark !== undefined) return [];
    return { finding, service: toBlackBoxService({ name, vip: vip.text, port, protocol }) };
  });
}

/** A table does not say what the user's servers speak. HTTP is only the default, unless the port or the health check confirms it. */
function withAppDetection(service: VirtualService, { file }: Topology): VirtualService {
  const { name, app, port, protocol, health, hasCustomServers } = service;
  const isChecked = health?.probe.kind === 'http' && health.port === undefined;
  const isKnown = app !== 'http' || port === HTTP_PORT || isChecked || file.services?.[name]?.app !== undefined;
  return hasCustomServers && !isKnown ? { ...service, ...describeCustomApp(protocol, undefined) } : service;
}

/** Says what was found instead of a service, as in `no VIP was found on lb1 and lb2; only pcsd listens there`. */
function describeIdleMachines(topology: Topology): string {
  const balancers = listBalancers(topology);
  const machines = balancers.length > 0 ? balancers : topology.machines;
  const vips = listMachineVips(topology);
  const absence = vips.length > 0 ? `no service was found for ${formatList(vips)}` : 'no VIP was found';
  const sockets = machines.flatMap((machine) => machine.sockets);
  const listeners = [...new Set(sockets.map(({ unit, port }) => unit ?? `a program on port ${port}`))];
  const subject = listeners.length > 0 ? `only ${formatList(listeners)}` : 'nothing';
  const nodes = formatList(machines.map(({ node }) => node));
  return `${absence} on ${nodes}; ${subject} ${listeners.length > 1 ? 'listen' : 'listens'} there`;
}

/** Returns a lab whose services say what its files leave unknown, and which servers they must use. */
export function withMachineFacts(resolved: Lab, context: DeriveContext): Lab {
  if (context.machines.length === 0) return resolved;
  const hidden = resolved.services.filter((service) => hidesActiveDirector(resolved, service, context));
  const unmodelled = listUnmodelledServices(resolved, context);
  const isGuessed = ({ name, reachesStandIns }: BlackBoxService) =>
    listBalancers(context).length > 0 && !context.file.services?.[name] && !(context.file.stand_ins && reachesStandIns);
  const others = (resolved.blackBoxServices ?? []).map((s) => (isGuessed(s) ? omitGuesses(s) : s));
  const opaque = [...hidden.map(toBlackBoxService), ...unmodelled.map(({ service }) => service)];
  for (const { vip, port } of opaque)
    context.notes.warn(
      undefined,
      `the table and the packet path of ${formatEndpoint(vip, port)}: only its responses are checked`,
    );
  const lab: Lab = {
    ...resolved,
    services: resolved.services.filter((service) => !hidden.includes(service)),
    ...(context.file.stand_ins && { preparedServices: resolved.services }),
    blackBoxServices: [...others, ...opaque],
    findings: (resolved.findings ?? []).filter((finding) => !unmodelled.some((one) => one.finding === finding)),
    untestedServices: [
      ...(resolved.untestedServices ?? []),
      ...hidden.map(({ protocol, vip, port }) => `${protocol} ${formatEndpoint(vip, port)}`),
    ],
  };
  const withTimers = <S extends Service>(service: S): S => {
    const unknownTimers = findUnknownTimers(lab, service, context);
    return unknownTimers ? { ...service, unknownTimers } : service;
  };
  const withSuspension = (service: VirtualService): VirtualService =>
    movesWithVip(lab, service, context) ? { ...service, suspends: 'table' } : service;
  const timeouts = lab.timeouts ?? listBalancers(context).find((machine) => machine.timeouts)?.timeouts;
  // Without a service, the scenario may be what configures the nodes.
  const servers = listServices(lab).length > 0 ? listRequiredServers(lab, context) : [];
  const unconfigured = listUnconfiguredServers(lab, context).filter((name) =>
    servers.some(({ node }) => node === name),
  );
  const requiredServers = servers.filter(({ node }) => !unconfigured.includes(node));
  return {
    ...lab,
    findings: [...(lab.findings ?? []), ...unconfigured.map(describeUnconfiguredServer)],
    services: lab.services
      .map((service) => withAppDetection(service, context))
      .map(withTimers)
      .map(withSuspension),
    blackBoxServices: (lab.blackBoxServices ?? []).map(withTimers),
    ...(requiredServers.length > 0 && { requiredServers }),
    ...(timeouts && { timeouts }),
    ...(listServices(lab).length + lab.snat.length === 0 && { noServiceReason: describeIdleMachines(context) }),
  };
}

/** Without its files, a program's health checks and timers would go untested. */
export function noteUnreadFiles(context: DeriveContext): void {
  for (const { node, unreadFiles } of context.machines.filter((one) => getNode(context, one.node).kind === 'director'))
    for (const { program, path, isOfSecondInstance } of unreadFiles) {
      const remedy = path.startsWith('/') ? 'it must exist, and be smaller than 1 MB' : 'give it an absolute path';
      const text = isOfSecondInstance
        ? `a second ${program} runs with this file, but lvslab reads only one on each node`
        : `${program} runs with this file, but lvslab cannot read it: ${remedy}`;
      context.notes.omit({ file: `${node}:${path}`, line: 1 }, text, `include ${path}`);
    }
}

/** Finds the balancers that systemd reports as failed. */
export function findFailedUnits(machines: readonly Machine[]): readonly FileFinding[] {
  return machines.flatMap(({ node, units }) =>
    units
      .filter(({ name, hasFailed }) => hasFailed && BALANCER_UNIT.test(name))
      .map(({ name }): FileFinding => {
        const actual = `${name} has failed; run \`journalctl -u ${name}\` on ${node}`;
        const facts = [toFact('failed-unit', node, name)];
        return { id: 'program.running', subject: `${node}/${name}`, verdict: 'failed', actual, facts, node };
      }),
  );
}

/** Finds the servers that a blank director's files name and that no node is. The lab adds none to a running cluster. */
export function findAbsentServers({ cluster, nodes, machines, file }: Topology): readonly FileFinding[] {
  const directors = cluster.directors.filter(({ name }) => machines.some(({ node }) => node === name));
  return directors.flatMap(({ name, config, proxy }) => {
    const realServers = config.services.flatMap(listServers).map(({ address }) => address);
    const backendServers = (proxy?.backends ?? [])
      .flatMap(({ servers }) => servers)
      .filter((server) => !isSocket(server) && !findServerNode({ nodes }, server, name))
      .flatMap(({ host }) => parseAddress(host) ?? []);
    return [...realServers, ...backendServers]
      .filter((address) => !isLoopback(address) && !findNodeByAddress({ nodes }, address.text))
      .filter(({ text }) => !cluster.vips.some(({ address }) => address.text === text))
      .map(({ text }): FileFinding => {
        const actual = `${name} uses it, but no node of the lab file has that address`;
        const remedy = 'a stand-in needs a segment with that address, and the server in the saved files';
        if (file.stand_ins)
          return {
            id: 'files.tested',
            subject: `server ${text}`,
            verdict: 'inconclusive',
            actual: `${actual}; ${remedy}`,
          };
        const facts = [toFact('absent-server', name)];
        return { id: 'files.match', subject: `server ${text}`, verdict: 'failed', actual, facts, node: name };
      });
  });
}

/** Lists what the default scenario cannot show about blank nodes. */
export function listMachineGaps(lab: Lab, machines: readonly Machine[]): readonly string[] {
  const disabled = machines.flatMap(({ node, units }) =>
    units.filter(({ isRunning, isEnabled }) => isRunning && !isEnabled).map(({ name }) => `${name} on ${node}`),
  );
  const notEnabled = disabled.length > 0 ? `; not enabled: ${formatList(disabled)}` : '';
  const faulted = lab.scenario.flatMap((step) => (step.kind === 'fault' ? step.faults.map(({ node }) => node) : []));
  const servers = lab.nodes.filter(({ kind }) => kind === 'realserver').map(({ name }) => name);
  const spared = servers.filter((name) => !faulted.includes(name));
  const unmanaged = listServices(lab).filter((service) => !isVipManaged(lab, service));
  const hasSecondBackup = unmanaged.some(({ unknownTimers }) => (unknownTimers?.balancers.length ?? 0) > 2);
  const withoutUnit = lab.nodes.filter(lacksKeepalivedUnit).map(({ name }) => name);
  return [
    withoutUnit.length > 0 && `faults and reloads of keepalived on ${formatList(withoutUnit)}: start it with systemctl`,
    machines.some(({ isCopy }) => !isCopy) &&
      `power-offs and reboots of blank nodes, which only a copy takes${notEnabled}`,
    servers.length === 0 && 'the servers behind the directors, if any: no other node has `kind: realserver`',
    spared.length > 0 &&
      `the failure of ${formatList(spared)}: either no service was found there, or a server with the same settings was tested instead`,
    hasSecondBackup && 'the loss of two directors at once, so a second backup may never get traffic',
  ].filter((text) => text !== false);
}

/** Returns whether a daemon without a reader may still be about to add a VIP or a service. */
export function mayBeStarting(lab: Lab, machines: readonly Machine[]): boolean {
  const balancers = listBalancers({ nodes: lab.nodes, machines });
  const hasDaemon = balancers.some(({ units }) =>
    units.some(({ name, isRunning }) => isRunning && name !== CUSTOM_BUILD_DRIVER),
  );
  const hasProtocol = lab.vrrp.length > 0 || getRoutingDomains(lab).length > 0;
  const lacksVip = balancers.length > 1 && !hasProtocol && balancers.every(({ addresses }) => addresses.length === 0);
  const lacksService = !hasProtocol && listServices(lab).length + lab.snat.length === 0;
  return hasDaemon && (lacksService || lacksVip);
}
