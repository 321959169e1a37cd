import { appOf } from '../apps/index.ts';
import { SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import { type CheckSpec, promisedBy, runCheck } from '../checks/check.ts';
import { checkersOf, returning } from '../checks/health.ts';
import { weightsOf } from '../checks/table.ts';
import { counted } from '../counted.ts';
import { removalBudget } from '../faults/health-budget.ts';
import { stopOf } from '../faults/program-effects.ts';
import { heal, inject } from '../faults/standing.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import { found, serviceOf } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import type { Step } from '../model/step.ts';
import { formatMs } from '../net/duration.ts';
import { MissedObservationError, ObservationError } from '../plan/hand.ts';
import type { StepContext } from './context.ts';
import type { StepHandler, StepOf } from './step.ts';

type HealthStep = Step & { kind: 'health' };
type Weight = number | 'none';

/** Builds three checks: the server is in service, is removed when stopped, and is restored when restarted. */
function healthChecks(lab: Lab, step: HealthStep, slug: string) {
  const service = serviceOf(lab, step.service);
  const health = found(service.health, `health check of ${service.name}`);
  const real = found(
    service.reals.find((r) => r.node === step.stop),
    `real server ${step.stop}`,
  );
  const { every, retry, pause, inhibit } = health;
  const [removal, back] = [removalBudget(health), returning(health)];
  const margin = `margin ${formatMs(SCHEDULING_MARGIN_MS)}`;
  const isBack = (weight: Weight) => weight === real.weight;
  return {
    ready: weightCheck(service, real, slug, {
      id: 'health.removed',
      promise: `${real.node} has weight ${real.weight} before it is stopped`,
      budget: removal + back.ms,
      holds: isBack,
    }),
    removed: weightCheck(service, real, slug, {
      id: 'health.removed',
      promise: `${real.node} ${inhibit ? 'has weight 0 (inhibit)' : 'is removed from the table'} within ${formatMs(removal)} (interval ${formatMs(every)} + ${counted(retry, 'retry')} × ${formatMs(pause)}), ${margin}`,
      budget: removal,
      holds: (weight) => weight === (inhibit ? 0 : 'none'),
    }),
    returned: weightCheck(service, real, slug, {
      id: 'health.restored',
      promise: `${real.node} has weight ${real.weight} again within ${formatMs(back.ms)} (${back.words}), ${margin}`,
      budget: back.ms,
      holds: isBack,
    }),
  };
}

function healthPromises(lab: Lab, step: HealthStep): readonly CheckExpectation[] {
  const { removed, returned } = healthChecks(lab, step, '');
  return [removed, returned].map(promisedBy);
}

/** Checks that a stopped real server leaves the service within the health check's budget, and comes back. */
async function healthStep(context: StepContext, step: HealthStep): Promise<void> {
  const { bed } = context;
  const server = appOf(serviceOf(bed.lab, step.service)).program;
  if (server === undefined)
    throw new ObservationError(`cannot stop the server of ${step.service}: it is run by a custom script`);
  const { ready, removed, returned } = healthChecks(bed.lab, step, context.slug);
  context.wait(`${step.stop} to be in the table`);
  const before = await runCheck(ready, bed, context.title);
  if (before.verdict !== 'passed') {
    context.add(before);
    throw new ObservationError(`${step.stop} was not stopped: it was not in the table`);
  }
  const stop = stopOf(step.stop, server);
  const at = await inject(bed, stop);
  context.fault(`${server} stopped on ${step.stop}`, at);
  context.wait(`the health check to remove ${step.stop}`);
  await context.check([removed]);
  const back = await heal(bed, stop, context.bootDeadline);
  context.faultOver(`${server} started on ${step.stop}`, back);
  context.wait(`the health check to restore ${step.stop}`);
  await context.check([returned]);
}

interface WeightExpectation {
  readonly id: string;
  readonly promise: string;
  readonly budget: number;
  readonly holds: (weight: Weight) => boolean;
}

/**
 * Checks that a real server reaches the expected weight on every director that monitors it. The timeout starts at the
 * first poll.
 */
export function weightCheck(service: Service, real: RealServer, slug: string, rule: WeightExpectation): CheckSpec {
  const since = new Map<string, number>();
  const within = rule.budget + SCHEDULING_MARGIN_MS;
  let began: number | undefined;
  return {
    id: rule.id,
    subject: service.name,
    promise: rule.promise,
    within,
    every: 100,
    lasting: true,
    look: async (bed) => {
      began ??= performance.now();
      const weights = await weightsOf(bed, service, real.node, checkersOf(bed, service));
      const now = performance.now() - began;
      for (const { director, weight } of weights)
        if (rule.holds(weight) && !since.has(director)) since.set(director, now);
      const seen = weights.map(({ director, weight }) => {
        const after = since.get(director);
        return `${director}: weight ${weight}${after === undefined ? '' : ` after ${formatMs(after)}`}`;
      });
      const evidence = [bed.evidence.write(`${rule.id}-${slug}.txt`, `${seen.join('\n')}\n`)];
      const ok = weights.length > 0 && weights.every((w) => rule.holds(w.weight));
      // A change first observed after the deadline may still have happened in time, between two polls.
      if (ok && [...since.values()].some((ms) => ms > within))
        throw new MissedObservationError(
          `${seen.join(', ')}; polling was too slow to confirm the ${formatMs(within)} limit`,
        );
      return { ok, seen: seen.join(', '), evidence, figures: Object.fromEntries(since) };
    },
  };
}

/** Stops and restarts a real server's program. */
export const health: StepHandler<StepOf<'health'>> = {
  timed: true,
  title: (_lab, { service, stop }) => `${service} removes ${stop} when it goes down and restores it when it recovers`,
  promises: (lab, step) => healthPromises(lab, step),
  run: (context, step) => healthStep(context, step),
};
