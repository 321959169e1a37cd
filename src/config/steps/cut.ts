import * as z from 'zod';
import type { Step } from '../../core/model/step.ts';
import { enumSchema, expecting, nodeNameSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { faultStepDefinition } from './fault.ts';
import { type StepResolveContext, serviceNameSchema } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const cutStepSchema = z
  .strictObject(
    {
      service: serviceNameSchema('The service that `expect` applies to'),
      node: nodeNameSchema('The node whose links are cut'),
      links: z
        .array(nodeNameSchema('A segment'), expecting('a list of segments'))
        .min(1, { error: 'expected at least one segment' })
        .meta({ description: 'The links to cut, by segment name' }),
      expect: enumSchema('Expected behaviour of the service', ['responds', 'unreachable']),
    },
    expecting('{ service: ..., node: ..., links: [SEGMENT], expect: responds }'),
  )
  .meta({
    description:
      'Shorthand for the fault `cut:NODE@SEGMENT`, with `outage: until-healed` if the service becomes unreachable',
  });

function resolveCutStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof cutStepSchema>,
  path: YamlPath,
): Step | undefined {
  const node = resolver.resolveNodeName(context.nodes, raw.node, undefined, [...path, 'node']);
  for (const [i, link] of raw.links.entries()) {
    if (node && !node.interfaces.some((f) => f.segment === link))
      resolver.reportError([...path, 'links', i], `"${node.name}" has no interface on segment "${link}"`);
  }
  if (!raw.links.every((link) => node?.interfaces.some((f) => f.segment === link))) return undefined;
  const inject = `cut:${raw.node}@${raw.links.join('+')}`;
  const outage = raw.expect === 'responds' ? undefined : 'until-healed';
  return faultStepDefinition.resolve(resolver, context, { inject, service: raw.service, outage }, path);
}

export const cutStepDefinition = { shape: cutStepSchema, resolve: resolveCutStep };
