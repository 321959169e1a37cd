import * as z from 'zod';
import type { Step } from '../../core/model/step.ts';
import { KEEPALIVED } from '../../nodes/keepalived/conf.ts';
import { keepalivedBuildSchema } from '../schema/builds.ts';
import { expecting, nodeNameSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { faultOptionsSchema, faultStepDefinition } from './fault.ts';
import type { StepResolveContext } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const upgradeStepSchema = z
  .strictObject(
    {
      node: nodeNameSchema('The director'),
      keepalived: keepalivedBuildSchema('The keepalived to install'),
      ...faultOptionsSchema.pick({
        service: true,
        vip: true,
        outage: true,
        flows: true,
        flow: true,
        failback: true,
        load: true,
      }).shape,
    },
    expecting('{ node: DIRECTOR, keepalived: VERSION }'),
  )
  .meta({
    description:
      'Stops keepalived on a director, replaces it and starts it again, and measures the impact on clients. The new version runs until the end of the scenario',
  });

/** An upgrade is a fault that stops keepalived, and is healed with another version. */
function resolveUpgradeStep(
  resolver: StepResolver,
  context: StepResolveContext,
  { node, keepalived, ...options }: z.infer<typeof upgradeStepSchema>,
  path: YamlPath,
): Step | undefined {
  const director = resolver.resolveNodeName(context.nodes, node, 'director', [...path, 'node']);
  if (!director) return undefined;
  if (director.manual)
    resolver.reportError([...path, 'node'], `"${node}" is manual, so lvslab does not run its keepalived`);
  const upgrade = resolver.resolveKeepalivedBuild(director, keepalived, [...path, 'keepalived']);
  const step = faultStepDefinition.resolve(
    resolver,
    context,
    { ...options, inject: `stop:${node}/${KEEPALIVED}` },
    path,
  );
  return step && upgrade !== undefined ? { ...step, upgrade } : undefined;
}

export const upgradeStepDefinition = { shape: upgradeStepSchema, resolve: resolveUpgradeStep };
