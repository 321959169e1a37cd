import * as z from 'zod';
import { DRIVERS, STEP_KEYWORDS, type StepKeyword } from '../../core/model/keywords.ts';
import { stepDefinitions } from '../steps/index.ts';
import { booleanSchema, enumSchema, expecting, identifierSchema, oneOrMore } from './primitives.ts';

type StepSchemas = { readonly [K in StepKeyword]: z.ZodOptional<(typeof stepDefinitions)[K]['shape']> };

/** A scenario step: exactly one step keyword, plus optional `covers` labels, `probe` and `driver`. */
export const stepSchema = z
  .strictObject(
    {
      ...(Object.fromEntries(
        STEP_KEYWORDS.map((keyword) => [keyword, stepDefinitions[keyword].shape.optional()]),
      ) as unknown as StepSchemas),
      probe: booleanSchema(
        'Set to false in a `run` or `check` step that interrupts a service on purpose or counts its connections. The probe pauses, and masters, weights and routes may change',
      ).optional(),
      driver: enumSchema('Run the step only if a director uses this driver', DRIVERS).optional(),
      covers: oneOrMore(
        identifierSchema('An item'),
        'a name',
        'Custom labels for what the step demonstrates, such as checklist items',
      ).optional(),
    },
    expecting(`a step: one of ${STEP_KEYWORDS.join(', ')}`),
  )
  .refine((s) => STEP_KEYWORDS.filter((keyword) => s[keyword] !== undefined).length === 1, {
    error: `expected exactly one of ${STEP_KEYWORDS.join(', ')}`,
  })
  .meta({
    description: 'One step; steps run in order',
    examples: [
      { contract: 'web' },
      { fault: { inject: 'kill:lb1', service: 'web' } },
      { health: { service: 'web', stop: 'rs1' } },
    ],
  });
