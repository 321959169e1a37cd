import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getAnyService } from '../../../core/model/lookup.ts';
import type { Service } from '../../../core/model/service.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { faultDefinitions } from '../../../nodes/faults/definitions.ts';
import type { LargeTransfer } from '../../actions/large-transfer.ts';
import { createAllPathsTransferAction, getLargeRequestBytes } from '../../actions/large-transfer.ts';
import { describeFrames } from '../../analysis/frames.ts';
import { explainFailedRequests } from '../../analysis/requests.ts';
import { formatStatus } from '../../analysis/responses.ts';
import { formatTally } from '../../analysis/tally.ts';
import { isTooBig } from '../../analysis/traffic.ts';
import { findLossyTransfers, findTransfers, isUploadAcknowledged } from '../../analysis/transfers.ts';
import type { State } from '../../prediction/state.ts';
import type { ActionResult, Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';
import { passIf } from '../check.ts';

/** One round in this many may lose a packet, as can happen on an overloaded machine. */
const ROUNDS = 4;
const EXTRA_ROUNDS_WAIT_MS = 30_000;
/** With its headers, a response of this size needs a full packet at MTU 1500. */
const MIN_LARGE_RESPONSE_BYTES = 1400;

/**
 * Evaluates whether the payloads of one round arrived intact.
 * @throws ObservationError if the capture is empty.
 */
export function evaluateTransfer(recording: Recording, result: ActionResult<LargeTransfer>) {
  const { lab } = recording;
  const { payloadBytes, downloads, uploads } = result.value;
  const service = getAnyService(lab, uploads[0]?.service ?? '');
  const packets = recording.packets(result);
  if (packets.length === 0) throw new ObservationError('no packets were captured');
  // Only the built-in HTTP servers have a page of a known size, and respond before an upload is complete.
  const hasPage = getServiceApp(service).largeResponseBytes !== undefined;
  const posts = hasPage ? uploads.flatMap((batch) => findTransfers(lab, batch, packets)) : [];
  const downloaded = downloads
    .flatMap((b) => b.requests)
    .filter((r) => r.ok && (!hasPage || r.bytes === payloadBytes)).length;
  const uploaded = hasPage
    ? posts.filter((t) => t.request.ok && isUploadAcknowledged(t, payloadBytes)).length
    : uploads.flatMap((b) => b.requests).filter((r) => r.ok).length;
  const [downloadCount = 0, uploadCount] = [downloads, uploads].map((list) =>
    list.reduce((sum, b) => sum + b.count, 0),
  );
  const statuses = [...downloads, ...uploads].flatMap((b) =>
    b.requests.flatMap((r) => (!r.ok && r.status > 0 ? formatStatus(service, r.status) : [])),
  );
  const parts = [
    ...(downloadCount > 0
      ? [`${downloaded} of ${downloadCount} ${hasPage ? 'responses' : 'downloads of /big'} intact`]
      : []),
    `${uploaded} of ${uploadCount} ${hasPage ? 'POSTs intact' : 'large requests succeeded'}`,
    ...(statuses[0] ? [formatTally(statuses)] : []),
  ];
  return {
    ok: downloaded === downloadCount && uploaded === uploadCount,
    description: parts.join('; '),
    failure: explainFailedRequests(lab, [...downloads, ...uploads]),
    transfers: hasPage ? [...downloads.flatMap((batch) => findTransfers(lab, batch, packets)), ...posts] : [],
    packets,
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
    !lab.nodes.some((n) => n.devices.some((d) => d.kind === 'bond' && d.mode === 0)) &&
    !state.faults.some(({ kind }) => faultDefinitions[kind].netem);
  const action = createAllPathsTransferAction(service, clients, state.description !== '');
  const evaluate = (recording: Recording): Evaluation => {
    if (payloadBytes === undefined) {
      const actual = 'the server may not understand a padded request';
      return { verdict: 'measured', actual, untested: [`full-size packets of ${service.name}: ${actual}`] };
    }
    const latest = recording.result(action);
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
    const hasLargeResponse =
      oneWay || [...downloads, ...uploads].some((b) => b.requests.some((r) => r.bytes >= MIN_LARGE_RESPONSE_BYTES));
    const untested = ok &&
      !hasLargeResponse && {
        untested: [`full-size packets from ${service.name} to its clients: it has no large response`],
      };
    return { verdict: passIf(ok && lossyRounds < 2), final: true, actual, evidence, ...failure, ...untested };
  };
  const expected = `${payloadBytes ? `${payloadBytes}-byte` : 'full-size'} requests and their responses arrive intact${detectsLoss ? `, with packet loss in at most one of ${ROUNDS} rounds` : ''}`;
  const check = { id: 'service.integrity', subject: service.name, expected, waitMs: EXTRA_ROUNDS_WAIT_MS, evaluate };
  return { actions: payloadBytes === undefined ? [] : [action], checks: [check] };
}
