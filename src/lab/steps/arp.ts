import * as z from 'zod';
import type { Step } from '../../model/step.ts';
import { parseAddress } from '../../net/cidr.ts';
import { address, mapping, nodeName, whole } from '../schema-words.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';
import type { StepResolveContext } from './step-word.ts';

export const shape = z
  .strictObject(
    {
      address: address('The address to resolve'),
      from: nodeName('The node that sends the request'),
      replies: whole('Expected number of replies to one request', 0, 64),
    },
    mapping('{ of: ADDRESS, from: NODE, replies: 1 }'),
  )
  .meta({ description: 'Sends one ARP request for an address and counts the captured replies' });

export function resolve(
  r: StepResolver,
  known: StepResolveContext,
  raw: z.infer<typeof shape>,
  path: YamlPath,
): Step | undefined {
  r.lookup(known.nodes, raw.from, undefined, [...path, 'from']);
  if (parseAddress(raw.address)?.family === 6)
    r.wrong(
      [...path, 'address'],
      'ARP applies only to IPv4; to see which nodes respond for an IPv6 VIP, use the service contract (vip.arp)',
    );
  return { kind: 'arp', address: raw.address, from: raw.from, replies: raw.replies };
}
