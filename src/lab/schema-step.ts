import * as z from 'zod';
import { STEPS, type StepKeyword } from '../model/words.ts';
import { freeName, mapping, oneOrMore } from './schema-words.ts';
import { stepWords } from './steps/index.ts';

type StepSchemas = { readonly [K in StepKeyword]: z.ZodOptional<(typeof stepWords)[K]['shape']> };

/** A scenario step: exactly one step keyword, plus optional `covers` labels. */
export const step = z
  .strictObject(
    {
      ...(Object.fromEntries(STEPS.map((word) => [word, stepWords[word].shape.optional()])) as unknown as StepSchemas),
      covers: oneOrMore(
        freeName('An item'),
        'a name',
        'Custom labels for what the step demonstrates, such as checklist items',
      ).optional(),
    },
    mapping(`a step: one of ${STEPS.join(', ')}`),
  )
  .refine((s) => STEPS.filter((word) => s[word] !== undefined).length === 1, {
    error: `expected exactly one of ${STEPS.join(', ')}`,
  })
  .meta({
    description: 'One step; steps run in order',
    examples: [
      { contract: 'web' },
      { fault: { inject: 'kill:lb1', service: 'web' } },
      { health: { service: 'web', stop: 'rs1' } },
    ],
  });
