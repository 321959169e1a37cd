import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getService, requireDefined } from '../../core/model/lookup.ts';
import type { RealServer, Service } from '../../core/model/service.ts';
import type { Step } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import { MissedObservationError, ObservationError } from '../../deploy/executor.ts';
import { healFault, injectFault } from '../../deploy/faults/active.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { maxServerRemovalMs } from '../../nodes/faults/health-budget.ts';
import { createStopFault } from '../../nodes/faults/program-effects.ts';
import { SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import { type CheckSpec, runCheck, toCheckExpectation } from '../checks/check.ts';
import { getHealthCheckingDirectors, getServerRecoveryBudget } from '../checks/health.ts';
import { readServerWeights } from '../checks/table.ts';
import type { StepContext } from './step-context.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

type HealthStep = Step & { kind: 'health' };
type Weight = number | 'none';

/** Builds three checks: the server is in service, is removed when stopped, and is restored when restarted. */
function buildHealthChecks(lab: Lab, step: HealthStep, slug: string) {
  const service = getService(lab, step.service);
  const health = requireDefined(service.health, `health check of ${service.name}`);
  const realServer = requireDefined(
    service.realServers.find((r) => r.node === step.stop),
    `real server ${step.stop}`,
  );
  const { intervalMs, retry, retryDelayMs, inhibit } = health;
  const removalMs = maxServerRemovalMs(health);
  const recovery = getServerRecoveryBudget(health);
  const margin = `margin ${formatMs(SCHEDULING_MARGIN_MS)}`;
  const isRestored = (weight: Weight) => weight === realServer.weight;
  return {
    ready: buildWeightCheck(service, realServer, slug, {
      id: 'health.removed',
      expected: `${realServer.node} has weight ${realServer.weight} before it is stopped`,
      budgetMs: removalMs + recovery.ms,
      matches: isRestored,
    }),
    removed: buildWeightCheck(service, realServer, slug, {
      id: 'health.removed',
      expected: `${realServer.node} ${inhibit ? 'has weight 0 (inhibit)' : 'is removed from the table'} within ${formatMs(removalMs)} (interval ${formatMs(intervalMs)} + ${pluralize(retry, 'retry')} × ${formatMs(retryDelayMs)}), ${margin}`,
      budgetMs: removalMs,
      matches: (weight) => weight === (inhibit ? 0 : 'none'),
    }),
    restored: buildWeightCheck(service, realServer, slug, {
      id: 'health.restored',
      expected: `${realServer.node} has weight ${realServer.weight} again within ${formatMs(recovery.ms)} (${recovery.description}), ${margin}`,
      budgetMs: recovery.ms,
      matches: isRestored,
    }),
  };
}

function declareHealthChecks(lab: Lab, step: HealthStep): readonly CheckExpectation[] {
  const { removed, restored } = buildHealthChecks(lab, step, '');
  return [removed, restored].map(toCheckExpectation);
}

/** Checks that a stopped real server leaves the service within the health check's budget, and comes back. */
async function runHealthStep(context: StepContext, step: HealthStep): Promise<void> {
  const { testbed } = context;
  const program = getServiceApp(getService(testbed.lab, step.service)).program;
  if (program === undefined)
    throw new ObservationError(`cannot stop the server of ${step.service}: it is run by a custom script`);
  const { ready, removed, restored } = buildHealthChecks(testbed.lab, step, context.slug);
  context.reportWaiting(`${step.stop} to be in the table`);
  const precondition = await runCheck(ready, testbed, context.title);
  if (precondition.verdict !== 'passed') {
    context.addResult(precondition);
    throw new ObservationError(`${step.stop} was not stopped: it was not in the table`);
  }
  const stop = createStopFault(step.stop, program);
  const stoppedUs = await injectFault(testbed, stop);
  context.reportFault(`${program} stopped on ${step.stop}`, stoppedUs);
  context.reportWaiting(`the health check to remove ${step.stop}`);
  await context.runChecks([removed]);
  const restartedUs = await healFault(testbed, stop, context.bootTimeoutMs);
  context.reportRecovery(`${program} started on ${step.stop}`, restartedUs);
  context.reportWaiting(`the health check to restore ${step.stop}`);
  await context.runChecks([restored]);
}

interface WeightExpectation {
  readonly id: string;
  readonly expected: string;
  readonly budgetMs: number;
  readonly matches: (weight: Weight) => boolean;
}

/**
 * Checks that a real server reaches the expected weight on every director that monitors it. The timeout starts at the
 * first poll.
 */
function buildWeightCheck(service: Service, realServer: RealServer, slug: string, rule: WeightExpectation): CheckSpec {
  const matchedAfterMs = new Map<string, number>();
  const timeoutMs = rule.budgetMs + SCHEDULING_MARGIN_MS;
  let startMs: number | undefined;
  return {
    id: rule.id,
    subject: service.name,
    expected: rule.expected,
    timeoutMs,
    intervalMs: 100,
    reflectsCurrentState: true,
    observe: async (testbed) => {
      startMs ??= performance.now();
      const weights = await readServerWeights(
        testbed,
        service,
        realServer.node,
        getHealthCheckingDirectors(testbed, service),
      );
      const elapsedMs = performance.now() - startMs;
      for (const { director, weight } of weights)
        if (rule.matches(weight) && !matchedAfterMs.has(director)) matchedAfterMs.set(director, elapsedMs);
      const descriptions = weights.map(({ director, weight }) => {
        const afterMs = matchedAfterMs.get(director);
        return `${director}: weight ${weight}${afterMs === undefined ? '' : ` after ${formatMs(afterMs)}`}`;
      });
      const evidence = [testbed.evidence.write(`${rule.id}-${slug}.txt`, `${descriptions.join('\n')}\n`)];
      const ok = weights.length > 0 && weights.every((w) => rule.matches(w.weight));
      // A change first observed after the deadline may still have happened in time, between two polls.
      if (ok && [...matchedAfterMs.values()].some((ms) => ms > timeoutMs))
        throw new MissedObservationError(
          `${descriptions.join(', ')}; polling was too slow to confirm the ${formatMs(timeoutMs)} limit`,
        );
      return { ok, actual: descriptions.join(', '), evidence, metrics: Object.fromEntries(matchedAfterMs) };
    },
  };
}

/** Stops and restarts a real server's program. */
export const healthStepHandler: StepHandler<StepOf<'health'>> = {
  timed: true,
  title: (_lab, { service, stop }) => `${service} removes ${stop} when it goes down and restores it when it recovers`,
  declareChecks: (lab, step) => declareHealthChecks(lab, step),
  run: (context, step) => runHealthStep(context, step),
};
