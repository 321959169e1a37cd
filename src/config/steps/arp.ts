import * as z from 'zod';
import type { Step } from '../../core/model/step.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { addressSchema, expecting, integerSchema, nodeNameSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolveContext } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const arpStepSchema = z
  .strictObject(
    {
      address: addressSchema('The address to resolve'),
      from: nodeNameSchema('The node that sends the request'),
      replies: integerSchema('Expected number of replies to one request', 0, 64),
    },
    expecting('{ address: ADDRESS, from: NODE, replies: 1 }'),
  )
  .meta({ description: 'Sends one ARP request for an address and counts the captured replies' });

function resolveArpStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof arpStepSchema>,
  path: YamlPath,
): Step | undefined {
  resolver.resolveNodeName(context.nodes, raw.from, undefined, [...path, 'from']);
  if (parseAddress(raw.address)?.family === 6)
    resolver.reportError(
      [...path, 'address'],
      'ARP applies only to IPv4; to see which nodes respond for an IPv6 VIP, use a contract step (check vip.arp)',
    );
  return { kind: 'arp', address: raw.address, from: raw.from, replies: raw.replies };
}

export const arpStepDefinition = { shape: arpStepSchema, resolve: resolveArpStep };
