import * as z from 'zod';
import type { Step } from '../../model/step.ts';
import { mapping, nodeName, oneOf } from '../schema-words.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';
import { type StepResolveContext, serviceName, serviceNamed } from './step-word.ts';

export const shape = z
  .strictObject(
    {
      service: serviceName('The service to probe while the links are down'),
      node: nodeName('The node whose links are cut'),
      links: z
        .array(nodeName('A segment'), mapping('a list of segments'))
        .min(1, { error: 'expected at least one segment' })
        .meta({ description: 'The links to cut, by segment name' }),
      expect: oneOf('Expected behaviour of the service', ['responds', 'unreachable']),
    },
    mapping('{ service: ..., node: ..., links: [SEGMENT], expect: responds }'),
  )
  .meta({ description: "Cuts a node's links, checks the service, and restores the links" });

export function resolve(
  r: StepResolver,
  known: StepResolveContext,
  raw: z.infer<typeof shape>,
  path: YamlPath,
): Step | undefined {
  const service = serviceNamed(r, known, raw.service, [...path, 'service']);
  const node = r.lookup(known.nodes, raw.node, undefined, [...path, 'node']);
  for (const [i, link] of raw.links.entries()) {
    if (node && !node.interfaces.some((f) => f.segment === link))
      r.wrong([...path, 'links', i], `"${node.name}" has no interface on segment "${link}"`);
  }
  return (
    service &&
    node && {
      kind: 'cut',
      service: service.name,
      node: node.name,
      links: raw.links,
      answers: raw.expect === 'responds',
    }
  );
}
