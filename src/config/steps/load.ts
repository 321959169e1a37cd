import * as z from 'zod';
import {
  DEFAULT_LOAD,
  DEFAULT_LOAD_DURATION_MS,
  type Load,
  MAX_LOAD,
  MIN_LOAD_DURATION_MS,
} from '../../core/model/load.ts';
import type { Service } from '../../core/model/service.ts';
import type { Step } from '../../core/model/step.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { findLoadProblem } from '../../nodes/apps/load.ts';
import { addressSchema, durationSchema, expecting, integerSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { resolveSelection, type StepResolveContext, serviceNameSchema } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const loadKeys = {
  rate: integerSchema(
    `Requests per second (default ${DEFAULT_LOAD.requestsPerSecond})`,
    1,
    MAX_LOAD.requestsPerSecond,
  ).optional(),
  connections: integerSchema(
    `Connections that share them (default ${DEFAULT_LOAD.connections})`,
    1,
    MAX_LOAD.connections,
  ).optional(),
};

/** The load that runs throughout another step. */
export const backgroundLoadSchema = z
  .union([z.literal(true), z.strictObject(loadKeys)], expecting('true, or { rate: N, connections: N }'))
  .meta({
    description: 'Send HTTP load to the first selected service throughout the step: `true`, or `{ rate, connections }`',
  });

export function resolveLoad(
  resolver: StepResolver,
  service: Service | undefined,
  raw: z.infer<typeof backgroundLoadSchema>,
  path: YamlPath,
  durationMs?: number,
): Load {
  const { rate = DEFAULT_LOAD.requestsPerSecond, connections = Math.min(rate, DEFAULT_LOAD.connections) } =
    raw === true ? {} : raw;
  const load = { requestsPerSecond: rate, connections };
  const problem = service && findLoadProblem(service, load, durationMs);
  if (problem !== undefined) resolver.reportError(path, problem);
  return load;
}

const loadStepSchema = z
  .union(
    [
      serviceNameSchema('The service'),
      z.strictObject({
        service: serviceNameSchema('The service (default: the first)').optional(),
        vip: addressSchema('Selects the first service of this address instead').optional(),
        duration: durationSchema(
          `How long to send requests (default ${DEFAULT_LOAD_DURATION_MS / 1000}s)`,
          `${MIN_LOAD_DURATION_MS / 1000}s`,
          '10m',
        ).optional(),
        ...loadKeys,
      }),
    ],
    expecting('a service, or { service: ..., duration: 10s, rate: N }'),
  )
  .meta({
    description:
      'Sends HTTP load to a service with wrk, checks that no request fails, and reports the rate and latency',
  });

function resolveLoadStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof loadStepSchema>,
  path: YamlPath,
): Step | undefined {
  const options = typeof raw === 'string' ? { service: raw } : raw;
  const { selection, selected } = resolveSelection(resolver, context, options, path);
  if (selected.length + Object.keys(selection).length === 0 && !resolver.isIncomplete('services'))
    resolver.reportError(path, 'the lab has no service to send requests to');
  const durationMs = options.duration === undefined ? DEFAULT_LOAD_DURATION_MS : durationToMs(options.duration);
  const load = resolveLoad(resolver, selected[0], options, path, durationMs);
  return { kind: 'load', ...selection, load, durationMs };
}

export const loadStepDefinition = { shape: loadStepSchema, resolve: resolveLoadStep };
