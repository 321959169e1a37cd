import type { Budget } from '../../core/model/check-summary.ts';
import type { HealthCheck } from '../../core/model/health.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getDirectors,
  getEgressLinkOrFirst,
  getHealthCheckPort,
  getNodeAddresses,
  getNodeMacs,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { Packet } from '../../core/net/packet.ts';
import { maxServerRemovalMs } from '../../nodes/faults/health-budget.ts';
import { captureDurationMs, getCurrentMasters, SCHEDULING_MARGIN_MS } from './adverts.ts';
import type { CheckSpec } from './check.ts';
import { getHealthCheckSignature, type HealthCheckSignature, matchesHealthCheck } from './health-packets.ts';
import { formatTally } from './request-path.ts';
import type { Testbed } from './testbed.ts';

/** Returns how many pages a health check (including a custom one) requests. Each page takes one interval. */
function countCheckedPages({ probe }: HealthCheck): number {
  if (probe.kind === 'custom') return probe.pages;
  return probe.kind === 'http' || probe.kind === 'ssl' ? probe.pages.length : 0;
}

/**
 * Returns how long a restarted server can stay out of the table. HTTP_GET and SSL_GET retry the failed page (after the
 * retry delay, if that exceeds the interval) and then request all pages, one per interval. See epilog in keepalived's
 * check/check_http.c.
 */
export function getServerRecoveryBudget(health: HealthCheck): Budget {
  const { intervalMs } = health;
  const pages = countCheckedPages(health);
  const retryDelayMs = pages > 0 && health.retryDelayMs > intervalMs ? health.retryDelayMs : 0;
  const intervals = retryDelayMs > 0 ? pages : pages + 1;
  return {
    ms: retryDelayMs + intervals * intervalMs,
    description: `${retryDelayMs > 0 ? `retry delay ${formatMs(retryDelayMs)} + ` : ''}${intervals > 1 ? `${intervals} × ` : ''}interval ${formatMs(intervalMs)}`,
  };
}

/** Returns how long a restarted server can stay out of the table. */
export function maxServerRecoveryMs(health: HealthCheck): number {
  return getServerRecoveryBudget(health).ms;
}

/**
 * Returns how long servers can stay out of the table after connectivity is restored: the rest of the health check in
 * progress, plus the normal recovery time.
 */
export function maxRecoveryAfterPartitionMs(health: HealthCheck): number {
  return health.timeoutMs + health.retryDelayMs + maxServerRecoveryMs(health);
}

/**
 * Returns how far beyond one interval a director can delay its first health check (register_checkers_thread in
 * keepalived's check/check_api.c).
 */
export function extraWarmupMs({
  intervalMs,
  warmupMs = intervalMs,
}: Pick<HealthCheck, 'intervalMs' | 'warmupMs'>): number {
  return Math.max(0, warmupMs - intervalMs);
}

/** Returns how long a table can take to reflect the servers' health, including after a director starts. */
export function maxHealthSettleMs(health: HealthCheck): number {
  return extraWarmupMs(health) + Math.max(maxServerRemovalMs(health), maxRecoveryAfterPartitionMs(health));
}

/**
 * Returns the directors whose tables track the health of a service's real servers: all of them, or only the master if
 * backups suspend the service or its health checks.
 */
export function getHealthCheckingDirectors(testbed: Testbed, service: Service): readonly LabNode[] {
  const vrrp = service.suspends && findVrrpInstanceByAddress(testbed.lab, service.vip);
  if (!vrrp) return getDirectors(testbed.lab);
  const masters = getCurrentMasters(testbed, vrrp);
  return getDirectors(testbed.lab).filter((d) => masters.includes(d.name));
}

/**
 * Checks that each director sends the configured health check to each real server from its own address, and gets a
 * response. The table alone would not show this, since a silent server is removed only after all retries. If backups
 * suspend their checks, only the master may send them. Check scripts are not evaluated.
 */
export function buildHealthTrafficChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const { health } = service;
  const signature = health && getHealthCheckSignature(health);
  if (!health || !signature) return [];
  // A director's health check of itself never appears in the capture.
  const pairs = getDirectors(lab).flatMap((director) =>
    service.realServers
      .filter((realServer) => realServer.node !== director.name)
      .map((realServer) => ({ director, realServer })),
  );
  if (pairs.length === 0) return [];
  const vrrp = service.suspends && findVrrpInstanceByAddress(lab, service.vip);
  const checkerNames = vrrp
    ? `the master of ${vrrp.name} (and no other director)`
    : getDirectors(lab)
        .map((d) => d.name)
        .join(' and ');
  return [
    {
      id: 'health.check',
      subject: service.name,
      expected: `health checks on ${checkerNames} ${signature.describe(service.realServers)} using the director's own address rather than a LIP${signature.responseOptional ? '' : ', and get responses'}`,
      timeoutMs:
        extraWarmupMs(health) +
        maxServerRemovalMs(health) +
        (signature.matchers.length - 1) * health.intervalMs +
        SCHEDULING_MARGIN_MS,
      intervalMs: 100,
      observe: async (testbed) => {
        const packets = testbed.capture.packetsSince(0);
        const checkers = getHealthCheckingDirectors(testbed, service);
        const lastIntervalStartUs = testbed.capture.latestTimeUs - health.intervalMs * 1000;
        const results = pairs.map(({ director, realServer }) => {
          const addresses = getEgressLinkOrFirst(director, realServer.address).addresses.map((a) => a.address);
          // Tunnelled packets leave through the underlying interface.
          const macs = getNodeMacs(director);
          const requests = packets.filter(
            (p) =>
              'dst' in p &&
              p.dst === realServer.address &&
              addresses.includes(p.src) &&
              macs.includes(p.srcMac) &&
              matchesHealthCheck(signature, p, realServer),
          );
          const requestsByMatcher = signature.matchers.map((matches) => requests.filter((p) => matches(p, realServer)));
          const gotResponses =
            signature.responseOptional ||
            requestsByMatcher.every((matching) =>
              matching.some((p) => packets.some((reply) => isResponseTo(reply, p))),
            );
          const isSuspended = !checkers.includes(director);
          const checksWhileSuspended = isSuspended && requests.some((p) => p.timeUs > lastIntervalStartUs);
          const allSent = requestsByMatcher.every((matching) => matching.length > 0);
          return {
            director,
            realServer,
            wasChecked: allSent,
            ok: isSuspended ? !checksWhileSuspended : allSent && gotResponses,
          };
        });
        const failures = results.filter(({ ok }) => !ok);
        const problems = failures
          .filter(({ wasChecked }) => wasChecked)
          .map(({ director, realServer }) =>
            checkers.includes(director)
              ? `${realServer.node} did not respond to ${director.name}`
              : `${director.name} checks ${realServer.node} although it does not have the VIP`,
          );
        const descriptions = describeDirectorRequests(
          testbed,
          service,
          packets,
          signature,
          getOtherCheckTargets(testbed.lab, service),
        );
        return {
          ok:
            failures.length === 0 && checkers.length > 0 && (!vrrp || captureDurationMs(testbed) >= health.intervalMs),
          // If nothing was found, the checks may be going to another service's port. Pings have no port.
          actual: [
            formatTally(
              descriptions.length > 0 || health.probe.kind === 'ping'
                ? descriptions
                : describeDirectorRequests(testbed, service, packets, signature, new Set()),
            ),
            ...problems,
          ].join('; '),
          evidence: lab.segments.map((s) => `${s.name}.pcap (${signature.filter})`),
        };
      },
    },
  ];
}

/** Returns whether `reply` is a response to `request`. A TCP reset does not count. */
function isResponseTo(reply: Packet, request: Packet): boolean {
  if (!('dst' in reply) || !('dst' in request) || reply.timeUs < request.timeUs) return false;
  if (reply.src !== request.dst || reply.dst !== request.src || reply.kind !== request.kind) return false;
  if (!('srcPort' in reply) || !('srcPort' in request)) return true;
  return reply.srcPort === request.dstPort && reply.dstPort === request.srcPort && !(reply.kind === 'tcp' && reply.rst);
}

/** Returns the endpoints that the health checks of other services target. */
function getOtherCheckTargets({ services }: Lab, service: Service): ReadonlySet<string> {
  return new Set(
    services
      .filter((s) => s !== service)
      .flatMap((s) =>
        s.realServers.map((r) => formatEndpoint(r.address, s.health ? getHealthCheckPort(s.health, r) : r.port)),
      ),
  );
}

/**
 * Describes the requests that directors sent to real servers from their own addresses or a VIP. Includes unexpected
 * requests, except those to `ignoredTargets`.
 */
function describeDirectorRequests(
  testbed: Testbed,
  service: Service,
  packets: readonly Packet[],
  signature: HealthCheckSignature,
  ignoredTargets: ReadonlySet<string>,
): readonly string[] {
  const { health, realServers } = service;
  const directorAddresses = new Set([
    ...getDirectors(testbed.lab).flatMap(getNodeAddresses),
    ...testbed.lab.services.map((s) => s.vip),
  ]);
  const macs = new Set(getDirectors(testbed.lab).flatMap((d) => getNodeMacs(d, testbed.lab)));
  return packets.flatMap((p) => {
    if (!('dst' in p) || !directorAddresses.has(p.src) || !macs.has(p.srcMac)) return [];
    const realServer = realServers.find((r) => r.address === p.dst);
    if (!realServer) return [];
    const from = `${testbed.describeMac(p.srcMac)} (${p.src}) to`;
    if (p.kind === 'icmp') return matchesHealthCheck(signature, p, realServer) ? [`${from} ${p.dst}`] : [];
    if (p.kind !== 'tcp' && p.kind !== 'udp') return [];
    const target = formatEndpoint(p.dst, p.dstPort);
    if (health && p.dstPort !== getHealthCheckPort(health, realServer))
      return ignoredTargets.has(target) || (p.kind === 'tcp' && (!p.syn || p.ack)) ? [] : [`${from} ${target}`];
    const detail = signature.describePacket?.(p);
    if (detail === '' || (detail === undefined && !matchesHealthCheck(signature, p, realServer))) return [];
    return [`${from} ${target}${detail === undefined ? '' : `, ${detail}`}`];
  });
}
