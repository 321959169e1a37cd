import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { targetsServerProgram } from '../../cluster/faults/server-effects.ts';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { addBudgets, createBudget } from '../../core/model/budget.ts';
import { DNS_TYPE_CODES } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  describeMacOwner,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getDirectors,
  getEgressLinkOrFirst,
  getHealthCheckPort,
  getNode,
  getNodeAddresses,
  getNodeMacs,
  getRealServerName,
  getServiceDirectors,
  isPointToPoint,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type {
  HealthCheck,
  HealthCheckPage,
  HealthProbe,
  RealServer,
  VirtualService,
} from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { Packet, TcpPacket } from '../../core/net/packet.ts';
import { formatList, pluralize } from '../../core/text/format.ts';
import { equalsIgnoringMaskLength } from '../../core/text/secrets.ts';
import { groupBy } from '../../core/util/lists.ts';
import type { Action } from '../actions/action.ts';
import { createInjectAction } from '../actions/faults.ts';
import { createRestartWaitAction } from '../actions/prepare-fault.ts';
import {
  type DirectorCheckers,
  hasFirstResults,
  listCheckingDirectors,
  selectServiceCheckers,
  waitForHealthResults,
} from '../actions/readiness.ts';
import { readChange } from '../actions/settle.ts';
import { getHealthCheckingDirectors } from '../analysis/directors.ts';
import { opensFlow } from '../analysis/hops.ts';
import { formatTally } from '../analysis/requests.ts';
import { findServerWeight, findTableAt, getWeightHistory } from '../analysis/tables.ts';
import {
  describeFrames,
  getDestinationEndpoint,
  getDirectorAddresses,
  getVirtualSourceAddresses,
  isEchoReply,
  isEchoRequest,
} from '../analysis/traffic.ts';
import { NEIGHBOUR_RETRY } from '../prediction/allowances.ts';
import {
  getCheckDurationBudget,
  getServerRecoveryBudget,
  maxHealthSettleMs,
  maxRecoveryAfterPartitionMs,
  SCHEDULING_MARGIN_MS,
} from '../prediction/budget.ts';
import { listFaultNodes, type Phase } from '../prediction/phases.ts';
import { type ServerRemoval, withQueuedChecks } from '../prediction/transitions.ts';
import type { ActionResult, Recording } from '../recording/recording.ts';
import { type Check, type Evaluation, type Prerequisite, passIf, type Stage } from './check.ts';
import { evaluateDuration } from './verdict.ts';

/** How to recognize a type of health check in a capture. */
interface HealthCheckSignature {
  /** Describes the action and its targets, such as `connect to 10.0.0.2:80`. */
  readonly describe: (realServers: readonly RealServer[]) => string;
  /** One matcher for each request that the health check makes. */
  readonly matchers: readonly ((p: Packet, realServer: RealServer) => boolean)[];
  /** The health check passes without a response. */
  readonly responseOptional?: true;
  /** Describes the request in a packet. Omitted if the content is irrelevant. */
  readonly describePacket?: (p: Packet) => string;
}

/** Returns undefined for scripts and custom checks, whose traffic is unknown. */
export function getHealthCheckSignature(health: HealthCheck): HealthCheckSignature | undefined {
  const { probe } = health;
  const port = (realServer: RealServer) => getHealthCheckPort(health, realServer);
  const describeAction = (action: string) => (realServers: readonly RealServer[]) =>
    `${action} ${formatList(realServers.map((r) => formatEndpoint(r.address, port(r))))}`;
  const isSyn = (p: Packet, realServer: RealServer) =>
    p.kind === 'tcp' && p.syn && !p.ack && p.dstPort === port(realServer);
  const isDatagram = (p: Packet, realServer: RealServer) => p.kind === 'udp' && p.dstPort === port(realServer);
  switch (probe.kind) {
    case 'misc':
    case 'custom':
      return undefined;
    case 'tcp':
    case 'ssl':
      return { describe: describeAction('connect to'), matchers: [isSyn] };
    case 'http':
      return {
        describe: describeAction(`request ${probe.pages.map(describePage).join(' and ')} from`),
        matchers: probe.pages.map(
          (page) => (p, realServer) => p.kind === 'tcp' && p.dstPort === port(realServer) && requestsPage(page, p),
        ),
        describePacket: (p) => (p.kind === 'tcp' ? describeHttpRequest(p) : ''),
      };
    case 'dns':
      return {
        describe: describeAction(`query ${probe.name} ${probe.type} at`),
        matchers: [(p, realServer) => isDatagram(p, realServer) && parseDnsQuestion(p) === formatDnsQuestion(probe)],
        describePacket: (p) => parseDnsQuestion(p) ?? 'no query',
      };
    case 'udp':
      return { describe: describeAction('send a datagram to'), matchers: [isDatagram], responseOptional: true };
    case 'ping':
      return {
        describe: (realServers) => `ping ${formatList(realServers.map((r) => r.address))}`,
        matchers: [isEchoRequest],
      };
  }
}

function describePage({ path, host }: HealthCheckPage): string {
  return host === undefined ? path : `${path} (Host: ${host})`;
}

/** Returns the path and Host header if the payload starts with an HTTP request. */
function parseHttpRequest({ payload }: TcpPacket): { path: string; host: string } | undefined {
  const text = payload.toString('latin1');
  const [, path] = /^[A-Z]+ (\S+) HTTP\/1\.[01]\r\n/.exec(text) ?? [];
  const [, host = ''] = /\r\nHost: *([^\r\n]*)/i.exec(text) ?? [];
  return path === undefined ? undefined : { path, host };
}

function describeHttpRequest(p: TcpPacket): string {
  const request = parseHttpRequest(p);
  return request ? `${request.path} (${request.host ? `Host: ${request.host}` : 'no Host header'})` : '';
}

/** Returns whether a packet requests the page. The Host header may include a port (RFC 9110 §7.2). */
function requestsPage(page: HealthCheckPage, p: TcpPacket): boolean {
  const { path, host = '' } = parseHttpRequest(p) ?? {};
  const hostMatches = page.host === undefined || normalizeHost(host) === normalizeHost(page.host);
  return path !== undefined && equalsIgnoringMaskLength(path, page.path) && hostMatches;
}

function normalizeHost(host: string): string {
  return host.replace(/:\d+$/, '').toLowerCase();
}

function formatDnsQuestion({ name, type }: HealthProbe & { kind: 'dns' }): string {
  return `${name.toLowerCase().replace(/(?<=.)\.$/, '')} ${type}`;
}

/** See RFC 1035 §4.1.1. */
const DNS_HEADER_BYTES = 12;

/** Returns the name and type of a DNS query (RFC 1035 §4.1.2), or undefined for any other packet. */
export function parseDnsQuestion(p: Packet): string | undefined {
  if (p.kind !== 'udp' || p.payload.length < DNS_HEADER_BYTES || ((p.payload[2] ?? 0) & 0x80) !== 0) return undefined;
  const labels: string[] = [];
  let offset = DNS_HEADER_BYTES;
  for (let size = p.payload[offset]; size !== undefined && size > 0 && size < 64; size = p.payload[offset]) {
    labels.push(p.payload.toString('latin1', offset + 1, offset + 1 + size));
    offset += 1 + size;
  }
  if (p.payload[offset] !== 0 || offset + 3 > p.payload.length) return undefined;
  const code = p.payload.readUInt16BE(offset + 1);
  const type = Object.entries(DNS_TYPE_CODES).find(([, c]) => c === code)?.[0] ?? `type ${code}`;
  return `${labels.join('.').toLowerCase() || '.'} ${type}`;
}

/** A health check that a capture shows, with the real servers that get it. */
interface VisibleHealthCheck {
  readonly health: HealthCheck;
  readonly signature: HealthCheckSignature;
  readonly realServers: readonly RealServer[];
}

function listVisibleHealthChecks(service: VirtualService): readonly VisibleHealthCheck[] {
  const common = service.health ? [service.health] : [];
  const uses = service.realServers.flatMap((server) =>
    (server.healthChecks ?? common).map((health) => ({ server, health })),
  );
  return [...groupBy(uses, ({ health }) => JSON.stringify([health.probe, health.port])).values()].flatMap((alike) => {
    const [{ health }] = alike;
    const signature = getHealthCheckSignature(health);
    return signature ? { health, signature, realServers: alike.map(({ server }) => server) } : [];
  });
}

/**
 * Checks that each director sends the configured health check to each real server from its own address, and gets a
 * response. The table alone would not show this, since a silent server is removed only after all retries. If backups
 * suspend their checks, only the master may send them. Check scripts are not evaluated.
 */
export function buildHealthTrafficChecks(lab: Lab, service: VirtualService): readonly Check[] {
  const { health } = service;
  const visible = listVisibleHealthChecks(service);
  // A director's health check of itself never appears in the capture.
  const pairs = getServiceDirectors(lab, service).flatMap((director) =>
    visible.flatMap(({ signature, realServers }) =>
      realServers
        .filter(({ node }) => node !== director.name)
        .map((realServer) => ({ director, realServer, signature })),
    ),
  );
  if (!health || pairs.length === 0) return [];
  const vrrp = service.suspends && findVrrpInstanceByAddress(lab, service.vip);
  const names = getServiceDirectors(lab, service).map((d) => d.name);
  // keepalived goes on checking if only a script has removed the table.
  const backupsMayCheck = service.suspends === 'table' && getDirectors(lab).every(({ tableManager }) => !tableManager);
  const exclusion = backupsMayCheck ? '' : ' (and no other director)';
  const checkerNames = vrrp ? `the master of ${vrrp.name}${exclusion}` : formatList(names);
  const evaluate = (recording: Recording) => {
    const packets = recording.packets();
    const checkers = getHealthCheckingDirectors(recording, service);
    const lastIntervalStartUs = recording.nowUs - health.intervalMs * 1000;
    const results = pairs.map(({ director, realServer, signature }) => {
      const link = getEgressLinkOrFirst(director, realServer.address);
      const addresses = [
        // A learned route may lead over any link.
        ...(findSubnetLink(director, realServer.address)
          ? link.addresses.map((a) => a.address)
          : getNodeAddresses(director)),
        ...getVirtualSourceAddresses(lab).filter((address) => findSubnetLink(director, address)?.name === link.name),
      ];
      // Tunnelled packets leave through the underlying interface.
      const macs = getNodeMacs(director);
      const sent = packets.filter(
        (p) => 'dst' in p && p.dst === realServer.address && addresses.includes(p.src) && macs.includes(p.srcMac),
      );
      const byMatcher = signature.matchers.map((matches) => sent.filter((p) => matches(p, realServer)));
      const requests = byMatcher.flat();
      const hasResponse = (p: Packet) => signature.responseOptional || packets.some((reply) => isResponseTo(reply, p));
      if (!checkers.includes(director)) {
        const isChecking = !backupsMayCheck && requests.some((p) => p.timeUs > lastIntervalStartUs);
        const problem = isChecking && `${director.name} checks ${realServer.node} although it does not have the VIP`;
        return { requests, problem };
      }
      if (byMatcher.some((matching) => matching.length === 0))
        return { requests, problem: `${director.name} did not send the expected check to ${realServer.node}` };
      const isSilent = !byMatcher.every((matching) => matching.some(hasResponse));
      return { requests, problem: isSilent && `${realServer.node} did not respond to ${director.name}` };
    });
    const problems = checkers.length > 0 ? results.flatMap((r) => r.problem || []) : ['no director is master'];
    // The checks of the other servers would bury a problem.
    const atFault = pairs.flatMap(({ realServer }, i) => (results[i]?.problem ? realServer.address : []));
    const shown = atFault.length > 0 ? packets.filter((p) => 'dst' in p && atFault.includes(p.dst)) : packets;
    const observed = visible.flatMap((check) => describeDirectorRequests(lab, service, check, shown));
    return {
      // It takes a whole interval to show that the backups are silent.
      verdict: passIf(problems.length === 0 && (!vrrp || recording.captureStartUs <= lastIntervalStartUs)),
      actual: [...problems, formatTally(observed, 'no health checks were captured')].join('; '),
      evidence: describeFrames(results.flatMap((r) => r.requests)),
    };
  };
  const actions = visible.map(({ signature, realServers }) => signature.describe(realServers)).join(', and ');
  const needsResponses = visible.some(({ signature }) => !signature.responseOptional);
  const expected = `health checks on ${checkerNames} ${actions} using the director's own address rather than a LIP${needsResponses ? ', and get responses' : ''}`;
  const waitMs = maxHealthSettleMs(health) + SCHEDULING_MARGIN_MS;
  return [{ id: 'health.check', subject: service.name, expected, waitMs, evaluate }];
}

/** Returns whether `reply` is a response to `request`. A TCP reset or an ICMP error does not count. */
function isResponseTo(reply: Packet, request: Packet): boolean {
  if (!('dst' in reply) || !('dst' in request) || reply.timeUs < request.timeUs) return false;
  if (reply.src !== request.dst || reply.dst !== request.src || reply.kind !== request.kind) return false;
  if (!('srcPort' in reply) || !('srcPort' in request)) return isEchoReply(reply);
  return reply.srcPort === request.dstPort && reply.dstPort === request.srcPort && !(reply.kind === 'tcp' && reply.rst);
}

/**
 * Describes the requests that directors sent to real servers from their own addresses or a VIP. Includes unexpected
 * requests, except those to the endpoints that the health checks of other services target.
 */
function describeDirectorRequests(
  lab: Lab,
  service: VirtualService,
  { health, signature: { matchers, describePacket }, realServers }: VisibleHealthCheck,
  packets: readonly Packet[],
): readonly string[] {
  const directorAddresses = new Set([...getDirectorAddresses(lab), ...lab.services.map((s) => s.vip)]);
  const macs = new Set(getDirectors(lab).flatMap((d) => getNodeMacs(d, lab)));
  const describe = (p: Packet, ignoredTargets: readonly string[]) => {
    if (!('dst' in p) || !directorAddresses.has(p.src) || !macs.has(p.srcMac)) return [];
    const realServer = realServers.find((r) => r.address === p.dst);
    if (!realServer) return [];
    const from = `${describeMacOwner(lab, p.srcMac)} (${p.src}) to`;
    const isExpected = matchers.some((matches) => matches(p, realServer));
    if (p.kind === 'icmp') return isExpected ? `${from} ${p.dst}` : [];
    if (p.kind !== 'tcp' && p.kind !== 'udp') return [];
    const target = getDestinationEndpoint(p);
    if (p.dstPort !== getHealthCheckPort(health, realServer))
      return ignoredTargets.includes(target) || !opensFlow(p) ? [] : `${from} ${target}`;
    if (!describePacket) return isExpected ? `${from} ${target}` : [];
    const detail = describePacket(p);
    return detail ? `${from} ${target}, ${detail}` : [];
  };
  const listTargets = (s: VirtualService) =>
    s.realServers.map((r) => formatEndpoint(r.address, s.health ? getHealthCheckPort(s.health, r) : r.port));
  const otherTargets = lab.services.filter((s) => s !== service).flatMap(listTargets);
  const found = packets.flatMap((p) => describe(p, otherTargets));
  // If nothing was found, the checks may be going to another service's port. Pings have no port.
  return found.length > 0 || health.probe.kind === 'ping' ? found : packets.flatMap((p) => describe(p, []));
}

const STATE_DESCRIPTIONS = {
  down: 'fails',
  retrying: 'is being retried',
  pending: 'has no result',
  suspended: 'is suspended',
  passing: 'passes',
};

export function getHealthPrerequisites(lab: Lab, service: VirtualService): readonly Prerequisite[] {
  return canHaveHealthChecks(lab, service) ? [{ id: 'health.result', subject: service.name }] : [];
}

function canHaveHealthChecks(lab: Lab, service: VirtualService): boolean {
  return getDirectors(lab).some((d) => service.health || d.keepalived);
}

/** Checks that the health checks pass. Until each has run, a working service may be about to lose its real servers. */
export function planHealthResults(lab: Lab, service: VirtualService, reusesReading = false): readonly Stage[] {
  if (!canHaveHealthChecks(lab, service)) return [];
  const action: Action<readonly DirectorCheckers[]> = {
    name: `health checkers ${service.name}`,
    run: (testbed) => waitForHealthResults(testbed, [service], { bail: true, reusesReading }),
  };
  return [planResultChecks(action, [service], (_, { value }) => value)];
}

/** Like `planHealthResults`, for many services with one wait. */
export function planAlikeHealthResults(lab: Lab, all: readonly VirtualService[]): Stage {
  const services = all.filter((service) => canHaveHealthChecks(lab, service));
  if (services.length === 0) return {};
  const action: Action<readonly DirectorCheckers[]> = {
    name: 'health checkers of the alike services',
    run: (testbed) => waitForHealthResults(testbed, services),
  };
  return planResultChecks(action, services, (recording, { value }, service) => {
    const directors = listCheckingDirectors(recording, [service]);
    const states = value.filter(({ director }) => directors.includes(director));
    return states.map((state) => selectServiceCheckers(recording, state, [service]));
  });
}

type CheckerReading = ActionResult<readonly DirectorCheckers[]>;

function planResultChecks(
  action: Action<readonly DirectorCheckers[]>,
  services: readonly VirtualService[],
  select: (recording: Recording, reading: CheckerReading, service: VirtualService) => readonly DirectorCheckers[],
): Stage {
  const buildCheck = (service: VirtualService): Check => ({
    id: 'health.result',
    subject: service.name,
    expected: 'every health check has run, and its latest result is a success',
    evaluate(recording) {
      const reading = recording.result(action);
      return evaluateResults(recording, service, { ...reading, value: select(recording, reading, service) });
    },
  });
  return { waitingFor: 'the first result of each health check', actions: [action], checks: services.map(buildCheck) };
}

function evaluateResults(
  recording: Recording,
  service: VirtualService,
  { value: states, startUs, endUs }: CheckerReading,
): Evaluation {
  if (states.length === 0) return { verdict: 'failed', actual: 'no director is master, so none runs health checks' };
  const all = states.flatMap(({ director, checkers = [] }) => checkers.map((c) => ({ ...c, director })));
  const inState = (...wanted: readonly string[]) => all.filter((c) => wanted.includes(c.state));
  const passing = inState('passing');
  // Report only the worst kind: the wait ends at the first failure, and backups may suspend their checks.
  const failing = [inState('down'), inState('retrying', 'pending'), passing.length > 0 ? [] : all].find(
    (list) => list.length > 0,
  );
  if (failing) {
    const findNode = (address: string) => service.realServers.find((r) => r.address === address)?.node ?? address;
    const nodes = failing.flatMap((c) => [c.director, findNode(c.realServer)]);
    const delayMs = Math.max(...failing.map((c) => c.timeoutMs + c.intervalMs));
    const descriptions = failing.map(
      (c) =>
        `${c.director}: ${c.method} of ${findNode(c.realServer)}${c.destination && ` (${c.destination})`} ${STATE_DESCRIPTIONS[c.state]}`,
    );
    return {
      verdict: 'failed',
      actual: descriptions.join('; '),
      about: { nodes: [...new Set(nodes)] },
      timing: { startUs, endUs, nodes, delayMs },
    };
  }
  const problems = states.flatMap((s) =>
    findUncheckedServers(recording, service, s).map((text) => `${s.director}: ${text}`),
  );
  if (problems.length > 0) return { verdict: 'failed', actual: problems.join('; ') };
  if (states.some((s) => s.uptimeMs !== undefined && !s.checkers))
    return { verdict: 'passed', actual: 'every real server is in service after the first round of health checks' };
  const value = pluralize(passing.length, 'health check');
  if (passing.length === 0)
    return { verdict: 'measured', value, actual: 'keepalived runs no health checks for this service' };
  return { verdict: 'passed', value, actual: `${value} passed on ${states.map((s) => s.director).join(', ')}` };
}

/** Describes the real servers for which a director reports no checker, unless that is expected. */
function findUncheckedServers(
  recording: Recording,
  service: VirtualService,
  state: DirectorCheckers,
): readonly string[] {
  const { director, uptimeMs, checkers } = state;
  const { health } = service;
  const { manual, tableManager } = getNode(recording.lab, director);
  const program = tableManager?.program ?? 'keepalived';
  if (uptimeMs === undefined) return health && !manual ? [`${program} is not running its health checks`] : [];
  if (tableManager && !health) return [];
  const servers = service.realServers.map((r) => ({
    ...r,
    listed: findServerWeight(recording.table(director), service, r),
  }));
  if (!checkers) {
    if (!health || !hasFirstResults(recording, service, state))
      throw new ObservationError(`${program} on ${director} did not report the state of its health checks`);
    return servers
      .filter((r) => r.listed === 'none' || (r.listed === 0 && r.weight > 0))
      .map((r) => `${r.node} is out of service`);
  }
  if (!health || health.probe.kind === 'custom') return [];
  // A director may check itself at a loopback address. Servers that are not in the table are left to table.servers.
  return servers
    .filter((r) => r.listed !== 'none' && r.node !== director && !checkers.some((c) => c.realServer === r.address))
    .map((r) => `${r.node} has no health check`);
}

/**
 * Checks that a disabled real server leaves the tables neither late nor before its retries, or comes back in time.
 * @param isAsDeclared Whether nothing can have taken the server out before.
 */
export function buildHealthTimingCheck(
  phase: Phase,
  { service, server, budget: removal }: ServerRemoval,
  isAsDeclared: boolean,
): Check {
  const { fault, heals, active } = phase;
  const health = requireDefined(
    (heals ? withQueuedChecks(service, phase) : service).health,
    `health check of ${service.name}`,
  );
  const isRefusing = faultDefinitions[fault.kind].getServerEffect(fault) === 'refusing';
  const recovery = isRefusing
    ? addBudgets(getServerRecoveryBudget(health), getCheckDurationBudget(health, service))
    : addBudgets(NEIGHBOUR_RETRY, createBudget('health check', maxRecoveryAfterPartitionMs(health)));
  const minMs = minRemovalMs(health) + minSilentAttemptMs(phase, service, health);
  const limits = heals ? { minMs: 0, maxMs: recovery.ms } : { minMs, maxMs: removal.ms };
  const affected = [phase, ...active].flatMap((p) => listFaultNodes(p.fault));
  // Without quorum, keepalived removes even the servers that it would keep with weight 0.
  const downWeights = health.inhibit ? [0, ...(service.quorum ? ['none'] : [])] : ['none'];
  const evaluateDirector = (recording: Recording, director: string): Evaluation => {
    const { value: cause, startUs } = readChange(recording, phase);
    const table = findTableAt(recording, director, recording.result(createInjectAction(fault)).startUs);
    const original = table ? findServerWeight(table, service, server) : 'none';
    if (!Number(original)) {
      const actual = `${director}: weight ${original} before the fault`;
      return { verdict: isAsDeclared ? 'failed' : 'measured', final: true, actual };
    }
    const causeEndUs = heals ? recording.result(createRestartWaitAction(phase)).endUs : cause.endUs;
    const latest = requireDefined(getWeightHistory(recording, service, server, director, startUs).at(-1), 'weight');
    const hasChanged = heals ? latest.weight === original : downWeights.includes(latest.weight);
    const duration = evaluateDuration(recording, {
      ...limits,
      startUs: cause.startUs,
      endUs: hasChanged ? latest.timeUs : recording.nowUs,
      nodes: [director, server.node],
      errorMs: (causeEndUs - cause.startUs + (hasChanged ? latest.timeUs - latest.earliestUs : 0)) / 1000,
    });
    const actual = `${director}: weight ${latest.weight} after ${duration.value}`;
    return { ...duration, verdict: hasChanged ? duration.verdict : 'failed', final: hasChanged, actual };
  };
  const evaluate = (recording: Recording): Evaluation => {
    const keepsChecking = ({ name }: LabNode) =>
      !affected.includes(name) || (name === fault.node && targetsServerProgram(recording.lab, service, fault));
    const directors = getHealthCheckingDirectors(recording, service).filter(keepsChecking);
    const results = directors.map(({ name }) => evaluateDirector(recording, name));
    const [slowest] = results.toSorted((a, b) => (b.metrics?.['durationMs'] ?? 0) - (a.metrics?.['durationMs'] ?? 0));
    const worst = results.find((r) => r.verdict === 'failed') ?? results.find((r) => r.verdict !== 'passed') ?? slowest;
    return worst
      ? { ...worst, actual: results.map((r) => r.actual).join(', ') }
      : { verdict: 'measured', actual: 'no other director checks it' };
  };
  const removed = health.inhibit ? 'has weight 0 (inhibit)' : 'is removed from the table';
  const outcome = heals ? 'has its weight again' : removed;
  const { description } = heals ? recovery : removal;
  return {
    id: heals ? 'health.restored' : 'health.removed',
    subject: service.name,
    expected: `${getRealServerName(server)} ${outcome} within ${formatMs(limits.maxMs)} (${description})${limits.minMs > 0 ? `, and not before ${formatMs(limits.minMs)}` : ''}`,
    ...(heals && { requires: [{ id: 'health.removed', subject: service.name }] }),
    waitMs: limits.maxMs + SCHEDULING_MARGIN_MS,
    evaluate,
  };
}

/** Returns how long the retries of a health check keep a stopped server in the table. */
function minRemovalMs({ probe, retry, retryDelayMs, timeoutMs, roundMs = timeoutMs }: HealthCheck): number {
  // Services that share a server in one round can count the same failure.
  if (roundMs > timeoutMs) return 0;
  // The timers of custom checks are those of the slowest, so they give no lower bound.
  if (probe.kind === 'custom') return 0;
  // MISC_CHECK counts delay_before_retry from the start of the script, which may have been running before the stop.
  return Math.max(0, retry * retryDelayMs - (probe.kind === 'misc' ? timeoutMs : 0));
}

/** Linux gives up on a neighbour after three solicitations, a second apart, and then fails the connection (arp(7)). */
const NEIGHBOUR_FAILURE_MS = 3000;

/** Returns how long the first health check of a server takes to fail, if the server has gone silent without a sign. */
function minSilentAttemptMs({ lab, fault, active }: Phase, service: VirtualService, health: HealthCheck): number {
  const { getServerEffect, dropsPeerCarrier } = faultDefinitions[fault.kind];
  const names = lab.nodes.map(({ name }) => name);
  // A neighbour that loses its carrier fails at once, and so does a connection while the programs shut down.
  const givesSign =
    fault.kind === 'stop' || (dropsPeerCarrier && fault.segments.some((s) => isPointToPoint(lab, s, names)));
  const isSilent = fault.kind === 'hang' || (getServerEffect(fault) === 'silent' && !givesSign);
  // A script has timeouts of its own, and another fault may have delayed the attempt that is under way.
  if (!isSilent || ['misc', 'custom'].includes(health.probe.kind) || active.length > 1) return 0;
  return Math.max(0, Math.min(health.timeoutMs, NEIGHBOUR_FAILURE_MS) - (service.latencyMs ?? 0));
}
