import { z } from 'zod';
import { FLOW_OUTCOMES } from '../../core/model/keywords.ts';
import type { Step } from '../../core/model/step.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { canHoldIdleConnections } from '../../nodes/apps/index.ts';
import { durationSchema, enumSchema, expecting } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolveContext } from './step-definition.ts';
import { resolveSelection, selectionKeys, WAIT_RANGE } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const idleStepSchema = z
  .strictObject(
    {
      ...selectionKeys,
      for: durationSchema('How long the connections stay idle', ...WAIT_RANGE),
      flow: enumSchema('Whether they all survive (default), or some break', FLOW_OUTCOMES).optional(),
    },
    expecting('{ service: ..., for: DURATION }'),
  )
  .meta({ description: 'Opens connections, leaves them idle without TCP keepalives, and then uses them again' });

function resolveIdleStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof idleStepSchema>,
  path: YamlPath,
): Step {
  const { selection, selected } = resolveSelection(resolver, context, raw, path);
  if (selected[0] && !selected.some(canHoldIdleConnections))
    resolver.reportError(
      path,
      `service "${selected[0].name}" runs ${selected[0].app} over ${selected[0].protocol}; only HTTP and MySQL connections can be kept idle`,
      'key',
    );
  return { kind: 'idle', ...selection, durationMs: durationToMs(raw.for), flow: raw.flow ?? 'survives' };
}

export const idleStepDefinition = { shape: idleStepSchema, resolve: resolveIdleStep };
