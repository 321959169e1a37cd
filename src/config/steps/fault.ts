import * as z from 'zod';
import { FLOW_OUTCOMES } from '../../core/model/keywords.ts';
import { findVrrpInstanceByAddress, getPreferredMasters } from '../../core/model/lookup.ts';
import { keepsClients } from '../../core/model/scheduling.ts';
import type { Service } from '../../core/model/service.ts';
import {
  type AllowedOutage,
  type DamageLimits,
  type Fault,
  type FaultStep,
  MAX_FLOWS,
  type Step,
} from '../../core/model/step.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { findSeparateHealthProgram, getServiceApp } from '../../nodes/apps/index.ts';
import { parseFault } from '../../nodes/faults/parse.ts';
import { findServerProgram, isNodeResponsive } from '../../nodes/faults/server-effects.ts';
import { KEEPALIVED } from '../../nodes/keepalived/conf.ts';
import {
  booleanSchema,
  describeDurationRange,
  durationSchema,
  enumSchema,
  expecting,
  integerSchema,
  keepalivedBuildSchema,
  nodeNameSchema,
  oneOrMore,
  pathSchema,
  stringSchema,
} from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { expectationSchema, resolveExpectation } from './expectation.ts';
import {
  resolveAnyServiceName,
  resolveSelection,
  resolveServiceName,
  type StepResolveContext,
  selectionKeys,
  serviceNameSchema,
  validateClientAddressCount,
  WAIT_RANGE,
} from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';
import { backgroundLoadSchema, resolveLoad } from './traffic.ts';

const faultSchema = stringSchema(
  'a fault such as kill:lb1',
  'The fault; `lab fault` lists every kind',
  (v) => v !== '',
);

/** Minimum number of clients needed to verify that clients stay on their real servers. */
const MIN_AFFINITY_CLIENTS = 4;

const outageSchema = z.union([z.enum(['until-healed', 'partial']), durationSchema('Maximum outage', ...WAIT_RANGE)], {
  error: `expected ${describeDurationRange(...WAIT_RANGE)}, until-healed or partial`,
});

const faultOptionsSchema = z.strictObject({
  inject: oneOrMore(
    faultSchema,
    'a fault such as kill:lb1',
    'The fault. Several overlap: each is injected once the lab has settled, and they are healed in reverse order',
  ),
  with: pathSchema('The new configuration for a reload fault (default: the current one)').optional(),
  ...selectionKeys,
  clients: oneOrMore(
    nodeNameSchema('A client'),
    'a client',
    'The clients that the other keys apply to (default: all)',
  ).optional(),
  outage: z
    .union([outageSchema, z.record(serviceNameSchema('A service'), outageSchema)], {
      error: `expected ${describeDurationRange(...WAIT_RANGE)}, until-healed, partial, or one of these for each service`,
    })
    .meta({
      description:
        'Longest allowed outage, also for the failback (default: derived from the configured timers), `partial` if some requests keep failing, or `until-healed` if the outage continues until the fault is healed (default for a fault on the only real server). A mapping gives each service its own',
    })
    .optional(),
  flows: integerSchema(
    'Active connections that each client holds open to each service (default 1). Idle ones are added',
    1,
    MAX_FLOWS,
  ).optional(),
  flow: enumSchema(
    'Expected effect on held connections: all survive, also the failback, or some break',
    FLOW_OUTCOMES,
  ).optional(),
  failback: z
    .strictObject(
      {
        outage: durationSchema('Longest allowed outage', ...WAIT_RANGE).optional(),
        flow: enumSchema('Expected effect on held connections', FLOW_OUTCOMES).optional(),
      },
      expecting('{ outage: DURATION, flow: breaks }'),
    )
    .meta({ description: 'Replaces `outage` or `flow` once the fault is healed' })
    .optional(),
  during_recovery: z
    .strictObject(
      {
        inject: faultSchema,
        after: durationSchema('Time since the first fault was healed (default 0s)', ...WAIT_RANGE).optional(),
      },
      expecting('{ inject: FAULT, after: DURATION }'),
    )
    .meta({ description: 'Another fault, which strikes while the lab recovers from the first' })
    .optional(),
  split_brain: booleanSchema(
    'Expect two directors to hold a VIP while the fault is active, as when keepalived is killed and leaves its addresses behind. A partition implies this',
  ).optional(),
  sticky: booleanSchema('Clients must stay on the same real servers while the fault is active').optional(),
  during: z
    .array(expectationSchema, expecting('a list of expectations'))
    .meta({
      description: 'Expectations while the faults are active, in this order. Each has the keys of a `check` step',
    })
    .optional(),
  healed: z
    .array(expectationSchema, expecting('a list of expectations'))
    .meta({
      description: 'Expectations after the faults are healed, in this order. Each has the keys of a `check` step',
    })
    .optional(),
  load: backgroundLoadSchema.optional(),
  repeat: integerSchema('Number of repetitions (default 1)', 1, 1000).optional(),
});

type RawOptions = z.infer<typeof faultOptionsSchema>;

const faultStepSchema = z
  .union([faultSchema, faultOptionsSchema], {
    error: 'expected a fault such as kill:lb1, or { inject: kill:lb1, during: [...], healed: [...] }',
  })
  .meta({
    description:
      'Injects a fault, checks its effect on every client and service, and heals it. Specify a fault, or `{ inject, ... }`',
  });

function resolveFaultStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof faultStepSchema>,
  path: YamlPath,
): FaultStep | undefined {
  const options: RawOptions = typeof raw === 'string' ? { inject: raw } : raw;
  const resolveFault = (text: string, faultPath: YamlPath) => {
    const parsed = parseFault(text, context);
    if (!parsed.ok && !resolver.isIncomplete('nodes')) resolver.reportError(faultPath, parsed.error);
    return parsed.ok ? [parsed.value] : [];
  };
  const injectPath = typeof raw === 'string' ? path : [...path, 'inject'];
  const faults = [options.inject].flat().flatMap((text) => resolveFault(text, injectPath));
  const { during_recovery: recovery, failback, flow } = options;
  const [interruption] = recovery ? resolveFault(recovery.inject, [...path, 'during_recovery', 'inject']) : [];
  const { selection, selected } = resolveSelection(resolver, context, options, path);
  const clients = options.clients === undefined ? undefined : [options.clients].flat();
  for (const client of clients ?? []) resolver.resolveNodeName(context.nodes, client, 'client', [...path, 'clients']);
  validateOptions(resolver, context, options, { faults, selected }, path);
  const configFile = options.with === undefined ? undefined : resolver.readUserFile(options.with, [...path, 'with']);
  const [first, ...others] = faults.map((f) => (configFile && f.kind === 'reload' ? { ...f, configFile } : f));
  const resolveExpectations = (key: 'during' | 'healed') =>
    (options[key] ?? []).flatMap((e, i) => resolveExpectation(resolver, context, e, [...path, key, i]) ?? []);
  return (
    first && {
      kind: 'fault',
      faults: [first, ...others],
      ...(interruption && { interruption: { fault: interruption, afterMs: durationToMs(recovery?.after ?? '0s') } }),
      ...selection,
      ...(clients && { clients }),
      ...resolveLimits({ outage: options.outage, flow }),
      ...(failback && { failback: resolveLimits(failback) }),
      flows: options.flows ?? 1,
      expectsSameServer: options.sticky ?? false,
      ...(options.split_brain && { expectsSplitBrain: true }),
      during: resolveExpectations('during'),
      healed: resolveExpectations('healed'),
      repeat: options.repeat ?? 1,
      ...(options.load && { load: resolveLoad(resolver, selected[0], options.load, [...path, 'load']) }),
    }
  );
}

function validateOptions(
  resolver: StepResolver,
  context: StepResolveContext,
  options: RawOptions,
  { faults, selected }: { readonly faults: readonly Fault[]; readonly selected: readonly Service[] },
  path: YamlPath,
): void {
  const report = (key: keyof RawOptions, message: string) => resolver.reportError([...path, key], message, 'key');
  for (const [i, { text, node }] of faults.entries()) {
    const earlier = faults.slice(0, i).find((f) => f.text === text || (f.node === node && !isNodeResponsive(f)));
    if (earlier) report('inject', `${text} can have no effect while ${earlier.text} is active`);
  }
  if (options.during_recovery && faults.length > 1)
    report('during_recovery', 'a recovery can only be interrupted after a single fault');
  if (options.with !== undefined && faults[0] && faults.every(({ kind }) => kind !== 'reload'))
    report('with', `${faults[0].kind} takes no file; only reload does`);
  else if (
    options.with !== undefined &&
    faults.some(({ kind, program }) => kind === 'reload' && program !== KEEPALIVED)
  )
    report('with', 'only a reload of keepalived takes a file');
  if (options.flow !== undefined && options.outage === 'until-healed')
    report(
      'flow',
      'established connections are not checked when the outage lasts until the fault is healed; remove flow',
    );
  if (typeof options.outage === 'object' && !resolver.isIncomplete('services'))
    for (const name of Object.keys(options.outage).filter((key) => !selected.some((s) => s.name === key)))
      resolver.reportError(
        [...path, 'outage', name],
        `the step selects no service "${name}"${didYouMean(
          name,
          selected.map((s) => s.name),
        )}`,
        'key',
      );
  if (!options.sticky || !selected[0]) return;
  const sticky = selected.filter(keepsClients);
  for (const service of sticky)
    validateClientAddressCount(resolver, context, service, MIN_AFFINITY_CLIENTS, [...path, 'sticky']);
  if (sticky.length === 0)
    resolver.reportError(
      [...path, 'sticky'],
      `service "${selected[0].name}" has neither persistence nor a hashing scheduler, so clients do not stay on the same real server`,
    );
}

function resolveLimits({ outage, flow }: Pick<RawOptions, 'outage' | 'flow'>): DamageLimits {
  const parse = (text: string): AllowedOutage =>
    text === 'until-healed' || text === 'partial' ? text : durationToMs(text);
  const limits = flow ? { flow } : {};
  if (outage === undefined) return limits;
  if (typeof outage === 'string') return { ...limits, outage: parse(outage) };
  return { ...limits, outage: Object.fromEntries(Object.entries(outage).map(([name, text]) => [name, parse(text)])) };
}

export const faultStepDefinition = { shape: faultStepSchema, resolve: resolveFaultStep };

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

const failoverStepSchema = z
  .strictObject(
    {
      service: serviceNameSchema('The service whose VIP moves'),
      kill: nodeNameSchema('The director that is killed and started again'),
      to: nodeNameSchema('The director that must take over'),
    },
    expecting('{ service: ..., kill: DIRECTOR, to: DIRECTOR }'),
  )
  .meta({
    description: 'Shorthand for the fault `kill:DIRECTOR`, which also validates the expected successor',
  });

/** A failover is a fault that kills the master. */
function resolveFailoverStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof failoverStepSchema>,
  path: YamlPath,
): Step | undefined {
  const { service, kill, to } = raw;
  const resolvedService = resolveAnyServiceName(resolver, context, service, [...path, 'service']);
  let namesAreValid = resolvedService !== undefined;
  const vrrp = resolvedService && findVrrpInstanceByAddress(context, resolvedService.vip);
  for (const [key, name] of [
    ['kill', kill],
    ['to', to],
  ] as const) {
    const director = resolver.resolveNodeName(context.nodes, name, 'director', [...path, key]);
    if (!director) namesAreValid = false;
    else if (resolvedService && !resolver.isIncomplete('vrrp') && !vrrp?.members.some((m) => m.node === name)) {
      resolver.reportError([...path, key], `"${name}" is not a member of a vrrp instance for service "${service}"`);
      namesAreValid = false;
    }
  }
  if (!namesAreValid) return undefined;
  const preferredMasters = vrrp ? getPreferredMasters(vrrp) : [];
  const [successor, ...rest] = (vrrp?.members ?? []).filter((m) => m.node !== kill);
  const tiedMember = successor && rest.find((m) => m.priority === successor.priority);
  if (kill === to) resolver.reportError([...path, 'to'], `"${to}" cannot take over: it is the director being killed`);
  else if (preferredMasters[0] && !preferredMasters.some((m) => m.node === kill))
    resolver.reportError(
      [...path, 'kill'],
      `"${kill}" is not the master: "${preferredMasters[0].node}" has the highest priority`,
    );
  else if (successor && tiedMember)
    resolver.reportError(
      [...path, 'to'],
      `"${successor.node}" and "${tiedMember.node}" have the same priority, so either may take over; use fault: kill:${kill}`,
    );
  else if (successor && successor.node !== to)
    resolver.reportError(
      [...path, 'to'],
      `"${to}" will not take over: "${successor.node}" has the next highest priority`,
    );
  return faultStepDefinition.resolve(resolver, context, { inject: `kill:${kill}`, service }, path);
}

export const failoverStepDefinition = { shape: failoverStepSchema, resolve: resolveFailoverStep };

const healthStepSchema = z
  .strictObject(
    {
      service: serviceNameSchema('The service'),
      stop: nodeNameSchema('The real server whose application is stopped and restarted'),
    },
    expecting('{ service: ..., stop: REALSERVER }'),
  )
  .meta({
    description:
      "Shorthand for a fault that stops a real server's application. The health check must remove the server within the time that its timers allow, then add it again",
  });

function resolveHealthStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof healthStepSchema>,
  path: YamlPath,
): FaultStep | undefined {
  const service = resolveServiceName(resolver, context, raw.service, [...path, 'service']);
  const server = resolver.resolveRealServerName(context.nodes, raw.stop, [...path, 'stop']);
  if (server && service && !service.realServers.some((realServer) => realServer.node === raw.stop)) {
    const names = [...new Set(service.realServers.map((realServer) => realServer.node))];
    resolver.reportError(
      [...path, 'stop'],
      `"${raw.stop}" is not a real server of "${service.name}"${didYouMean(raw.stop, names) || `; it has ${names.join(', ')}`}`,
    );
  }
  if (service && !service.health)
    resolver.reportError([...path, 'service'], `service "${service.name}" has no health check`);
  if (service?.health?.probe.kind === 'ping')
    resolver.reportError(
      [...path, 'service'],
      `service "${service.name}" uses a ping check, which still passes when the server program is stopped; use fault: kill:${raw.stop}, or another health check`,
    );
  const otherProgram = service && findSeparateHealthProgram(context, service, raw.stop);
  if (service && otherProgram !== undefined)
    resolver.reportError(
      [...path, 'stop'],
      `the health check of "${service.name}" probes port ${service.health?.port}, where ${otherProgram} keeps responding on ${raw.stop} after ${getServiceApp(service).program} stops; use fault: kill:${raw.stop}, or check the service port`,
    );
  if (!service || !server) return undefined;
  const program = findServerProgram(context, service, raw.stop);
  if (program !== undefined && !server.container)
    return faultStepDefinition.resolve(
      resolver,
      context,
      { inject: `stop:${raw.stop}/${program}`, service: service.name },
      path,
    );
  resolver.reportError(
    [...path, 'stop'],
    `lvslab does not run the server of "${service.name}" on ${raw.stop}; use fault: kill:${raw.stop}`,
  );
  return undefined;
}

export const healthStepDefinition = { shape: healthStepSchema, resolve: resolveHealthStep };

const sorryStepSchema = serviceNameSchema(
  'Shorthand for a fault that stops the application on every real server of a service. Its sorry server must take over',
);

function resolveSorryStep(
  resolver: StepResolver,
  context: StepResolveContext,
  name: string,
  path: YamlPath,
): Step | undefined {
  const service = resolveServiceName(resolver, context, name, path);
  if (service && !service.sorry) resolver.reportError(path, `service "${name}" has no sorry server; add sorry:`);
  if (!service?.sorry) return undefined;
  const inject = [...new Set(service.realServers.map(({ node }) => node))].flatMap(
    (stop) => resolveHealthStep(resolver, context, { service: name, stop }, path)?.faults[0].text ?? [],
  );
  return resolveFaultStep(resolver, context, { inject, service: name }, path);
}

export const sorryStepDefinition = { shape: sorryStepSchema, resolve: resolveSorryStep };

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
