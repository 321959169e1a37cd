import type { Lab } from '../../core/model/lab.ts';
import {
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getNode,
  getNodeMacs,
  getRequestPorts,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { findReturnPathDirectors } from '../../core/model/routing.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import type { ForwardingPath } from '../../core/modes/mode.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { CheckSpec } from './check.ts';
import { findServerReplies, mapConnectionsToServers } from './connection-attribution.ts';
import { selectEvidenceFrames } from './frames.ts';
import {
  defineTrafficCheck,
  findSilentServers,
  formatTally,
  type GetTraffic,
  getPcapEvidence,
  isFrameFromAny,
  isFrameToAny,
} from './request-path.ts';
import type { Testbed } from './testbed.ts';
import { describeServiceEndpoints, findClientReplies, type Traffic, type TransportPacket } from './traffic.ts';

/** Returns a real server's active gateway directors, or all of its gateway directors if none is active. */
function getReturnDirectors(lab: Lab, service: Service, batch: Traffic, realServer: string): readonly LabNode[] {
  const names = findReturnPathDirectors(lab, service, realServer);
  const active = batch.directors.filter((d) => names.includes(d.name));
  return active.length > 0 ? active : names.map((n) => getNode(lab, n));
}

/** Splits the real servers by whether their gateway towards the client is a director. */
function partitionByGateway(
  lab: Lab,
  service: Service,
): { viaDirector: readonly RealServer[]; direct: readonly RealServer[] } {
  const viaDirector = service.realServers.filter((r) => findReturnPathDirectors(lab, service, r.node).length > 0);
  return { viaDirector, direct: service.realServers.filter((r) => !viaDirector.includes(r)) };
}

/** Returns the packets that these real servers sent. */
function filterBySender(
  lab: Lab,
  realServers: readonly RealServer[],
  sent: readonly TransportPacket[],
): readonly TransportPacket[] {
  const macs = realServers.flatMap((r) => getNodeMacs(getNode(lab, r.node)));
  return sent.filter((p) => macs.includes(p.srcMac));
}

/** Checks that replies return through the active director. */
export function buildReturnCheck(
  lab: Lab,
  service: Service,
  traffic: GetTraffic,
  rule: { expected: string; to: (batch: Traffic) => readonly string[] },
): CheckSpec {
  return defineTrafficCheck(`${service.mode}.return`, service, rule.expected, traffic, (testbed, batch) => {
    const destinations = rule.to(batch);
    // An active director that is also a real server replies directly to the client.
    const activeNames = batch.directors.map((d) => d.name);
    const realServers = service.realServers.filter((r) => !activeNames.includes(r.node));
    const observed = filterBySender(lab, realServers, findServerReplies(lab, service, batch));
    const wrong = observed.filter((p) => !destinations.includes(p.dst) || !isFrameToAny(lab, batch.directors, p));
    const silent = findSilentServers(lab, service, batch, { realServers, sent: observed });
    return {
      ok: (observed.length > 0 || realServers.length === 0) && wrong.length === 0 && silent.length === 0,
      actual: `${formatTally(observed.map((p) => `to ${p.dst} via ${testbed.describeMac(p.dstMac)}`))}${describeSilentServers(silent)}`,
      evidence: getPcapEvidence(observed, lab, service),
      frames: selectEvidenceFrames(observed, wrong),
    };
  });
}

function describeSilentServers(silent: readonly string[]): string {
  return silent.map((n) => `, ${n} received requests but did not reply`).join('');
}

/**
 * Builds the checks for replies sent from the VIP. They must bypass the directors, unless a director is the real
 * server's gateway.
 */
export function buildDirectReturnChecks(lab: Lab, service: Service, traffic: GetTraffic): readonly CheckSpec[] {
  const { viaDirector, direct } = partitionByGateway(lab, service);
  return [
    ...(direct.length > 0 ? [buildBypassCheck(lab, service, traffic, direct)] : []),
    ...(viaDirector.length > 0 ? [buildGatewayCheck(lab, service, traffic, viaDirector)] : []),
  ];
}

function buildBypassCheck(lab: Lab, service: Service, traffic: GetTraffic, direct: readonly RealServer[]): CheckSpec {
  const balancers = getDirectors(lab).map((d) => d.name);
  const serverNames =
    direct.length < service.realServers.length ? direct.map((r) => r.node).join(' and ') : 'real servers';
  return defineTrafficCheck(
    `${service.mode}.bypass`,
    service,
    `${serverNames} ${direct.length === 1 && serverNames !== 'real servers' ? 'replies' : 'reply'} from ${service.vip} directly to the client; no reply passes through ${balancers.join(' or ')}`,
    traffic,
    (testbed, batch) => {
      const observed = filterBySender(lab, direct, findServerReplies(lab, service, batch));
      const wrong = observed.filter((p) => !isReply(service, batch, p));
      const directorMacs = getDirectors(lab).flatMap((d) => getNodeMacs(d, lab));
      const reached = mapConnectionsToServers(lab, service, batch);
      const throughDirector = batch.packets.filter((p): p is TransportPacket => {
        if (p.kind !== service.protocol || p.src !== service.vip || !getRequestPorts(service).includes(p.srcPort))
          return false;
        const server = reached.get(formatEndpoint(p.dst, p.dstPort));
        return directorMacs.includes(p.dstMac) && (server === undefined || direct.some((r) => r.node === server));
      });
      const descriptions = [...observed, ...throughDirector].map(
        (p) => `${p.src} to ${p.dst} via ${testbed.describeMac(p.dstMac)}`,
      );
      const silent = findSilentServers(lab, service, batch, { realServers: direct, sent: observed });
      return {
        ok: observed.length > 0 && wrong.length === 0 && throughDirector.length === 0 && silent.length === 0,
        actual: `${formatTally(descriptions)}${describeSilentServers(silent)}`,
        evidence: getPcapEvidence(observed, lab, service),
        frames: selectEvidenceFrames([...observed, ...throughDirector], [...wrong, ...throughDirector]),
      };
    },
  );
}

/** Returns whether a packet is from the VIP to a client of this traffic. */
function isReply(service: Service, batch: Traffic, p: TransportPacket): boolean {
  return p.src === service.vip && getRequestPorts(service).includes(p.srcPort) && batch.sources.includes(p.dst);
}

/** Checks that replies go from the VIP to the client, through the director that is the real server's gateway. */
function buildGatewayCheck(
  lab: Lab,
  service: Service,
  traffic: GetTraffic,
  viaDirector: readonly RealServer[],
): CheckSpec {
  const paths = viaDirector
    .map((r) => `${r.node} through ${findReturnPathDirectors(lab, service, r.node).join(' or ')}`)
    .join(', ');
  return defineTrafficCheck(
    `${service.mode}.return`,
    service,
    `real servers reply from ${service.vip} to the client through their gateway director: ${paths}`,
    traffic,
    (testbed, batch) => {
      const observed = filterBySender(lab, viaDirector, findServerReplies(lab, service, batch));
      const wrong = viaDirector.flatMap((r) => {
        const gateways = getReturnDirectors(lab, service, batch, r.node);
        return filterBySender(lab, [r], observed).filter(
          (p) => !isReply(service, batch, p) || !isFrameToAny(lab, gateways, p),
        );
      });
      const silent = findSilentServers(lab, service, batch, { realServers: viaDirector, sent: observed });
      return {
        ok: observed.length > 0 && wrong.length === 0 && silent.length === 0,
        actual: `${formatTally(observed.map((p) => `${p.src} to ${p.dst} via ${testbed.describeMac(p.dstMac)}`))}${describeSilentServers(silent)}`,
        evidence: getPcapEvidence(observed, lab, service),
        frames: selectEvidenceFrames(observed, wrong),
      };
    },
  );
}

/**
 * Checks that all replies reach the client from the VIP. Depending on the mode, they come from the active director, or
 * bypass every director that is not the real server or its gateway.
 */
export function buildClientReplyCheck(
  lab: Lab,
  service: Service,
  traffic: GetTraffic,
  from: ForwardingPath['replySender'],
): CheckSpec {
  const id = `${service.mode}.reply`;
  const expected = `the client gets every reply from ${describeServiceEndpoints(service)}`;
  const evaluate = async (testbed: Testbed, batch: Traffic, hasExpectedSender: (p: TransportPacket) => boolean) => {
    const observed = findClientReplies(service, batch.client, batch.packets);
    const wrong = observed.filter(
      (p) => p.src !== service.vip || !getRequestPorts(service).includes(p.srcPort) || !hasExpectedSender(p),
    );
    return {
      ok: observed.length > 0 && wrong.length === 0,
      actual: formatTally(
        observed.map((p) => `${formatEndpoint(p.src, p.srcPort)} from ${testbed.describeMac(p.srcMac)}`),
      ),
      evidence: getPcapEvidence(observed, lab, service),
      frames: selectEvidenceFrames(observed, wrong),
    };
  };
  if (from === 'director')
    return defineTrafficCheck(id, service, `${expected}, sent by the active director`, traffic, (testbed, batch) =>
      evaluate(testbed, batch, (p) => isFrameFromAny(batch.directors, p)),
    );
  return defineTrafficCheck(
    id,
    service,
    `${expected}, ${describeExpectedSender(lab, service)}`,
    traffic,
    async (testbed, batch) => {
      const reached = mapConnectionsToServers(lab, service, batch);
      const verdict = await evaluate(testbed, batch, (p) => {
        const server = reached.get(formatEndpoint(p.dst, p.dstPort));
        const gateways = server === undefined ? [] : getReturnDirectors(lab, service, batch, server);
        if (gateways.length > 0) return isFrameFromAny(gateways, p);
        return !getDirectors(lab).some((d) => d.name !== server && getNodeMacs(d).includes(p.srcMac));
      });
      const lost = await describeDroppedReplies(testbed, service, batch);
      return { ...verdict, ok: verdict.ok && lost.length === 0, actual: [verdict.actual, ...lost].join('; ') };
    },
  );
}

function describeExpectedSender(lab: Lab, service: Service): string {
  const { viaDirector, direct } = partitionByGateway(lab, service);
  const servingDirectors = service.realServers
    .filter((r) => getNode(lab, r.node).kind === 'director')
    .map((r) => r.node);
  if (direct.length === 0) return "sent by the real server's gateway director";
  const exceptions = [
    ...(servingDirectors.length > 0 ? ['as a real server itself'] : []),
    ...(viaDirector.length > 0 ? [`as the gateway of ${viaDirector.map((r) => r.node).join(' and ')}`] : []),
  ];
  return `and none is sent by a director${exceptions.length > 0 ? `, except ${exceptions.join(' or ')}` : ''}`;
}

/** Describes gateway directors that received replies but forwarded none to the client, and why. */
async function describeDroppedReplies(testbed: Testbed, service: Service, batch: Traffic): Promise<readonly string[]> {
  const { lab } = testbed;
  const reached = findClientReplies(service, batch.client, batch.packets).map((p) => formatEndpoint(p.dst, p.dstPort));
  const descriptions: string[] = [];
  for (const realServer of partitionByGateway(lab, service).viaDirector) {
    const sent = filterBySender(lab, [realServer], findServerReplies(lab, service, batch));
    for (const director of getReturnDirectors(lab, service, batch, realServer.node)) {
      const delivered = sent.filter((p) => getNodeMacs(director, lab).includes(p.dstMac));
      if (delivered.length === 0 || delivered.some((p) => reached.includes(formatEndpoint(p.dst, p.dstPort)))) continue;
      const reason = await diagnoseReplyDrop(testbed, service, director, realServer);
      descriptions.push(
        `${director.name} does not forward replies from ${realServer.node}${reason.length > 0 ? `: ${reason}` : ''}`,
      );
    }
  }
  return descriptions;
}

/**
 * Explains why a director drops replies whose source is its own VIP, or returns an empty string. It needs forwarding
 * enabled and, for IPv4, accept_local on and strict rp_filter off (see ip-sysctl).
 */
async function diagnoseReplyDrop(
  testbed: Testbed,
  service: Service,
  director: LabNode,
  realServer: RealServer,
): Promise<string> {
  const dev = findSubnetLink(director, realServer.address)?.name ?? 'all';
  const readSysctl = async (name: string, scope: string) => {
    const { code, stdout } = await testbed.tryRun(director.name, ['cat', `/proc/sys/net/${name.replace('*', scope)}`]);
    return code === 0 ? Number(stdout.trim()) : undefined;
  };
  const family = getAddressFamily(service.vip);
  const forwarding = family === 4 ? 'ipv4/conf/*/forwarding' : 'ipv6/conf/*/forwarding';
  const reasons: string[] = [];
  if ((await readSysctl(forwarding, family === 4 ? dev : 'all')) === 0)
    reasons.push(family === 4 ? 'net.ipv4.ip_forward is 0' : 'net.ipv6.conf.all.forwarding is 0');
  if (family === 6) return reasons.join(', ');
  const acceptLocal = [
    await readSysctl('ipv4/conf/*/accept_local', 'all'),
    await readSysctl('ipv4/conf/*/accept_local', dev),
  ];
  if (acceptLocal.every((value) => value === 0))
    reasons.push(
      `net.ipv4.conf.${dev}.accept_local is 0, so packets from its own address ${service.vip} are dropped as martians`,
    );
  const rpFilter = [await readSysctl('ipv4/conf/*/rp_filter', 'all'), await readSysctl('ipv4/conf/*/rp_filter', dev)];
  if (Math.max(...rpFilter.map((value) => value ?? 0)) === 1)
    reasons.push(`rp_filter is 1 on ${dev}, so source ${service.vip} is treated as spoofed`);
  return reasons.join(', ');
}
