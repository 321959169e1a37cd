import { faultDefinitions } from '../../../cluster/faults/definitions.ts';
import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { CheckExpectation } from '../../../core/model/check-summary.ts';
import { getCheckId } from '../../../core/model/checks.ts';
import { isInventedService } from '../../../core/model/invented-parts.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  getAnyService,
  getInterfaceMtu,
  getNode,
  getPrimaryClient,
  getSegmentMtu,
  hasCustomMtu,
  isDirector,
} from '../../../core/model/lookup.ts';
import { getRealServers, type Service, type VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import type { IpPacket, Packet } from '../../../core/net/packet.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import type { Action } from '../../actions/action.ts';
import { createFtpAction } from '../../actions/ftp-transfers.ts';
import {
  createAllPathsTransferAction,
  createTransferAction,
  getLargeRequestBytes,
  ignoresPadding,
  type LargeTransfer,
} from '../../actions/large-transfer.ts';
import { type Hop, toHops } from '../../analysis/hops.ts';
import { explainFailedRequests, formatTally, type RequestBatch } from '../../analysis/requests.ts';
import { formatStatus } from '../../analysis/responses.ts';
import {
  describeFrames,
  findClientReplies,
  getDestinationEndpoint,
  getDirectorAddresses,
  isTooBig,
} from '../../analysis/traffic.ts';
import { findLossyTransfers, findTransfers, isUploadAcknowledged } from '../../analysis/transfers.ts';
import type { State } from '../../prediction/state.ts';
import type { ActionResult, Recording } from '../../recording/recording.ts';
import { type Evaluation, passIf, planCheck, type Stage } from '../check.ts';

/** One round in this many may lose a packet, as can happen on an overloaded machine. */
const ROUNDS = 4;
const EXTRA_ROUNDS_WAIT_MS = 30_000;
/** With its headers, a response of this size needs a full packet at MTU 1500. */
const MIN_LARGE_RESPONSE_BYTES = 1400;

/**
 * Evaluates whether the payloads of one round arrived intact.
 * @throws ObservationError if the capture is empty.
 */
function evaluateTransfer(recording: Recording, result: ActionResult<LargeTransfer>) {
  const { lab } = recording;
  const { payloadBytes, downloads, uploads, padded = [] } = result.value;
  const service = getAnyService(lab, uploads[0]?.service ?? '');
  const packets = recording.packets(result);
  if (packets.length === 0) throw new ObservationError('no packets were captured');
  // Only the built-in HTTP servers have a page of a known size, and respond before an upload is complete.
  const hasPage = getServiceApp(service).largeResponseBytes !== undefined;
  const hasPosts = hasPage && service.app !== 'http3';
  const posts = hasPosts ? uploads.flatMap((batch) => findTransfers(lab, batch, packets)) : [];
  const listRequests = (batches: readonly RequestBatch[]) => batches.flatMap((batch) => batch.requests);
  const countPlanned = (batches: readonly RequestBatch[]) => batches.reduce((sum, batch) => sum + batch.count, 0);
  const downloaded = listRequests(downloads).filter((r) => r.ok && (!hasPage || r.bytes === payloadBytes)).length;
  const uploaded = hasPosts
    ? posts.filter((t) => t.request.ok && isUploadAcknowledged(t, payloadBytes)).length
    : listRequests(uploads).filter((r) => r.ok).length;
  const [downloadCount, uploadCount] = [countPlanned(downloads), countPlanned(uploads)];
  const paddedCount = countPlanned(padded);
  const answered = listRequests(padded).filter((r) => r.ok).length;
  const batches = [...downloads, ...uploads, ...padded];
  const rejected = listRequests(batches).filter((r) => !r.ok && r.status > 0);
  const parts = [
    downloadCount > 0 &&
      `${downloaded} of ${downloadCount} ${hasPage || service.app === 'dns' ? 'responses' : 'downloads of /big'} intact`,
    `${uploaded} of ${uploadCount} ${hasPosts ? 'POSTs intact' : 'large requests succeeded'}`,
    paddedCount > 0 && `${answered} of ${paddedCount} succeeded on the other paths between directors and servers`,
    rejected[0] && formatTally(rejected.map((r) => formatStatus(service, r.status))),
  ].filter(Boolean);
  return {
    ok: downloaded === downloadCount && uploaded === uploadCount && answered === paddedCount,
    description: parts.join('; '),
    failure: explainFailedRequests(lab, batches),
    transfers: hasPosts ? [...downloads.flatMap((batch) => findTransfers(lab, batch, packets)), ...posts] : [],
    packets,
  };
}

/** Evaluates whether full-size datagrams to which the servers do not respond were forwarded to them. */
function evaluateUnansweredDatagrams(
  recording: Recording,
  service: Service,
  result: ActionResult<LargeTransfer>,
): Evaluation {
  const { payloadBytes, uploads } = result.value;
  const servers = getRealServers(service).map(({ node }) => node);
  const reason = 'a padded request gets no response';
  const packets = recording.packets(result);
  // Fragments are not decoded.
  if (!servers[0] || packets.some(isTooBig))
    return { verdict: 'measured', actual: reason, untested: [`full-size packets of ${service.name}: ${reason}`] };
  const listHops = (batch: RequestBatch) =>
    toHops(
      recording,
      recording.packets(batch).filter((p) => p.kind === 'udp' && p.length > payloadBytes),
    );
  const sent = uploads.map(listHops).filter((hops) => hops[0]);
  if (!sent[0]) throw new ObservationError('no full-size datagram was captured');
  const forwarded = sent.filter((hops) => hops.some(({ to }) => servers.includes(to)));
  return {
    verdict: passIf(forwarded.length === sent.length),
    final: true,
    actual: `${forwarded.length} of ${sent.length} large requests were forwarded to a real server`,
    untested: [`full-size packets within the servers of ${service.name}, and from them: ${reason}`],
  };
}

/**
 * Checks that full-size packets pass in both directions. Small requests would miss size-dependent or rare drops. With the
 * built-in HTTP servers, a round sends about 170 packets over each path, which detects 1% loss in four runs out of five.
 */
export function planLargeTransferCheck(lab: Lab, service: Service, clients: readonly string[], state: State): Stage {
  const { largeResponseBytes, oneWay } = getServiceApp(service);
  const payloadBytes = getLargeRequestBytes(lab, service);
  // The reordering of a round-robin bond or of netem looks like packet loss.
  const detectsLoss =
    largeResponseBytes !== undefined &&
    service.app !== 'http3' &&
    !lab.nodes.some((n) => n.devices.some((d) => d.kind === 'bond' && d.mode === 0)) &&
    !state.faults.some(({ kind }) => faultDefinitions[kind].netem);
  const action = createAllPathsTransferAction(service, clients, state);
  const evaluate = (recording: Recording): Evaluation => {
    const latest = recording.result(action);
    if (ignoresPadding(recording, service)) return evaluateUnansweredDatagrams(recording, service, latest);
    const { ok, failure, packets } = evaluateTransfer(recording, latest);
    const rounds = recording
      .results(action)
      .filter(({ startUs }) => startUs >= recording.stageStartUs)
      .map((result) => {
        const { description, transfers, packets } = evaluateTransfer(recording, result);
        const lossy = detectsLoss ? findLossyTransfers(transfers) : [];
        const loss = lossy[0] ? `packet loss in ${lossy.length} of ${transfers.length} requests` : 'no packet loss';
        // Path MTU discovery loses the packets that are too big.
        return {
          description: detectsLoss ? `${description}; ${loss}` : description,
          lossy: packets.some(isTooBig) ? [] : lossy,
        };
      });
    const actual = rounds.map((round) => round.description).join('; then ');
    const lossyRounds = rounds.filter((round) => round.lossy.length > 0).length;
    // A datagram or an upload can be lost to path MTU discovery. A download must recover by itself.
    const { downloads, uploads } = latest.value;
    const hasDownloads = downloads.every((batch) => batch.requests.every((request) => request.ok));
    const needsAnother = ok ? lossyRounds === 1 : packets.some(isTooBig) && hasDownloads;
    if (needsAnother && rounds.length < ROUNDS) return { verdict: 'inconclusive', actual };
    const evidence = describeFrames(rounds.flatMap((round) => round.lossy).flatMap((t) => [...t.sent, ...t.received]));
    const isCovered =
      oneWay ||
      isInventedService(recording.lab, service.name) ||
      hasLargeFile(recording, service) ||
      [...downloads, ...uploads].some((b) => b.requests.some((r) => r.bytes >= MIN_LARGE_RESPONSE_BYTES));
    const untested = [`full-size packets from ${service.name} to its clients: it has no large response`];
    const verdict = passIf(ok && lossyRounds < 2);
    return { verdict, final: true, actual, evidence, ...failure, ...(ok && !isCovered && { untested }) };
  };
  const expected = `${payloadBytes}-byte requests and their responses arrive intact${detectsLoss ? `, with packet loss in at most one of ${ROUNDS} rounds` : ''}`;
  const check = {
    id: 'service.integrity',
    subject: service.name,
    expected,
    waitMs: EXTRA_ROUNDS_WAIT_MS,
    evaluate,
  } as const;
  return { actions: [action], checks: [check] };
}

function hasLargeFile(recording: Recording, service: Service): boolean {
  const batches = recording.results(createFtpAction(service)).flatMap(({ value }) => value.batches);
  return batches.some(({ requests }) => requests.some(({ bytes }) => bytes >= MIN_LARGE_RESPONSE_BYTES));
}

/** Plans the checks of path MTU discovery that a tunnel or custom MTUs call for. */
export function planMtuChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const payloadBytes = getServiceApp(service).largeResponseBytes;
  // QUIC finds the path MTU without ICMP (RFC 9000, section 14.3).
  if (payloadBytes === undefined || service.app === 'http3') return [];
  // Locally served connections bypass the tunnel, so its MTU does not apply.
  const hasLocalServer = service.realServers.some((r) => getNode(lab, r.node).kind === 'director');
  const usesTunnel = !hasLocalServer && modes[service.mode].forwardingPath.outer !== 'none';
  return [
    ...(usesTunnel ? [planTunnelMtuCheck(lab, service, payloadBytes)] : []),
    ...(hasCustomMtu(lab) ? [planPathMtuCheck(lab, service, payloadBytes)] : []),
  ];
}

/** How far below the MTU a full-size packet may be, since TCP options vary in length. */
const MTU_TOLERANCE_BYTES = 100;

/**
 * Checks path MTU discovery in a lab with custom MTUs. When a router sends "too big" to the VIP, the director must
 * forward it to the real server that sent the packet, or that server never reduces its packet size.
 */
export function planPathMtuCheck(lab: Lab, service: VirtualService, payloadBytes: number): Stage {
  const expected = `${payloadBytes}-byte POSTs and responses arrive intact; packets use the full path MTU and never exceed a link's MTU; ICMP "too big" messages for ${service.vip} reach the real server that sent the packet`;
  const action = createTransferAction('path.mtu', service);
  return planMtuCheck({ id: 'path.mtu', subject: service.name, expected }, action, (hops) => [
    evaluateLargestPacket(lab, service, hops),
    evaluateTooBigForwarding(lab, service, hops),
  ]);
}

type IpHop = Hop<Extract<Packet, IpPacket>>;

interface Finding {
  readonly ok: boolean;
  readonly description: string;
}

/** Checks that a transfer arrives intact, that its packets fit their segments, and whatever `inspect` adds. */
function planMtuCheck(
  expectation: CheckExpectation,
  action: Action<LargeTransfer>,
  inspect: (hops: readonly IpHop[]) => readonly Finding[],
): Stage {
  return planCheck(action, expectation, (result, recording) => {
    const { packets, failure, ...transfer } = evaluateTransfer(recording, result);
    const ipPackets = packets.filter((p) => 'length' in p);
    const oversized = ipPackets
      .filter((p) => (p.outer ?? p).length > getSegmentMtu(recording.lab, p.segment))
      .map((p) => `${(p.outer ?? p).length} bytes on ${p.segment}`);
    const findings = [transfer, ...inspect(toHops(recording, ipPackets))];
    if (oversized.length > 0) findings.push({ ok: false, description: `too large: ${formatTally(oversized)}` });
    const actual = findings.map((f) => f.description).join('; ');
    return { verdict: passIf(findings.every((f) => f.ok)), actual, evidence: describeFrames(ipPackets), ...failure };
  });
}

/**
 * Checks that the largest packet to the client is close to the path MTU. A custom script may lower an MTU without
 * declaring it, so in such labs the size is only reported.
 */
function evaluateLargestPacket(lab: Lab, service: VirtualService, hops: readonly IpHop[]): Finding {
  const packets = hops.map(({ frame }) => frame);
  const servers = [service.vip, ...service.realServers.map((r) => r.address)];
  const hasData = (p: Packet) => (p.kind === 'tcp' ? p.payload.length > 0 : p.kind === 'sctp' && p.chunk === 'data');
  const responses = hops.filter(({ frame }) => hasData(frame) && servers.includes(frame.src));
  const crossed = [...new Set(responses.map(({ frame }) => frame.segment))];
  const visited = lab.nodes.filter(({ name }) => responses.some(({ from, to }) => from === name || to === name));
  const sizes = [
    ...crossed.map((s) => getSegmentMtu(lab, s)),
    ...visited.flatMap((n) =>
      n.interfaces.filter((i) => crossed.includes(i.segment)).map((i) => getInterfaceMtu(n, i)),
    ),
    ...packets.flatMap((p) => (isTooBig(p) && servers.includes(p.dst) ? p.mtu : [])),
  ];
  const pathMtu = Math.min(...sizes);
  // After learning the smaller MTU of a tunnel to the real servers, the client also advertises a smaller MSS.
  const tunnelMtus = packets.flatMap((p) =>
    p.outer ? getSegmentMtu(lab, p.segment) - (p.outer.length - p.length) : [],
  );
  const delivered = findClientReplies(service, getPrimaryClient(lab, service), hops);
  const largest = Math.max(0, ...delivered.map(({ frame }) => frame.length));
  const scripted = lab.nodes.some((n) => n.setup !== undefined || n.manual);
  return {
    ok: scripted || (largest <= pathMtu && largest > Math.min(pathMtu, ...tunnelMtus) - MTU_TOLERANCE_BYTES),
    description: `the largest packet to the client was ${largest} bytes (path MTU ${Number.isFinite(pathMtu) ? pathMtu : 'unknown'})`,
  };
}

/** Checks that each ICMP "too big" for the VIP was forwarded to the real server that sent the packet. */
function evaluateTooBigForwarding(lab: Lab, service: VirtualService, hops: readonly IpHop[]): Finding {
  const servers = service.realServers.map(({ node }) => node);
  const relayed = hops.filter(({ frame, from }) => isTooBig(frame) && isDirector(lab, from));
  const results = hops.flatMap(({ frame, to }): Finding[] => {
    if (!isTooBig(frame) || frame.dst !== service.vip || !isDirector(lab, to)) return [];
    const client = frame.quotedPacket && getDestinationEndpoint(frame.quotedPacket);
    // In NAT modes the original packet had different addresses, so accept any real server.
    const sender =
      modes[service.mode].forwardingPath.target === 'vip' &&
      hops.find(
        ({ frame: p, from }) => servers.includes(from) && 'dstPort' in p && getDestinationEndpoint(p) === client,
      );
    const candidates = sender ? [sender.from] : servers;
    const reached = candidates.find((node) => relayed.some((h) => h.to === node && h.frame.timeUs >= frame.timeUs));
    const message = `ICMP "too big" (MTU ${frame.mtu}) from ${frame.src}`;
    if (reached) return [{ ok: true, description: `${message} reached ${reached}` }];
    const detail = client ? ` (for a packet to ${client})` : '';
    return [{ ok: false, description: `${message} did not reach ${candidates.join(' or ')}${detail}` }];
  });
  const descriptions = results.map((result) => result.description);
  const description = formatTally(descriptions, `no ICMP "too big" was sent to ${service.vip}`);
  return { ok: results.every((result) => result.ok), description };
}

/**
 * Allows for two retransmissions of an oversized packet, with backoff. The initial timeout is 3 s for SCTP (RFC 9260
 * §16) and 1 s for TCP.
 */
const LARGE_REQUEST_TIMEOUT_MS = 9000;

/**
 * Checks path MTU discovery through a tunnel. The extra header can push full-size packets over the MTU, which the
 * director must report to the client.
 */
export function planTunnelMtuCheck(lab: Lab, service: VirtualService, payloadBytes: number): Stage {
  const id = getCheckId(service.mode, 'mtu');
  const expected = `a ${payloadBytes}-byte POST and response arrive intact; the director reports the path MTU to the client, and no packet exceeds its link's MTU`;
  const action = createTransferAction(id, service, { count: 1, timeoutMs: LARGE_REQUEST_TIMEOUT_MS });
  const directorAddresses = getDirectorAddresses(lab);
  const client = getPrimaryClient(lab, service);
  return planMtuCheck({ id, subject: service.name, expected }, action, (hops) => {
    const packets = hops.map(({ frame }) => frame);
    const requests = packets.filter((p) => 'srcPort' in p).filter((p) => p.dst === service.vip);
    const tunnelled = requests.flatMap((p) => (p.outer ? [{ ...p, outerBytes: p.outer.length }] : []));
    if (tunnelled.length === 0) return [{ ok: false, description: 'no packet was encapsulated' }];
    // The smallest MTU on the path to the real servers, including any that a router reported.
    const toDirectors = packets.filter(isTooBig).filter((p) => directorAddresses.has(p.dst));
    const pathMtu = Math.min(...tunnelled.map((p) => getSegmentMtu(lab, p.segment)), ...toDirectors.map((p) => p.mtu));
    const innerMtu = pathMtu - Math.max(...tunnelled.map((p) => p.outerBytes - p.length));
    const toClient = packets.filter(isTooBig).filter((p) => requests.some((request) => request.src === p.dst));
    const reports = [...new Set(toClient.map((p) => `${p.mtu} bytes by ${p.src}`))].join(', ');
    // The client may have a small MTU, or have cached the path MTU from another service on the same VIP.
    const fits = requests.every((p) => p.length <= innerMtu);
    const hasSmallMtu = client.interfaces.every((i) => getInterfaceMtu(client, i) <= innerMtu);
    // A router only reports a smaller MTU after an oversized packet, so ignore those packets here.
    const largest = Math.max(0, ...tunnelled.map((p) => p.outerBytes).filter((bytes) => bytes <= pathMtu));
    return [
      reports
        ? { ok: true, description: `path MTU reported: ${reports}` }
        : { ok: fits, description: `no path MTU reported to the client${fits ? ' (its packets already fit)' : ''}` },
      {
        ok: hasSmallMtu || largest > pathMtu - MTU_TOLERANCE_BYTES,
        description: `the largest outer packet within the MTU was ${largest} bytes`,
      },
    ];
  });
}
