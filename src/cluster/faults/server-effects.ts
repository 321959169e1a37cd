import type { Budget } from '../../core/model/budget.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getDirectors,
  getEgressLinkOrFirst,
  getHealthCheckPort,
  getLinkSegment,
  getNode,
} from '../../core/model/lookup.ts';
import type { HealthTimers, RealServer, VirtualService } from '../../core/model/service.ts';
import { type Fault, KERNEL_PROGRAM } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { pluralize } from '../../core/text/format.ts';
import { findSeparateHealthProgram, getServiceProgram } from '../../nodes/apps/index.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { faultDefinitions, noticesSilence } from './definitions.ts';
import { getProxyServerPort } from './fault.ts';

/**
 * Returns the program that serves a service on one of its real servers, if the node's supervisor runs it.
 * @param port Selects one of several real servers on the node.
 */
export function findServerProgram(
  lab: Pick<Lab, 'nodes'>,
  service: VirtualService,
  node: string,
  port?: number,
): string | undefined {
  const ports = port === undefined ? service.realServers.flatMap((r) => (r.node === node ? r.port : [])) : [port];
  const server = getNode(lab, node);
  const own = server.programs?.find(({ ready }) => ports.some((one) => ready.includes(`${service.protocol}:${one}`)));
  return own || server.isBlank ? own?.name : getServiceProgram(server, service, port);
}

/** Returns whether a fault's program serves one of a service's real servers. */
function isServedBy(lab: Lab, service: VirtualService, server: RealServer, { node, program }: Fault): boolean {
  return (
    server.node === node && program !== undefined && program === findServerProgram(lab, service, node, server.port)
  );
}

/** Returns whether a fault targets a program other than the one that serves the service, or a health check that it lacks. */
export function leavesServerUnaffected(lab: Lab, service: VirtualService, fault: Fault): boolean {
  const { kind, program } = fault;
  if (getProxyServerPort(fault) !== undefined) return true;
  if (kind === 'unhealthy') return !noticesSilence(service);
  if (kind === 'close') return !service.realServers.some((server) => closesPort(fault, service, server));
  return program !== undefined && program !== KERNEL_PROGRAM && !targetsServerProgram(lab, service, fault);
}

function closesPort({ node, amount }: Fault, { protocol }: VirtualService, server: RealServer): boolean {
  return protocol === 'tcp' && server.node === node && server.port === Number(amount);
}

/** Returns whether a fault strikes the TCP port that a service's health check asks, which may belong to another service. */
export function failsHealthPort(lab: Lab, service: VirtualService, fault: Fault): boolean {
  const { health, realServers } = service;
  const server = realServers.find(({ node }) => node === fault.node);
  if (!health || !server || ['udp', 'dns', 'ping'].includes(health.probe.kind)) return false;
  if (fault.kind === 'close') return Number(fault.amount) === getHealthCheckPort(health, server);
  const program = findSeparateHealthProgram(lab, service, fault.node) ?? getNode(lab, fault.node).responder;
  return fault.program !== undefined && fault.program === program;
}

/** Returns whether a fault affects a real server, but not the load balancer if that runs on the same node. */
export function affectsOnlyRealServer(lab: Lab, service: VirtualService, fault: Fault): boolean {
  const { kind, node } = fault;
  if (!service.realServers.some((r) => r.node === node)) return false;
  if (getNode(lab, node).kind !== 'director' || faultDefinitions[kind].targetKind === 'server') return true;
  return targetsServerProgram(lab, service, fault);
}

/** Returns whether a fault hits only the program or the port of a server. A director on the same node keeps checking it. */
export function targetsServerProgram(lab: Lab, service: VirtualService, fault: Fault): boolean {
  return fault.kind === 'close' || service.realServers.some((server) => isServedBy(lab, service, server, fault));
}

/** Returns the real servers of a service that cannot serve new connections while a fault is active. */
export function listDisabledServers(lab: Lab, service: VirtualService, fault: Fault): readonly RealServer[] {
  const { getServerEffect, targetKind } = faultDefinitions[fault.kind];
  const effect = getServerEffect(fault);
  const node = getNode(lab, fault.node);
  const isCutOff = ({ address }: RealServer) =>
    fault.segments.includes(getLinkSegment(node, getEgressLinkOrFirst(node, address)));
  if (effect === 'unbounded' || leavesServerUnaffected(lab, service, fault)) return [];
  if (fault.kind === 'close') return service.realServers.filter((server) => closesPort(fault, service, server));
  if (fault.program !== undefined && fault.program !== KERNEL_PROGRAM)
    return service.realServers.filter((server) => isServedBy(lab, service, server, fault));
  if (targetKind === 'server' && fault.kind !== 'unhealthy' && service.protocol !== 'tcp') return [];
  return service.realServers.filter((r) => r.node === node.name && (targetKind !== 'links' || isCutOff(r)));
}

/** Returns whether the real servers other than those on a node weigh less than the service's quorum. */
export function losesQuorum({ realServers, quorum }: VirtualService, node: string): boolean {
  const others = realServers.filter((r) => r.node !== node);
  return others.length < realServers.length && others.reduce((sum, r) => sum + r.weight, 0) < (quorum?.weight ?? 1);
}

/** Returns whether commands can run in a node while a fault is active on it. */
export function isNodeResponsive(fault: Fault): boolean {
  return faultDefinitions[fault.kind].getNodeEffect(fault) === 'running';
}

export function listUnresponsiveNodes(faults: readonly Fault[]): readonly string[] {
  return faults.filter((fault) => !isNodeResponsive(fault)).map(({ node }) => node);
}

/** Returns whether a service is persistent, and leaves a failed real server in the table with weight 0 (inhibit). */
export function mayPinClients({ health, persistence }: VirtualService): boolean {
  return Boolean(health?.inhibit && persistence);
}

/** Returns whether the files let persistence keep sending clients to a failed real server. */
export function pinsClientsToDeadServers(lab: Lab, service: VirtualService): boolean {
  return mayPinClients(service) && getDirectors(lab).some((d) => getDriver(d).persistsToDrainedServers(d));
}

/** Returns how long a health check may take to remove a server that refuses connections. */
export function getRefusingServerBudget(health: HealthTimers): Budget {
  const description = `interval ${formatMs(health.intervalMs)} + ${pluralize(health.retry, 'retry')} × ${formatMs(health.retryDelayMs)}`;
  const { retry, roundWorkMs } = health;
  const rounds = roundWorkMs ? ` + ${pluralize(retry + 1, 'round')} of checks × ${formatMs(roundWorkMs)}` : '';
  return { ms: maxServerRemovalMs(health), description: description + rounds };
}

/** Returns how long a health check may take to remove an unresponsive server. */
export function getSilentServerBudget(health: HealthTimers): Budget {
  const { ms, description } = getRefusingServerBudget(health);
  const attempts = health.retry + 1;
  const timeoutMs = health.roundMs ?? health.timeoutMs;
  return {
    ms: ms + attempts * timeoutMs,
    description: `${description} + ${pluralize(attempts, 'timeout')} × ${formatMs(timeoutMs)}`,
  };
}

/**
 * Returns how long a stopped server can stay in the table: one full interval plus the retries. The host refuses
 * connections immediately, so the connect timeout does not apply.
 */
export function maxServerRemovalMs(health: HealthTimers): number {
  const { intervalMs, retry, retryDelayMs, roundWorkMs = 0 } = health;
  return intervalMs + retry * retryDelayMs + (retry + 1) * roundWorkMs;
}
