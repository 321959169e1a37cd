import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getServiceVrrpInstances } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import type { VrrpFailover } from '../../../nodes/faults/failovers.ts';
import type { LargeTransfer } from '../../actions/large-transfer.ts';
import { createAllPathsTransferAction } from '../../actions/large-transfer.ts';
import { describeFrames } from '../../analysis/frames.ts';
import { explainFailedRequests } from '../../analysis/requests.ts';
import { findLossyTransfers, findTransfers, isUploadAcknowledged } from '../../analysis/transfers.ts';
import type { ActionResult, Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';
import { passIf, withPrerequisites } from '../check.ts';

/** One round in this many may lose a packet, as can happen on an overloaded machine. */
const ROUNDS = 4;
const EXTRA_ROUNDS_WAIT_MS = 10_000;

/**
 * Evaluates whether the payloads of one round arrived intact.
 * @throws ObservationError if the capture is empty.
 */
export function evaluateTransfer(recording: Recording, result: ActionResult<LargeTransfer>) {
  const { lab } = recording;
  const { payloadBytes, downloads, uploads } = result.value;
  const packets = recording.packets(result);
  if (packets.length === 0) throw new ObservationError('no packets were captured');
  const posts = findTransfers(lab, uploads, packets);
  const downloaded = downloads.requests.filter((r) => r.status === 200 && r.bytes === payloadBytes).length;
  const uploaded = posts.filter((t) => t.request.status === 200 && isUploadAcknowledged(t, payloadBytes)).length;
  return {
    ok: downloaded === downloads.count && uploaded === uploads.count,
    description: `${downloaded} of ${downloads.count} responses intact; ${uploaded} of ${uploads.count} POSTs intact`,
    failure: explainFailedRequests(lab, [downloads, uploads]),
    transfers: [...findTransfers(lab, downloads, packets), ...posts],
    packets,
  };
}

/**
 * Checks that multi-packet requests and responses arrive intact and without loss. Small requests would miss
 * size-dependent or rare drops. A round sends about 170 packets over each path, which detects 1% loss in four runs out
 * of five.
 */
export function planLargeTransferCheck(lab: Lab, service: VirtualService): readonly Stage[] {
  const id = 'service.integrity';
  const payloadBytes = getServiceApp(service).largeResponseBytes;
  if (payloadBytes === undefined) return [];
  // The reordering of a round-robin bond looks like packet loss.
  const detectsLoss = !lab.nodes.some((n) => n.devices.some((d) => d.kind === 'bond' && d.mode === 0));
  const action = { ...createAllPathsTransferAction(id, service, payloadBytes), repeatMs: 0 };
  const evaluate = (recording: Recording): Evaluation => {
    const { ok, failure } = evaluateTransfer(recording, recording.result(action));
    const rounds = recording.results(action).map((result) => {
      const { description, transfers } = evaluateTransfer(recording, result);
      if (!detectsLoss) return { description, lossy: [] };
      const lossy = findLossyTransfers(transfers);
      const loss =
        lossy.length > 0 ? `packet loss in ${lossy.length} of ${transfers.length} requests` : 'no packet loss';
      return { description: `${description}; ${loss}`, lossy };
    });
    const actual = rounds.map((round) => round.description).join('; then ');
    const lossyRounds = rounds.filter((round) => round.lossy.length > 0).length;
    if (ok && lossyRounds === 1 && rounds.length < ROUNDS) return { verdict: 'inconclusive', actual };
    const evidence = describeFrames(rounds.flatMap((round) => round.lossy).flatMap((t) => [...t.sent, ...t.received]));
    return { verdict: passIf(ok && lossyRounds < 2), final: true, actual, evidence, ...failure };
  };
  const expected = `${payloadBytes}-byte POSTs and responses arrive intact${detectsLoss ? `, with packet loss in at most one of ${ROUNDS} rounds` : ''}`;
  const check = { id, subject: service.name, expected, waitMs: EXTRA_ROUNDS_WAIT_MS, evaluate };
  return [{ actions: [action], checks: [check] }];
}

/** Checks large transfers if a backup has taken the service over, because contracts only test the master. */
export function planFailoverTransferCheck(
  lab: Lab,
  service: VirtualService,
  failovers: readonly VrrpFailover[],
): readonly Stage[] {
  const hasMoved = failovers.some(({ vrrp }) => getServiceVrrpInstances(lab, service).includes(vrrp));
  if (!hasMoved || service.unbalanced) return [];
  return withPrerequisites([{ id: 'failover.requests', subject: service.name }], planLargeTransferCheck(lab, service));
}
