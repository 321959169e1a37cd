import type { z } from 'zod';
import type { Step } from '../../core/model/step.ts';
import type { YamlPath } from '../source.ts';
import { expectationSchema, resolveExpectation } from './expectation.ts';
import type { StepResolveContext } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const checkStepSchema = expectationSchema;

function resolveCheckStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof checkStepSchema>,
  path: YamlPath,
): Step | undefined {
  const expect = resolveExpectation(resolver, context, raw, path);
  return expect && { kind: 'check', expect };
}

export const checkStepDefinition = { shape: checkStepSchema, resolve: resolveCheckStep };
