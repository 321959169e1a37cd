import { reloadsProxy } from '../../cluster/faults/definitions.ts';
import { isNodeLoss } from '../../cluster/faults/enumerate.ts';
import { listUnresponsiveNodes } from '../../cluster/faults/server-effects.ts';
import { groupPoolableServers } from '../../cluster/server-pools.ts';
import { listExpectedClients } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getNode,
  getServiceVrrpInstances,
  isDirector,
  listServices,
  listUnpooledNodes,
} from '../../core/model/lookup.ts';
import { MAX_HELD_CONNECTIONS } from '../../core/model/scheduling.ts';
import { type BlackBoxService, getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import { isAlikeService, listAlikeServices } from '../../core/model/service-classes.ts';
import { type FaultStep, isSelected, listStepFaults, type Step } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { sum, uniqueBy } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { maxConnectionLingerMs } from '../../programs/drivers/index.ts';
import { minRequestIntervalMs } from '../analysis/requests.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import { PROBE_INTERVAL_MS } from '../recording/entries.ts';
import type { Phase } from './phases.ts';

/** Time between requests to a service while no transition is pending. */
const BACKGROUND_INTERVAL_MS = 100;
/** With more services than this, they share that rate, and fault steps test only one of each shape in full. */
const MANY_SERVICES = 8;
/** With more than this, none is probed at the full rate. */
const VERY_MANY_SERVICES = 20;
/** With more services of a proxy than this, the default test checks each in full only once behind each director. */
const FEW_PROXIED_SERVICES = 3;
const MAX_TABLE_INTERVAL_MS = 500;
/** How far apart the requests to one of many services may be, unless all together would exceed the full rate. */
const MAX_SHARED_INTERVAL_MS = 2000;

/** Returns why the probes leave a service out, if they do. A step insists on one with a low connection limit by naming it, or by limiting its outage. */
export function explainUnprobedService(lab: Lab, service: Service, step?: Step): string | undefined {
  if (lab.change?.rollout?.services.every(({ name }) => name !== service.name)) return 'only one version serves it';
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

/** Returns the services to which the current step sends requests. */
export function listTestedServices(lab: Lab): readonly Service[] {
  return listServices(lab).filter(({ name }) => !lab.omittedServices?.includes(name));
}

/** Returns those among them that are tested in full. In a large cluster, that is one of each class. */
export function listRepresentatives(lab: Lab): readonly Service[] {
  return listTestedServices(lab).filter(({ name }) => !isAlikeService(lab, name));
}

/** Returns every pair of a service that is tested in full and a client that must reach it. */
export const listAllSeries = memoize((lab: Lab): readonly ProbeSeries[] =>
  listRepresentatives(lab).flatMap((service) =>
    listExpectedClients(lab, service).map(({ name }) => ({ service, client: name })),
  ),
);

/** Returns the series that the probes cover during a step. */
export function listProbeSeries(lab: Lab, step?: Step): readonly ProbeSeries[] {
  return listAllSeries(lab).filter(({ service }) => !explainUnprobedService(lab, service, step));
}

/** A rollout, or a step of the user's, may load other files. */
function keepsFiles(lab: Lab): boolean {
  return lab.hasDerivedScenario === true && !lab.change;
}

/**
 * Returns whether the probe may send plain HTTP to an HTTPS service. Its handshakes with the stand-ins would take most of the
 * test's CPU time, and show nothing about a proxy that does not read them. The checks of each settled state still use TLS.
 */
export function canProbeWithoutTls(lab: Lab, service: Service): boolean {
  return keepsFiles(lab) && (service as BlackBoxService).passesTlsUnread === true;
}

export function isSameSeries(a: ProbeSeries, b: ProbeSeries): boolean {
  return a.client === b.client && a.service.name === b.service.name;
}

/**
 * Returns the time between a series' requests. Of the `urgent` ones, each client probes the first at full rate, unless
 * there are very many, or many of a proxy, and shares that rate among the others. The series that are not urgent get the background rate.
 */
export function getProbeIntervalMs(
  lab: Lab,
  all: readonly ProbeSeries[],
  urgent: readonly ProbeSeries[],
  series: ProbeSeries,
): number {
  const own = urgent.filter(({ client }) => client === series.client);
  const index = own.findIndex((other) => isSameSeries(other, series));
  const { probeIntervalMs = PROBE_INTERVAL_MS } = getServiceApp(series.service);
  const minMs = Math.max(probeIntervalMs, minRequestIntervalMs(series.service), getRateLimitedIntervalMs(all, series));
  // A request to a proxy costs two connections, and often a TLS handshake.
  const maxCount = isProxiedToStandIns(series.service) ? MANY_SERVICES : VERY_MANY_SERVICES;
  const fastestMs = own.length > maxCount || hasManyListeners(lab) ? BACKGROUND_INTERVAL_MS : 0;
  if (index >= 0) return Math.max(minMs, fastestMs, index === 0 ? 0 : PROBE_INTERVAL_MS * (own.length - 1));
  return Math.max(minMs, getBackgroundIntervalMs(lab, all, series.client));
}

/** Returns whether a proxy has so many services that they share the probe, also if a few of them stand for the others. */
export const hasManyListeners = memoize(
  (lab: Lab) =>
    listServices(lab).filter(isProxiedToStandIns).length > MANY_SERVICES && lab.representatives !== undefined,
);

/** Services may share a rate limit, and a held connection to each server sends requests too. Returns 0 without a limit. */
function getRateLimitedIntervalMs(all: readonly ProbeSeries[], { service, client }: ProbeSeries): number {
  if (!service.requestPauseMs) return 0;
  const limited = all.filter((series) => series.client === client && series.service.requestPauseMs);
  const connections = sum(limited.map((series) => 1 + (listServerNames(series.service)?.length || 1)));
  return Math.min(connections * service.requestPauseMs, MAX_SHARED_INTERVAL_MS);
}

/** Returns the least time between requests in a step in which they can pile up in a proxy, or else 0. */
export function getStalledIntervalMs(lab: Lab, step: Step | undefined, { name, stalledPauseMs }: Service): number {
  if (!stalledPauseMs || step?.kind !== 'fault') return 0;
  const silent = listUnresponsiveNodes(step.faults);
  const backends = lab.blackBoxServices?.find((service) => service.name === name)?.backends ?? [];
  // The limit of such a failover includes the time in which the next proxy still uses the lost server.
  const unreachable = [...silent, ...step.faults.filter(({ kind }) => kind === 'cut').map(({ node }) => node)];
  const losesDirectorWithServer = unreachable.some((node) => isDirector(lab, node) && backends.includes(node));
  const mayStall = silent.some((node) => !isDirector(lab, node)) || step.gaps?.[name] !== undefined;
  if (!losesDirectorWithServer && (!mayStall || typeof step.outage === 'number')) return 0;
  const sharers = listAllSeries(lab).filter(({ service }) => service.stalledPauseMs);
  return Math.min(sharers.length * stalledPauseMs, MAX_SHARED_INTERVAL_MS);
}

function getBackgroundIntervalMs(lab: Lab, all: readonly ProbeSeries[], client: string): number {
  const count = all.filter((series) => series.client === client).length;
  const sharers = count > MANY_SERVICES || hasManyListeners(lab) ? count : 1;
  return Math.max(PROBE_INTERVAL_MS * count, Math.min(BACKGROUND_INTERVAL_MS * sharers, MAX_SHARED_INTERVAL_MS));
}

/** Returns the first of its kind for each of many alike servers, by name. */
const getServerKinds = memoize((lab: Lab): ReadonlyMap<string, string> => {
  const groups = groupPoolableServers(listUnpooledNodes(lab));
  return new Map(groups.flatMap((group) => group.map((n) => [n.name, group[0].name])));
});

export function listServerNames(service: Service): readonly string[] | undefined {
  const { servers, backends = servers } = service as BlackBoxService;
  return isVirtualService(service) ? service.realServers.map(({ node }) => node) : backends;
}

function isProxiedToStandIns(service: Service): boolean {
  return (service as BlackBoxService).reachesStandIns === true;
}

/** Returns whether a step has a fault of one of a service's servers. Any service may have some on a director. */
export function mayAffectServers(lab: Lab, step: Step, service: Service): boolean {
  const servers = listServerNames(service) ?? [];
  return listStepFaults(step).some(({ node }) => servers.includes(node) || getNode(lab, node).kind !== 'realserver');
}

/**
 * Returns the services of a proxy whose full checks in a step would only repeat earlier ones. The contracts have tested each
 * behind the master, and its loss tests them behind the next director. In the other steps, one stands for all.
 */
export function listRepeatedListeners(lab: Lab, step: Step): readonly Service[] {
  const proxied = listTestedServices(lab).filter(isProxiedToStandIns);
  if (step.kind !== 'fault' || !keepsFiles(lab) || proxied.length <= FEW_PROXIED_SERVICES) return [];
  if (step.faults.some((fault) => isDirector(lab, fault.node) && isNodeLoss(lab, fault))) return [];
  const representatives = listRepresentatives(lab).filter(isProxiedToStandIns);
  const first = representatives.find((service) => mayAffectServers(lab, step, service));
  return representatives.filter((service) => service !== first);
}

/**
 * Returns whether a step must hold a connection to each server of a service. Behind a VRRP pair, the connections of clients end
 * at the master's proxy, so all fare alike unless one of their own servers fails or the proxy reloads.
 */
export function needsConnectionToEachServer(lab: Lab, step: FaultStep, service: Service): boolean {
  const endsAtMaster = isProxiedToStandIns(service) && getServiceVrrpInstances(lab, service).length > 0;
  if (!endsAtMaster || !keepsFiles(lab)) return true;
  return listStepFaults(step).some((fault) => reloadsProxy(fault) || listServerNames(service)?.includes(fault.node));
}

/** Returns what decides the path of a service's packets, and how faults of these nodes affect them. */
function getShape(lab: Lab, service: Service, faulty: readonly string[]): string {
  const { name, vip, protocol, app } = service;
  const servers = listServerNames(service)?.map((server, i) => {
    const kind = !faulty.includes(server) && getServerKinds(lab).get(server);
    return [kind ? `like ${kind}` : server, getRealServers(service)[i]?.mode].join();
  });
  // A proxy has a service on each of the VIPs that move together.
  const instances = isProxiedToStandIns(service) ? getServiceVrrpInstances(lab, service) : [];
  const address = instances.length > 0 ? [getAddressFamily(vip), ...instances.map((vrrp) => vrrp.name)] : vip;
  const common = [address, protocol, app, servers ? [...new Set(servers)] : name];
  if (!isVirtualService(service)) return JSON.stringify(common);
  const { mode, scheduler, persistence, health } = service;
  return JSON.stringify([...common, mode, scheduler, persistence, health?.probe.kind]);
}

/**
 * Returns the names of the services that a step only samples, because an earlier one of many has the same shape. A step
 * tests in full the services that it names, and all if it says what must happen to their connections.
 */
export function listSampledServices(lab: Lab, step: Step): readonly string[] {
  const services = listRepresentatives(lab);
  if (step.kind !== 'fault' || (step.flow ?? step.failback?.flow) || services.length <= MANY_SERVICES) return [];
  const faulty = listStepFaults(step).map(({ node }) => node);
  const firsts = new Set(uniqueBy(services, (service) => getShape(lab, service, faulty)));
  return services.flatMap((service) =>
    firsts.has(service) || step.services?.includes(service.name) ? [] : service.name,
  );
}

/** Returns the least time between two readings of a director's table, or 0 if they cost little. */
export function getTableIntervalMs({ services, representatives }: Lab): number {
  const rowCount = sum(services.map(({ realServers }) => realServers.length));
  return representatives ? Math.min(rowCount, MAX_TABLE_INTERVAL_MS) : 0;
}

/** Returns the names of the services that only the probe requests after a phase, because neither their servers nor their director can be new. */
export function listProbedOnlyServices(lab: Lab, { step }: Phase): readonly string[] {
  const unaffected = listRepeatedListeners(lab, step).filter((service) => !mayAffectServers(lab, step, service));
  return listProbeSeries(lab, step).flatMap(({ service }) => (unaffected.includes(service) ? service.name : []));
}

/** Describes what a test can miss because a lab has many services, or a rate limit. */
export const describeSamplingGaps = memoize((lab: Lab): readonly string[] => {
  const all = listProbeSeries(lab);
  const alikeCount = listAlikeServices(lab).length;
  const gapMs = Math.max(0, ...uniqueBy(all, (s) => s.client).map((s) => getBackgroundIntervalMs(lab, all, s.client)));
  const sampled = new Set(lab.scenario.flatMap((step) => listSampledServices(lab, step))).size;
  const total = listServices(lab).length;
  const limitedMs = Math.max(0, ...all.map((series) => getRateLimitedIntervalMs(all, series)));
  const pacedMs = Math.max(0, ...listServices(lab).map(minRequestIntervalMs));
  return [
    alikeCount > 0 &&
      `outages, large transfers, schedulers and server faults of ${alikeCount} of ${total} services: each has the settings of one that is tested in full, and gets requests after every failover`,
    pacedMs > BACKGROUND_INTERVAL_MS &&
      `outages that are shorter than ${formatMs(pacedMs)}: a slow greeting or a large page limits the rate of requests`,
    limitedMs > PROBE_INTERVAL_MS &&
      `outages that are shorter than ${formatMs(limitedMs)}, and the rate limit itself: clients stay below it`,
    gapMs > BACKGROUND_INTERVAL_MS &&
      `outages of a single service that are shorter than ${formatMs(gapMs)}: ${total - alikeCount} services share the probe`,
    getTableIntervalMs(lab) > BACKGROUND_INTERVAL_MS &&
      `changes of a table that last less than ${formatMs(getTableIntervalMs(lab))}`,
    sampled > 0 &&
      `curl, other client addresses, full-size packets and open connections for ${sampled} of ${total} services during faults: each gets a few requests, and has the VIP, protocol and kind of servers of one that is tested in full`,
    lab.scenario.some((step) => listRepeatedListeners(lab, step).length > 0) &&
      "curl, certificates and full-size packets for most of the proxy's services during faults other than the loss of a director: one is tested in full, and the others get a few requests",
  ].flatMap((text) => text || []);
});
