import * as z from 'zod';
import type { Step } from '../../core/model/step.ts';
import { enumSchema, expecting, nodeNameSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { resolveServiceName, type StepResolveContext, serviceNameSchema } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const shape = z
  .strictObject(
    {
      service: serviceNameSchema('The service to probe while the links are down'),
      node: nodeNameSchema('The node whose links are cut'),
      links: z
        .array(nodeNameSchema('A segment'), expecting('a list of segments'))
        .min(1, { error: 'expected at least one segment' })
        .meta({ description: 'The links to cut, by segment name' }),
      expect: enumSchema('Expected behaviour of the service', ['responds', 'unreachable']),
    },
    expecting('{ service: ..., node: ..., links: [SEGMENT], expect: responds }'),
  )
  .meta({ description: "Cuts a node's links, checks the service, and restores the links" });

function resolve(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof shape>,
  path: YamlPath,
): Step | undefined {
  const service = resolveServiceName(resolver, context, raw.service, [...path, 'service']);
  const node = resolver.resolveNodeName(context.nodes, raw.node, undefined, [...path, 'node']);
  for (const [i, link] of raw.links.entries()) {
    if (node && !node.interfaces.some((f) => f.segment === link))
      resolver.reportError([...path, 'links', i], `"${node.name}" has no interface on segment "${link}"`);
  }
  return (
    service &&
    node && {
      kind: 'cut',
      service: service.name,
      node: node.name,
      links: raw.links,
      expectsResponse: raw.expect === 'responds',
    }
  );
}

export const cutStepDefinition = { shape, resolve };
