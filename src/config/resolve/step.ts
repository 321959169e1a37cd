import { STEP_KEYWORDS } from '../../core/model/keywords.ts';
import { listServices } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import type { RawLab } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import { stepDefinitions } from '../steps/index.ts';
import { type StepResolveContext, usesDriver } from '../steps/step-definition.ts';
import type { Resolver } from './resolver.ts';

type RawStep = NonNullable<RawLab['scenario']>[number];

/** Resolves the scenario. The default is one contract step for each service and SNAT rule, or else VRRP instance. */
export function resolveSteps(resolver: Resolver, context: StepResolveContext): readonly Step[] {
  const forwarding = [...listServices(context), ...context.snat];
  const defaultSteps = (forwarding.length > 0 ? forwarding : context.vrrp).map((s): RawStep => ({ contract: s.name }));
  return (resolver.raw.scenario ?? defaultSteps).flatMap(
    (step, i) => resolveStep(resolver, context, step, ['scenario', i]) ?? [],
  );
}

function resolveStep(
  resolver: Resolver,
  context: StepResolveContext,
  step: RawStep,
  stepPath: YamlPath,
): Step | undefined {
  const keyword = STEP_KEYWORDS.find((key) => step[key] !== undefined);
  if (keyword === undefined) return undefined;
  const resolve = stepDefinitions[keyword].resolve as (
    resolver: Resolver,
    context: StepResolveContext,
    raw: unknown,
    path: YamlPath,
  ) => Step | undefined;
  const resolved = resolve(resolver, context, step[keyword], [...stepPath, keyword]);
  if (step.probe === false && keyword !== 'run' && keyword !== 'check')
    resolver.reportError(
      [...stepPath, 'probe'],
      `"probe" applies only to run and check steps${resolved?.kind === 'fault' ? '; use outage to say what a fault may interrupt' : ''}`,
      'key',
    );
  if (!usesDriver(context, step.driver)) return undefined;
  return (
    resolved && {
      ...resolved,
      ...(step.covers === undefined ? {} : { covers: [step.covers].flat() }),
      ...(step.probe === false ? { isUnprobed: true } : {}),
    }
  );
}
