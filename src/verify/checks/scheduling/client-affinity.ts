import { SOURCE_ADDRESS_COUNT } from '../../../core/model/client-addresses.ts';
import type { Lab } from '../../../core/model/lab.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { faultDefinitions } from '../../../nodes/faults/definitions.ts';
import type { Action } from '../../actions/action.ts';
import { createAffinityActions } from '../../actions/persistence.ts';
import { countAvailableClients, describeEachClient } from '../../analysis/client-addresses.ts';
import type { RequestBatch } from '../../analysis/requests.ts';
import { explainFailedRequests, getRespondingServers, isBatchSuccessful } from '../../analysis/requests.ts';
import type { Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';

/** Decides a check that clients keep their server. By default, all requests must have gone to the same one. */
export function evaluateAffinity(
  lab: Lab,
  { persistence, realServers }: VirtualService,
  batches: readonly RequestBatch[],
  actual: string,
  hasMoved = new Set(batches.flatMap((batch) => getRespondingServers(batch.requests))).size > 1,
): Evaluation {
  if (!batches.every(isBatchSuccessful))
    return { verdict: 'failed', actual: `${actual}; some requests failed`, ...explainFailedRequests(lab, batches) };
  if (!hasMoved) return { verdict: realServers.length > 1 ? 'passed' : 'measured', actual };
  const startUs = Math.min(...batches.map((b) => b.startUs));
  const endUs = Math.max(...batches.map((b) => b.endUs));
  const elapsedMs = (endUs - startUs) / 1000;
  if (!persistence || elapsedMs <= persistence.timeoutMs) return { verdict: 'failed', actual };
  return {
    verdict: 'inconclusive',
    actual: `${actual}; the requests span ${formatMs(elapsedMs)}, longer than the persistence timeout`,
    timing: { startUs, endUs, nodes: batches.map((b) => b.client), delayMs: elapsedMs - persistence.timeoutMs },
  };
}

/** Checks that clients keep their real servers across a fault. `before` runs ahead of the injection. */
export function planAffinityCheck(
  { lab, fault, failovers }: Phase,
  service: VirtualService,
): { before: Action; after: Stage } {
  const clients = countAvailableClients(lab, service, SOURCE_ADDRESS_COUNT);
  const { before, after } = createAffinityActions(service, clients, failovers);
  const evaluate = (recording: Recording) => {
    const first = recording.result(before).value;
    const second = recording.result(after).value;
    const assigned = new Map(first.requests.map((r) => [r.source, r.server]));
    const moved = second.requests.filter((r) => r.ok && r.server !== assigned.get(r.source)).length;
    const actual = `${moved} of ${clients} clients moved to another real server`;
    return evaluateAffinity(lab, service, [first, second], actual, moved > 0);
  };
  const [change] = faultDefinitions[fault.kind].describe(fault);
  const expected = `${describeEachClient(clients)} keeps its real server after ${change}`;
  return {
    before,
    after: { actions: [after], checks: [{ id: 'fault.sticky', subject: service.name, expected, evaluate }] },
  };
}
