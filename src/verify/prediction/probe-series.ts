import { listExpectedClients } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { MAX_HELD_CONNECTIONS } from '../../core/model/scheduling.ts';
import { type BlackBoxService, isVirtualService, type Service } from '../../core/model/service.ts';
import { type Fault, isSelected, type Step } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { maxConnectionLingerMs } from '../../programs/drivers/index.ts';
import { minRequestIntervalMs } from '../analysis/requests.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import { PROBE_INTERVAL_MS } from '../recording/entries.ts';

/** Time between requests to a service while no transition is pending. */
const BACKGROUND_INTERVAL_MS = 100;
/** With more services than this, they share that rate, and fault steps test only one of each shape in full. */
const MANY_SERVICES = 8;
/** How far apart the requests to one of many services may be, unless all together would exceed the full rate. */
const MAX_SHARED_INTERVAL_MS = 2000;

/** Returns why the probes leave a service out, if they do. A step insists on one with a low connection limit by naming it, or by limiting its damage. */
export function explainUnprobedService(lab: Lab, service: Service, step?: Step): string | undefined {
  if (getServiceApp(service).oneWay && service.hasCustomServers)
    return 'custom servers do not report which datagrams they receive';
  const isNamed = step && 'services' in step && step.services?.includes(service.name);
  const isLimited =
    step?.kind === 'fault' && isSelected(step, service) && (step.outage ?? step.flow ?? step.failback) !== undefined;
  if (!isVirtualService(service) || isNamed || isLimited) return undefined;
  // Closed connections count towards a limit until they expire.
  const lingering = maxConnectionLingerMs(lab, service) / BACKGROUND_INTERVAL_MS;
  const hasLowLimit = service.realServers.some(
    ({ limit }) => limit && limit.upper <= Math.max(2 * lingering, MAX_HELD_CONNECTIONS),
  );
  return hasLowLimit ? 'the probe could exhaust its connection limit' : undefined;
}

const seriesByLab = new WeakMap<Lab, readonly ProbeSeries[]>();

/** Returns every pair of a service and a client that must reach it. */
export function listAllSeries(lab: Lab): readonly ProbeSeries[] {
  const series =
    seriesByLab.get(lab) ??
    listServices(lab).flatMap((service) =>
      listExpectedClients(lab, service).map(({ name }) => ({ service, client: name })),
    );
  seriesByLab.set(lab, series);
  return series;
}

/** Returns the series that the probes cover during a step. */
export function listProbeSeries(lab: Lab, step?: Step): readonly ProbeSeries[] {
  return listAllSeries(lab).filter(({ service }) => !explainUnprobedService(lab, service, step));
}

export function isSameSeries(a: ProbeSeries, b: ProbeSeries): boolean {
  return a.client === b.client && a.service.name === b.service.name;
}

/**
 * Returns the time between a series' requests. Of the `urgent` ones, each client probes the first at full rate, and
 * shares that rate among the others. The series that are not urgent get the background rate.
 */
export function getProbeIntervalMs(
  all: readonly ProbeSeries[],
  urgent: readonly ProbeSeries[],
  series: ProbeSeries,
): number {
  const own = urgent.filter(({ client }) => client === series.client);
  const index = own.findIndex((other) => isSameSeries(other, series));
  const { probeIntervalMs = PROBE_INTERVAL_MS } = getServiceApp(series.service);
  const minMs = Math.max(probeIntervalMs, minRequestIntervalMs(series.service));
  if (index >= 0) return Math.max(minMs, index === 0 ? 0 : PROBE_INTERVAL_MS * (own.length - 1));
  return Math.max(minMs, getBackgroundIntervalMs(all, series.client));
}

function getBackgroundIntervalMs(all: readonly ProbeSeries[], client: string): number {
  const count = all.filter((series) => series.client === client).length;
  const sharers = count > MANY_SERVICES ? count : 1;
  return Math.max(PROBE_INTERVAL_MS * count, Math.min(BACKGROUND_INTERVAL_MS * sharers, MAX_SHARED_INTERVAL_MS));
}

/** Returns what decides the path of a service's packets, and how a fault affects them. `pools` has the node of each pooled server. */
function getShape(service: Service, pools: ReadonlyMap<string, string>): string {
  const { vip, protocol, app } = service;
  if (!isVirtualService(service)) {
    const { name, servers, backends = servers } = service as BlackBoxService;
    return JSON.stringify([vip, protocol, app, backends?.map((server) => pools.get(server) ?? server) ?? name]);
  }
  const { mode, scheduler, persistence, health, realServers } = service;
  const servers = realServers.map((r) => [r.node, r.mode]);
  return JSON.stringify([vip, protocol, app, mode, scheduler, persistence, health?.probe.kind, servers]);
}

/**
 * Returns the names of the services that a step only samples, because an earlier one of many has the same shape. A step
 * tests in full the services that it names, and all if it says what must happen to their connections.
 */
export function listSampledServices(lab: Lab, step: Step): readonly string[] {
  const services = listServices(lab);
  if (step.kind !== 'fault' || (step.flow ?? step.failback?.flow) || services.length <= MANY_SERVICES) return [];
  const pools = new Map(
    lab.nodes.flatMap((node) => node.pooledServers?.map(({ name }) => [name, node.name] as const) ?? []),
  );
  const tested = new Set(uniqueBy(services, (service) => getShape(service, pools)));
  return services.filter((s) => !tested.has(s) && !step.services?.includes(s.name)).map(({ name }) => name);
}

/** Describes what a test can miss because a lab has many services. */
export function describeSamplingGaps(lab: Lab): readonly string[] {
  const all = listProbeSeries(lab);
  const gapMs = Math.max(0, ...uniqueBy(all, (s) => s.client).map((s) => getBackgroundIntervalMs(all, s.client)));
  const sampled = new Set(lab.scenario.flatMap((step) => listSampledServices(lab, step))).size;
  const total = listServices(lab).length;
  return [
    gapMs > BACKGROUND_INTERVAL_MS &&
      `outages of a single service that are shorter than ${formatMs(gapMs)}: ${total} services share the probe`,
    sampled > 0 &&
      `curl, other client addresses, full-size packets and held connections for ${sampled} of ${total} services during faults: each gets a few requests, and has the VIP, protocol and servers of one that is tested in full`,
  ].flatMap((text) => text || []);
}

/** A client and a service. The service is absent if the lab declares none, and they are only discovered in a test. */
interface Connection {
  readonly client: string;
  readonly service?: Service;
}

/**
 * Returns the clients and services that no configuration could keep connected during these faults, because a node or a
 * link that they need has no substitute. A node counts as lost with any of its programs.
 */
export function listDisconnectedClients(lab: Lab, faults: readonly Fault[]): readonly Connection[] {
  const connections: readonly Connection[] = listServices(lab)[0]
    ? listAllSeries(lab)
    : lab.nodes.filter(({ kind }) => kind === 'client').map(({ name }) => ({ client: name }));
  // If no path is known even without faults, nothing can be excused.
  return connections.filter((connection) => hasPath(lab, [], connection) && !hasPath(lab, faults, connection));
}

/** Returns whether some director is connected to both the client and a server. */
function hasPath(lab: Lab, faults: readonly Fault[], { client, service }: Connection): boolean {
  const nodes = lab.nodes.filter(({ name }) => !faults.some((f) => f.node === name && f.segments.length === 0));
  const getSegments = ({ name, interfaces }: LabNode) =>
    interfaces.map((i) => i.segment).filter((s) => !faults.some((f) => f.node === name && f.segments.includes(s)));
  const findConnected = (start: LabNode) => {
    const found = new Set([start]);
    for (const node of found) {
      // A host may be a router too.
      const segments = node === start || ['switch', 'host'].includes(node.kind) ? getSegments(node) : [];
      for (const other of nodes) if (getSegments(other).some((s) => segments.includes(s))) found.add(other);
    }
    return [...found].map(({ name }) => name);
  };
  const servers = listPossibleServers(lab, service);
  return nodes
    .filter(({ kind }) => kind === 'director')
    .map(findConnected)
    .some((names) => names.includes(client) && (!servers[0] || servers.some((s) => names.includes(s))));
}

function listPossibleServers(lab: Lab, service: Service | undefined): readonly string[] {
  if (service && isVirtualService(service)) {
    const { realServers, sorry } = service;
    // A sorry server on the loopback address is each director itself.
    const substitutes = sorry
      ? [sorry.node, ...(lab.nodes.some((n) => n.name === sorry.node) ? [] : getDirectors(lab).map((n) => n.name))]
      : [];
    return [...realServers.filter((r) => r.weight > 0).map((r) => r.node), ...substitutes];
  }
  const servers = lab.nodes.filter(({ kind, serve }) => kind === 'realserver' || (kind === 'host' && serve[0]));
  return lab.blackBoxServices?.find(({ name }) => name === service?.name)?.servers ?? servers.map(({ name }) => name);
}
