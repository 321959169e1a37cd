import * as z from 'zod';
import { FLOW_OUTCOMES } from '../../core/model/keywords.ts';
import { getServiceClients } from '../../core/model/lookup.ts';
import { type AllowedOutage, type FaultStep, MAX_FLOWS } from '../../core/model/step.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { parseFault } from '../../nodes/faults/parse.ts';
import { disablesLastServer } from '../../nodes/faults/server-effects.ts';
import {
  addressSchema,
  booleanSchema,
  describeDurationRange,
  durationSchema,
  enumSchema,
  expecting,
  integerSchema,
  nodeNameSchema,
  oneOrMore,
  pathSchema,
  stringSchema,
} from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { resolveAddressService } from './address-service.ts';
import { expectationSchema, resolveExpectation } from './expectation.ts';
import { backgroundLoadSchema, resolveLoad } from './load.ts';
import {
  resolveServiceName,
  type StepResolveContext,
  serviceNameSchema,
  validateClientAddressCount,
  WAIT_RANGE,
} from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const faultSchema = stringSchema(
  'a fault such as kill:lb1',
  'The fault; `lab fault` lists every kind',
  (v) => v !== '',
);

/** Minimum number of clients needed to verify that clients stay on their real servers. */
const MIN_AFFINITY_CLIENTS = 4;

export const faultOptionsSchema = z.strictObject({
  inject: faultSchema,
  with: pathSchema('The new configuration for a reload fault (default: the current one)').optional(),
  service: serviceNameSchema('The service that is probed (default: the first)').optional(),
  vip: addressSchema(
    'A VRRP address to probe instead of a service. The directors respond on it themselves (`serve` or `programs`), as a proxy or router would',
  ).optional(),
  outage: z
    .union([z.enum(['until-healed', 'partial']), durationSchema('Maximum outage', ...WAIT_RANGE)], {
      error: `expected ${describeDurationRange(...WAIT_RANGE)}, until-healed or partial`,
    })
    .meta({
      description:
        'Longest allowed outage (default: derived from the configured timers), `partial` if some requests keep failing, or `until-healed` if the outage continues until the fault is healed (default for a fault on the only real server)',
    })
    .optional(),
  clients: oneOrMore(
    nodeNameSchema('A client'),
    'a client',
    'The clients that probe the service (default: the first)',
  ).optional(),
  flows: integerSchema('Connections that each client holds open (default 1)', 1, MAX_FLOWS).optional(),
  flow: enumSchema('Expected effect on established connections: all survive, or some break', FLOW_OUTCOMES).optional(),
  sticky: booleanSchema('Clients must stay on the same real servers while the fault is active').optional(),
  during: z
    .array(expectationSchema, expecting('a list of expectations'))
    .meta({ description: 'Expectations while the fault is active, in this order' })
    .optional(),
  healed: z
    .array(expectationSchema, expecting('a list of expectations'))
    .meta({ description: 'Expectations after the fault is healed, in this order' })
    .optional(),
  load: backgroundLoadSchema.optional(),
  repeat: integerSchema('Number of repetitions (default 1)', 1, 1000).optional(),
});

const shape = z
  .union([faultSchema, faultOptionsSchema], {
    error: 'expected a fault such as kill:lb1, or { inject: kill:lb1, during: [...], healed: [...] }',
  })
  .meta({
    description: 'Injects a fault, measures its impact on clients and heals it. Specify a fault, or `{ inject, ... }`',
  });

function resolve(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof shape>,
  path: YamlPath,
): FaultStep | undefined {
  const options = typeof raw === 'string' ? { inject: raw } : raw;
  const faultPath = typeof raw === 'string' ? path : [...path, 'inject'];
  const parsed = parseFault(options.inject, context);
  if (!parsed.ok && !resolver.isIncomplete('nodes')) resolver.reportError(faultPath, parsed.error);
  const addressService =
    options.vip === undefined ? undefined : resolveAddressService(resolver, context, options.vip, [...path, 'vip']);
  if (options.vip !== undefined && options.service !== undefined)
    resolver.reportError([...path, 'vip'], 'vip and service are mutually exclusive; remove one of them', 'key');
  const name = options.vip === undefined ? (options.service ?? context.services[0]?.name) : undefined;
  const service =
    name === undefined ? addressService : resolveServiceName(resolver, context, name, [...path, 'service']);
  if (name === undefined && options.vip === undefined && !resolver.isIncomplete('services'))
    resolver.reportError(
      faultPath,
      'the lab has no service to measure the impact on; specify a VRRP address: { inject: ..., vip: ADDRESS }',
    );
  const clients = options.clients === undefined ? undefined : [options.clients].flat();
  for (const client of clients ?? []) resolver.resolveNodeName(context.nodes, client, 'client', [...path, 'clients']);
  const hasAffinity = service && (service.persistence !== undefined || ['sh', 'mh'].includes(service.scheduler));
  if (options.sticky && service && !hasAffinity)
    resolver.reportError(
      [...path, 'sticky'],
      `service "${service.name}" has neither persistence nor a hashing scheduler, so clients do not stay on the same real server`,
    );
  if (options.sticky && service)
    validateClientAddressCount(resolver, context, service, MIN_AFFINITY_CLIENTS, [...path, 'sticky']);
  if (!parsed.ok || !service) return undefined;
  const outage = parseAllowedOutage(
    options.outage ?? (disablesLastServer(service, parsed.value) ? 'until-healed' : 'budget'),
  );
  if (options.flow !== undefined && outage === 'until-healed')
    resolver.reportError(
      [...path, 'flow'],
      'established connections are not checked when the outage lasts until the fault is healed; remove flow',
      'key',
    );
  const configFile = options.with === undefined ? undefined : resolver.readUserFile(options.with, [...path, 'with']);
  if (options.with !== undefined && parsed.value.kind !== 'reload')
    resolver.reportError([...path, 'with'], `${parsed.value.kind} takes no file; only reload does`, 'key');
  const resolveExpectations = (key: 'during' | 'healed') =>
    (options[key] ?? []).flatMap((e, i) => resolveExpectation(resolver, context, e, [...path, key, i]) ?? []);
  return {
    kind: 'fault',
    fault: { ...parsed.value, ...(configFile ? { configFile } : {}) },
    service: service.name,
    ...(addressService ? { addressService } : {}),
    clients:
      clients ??
      getServiceClients(context, service)
        .slice(0, 1)
        .map((n) => n.name),
    flows: options.flows ?? 1,
    expectsSameServer: options.sticky ?? false,
    outage,
    during: resolveExpectations('during'),
    healed: resolveExpectations('healed'),
    repeat: options.repeat ?? 1,
    ...(options.load && { load: resolveLoad(resolver, service, options.load, [...path, 'load']) }),
    ...(options.flow === undefined ? {} : { flow: options.flow }),
  };
}

function parseAllowedOutage(outage: string): AllowedOutage {
  return outage === 'budget' || outage === 'until-healed' || outage === 'partial' ? outage : durationToMs(outage);
}

export const faultStepDefinition = { shape, resolve };
