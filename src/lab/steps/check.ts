import type { z } from 'zod';
import type { Step } from '../../model/step.ts';
import type { YamlPath } from '../source.ts';
import { expectation, expectationShape } from './expectation.ts';
import type { StepResolver } from './step-resolver.ts';
import type { StepResolveContext } from './step-word.ts';

export const shape = expectationShape;

export function resolve(
  r: StepResolver,
  known: StepResolveContext,
  raw: z.infer<typeof shape>,
  path: YamlPath,
): Step | undefined {
  const expect = expectation(r, known, raw, path);
  return expect && { kind: 'check', expect };
}
