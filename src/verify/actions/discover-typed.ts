// Finds the services that the user has typed into blank nodes, from the kernel's table, addresses and sockets. That works
// for any program. The kinds of the nodes say what is intended: every real server serves, and every director can take over.

import { isDeepStrictEqual } from 'node:util';
import { createFaultStep } from '../../config/derive/scenario.ts';
import { listUnpredictedFaults } from '../../config/derive/unknown-timers.ts';
import { describeCustomApp } from '../../core/model/derived-services.ts';
import { PROTOCOLS, SCHEDULERS } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getNodeAddresses,
  hasAddress,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isVirtualService, type RealServer, type Service, type VirtualService } from '../../core/model/service.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import { parseLinks, parseUnits, readMachine, type Sections } from '../../deploy/machines/state.ts';
import { readTypedHints, type TypedHints } from '../../programs/common/typed-hints.ts';
import { findModeByMethodName } from '../../programs/drivers/methods.ts';
import { formatTableEntryKey, type TableService } from '../../programs/drivers/table-entry.ts';
import { FIRST_EPHEMERAL_PORT, parseListeners } from './discover-services.ts';

/** What runs on a blank node. */
export interface Machine {
  readonly node: LabNode;
  readonly state: Sections;
  readonly table: readonly TableService[];
}

/** Covers a health check or a Pacemaker monitor that runs once a minute, and the dead interval of OSPF. */
const RECOVERY_TIMEOUT_MS = 90_000;
/** The default hold time is 180 s in FRR, and 240 s in BIRD. */
const BGP_RECOVERY_TIMEOUT_MS = 270_000;
/** The services whose ports are not meant for the clients. */
const MANAGEMENT_UNIT =
  /^(systemd-.*|ssh|pcsd.*|corosync.*|heartbeat|conntrackd|frr|bird6?|exabgp|rpc.*|chrony|ntp.*|snmpd|.*exporter)$/;

const BALANCER_UNIT = /^(keepalived|haproxy|nginx|ldirectord|pacemaker|corosync|frr|bird6?)$/;

function listDaemons({ state }: Machine): readonly string[] {
  const units = parseUnits(state).filter(({ subState }) => subState === 'running');
  return [...units.map(({ name }) => name), ...(state['daemons'] ?? [])];
}

function readHints(machines: readonly Machine[]): TypedHints {
  return readTypedHints(machines.flatMap(({ state }) => state['configuration'] ?? []));
}

/** Lists the sockets that clients are meant to reach, each with the systemd service that has it, if any. */
function listListeners(machine: Machine, address = '0.0.0.0') {
  const { listeners = [], processes = [] } = machine.state;
  const units = new Map(processes.map((line) => line.trim().split(/ +/) as [string, string]));
  return listeners.flatMap((line) => {
    const unit = /(.*)\.service$/.exec(units.get(/pid=(\d+)/.exec(line)?.[1] ?? '') ?? '')?.[1];
    return parseListeners(line, address)
      .filter(({ protocol, port }) => protocol === 'tcp' || (port < FIRST_EPHEMERAL_PORT && line.includes('pid=')))
      .filter(
        (socket) =>
          !/^(127\.|::1$)/.test(socket.address) && !readHints([machine]).statisticsPorts.includes(socket.port),
      )
      .flatMap((socket) => (MANAGEMENT_UNIT.test(unit ?? '') ? [] : { ...socket, unit }));
  });
}

/** Lists the addresses that the lab file does not give a node. */
function listAddedAddresses({ node, state }: Machine) {
  return parseLinks(state).flatMap(({ ifname, addr_info: addresses }) =>
    addresses
      .filter(({ local }) => !/^(127\.|::1$|fe80:)/.test(local) && !hasAddress(node, local))
      .map(({ local }) => ({
        address: local,
        isOnLoopback: ifname === 'lo',
        isOnInterface: node.interfaces.some(({ name }) => name === ifname),
      })),
  );
}

function listTableRows(machines: readonly Machine[]) {
  return machines.flatMap(({ table }) => table.flatMap(({ realServers }) => realServers));
}

function holds(machine: Machine, vip: string): boolean {
  return hasAddress(machine.node, vip) || listAddedAddresses(machine).some(({ address }) => address === vip);
}

/** Returns the items that pass a test, or all if none does. */
function prefer<T>(items: readonly T[], test: (item: T) => unknown): readonly T[] {
  return items.some(test) ? items.filter(test) : items;
}

/** Returns the directors, or in a lab without any, the servers that have a VIP. */
function listBalancers(machines: readonly Machine[]): readonly Machine[] {
  const directors = machines.filter(({ node }) => node.kind === 'director');
  return directors[0]
    ? directors
    : machines.filter((machine) => listAddedAddresses(machine)[0] && listListeners(machine)[0]);
}

/** Returns the addresses at which clients reach the programs of the balancers. */
function listFrontAddresses(lab: Lab, balancers: readonly Machine[]): readonly string[] {
  const isOnSubnetOf = (kind: LabNode['kind'], address: string) =>
    lab.nodes.some((node) => node.kind === kind && findSubnetLink(node, address));
  const bound = balancers.flatMap((machine) => listListeners(machine)).map(({ address }) => address);
  const added = balancers.flatMap(listAddedAddresses);
  const isShared = (address: string) => added.filter((other) => other.address === address).length > 1;
  // An address on the loopback interface of one director is its router ID.
  const held = prefer(added, ({ address, isOnLoopback }) => !isOnLoopback || isShared(address)).map(
    ({ address }) => address,
  );
  const vips = [...held, ...readHints(balancers).vips];
  const own = balancers.flatMap(({ node }) => getNodeAddresses(node));
  // The others are gateways of the real servers.
  const isForClients = (address: string) => isOnSubnetOf('client', address) || isShared(address);
  const front = prefer(
    prefer(vips[0] ? vips : own, isForClients),
    (a) => isForClients(a) || !isOnSubnetOf('realserver', a),
  );
  return [...front, ...bound.filter((address) => !['*', '0.0.0.0', '::', ...(vips[0] ? own : [])].includes(address))];
}

function createService(vip: string, port: number, protocol: Service['protocol']): Service {
  const name = `${formatEndpoint(vip, port)}${protocol === 'tcp' ? '' : `/${protocol}`}`;
  return { name, vip, port, protocol, ...describeCustomApp(protocol, undefined) };
}

/** Adds the mode and the real servers of a table entry, if the lab file lets lvslab follow its packets. */
function withTableEntry(lab: Lab, service: Service, entry: TableService): Service | VirtualService {
  const realServers = entry.realServers.flatMap(({ address, port, weight, forward }): RealServer | [] => {
    const [node, mode] = [findNodeByAddress(lab, address)?.name, findModeByMethodName(forward)];
    return node && mode ? { node, address, port, weight, mode } : [];
  });
  const [mode, scheduler] = [realServers[0]?.mode, SCHEDULERS.find((name) => name === entry.scheduler)];
  if (!mode || !scheduler || uniqueBy(realServers, ({ node }) => node).length < entry.realServers.length)
    return service;
  const { persistence, flags, mask = getAddressFamily(service.vip) === 4 ? 32 : 128 } = entry;
  return {
    ...service,
    mode,
    scheduler,
    realServers,
    hashesPort: flags.some((flag) => flag.includes('-port')),
    ...(flags.includes('ops') && { ops: true }),
    ...(persistence && { persistence: { timeoutMs: 1000 * persistence, mask } }),
  };
}

function listTypedServices(lab: Lab, balancers: readonly Machine[]): readonly Service[] {
  const entries = balancers.flatMap((machine) => machine.table.map((entry) => ({ machine, entry })));
  entries.sort((a, b) => Number(holds(b.machine, b.entry.address)) - Number(holds(a.machine, a.entry.address)));
  const forwarded = entries.flatMap(({ machine, entry }) => {
    const protocol = PROTOCOLS.find((name) => name === entry.protocol);
    if (!protocol || entry.port === 0) return [];
    const service = createService(entry.address, entry.port, protocol);
    // With ECMP or a virtual MAC address, packets do not show which director is active.
    const isHidden = listAddedAddresses(machine).some((a) => a.address === entry.address && !a.isOnInterface);
    return isHidden && balancers[1] ? service : withTableEntry(lab, service, entry);
  });
  const served = listFrontAddresses(lab, balancers).flatMap((vip) =>
    balancers
      .flatMap((machine) => listListeners(machine, vip))
      .flatMap(({ servesVip, port, protocol }) => (servesVip ? createService(vip, port, protocol) : [])),
  );
  const missing = readHints(balancers).virtualServers.flatMap(({ address, port }) =>
    port && !forwarded.some((s) => s.vip === address && s.port === port) ? createService(address, port, 'tcp') : [],
  );
  return uniqueBy([...forwarded, ...served, ...missing], ({ name }) => name).filter(
    ({ protocol, vip, port }) => !lab.untestedServices?.includes(`${protocol} ${formatEndpoint(vip, port)}`),
  );
}

/** Returns a blank node with the programs that listen on it. */
function withPrograms(node: LabNode, machines: readonly Machine[]): LabNode {
  const machine = machines.find((one) => one.node === node);
  if (!machine) return node;
  const programs = [...groupBy(listListeners(machine), ({ unit }) => unit ?? '')]
    .filter(([name]) => name !== '')
    .map(([name, own]) => ({ name, command: '', ready: own.map(({ protocol, port }) => `${protocol}:${port}`) }));
  return { ...node, programs };
}

/** Reports the ports that have statistics and no backend, unless that is known to be intended. */
function findMissingBackends(lab: Lab, machines: readonly Machine[]): readonly FileFinding[] {
  return [...new Set(machines.flatMap((machine) => readHints([machine]).ambiguousPorts))]
    .filter(
      (port) => !lab.untestedServices?.some((service) => service.startsWith('tcp ') && service.endsWith(`:${port}`)),
    )
    .map((port) => ({
      id: 'files.tested',
      subject: `port ${port}`,
      verdict: 'inconclusive',
      actual: `HAProxy has statistics there, but no \`default_backend\`; if that is intended, add \`untested: ["tcp VIP:${port}"]\` to the lab file`,
    }));
}

/** Returns the lab with the services of its blank nodes, and a scenario for them. */
export function withTypedServices(lab: Lab, machines: readonly Machine[]): Lab {
  const services = listTypedServices(lab, listBalancers(machines));
  const entries = machines.flatMap(({ table }) => table.filter(({ port }) => port === 0).map(formatTableEntryKey));
  const findings = [...new Set(entries)].flatMap((subject): FileFinding | [] => {
    const actual = 'the table does not show its VIP and ports; declare it under `services` in the lab file';
    return lab.untestedServices?.includes(subject)
      ? []
      : { id: 'files.tested', subject, verdict: 'inconclusive', actual };
  });
  findings.push(...findMissingBackends(lab, machines));
  for (const { node, state } of machines)
    for (const { name } of parseUnits(state).filter(
      (unit) => unit.state === 'failed' && BALANCER_UNIT.test(unit.name),
    )) {
      const actual = `${name} has failed; run \`journalctl -u ${name}\` on ${node.name}`;
      findings.push({
        id: 'program.running',
        subject: `${node.name}/${name}`,
        verdict: 'failed',
        actual,
        node: node.name,
      });
    }
  if (!services[0] && !findings[0]) return lab;
  const balancers = listBalancers(machines);
  const { servers, mayHaveIdleServers: mayBeIdle, managesTable } = readHints(balancers);
  const usesBgp = machines.some(({ state }) => state['listeners']?.some((line) => line.includes(':179 ')));
  const timed = services.map((service) => {
    const active = balancers.toSorted((a, b) => Number(holds(b, service.vip)) - Number(holds(a, service.vip)));
    const unknownTimers = {
      recoveryMs: usesBgp ? BGP_RECOVERY_TIMEOUT_MS : RECOVERY_TIMEOUT_MS,
      balancers: active.map(({ node }) => node.name),
      checksServers: managesTable || !isVirtualService(service),
    };
    return { ...service, unknownTimers, ...(isVirtualService(service) && { suspends: 'table' }) };
  });
  const requiredServers = lab.nodes
    .filter((node) => node.kind === 'realserver' && !balancers.some((machine) => machine.node === node))
    .map((node) => {
      const port = servers.find(({ address }) => hasAddress(node, address))?.port;
      return { node: node.name, mayBeIdle, ...(port && { port }) };
    });
  const { startsUnconfigured: _, ...rest } = lab;
  const found: Lab = {
    ...rest,
    nodes: lab.nodes.map((node) => withPrograms(node, machines)),
    services: (timed as Service[]).filter(isVirtualService),
    blackBoxServices: timed.filter((service) => !isVirtualService(service)),
    requiredServers,
    findings,
  };
  const contracts = services.map(({ name }) => ({ kind: 'contract', service: name }) as const);
  const faults = listUnpredictedFaults(found).flatMap((texts) => createFaultStep(found, texts));
  return { ...found, scenario: [...contracts, ...faults] };
}

/** Returns whether a daemon may still be about to add a VIP, a service or a real server. */
function mayBeStarting(lab: Lab, machines: readonly Machine[]): boolean {
  const balancers = listBalancers(machines);
  const services = listTypedServices(lab, balancers);
  const rows = listTableRows(balancers);
  const lacksServer = lab.nodes.some(
    (node) =>
      node.kind === 'realserver' && !rows.some(({ address, weight }) => weight > 0 && hasAddress(node, address)),
  );
  const lacksVip = balancers.length > 1 && !balancers.some((machine) => listAddedAddresses(machine)[0]);
  const lacksTable = readHints(balancers).virtualServers.length > 0 && !rows[0];
  const isIncomplete =
    !services[0] || lacksTable || lacksVip || (lacksServer && balancers.some(({ table }) => table[0]));
  return isIncomplete && balancers.some((machine) => listDaemons(machine)[0]);
}

/** Returns whether a lab has blank nodes and a client, and declares neither services nor a scenario. */
export function needsTypedDiscovery(lab: Lab): boolean {
  const hasClient = lab.nodes.some(({ kind }) => kind === 'client');
  return hasClient && lab.nodes.some(({ isBlank }) => isBlank) && !lab.scenario[0] && !listServices(lab)[0];
}

/** Completes such a lab from what runs on it. */
export async function discoverTypedServices(executor: LabExecutor, lab = executor.lab): Promise<Lab> {
  if (!needsTypedDiscovery(lab)) return lab;
  const nodes = lab.nodes.filter(({ isBlank }) => isBlank);
  const read = async (node: LabNode): Promise<Machine> => ({
    node,
    state: await readMachine(executor, node.name, 'programs'),
    table: getDirectors(lab).includes(node) ? (await executor.getAdmin(node.name).readServers()).services : [],
  });
  let machines: readonly Machine[] = [];
  const hasStarted = async () => {
    const previous = listBalancers(machines).map(listAddedAddresses);
    machines = await Promise.all(nodes.map(read));
    const current = listBalancers(machines).map(listAddedAddresses);
    // The faults are planned for the active director, and a backup has the VIP for a moment after a restart.
    const hasSettled = current.length < 2 || isDeepStrictEqual(previous, current);
    return (hasSettled && !mayBeStarting(lab, machines)) || undefined;
  };
  await executor.clock.pollUntil(hasStarted, {
    timeoutMs: RECOVERY_TIMEOUT_MS,
    intervalMs: 5000,
    signal: executor.signal,
  });
  return withTypedServices(lab, machines);
}
