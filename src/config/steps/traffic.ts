import * as z from 'zod';
import { FLOW_OUTCOMES } from '../../core/model/keywords.ts';
import { listServices } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import {
  DEFAULT_LOAD,
  DEFAULT_LOAD_DURATION_MS,
  type Load,
  MAX_LOAD,
  MIN_LOAD_DURATION_MS,
  type Step,
} from '../../core/model/step.ts';
import { describeMatchingModes } from '../../core/modes/index.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { durationToMs, formatMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { canHoldIdleConnections } from '../../nodes/apps/index.ts';
import { findLoadProblem } from '../../nodes/apps/load.ts';
import { getDriversOrDefault } from '../../nodes/drivers/index.ts';
import {
  addressSchema,
  durationSchema,
  enumSchema,
  expecting,
  integerSchema,
  nodeNameSchema,
} from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import {
  resolveSelection,
  resolveServiceName,
  type StepResolveContext,
  selectionKeys,
  serviceNameSchema,
  WAIT_RANGE,
} from './step-definition.ts';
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

const contractStepSchema = serviceNameSchema(
  'Uses packet captures to verify that a service or SNAT rule forwards traffic as its mode requires, or that a VRRP instance has one master',
);

function resolveContractStep(
  resolver: StepResolver,
  context: StepResolveContext,
  name: string,
  path: YamlPath,
): Step | undefined {
  if (context.snat.some((s) => s.name === name) || resolver.isInvalidEntry(`snat.${name}`))
    return { kind: 'snat', rule: name };
  const isService = listServices(context).some((s) => s.name === name);
  if (!isService && (context.vrrp.some((v) => v.name === name) || resolver.isInvalidEntry(`vrrp.${name}`)))
    return { kind: 'vrrp', instance: name };
  const names = [...listServices(context), ...context.snat, ...context.vrrp].map((s) => s.name);
  if (!isService && !resolver.isInvalidEntry(`services.${name}`))
    resolver.reportError(path, `there is no service "${name}"${didYouMean(name, names)}`);
  return isService ? { kind: 'contract', service: name } : undefined;
}

export const contractStepDefinition = { shape: contractStepSchema, resolve: resolveContractStep };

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

const persistenceStepSchema = serviceNameSchema(
  'Checks that a client stays with its real server for the persistence time, and moves afterwards',
);

function resolvePersistenceStep(
  resolver: StepResolver,
  context: StepResolveContext,
  name: string,
  path: YamlPath,
): Step | undefined {
  const service = resolveServiceName(resolver, context, name, path);
  if (service && !service.persistence) resolver.reportError(path, `service "${name}" has no persistence`);
  const isRoundRobin = service && ['rr', 'wrr'].includes(service.scheduler);
  if (service && (!isRoundRobin || new Set(service.realServers.map((s) => s.weight)).size > 1))
    resolver.reportError(
      path,
      `a client is guaranteed to move only with scheduler rr, or wrr with equal weights; service "${name}" uses ${service.scheduler}`,
    );
  if (service?.persistence)
    for (const driver of getDriversOrDefault(context.nodes)) {
      const { timeouts: raw } = resolver.raw;
      const toSeconds = (text: string) => durationToMs(text) / 1000;
      const lingerMs = driver.connectionLingerMs(
        service,
        raw ? { tcp: toSeconds(raw.tcp), fin: toSeconds(raw.fin), udp: toSeconds(raw.udp) } : driver.defaultTimeouts,
      );
      const exceedsWithZeroTimeouts =
        driver.connectionLingerMs(service, { tcp: 0, fin: 0, udp: 0 }) > service.persistence.timeoutMs;
      const modeHint = exceedsWithZeroTimeouts
        ? ` and mode ${describeMatchingModes((m) => m.forwardingPath.replySender === 'real-server', 'or')}`
        : '';
      if (lingerMs > service.persistence.timeoutMs)
        resolver.reportError(
          path,
          `driver ${driver.name} retains closed ${service.mode} connections and their persistence template for ${formatMs(lingerMs)}, longer than the persistence timeout of ${formatMs(service.persistence.timeoutMs)}; this step needs shorter \`timeouts:\`${modeHint}`,
        );
    }
  if (service && service.realServers.length < 2)
    resolver.reportError(path, `service "${name}" has only one real server, so a client cannot move`);
  return service && { kind: 'persistence', service: name };
}

export const persistenceStepDefinition = { shape: persistenceStepSchema, resolve: resolvePersistenceStep };
