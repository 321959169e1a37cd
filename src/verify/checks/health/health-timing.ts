import type { HealthCheck } from '../../../core/model/health.ts';
import { getRealServerName, requireDefined } from '../../../core/model/lookup.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { faultDefinitions } from '../../../nodes/faults/definitions.ts';
import { findServerProgram } from '../../../nodes/faults/server-effects.ts';
import { createInjectAction } from '../../actions/faults.ts';
import { createRestartWaitAction } from '../../actions/prepare-fault.ts';
import { readChange } from '../../actions/settle.ts';
import { getHealthCheckingDirectors } from '../../analysis/directors.ts';
import { findServerWeight, findTableAt, getWeightHistory } from '../../analysis/tables.ts';
import { addBudgets, createBudget, SCHEDULING_MARGIN_MS } from '../../prediction/budget.ts';
import { NEIGHBOUR_RETRY } from '../../prediction/damage.ts';
import { getServerRecoveryBudget, maxRecoveryAfterPartitionMs } from '../../prediction/health-budget.ts';
import type { Phase } from '../../prediction/phases.ts';
import { listFaultNodes } from '../../prediction/phases.ts';
import type { ServerRemoval } from '../../prediction/transitions.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';
import { evaluateDuration } from '../tolerance.ts';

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
  const health = requireDefined(service.health, `health check of ${service.name}`);
  const isRefusing = faultDefinitions[fault.kind].getServerEffect(fault) === 'refusing';
  const recovery = isRefusing
    ? getServerRecoveryBudget(health)
    : addBudgets(NEIGHBOUR_RETRY, createBudget('health check', maxRecoveryAfterPartitionMs(health)));
  const limits = heals ? { minMs: 0, maxMs: recovery.ms } : { minMs: minRemovalMs(health), maxMs: removal.ms };
  const affected = [phase, ...active].flatMap((p) => listFaultNodes(p.fault));
  const evaluate = (recording: Recording): Evaluation => {
    const results = getHealthCheckingDirectors(recording, service)
      .filter(
        ({ name }) =>
          !affected.includes(name) ||
          (name === fault.node && fault.program === findServerProgram(recording.lab, service, name)),
      )
      .map(({ name }) => evaluateChange(recording, phase, { service, server, director: name }, limits, isAsDeclared));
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
function minRemovalMs({ probe, retry, retryDelayMs, timeoutMs }: HealthCheck): number {
  // The timers of custom checks are those of the slowest, so they give no lower bound.
  if (probe.kind === 'custom') return 0;
  // MISC_CHECK counts delay_before_retry from the start of the script, which may have been running before the stop.
  return Math.max(0, retry * retryDelayMs - (probe.kind === 'misc' ? timeoutMs : 0));
}

function evaluateChange(
  recording: Recording,
  phase: Phase,
  { service, server, director }: Pick<ServerRemoval, 'service' | 'server'> & { readonly director: string },
  limits: { readonly minMs: number; readonly maxMs: number },
  isAsDeclared: boolean,
): Evaluation {
  const { value: cause, startUs } = readChange(recording, phase);
  const table = findTableAt(recording, director, recording.result(createInjectAction(phase.fault)).startUs);
  const original = table ? findServerWeight(table, service, server) : 'none';
  if (!Number(original))
    return {
      verdict: isAsDeclared ? 'failed' : 'measured',
      final: true,
      actual: `${director}: weight ${original} before the fault`,
    };
  const causeEndUs = phase.heals ? recording.result(createRestartWaitAction(phase)).endUs : cause.endUs;
  const latest = requireDefined(getWeightHistory(recording, service, server, director, startUs).at(-1), 'weight');
  // Without quorum, keepalived removes even the servers that it would keep with weight 0.
  const downWeights = service.health?.inhibit ? [0, ...(service.quorum ? ['none'] : [])] : ['none'];
  const hasChanged = phase.heals ? latest.weight === original : downWeights.includes(latest.weight);
  const duration = evaluateDuration(recording, {
    ...limits,
    startUs: cause.startUs,
    endUs: hasChanged ? latest.timeUs : recording.nowUs,
    nodes: [director, server.node],
    errorMs: (causeEndUs - cause.startUs + (hasChanged ? latest.timeUs - latest.earliestUs : 0)) / 1000,
  });
  const actual = `${director}: weight ${latest.weight} after ${duration.value}`;
  return { ...duration, verdict: hasChanged ? duration.verdict : 'failed', final: hasChanged, actual };
}
