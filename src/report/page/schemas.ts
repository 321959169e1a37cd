import * as z from 'zod';
import { DEVICE_KINDS, MODES, NODE_KINDS, PROTOCOLS, SCHEDULERS } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';

const address = z.looseObject({ address: z.string(), prefix: z.number() });
const link = z.looseObject({ name: z.string(), addresses: z.array(address), mac: z.string() });
const member = z.looseObject({ node: z.string(), priority: z.number() });

/** The parts of lab.json needed to draw the lab and classify its packets. */
const labSchema = z.looseObject({
  name: z.string(),
  source: z.string(),
  segments: z.array(z.looseObject({ name: z.string(), subnets: z.array(z.string()) })),
  nodes: z.array(
    z.looseObject({
      name: z.string(),
      kind: z.enum(NODE_KINDS),
      interfaces: z.array(link.extend({ segment: z.string() })),
      devices: z.array(link.extend({ kind: z.enum(DEVICE_KINDS) })),
      routes: z.array(z.looseObject({ to: z.string() })),
      lips: z.array(z.looseObject({ address: z.string(), interface: z.string() })),
    }),
  ),
  services: z.array(
    z.looseObject({
      name: z.string(),
      vip: z.string(),
      port: z.number(),
      protocol: z.enum(PROTOCOLS),
      mode: z.enum(MODES),
      scheduler: z.enum(SCHEDULERS),
      realServers: z.array(
        z.looseObject({ node: z.string(), address: z.string(), port: z.number(), mode: z.enum(MODES).optional() }),
      ),
    }),
  ),
  snat: z.array(
    z.looseObject({
      name: z.string(),
      protocols: z.array(z.string()),
      from: z.string(),
      to: z.string(),
      inside: z.string(),
      outside: z.string(),
      director: z.string(),
    }),
  ),
  vrrp: z.array(
    z.looseObject({
      name: z.string(),
      segment: z.string(),
      id: z.number(),
      advertIntervalMs: z.number(),
      members: z.array(member).min(1),
      addresses: z.array(address),
      services: z.array(z.string()),
    }),
  ),
});

export const SAVED_LAB_SCHEMA = labSchema as unknown as z.ZodType<Lab>;
