import type { Lab } from '../../../core/model/lab.ts';
import {
  describeMacOwner,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getDirectors,
  getEgressLinkOrFirst,
  getHealthCheckPort,
  getNodeMacs,
} from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { Packet } from '../../../core/net/packet.ts';
import { formatList } from '../../../core/text/list.ts';
import { getHealthCheckingDirectors } from '../../analysis/directors.ts';
import { describeFrames } from '../../analysis/frames.ts';
import { formatTally } from '../../analysis/tally.ts';
import {
  getDestinationEndpoint,
  getDirectorAddresses,
  getVirtualSourceAddresses,
  isEchoReply,
} from '../../analysis/traffic.ts';
import { SCHEDULING_MARGIN_MS } from '../../prediction/budget.ts';
import { maxHealthSettleMs } from '../../prediction/health-budget.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check } from '../check.ts';
import { passIf } from '../check.ts';
import { getHealthCheckSignature, type HealthCheckSignature, matchesHealthCheck } from './health-packets.ts';

/**
 * Checks that each director sends the configured health check to each real server from its own address, and gets a
 * response. The table alone would not show this, since a silent server is removed only after all retries. If backups
 * suspend their checks, only the master may send them. Check scripts are not evaluated.
 */
export function buildHealthTrafficChecks(lab: Lab, service: VirtualService): readonly Check[] {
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
  const names = getDirectors(lab).map((d) => d.name);
  const checkerNames = vrrp ? `the master of ${vrrp.name} (and no other director)` : formatList(names);
  const evaluate = (recording: Recording) => {
    const packets = recording.packets();
    const checkers = getHealthCheckingDirectors(recording, service);
    const lastIntervalStartUs = recording.nowUs - health.intervalMs * 1000;
    const results = pairs.map(({ director, realServer }) => {
      const link = getEgressLinkOrFirst(director, realServer.address);
      const addresses = [
        ...link.addresses.map((a) => a.address),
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
      const failIf = (condition: boolean, problem: string) => ({ requests, problems: condition ? [problem] : [] });
      if (!checkers.includes(director))
        return failIf(
          requests.some((p) => p.timeUs > lastIntervalStartUs),
          `${director.name} checks ${realServer.node} although it does not have the VIP`,
        );
      if (byMatcher.some((matching) => matching.length === 0))
        return failIf(true, `${director.name} did not send the expected check to ${realServer.node}`);
      return failIf(
        !byMatcher.every((matching) => matching.some(hasResponse)),
        `${realServer.node} did not respond to ${director.name}`,
      );
    });
    const problems = checkers.length > 0 ? results.flatMap((r) => r.problems) : ['no director is master'];
    let observed = describeDirectorRequests(lab, service, packets, signature, getOtherCheckTargets(lab, service));
    // If nothing was found, the checks may be going to another service's port. Pings have no port.
    if (observed.length === 0 && health.probe.kind !== 'ping')
      observed = describeDirectorRequests(lab, service, packets, signature, new Set());
    return {
      // It takes a whole interval to show that the backups are silent.
      verdict: passIf(problems.length === 0 && (!vrrp || recording.captureStartUs <= lastIntervalStartUs)),
      actual: [formatTally(observed, 'no health checks were captured'), ...problems].join('; '),
      evidence: describeFrames(results.flatMap((r) => r.requests)),
    };
  };
  const expected = `health checks on ${checkerNames} ${signature.describe(service.realServers)} using the director's own address rather than a LIP${signature.responseOptional ? '' : ', and get responses'}`;
  return [
    {
      id: 'health.check',
      subject: service.name,
      expected,
      waitMs: maxHealthSettleMs(health) + SCHEDULING_MARGIN_MS,
      evaluate,
    },
  ];
}

/** Returns whether `reply` is a response to `request`. A TCP reset or an ICMP error does not count. */
function isResponseTo(reply: Packet, request: Packet): boolean {
  if (!('dst' in reply) || !('dst' in request) || reply.timeUs < request.timeUs) return false;
  if (reply.src !== request.dst || reply.dst !== request.src || reply.kind !== request.kind) return false;
  if (!('srcPort' in reply) || !('srcPort' in request)) return isEchoReply(reply);
  return reply.srcPort === request.dstPort && reply.dstPort === request.srcPort && !(reply.kind === 'tcp' && reply.rst);
}

/** Returns the endpoints that the health checks of other services target. */
function getOtherCheckTargets({ services }: Lab, service: VirtualService): ReadonlySet<string> {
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
  lab: Lab,
  service: VirtualService,
  packets: readonly Packet[],
  signature: HealthCheckSignature,
  ignoredTargets: ReadonlySet<string>,
): readonly string[] {
  const { health, realServers } = service;
  const directorAddresses = new Set([...getDirectorAddresses(lab), ...lab.services.map((s) => s.vip)]);
  const macs = new Set(getDirectors(lab).flatMap((d) => getNodeMacs(d, lab)));
  return packets.flatMap((p) => {
    if (!('dst' in p) || !directorAddresses.has(p.src) || !macs.has(p.srcMac)) return [];
    const realServer = realServers.find((r) => r.address === p.dst);
    if (!realServer) return [];
    const from = `${describeMacOwner(lab, p.srcMac)} (${p.src}) to`;
    if (p.kind === 'icmp') return matchesHealthCheck(signature, p, realServer) ? [`${from} ${p.dst}`] : [];
    if (p.kind !== 'tcp' && p.kind !== 'udp') return [];
    const target = getDestinationEndpoint(p);
    if (health && p.dstPort !== getHealthCheckPort(health, realServer))
      return ignoredTargets.has(target) || (p.kind === 'tcp' && (!p.syn || p.ack)) ? [] : [`${from} ${target}`];
    const detail = signature.describePacket?.(p);
    if (detail === '' || (detail === undefined && !matchesHealthCheck(signature, p, realServer))) return [];
    return [`${from} ${target}${detail === undefined ? '' : `, ${detail}`}`];
  });
}
