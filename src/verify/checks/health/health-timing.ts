import type { Budget } from '../../../core/model/check-summary.ts';
import type { HealthCheck } from '../../../core/model/health.ts';
import { requireDefined } from '../../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { getRefusingServerBudget, getSilentServerBudget } from '../../../nodes/faults/health-budget.ts';
import { getHealthCheckingDirectors } from '../../analysis/directors.ts';
import type { ServerWeight } from '../../analysis/tables.ts';
import { getWeightHistory } from '../../analysis/tables.ts';
import { SCHEDULING_MARGIN_MS } from '../../prediction/budget.ts';
import { getServerRecoveryBudget, mayRunUntilTimeout } from '../../prediction/health-budget.ts';
import type { ActionRef, Recording, TimeRange } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';
import { evaluateDuration } from '../tolerance.ts';

/** A change of a real server's weight that must follow an event. */
interface ExpectedChange {
  readonly from: ServerWeight;
  readonly to: ServerWeight;
  readonly minMs: number;
  readonly budget: Budget;
  readonly action: ActionRef<TimeRange>;
  /** Waits until the action has taken effect. */
  readonly completion?: ActionRef<unknown>;
}

/** Checks that a stopped real server leaves the table neither late nor before its retries, and comes back in time. */
export function buildHealthTimingChecks(
  service: VirtualService,
  server: RealServer,
  { stop, restart, listen }: Record<'stop' | 'restart', ActionRef<TimeRange>> & { listen: ActionRef<unknown> },
) {
  const health = requireDefined(service.health, `health check of ${service.name}`);
  const downWeight = health.inhibit ? 0 : 'none';
  const buildCheck = (id: string, outcome: string, change: ExpectedChange): Check => ({
    id,
    subject: service.name,
    expected: `${server.node} ${outcome} within ${formatMs(change.budget.ms)} (${change.budget.description})${change.minMs > 0 ? `, and not before ${formatMs(change.minMs)}` : ''}`,
    waitMs: change.budget.ms + SCHEDULING_MARGIN_MS,
    evaluate: (recording) => {
      const results = getHealthCheckingDirectors(recording, service).map((d) =>
        evaluateChange(recording, service, server, d.name, change),
      );
      const [slowest] = results.toSorted((a, b) => (b.metrics?.['durationMs'] ?? 0) - (a.metrics?.['durationMs'] ?? 0));
      const worst =
        results.find((r) => r.verdict === 'failed') ?? results.find((r) => r.verdict !== 'passed') ?? slowest;
      return worst
        ? { ...worst, actual: results.map((r) => r.actual).join(', ') }
        : { verdict: 'failed', actual: 'no director is master' };
    },
  });
  const removed = buildCheck(
    'health.removed',
    health.inhibit ? 'has weight 0 (inhibit)' : 'is removed from the table',
    {
      from: server.weight,
      to: downWeight,
      minMs: minRemovalMs(health),
      budget: (mayRunUntilTimeout(health) ? getSilentServerBudget : getRefusingServerBudget)(health),
      action: stop,
    },
  );
  const restored = buildCheck('health.restored', `has weight ${server.weight} again`, {
    from: downWeight,
    to: server.weight,
    minMs: 0,
    budget: getServerRecoveryBudget(health),
    action: restart,
    completion: listen,
  });
  const evaluateRestored = (recording: Recording): Evaluation => {
    const actual = describeCollateralRemoval(recording, service, server, recording.result(stop).startUs);
    return actual ? { verdict: 'failed', final: true, actual } : restored.evaluate(recording);
  };
  return {
    removed,
    restored: {
      ...restored,
      expected: `${restored.expected}, and the other servers stay in service`,
      requires: [removed],
      evaluate: evaluateRestored,
    },
  };
}

/** Returns how long the retries of a health check keep a stopped server in the table. */
function minRemovalMs({ probe, retry, retryDelayMs, timeoutMs }: HealthCheck): number {
  // The timers of custom checks are those of the slowest, so they give no lower bound.
  if (probe.kind === 'custom') return 0;
  // MISC_CHECK counts delay_before_retry from the start of the script, which may have been running before the stop.
  return Math.max(0, retry * retryDelayMs - (probe.kind === 'misc' ? timeoutMs : 0));
}

/** Describes a real server that left the table although another one was stopped. Only a lost quorum does that. */
function describeCollateralRemoval(
  recording: Recording,
  service: VirtualService,
  stopped: RealServer,
  sinceUs: number,
) {
  const others = service.quorum ? [] : service.realServers.filter((r) => r.node !== stopped.node);
  for (const { name } of getHealthCheckingDirectors(recording, service)) {
    const removed = others.find((r) =>
      getWeightHistory(recording, service, r, name, sinceUs)
        .slice(1)
        .some(({ weight }) => weight === 'none' || weight === 0),
    );
    if (removed) return `${name} took ${removed.node} out of service too, although only ${stopped.node} was stopped`;
  }
  return undefined;
}

function evaluateChange(
  recording: Recording,
  service: VirtualService,
  server: RealServer,
  director: string,
  { from, to, minMs, budget, action, completion }: ExpectedChange,
): Evaluation {
  const { value: cause, startUs } = recording.result(action);
  const causeEndUs = completion ? recording.result(completion).endUs : cause.endUs;
  const history = getWeightHistory(recording, service, server, director, startUs);
  const latest = requireDefined(history.at(-1), 'weight');
  if (from === to)
    return {
      verdict: 'inconclusive',
      final: true,
      actual: `${director}: the weight is 0 whether or not the server is up`,
    };
  if (history[0]?.weight !== from)
    return {
      verdict: 'failed',
      final: true,
      actual: `${director}: weight ${history[0]?.weight} instead of ${from} at the start`,
    };
  const hasChanged = latest.weight === to;
  const duration = evaluateDuration(recording, {
    startUs: cause.startUs,
    endUs: hasChanged ? latest.timeUs : recording.nowUs,
    nodes: [director, server.node],
    minMs,
    maxMs: budget.ms,
    errorMs: (causeEndUs - cause.startUs + (hasChanged ? latest.timeUs - latest.earliestUs : 0)) / 1000,
  });
  const actual = `${director}: weight ${latest.weight} after ${duration.value}`;
  return { ...duration, verdict: hasChanged ? duration.verdict : 'failed', final: hasChanged, actual };
}
