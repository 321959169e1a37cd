import { faultDefinitions } from '../../../cluster/faults/definitions.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { findRoutingDomain } from '../../../core/model/lookup.ts';
import type { BlackBoxService } from '../../../core/model/service.ts';
import { formatMs } from '../../../core/net/duration.ts';
import type { Action } from '../../actions/action.ts';
import { createProxyAffinityActions } from '../../actions/scheduling.ts';
import { listMovedClients } from '../../analysis/client-addresses.ts';
import { explainFailedRequests, type RequestBatch } from '../../analysis/requests.ts';
import type { Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Evaluation, type Stage, withProbesPaused } from '../check.ts';

/**
 * Compares the server of each client in two batches. The clients of `faulty` nodes may move, but must be served.
 * @param isRequired Whether the lab file asks for this check, so that missing evidence is more than a caveat.
 */
export function evaluateProxyAffinity(
  lab: Lab,
  { name, affinity }: BlackBoxService,
  [first, second]: readonly [RequestBatch, RequestBatch],
  isRequired: boolean,
  faulty: readonly string[] = [],
): Evaluation {
  const leaveOpen = (actual: string): Evaluation =>
    isRequired
      ? { verdict: 'inconclusive', actual }
      : { verdict: 'measured', actual, untested: [`whether clients of ${name} keep their servers: ${actual}`] };
  const served = first.requests.filter(({ ok, server }) => ok && server);
  const assigned = served.filter(({ server }) => !faulty.includes(server));
  if (!assigned[0])
    return leaveOpen('no extra client address got a response that names a remaining server (X-Lab-Server)');
  const servers = new Map(
    second.requests.flatMap(({ ok, source, server }) => (ok && server ? [[source, server]] : [])),
  );
  const lost = served.filter(({ source }) => !servers.has(source)).length;
  if (lost > 0)
    return {
      verdict: 'failed',
      actual: `${lost} of ${served.length} clients reached no server`,
      ...explainFailedRequests(lab, [second]),
    };
  const moves = listMovedClients(assigned, second.requests);
  const moved = moves.length;
  const actual = `${moved} of ${assigned.length} clients moved to another server`;
  const elapsedMs = (second.endUs - first.startUs) / 1000;
  if (moved > 0 && elapsedMs > (affinity?.timeoutMs ?? Infinity))
    return leaveOpen(`${actual}; the requests span ${formatMs(elapsedMs)}, longer than the proxy keeps them`);
  if (moved > 0) return { verdict: 'failed', actual, metrics: { moved }, about: { moves: moves.slice(-1) } };
  if (new Set(assigned.map(({ server, serverEndpoint }) => `${server} ${serverEndpoint}`)).size > 1)
    return { verdict: 'passed', actual };
  const untested = [
    `whether clients of the other servers of ${name} keep them: all of the lab's clients get ${assigned[0].server}`,
  ];
  return { verdict: 'passed', actual, untested };
}

/** Checks that the clients of a black box keep their servers across a fault. `before` runs ahead of the injection. */
export function planProxyAffinityCheck(
  { lab, fault, step }: Phase,
  service: BlackBoxService,
): { before: Action; after: Stage } {
  const { before, after } = createProxyAffinityActions(lab, service, true);
  const faulty = step.faults.flatMap(({ kind, node }) => (faultDefinitions[kind].losslessReason ? [] : node));
  const evaluate = (recording: Recording) => {
    const batches = [recording.result(before).value, recording.result(after).value] as const;
    return evaluateProxyAffinity(lab, service, batches, !step.stickyServices, faulty);
  };
  const expected = `each client keeps its server after ${faultDefinitions[fault.kind].describe(fault)[0]}`;
  const check = { id: 'fault.sticky', subject: service.name, expected, evaluate } as const;
  return { before, after: { actions: [after], checks: [check] } };
}

/** Checks that a healthy proxy keeps its clients on their servers, if its files say so. */
export function planProxyPersistenceCheck(lab: Lab, service: BlackBoxService): readonly Stage[] {
  if (!service.affinity) return [];
  const isRouted = findRoutingDomain(lab, service.name) !== undefined;
  const { before, after } = createProxyAffinityActions(lab, service, isRouted);
  const evaluate = (recording: Recording) =>
    evaluateProxyAffinity(lab, service, [recording.result(before).value, recording.result(after).value], false);
  const expected = `each client gets the same server again${service.affinity.kind === 'cookie' ? ' when it sends back its cookie' : ''}`;
  const check = { id: 'persistence.sticky', subject: service.name, expected, evaluate } as const;
  const requires = [{ id: 'service.responds', subject: service.name, mustPass: true } as const];
  return withProbesPaused([{ requires, actions: [before, after], checks: [check] }]);
}
