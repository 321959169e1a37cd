import type { z } from 'zod';
import type { Step } from '../../core/model/step.ts';
import type { YamlPath } from '../source.ts';
import { resolveExpectation, runCommandSchema } from './expectation.ts';
import type { StepResolveContext } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const runStepSchema = runCommandSchema;

/** A `run` step is shorthand for a `check` step with a `run` expectation. */
function resolveRunStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof runStepSchema>,
  path: YamlPath,
): Step | undefined {
  const expect = resolveExpectation(resolver, context, { run: raw }, path.slice(0, -1));
  return expect && { kind: 'check', expect };
}

export const runStepDefinition = { shape: runStepSchema, resolve: resolveRunStep };
