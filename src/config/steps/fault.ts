import { z } from 'zod';
import type { Fault } from '../../core/model/fault.ts';
import { FLOW_OUTCOMES } from '../../core/model/keywords.ts';
import { keepsClients } from '../../core/model/scheduling.ts';
import type { Service } from '../../core/model/service.ts';
import type { AllowedOutage, DamageLimits, FaultStep } from '../../core/model/step.ts';
import { MAX_FLOWS } from '../../core/model/step.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { parseFault } from '../../nodes/faults/parse.ts';
import { isNodeResponsive } from '../../nodes/faults/server-effects.ts';
import { KEEPALIVED } from '../../nodes/keepalived/conf.ts';
import {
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
import { expectationSchema, resolveExpectation } from './expectation.ts';
import { backgroundLoadSchema, resolveLoad } from './load.ts';
import type { StepResolveContext } from './step-definition.ts';
import {
  resolveSelection,
  selectionKeys,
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

const outageSchema = z.union([z.enum(['until-healed', 'partial']), durationSchema('Maximum outage', ...WAIT_RANGE)], {
  error: `expected ${describeDurationRange(...WAIT_RANGE)}, until-healed or partial`,
});

export const faultOptionsSchema = z.strictObject({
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
    .meta({ description: 'Expectations while the faults are active, in this order' })
    .optional(),
  healed: z
    .array(expectationSchema, expecting('a list of expectations'))
    .meta({ description: 'Expectations after the faults are healed, in this order' })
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
