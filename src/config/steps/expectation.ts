import * as z from 'zod';
import { SOURCE_ADDRESS_COUNT } from '../../core/model/client-addresses.ts';
import { DRIVERS, EXPECTATION_KINDS } from '../../core/model/keywords.ts';
import { getRealServerName } from '../../core/model/lookup.ts';
import { MAX_WEIGHT } from '../../core/model/service.ts';
import type { Expectation, Step } from '../../core/model/step.ts';
import { masterDownIntervalMs, soleMasterConfirmationMs, type VrrpInstance } from '../../core/model/vrrp.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import {
  commandSchema,
  durationSchema,
  enumSchema,
  expecting,
  identifierSchema,
  integerSchema,
  nodeNameSchema,
  oneOrMore,
  realServerKeySchema,
  stringSchema,
} from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { documentedOutputSchema, resolveDocumentedOutput } from './documented-output.ts';
import {
  resolveAnyServiceName,
  resolveServiceName,
  type StepResolveContext,
  serviceNameSchema,
  usesDriver,
  validateClientAddressCount,
  WAIT_RANGE,
} from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

/** A command and its expected result. */
const runCommandSchema = z
  .strictObject(
    {
      on: nodeNameSchema('The node'),
      command: commandSchema("The command, run under the node's kernel"),
      title: stringSchema('a sentence', 'Title of the check (default: the command)', (v) => v !== '').optional(),
      exit_code: integerSchema('Expected exit code (default 0)', 0, 255).optional(),
      matches: stringSchema('a regular expression', 'Expected output', isRegExp).optional(),
      within: durationSchema('Timeout; the command is retried until its result matches', ...WAIT_RANGE).optional(),
    },
    expecting('{ on: NODE, command: COMMAND }'),
  )
  .meta({ description: 'Runs a command in a node, and checks its exit code and output' });

/** A condition that must hold immediately, within a timeout, or for a duration. */
export const expectationSchema = z
  .strictObject(
    {
      master: oneOrMore(nodeNameSchema('A director'), 'a director', 'The only director that sends adverts').optional(),
      instance: identifierSchema('The VRRP instance (default: all)').optional(),
      responds: serviceNameSchema('The service must respond to every connection').optional(),
      by: oneOrMore(nodeNameSchema('A real server'), 'a real server', 'The only real servers that respond').optional(),
      from: z
        .union([z.literal('one-port'), integerSchema('Number of client addresses', 2, SOURCE_ADDRESS_COUNT)], {
          error: `expected one-port, or an integer from 2 to ${SOURCE_ADDRESS_COUNT}`,
        })
        .meta({
          description: `Source of the requests (default: one client, with a new port each time). \`one-port\` sends all datagrams from one port, so a single real server responds unless the service has \`ops\`. A number from 2 to ${SOURCE_ADDRESS_COUNT} uses that many client addresses in turn`,
        })
        .optional(),
      unreachable: serviceNameSchema('The service must not respond to any connection').optional(),
      weight: z
        .union([integerSchema('A weight', 0, MAX_WEIGHT), z.literal('none')], {
          error: `expected a weight from 0 to ${MAX_WEIGHT}, or none`,
        })
        .meta({
          description: 'Expected weight of `real` on every director, or `none` if it must be absent from the table',
        })
        .optional(),
      real: realServerKeySchema('The real server that `weight` refers to').optional(),
      service: serviceNameSchema('The service that `weight` refers to (default: the first)').optional(),
      run: runCommandSchema.optional(),
      output: documentedOutputSchema.optional(),
      driver: enumSchema('Check this only if a director uses this driver', DRIVERS).optional(),
      within: durationSchema("Timeout (default: derived from the lab's timers)", ...WAIT_RANGE).optional(),
      interval: durationSchema('Polling interval (default 50ms)', '10ms', '60m').optional(),
      for: durationSchema('How long the condition must keep holding', ...WAIT_RANGE).optional(),
    },
    expecting(`an expectation: one of ${EXPECTATION_KINDS.join(', ')}, optionally with "within", "interval" or "for"`),
  )
  .refine((e) => EXPECTATION_KINDS.filter((k) => e[k] !== undefined).length === 1, {
    error: `expected exactly one of ${EXPECTATION_KINDS.join(', ')}`,
  })
  .meta({
    description:
      'An expectation: one of `master`, `responds`, `unreachable`, `weight`, `run`, `output`, with optional timing',
  });

type RawExpectation = z.infer<typeof expectationSchema>;

/** Maps each option to the kind of expectation it applies to. */
const OPTION_OWNERS = {
  instance: 'master',
  by: 'responds',
  from: 'responds',
  real: 'weight',
  service: 'weight',
} as const;

/** Reports keys that belong to another kind of expectation: they would have no effect. */
function reportMisplacedOptions(resolver: StepResolver, raw: RawExpectation, path: YamlPath): void {
  for (const [key, owner] of Object.entries(OPTION_OWNERS) as [
    keyof typeof OPTION_OWNERS,
    'master' | 'responds' | 'weight',
  ][])
    if (raw[key] !== undefined && raw[owner] === undefined)
      resolver.reportError([...path, key], `"${key}" applies only to ${owner} and has no effect here`, 'key');
  if (raw.within !== undefined && raw.run?.within !== undefined)
    resolver.reportError([...path, 'within'], '"within" is already set inside run; specify it only once', 'key');
}

const DEFAULT_POLL_INTERVAL = '50ms';
/** Added to the time that VRRP or a health check may take. */
export const MARGIN_MS = 1000;
/** Time for a service to start or stop responding, or for a table to match. */
const DEFAULT_TIMEOUT_MS = 3000;

/** Resolves an expectation. Returns undefined if it has errors or applies to another driver. */
export function resolveExpectation(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: RawExpectation,
  path: YamlPath,
): Expectation | undefined {
  const resolveTiming = (defaultTimeoutMs: number) => ({
    timeoutMs: raw.within === undefined ? defaultTimeoutMs : durationToMs(raw.within),
    intervalMs: durationToMs(raw.interval ?? DEFAULT_POLL_INTERVAL),
    durationMs: raw.for === undefined ? 0 : durationToMs(raw.for),
  });
  reportMisplacedOptions(resolver, raw, path);
  if (!usesDriver(context, raw.driver)) return undefined;
  if (raw.master !== undefined) return resolveMasterExpectation(resolver, context, raw, path, resolveTiming);
  if (raw.responds !== undefined) {
    const by = [raw.by ?? []].flat();
    for (const name of by) resolver.resolveNodeName(context.nodes, name, undefined, [...path, 'by']);
    const service = resolveAnyServiceName(resolver, context, raw.responds, [...path, 'responds']);
    const { from } = raw;
    if (service && from === 'one-port' && service.protocol !== 'udp')
      resolver.reportError(
        [...path, 'from'],
        `"${service.name}" is not a UDP service; a client cannot immediately reuse a TCP or SCTP port`,
      );
    if (service && typeof from === 'number')
      validateClientAddressCount(resolver, context, service, from, [...path, 'from']);
    return (
      service && {
        kind: 'responds',
        service: service.name,
        by,
        ...(from === undefined ? {} : { from }),
        ...resolveTiming(DEFAULT_TIMEOUT_MS),
      }
    );
  }
  if (raw.unreachable !== undefined) {
    const service = resolveAnyServiceName(resolver, context, raw.unreachable, [...path, 'unreachable']);
    return service && { kind: 'unreachable', service: service.name, ...resolveTiming(DEFAULT_TIMEOUT_MS) };
  }
  if (raw.weight !== undefined) {
    const name = raw.service ?? context.services[0]?.name ?? '';
    const service = resolveServiceName(resolver, context, name, [...path, 'service']);
    if (raw.real === undefined) resolver.reportError(path, 'the real server is missing; add real: REALSERVER', 'key');
    else if (service && !service.realServers.some((s) => [getRealServerName(s), s.node].includes(raw.real ?? '')))
      resolver.reportError([...path, 'real'], `"${raw.real}" is not a real server of service "${service.name}"`);
    if (!service || raw.real === undefined) return undefined;
    const check = service.health;
    const budgetMs = check
      ? check.intervalMs + (check.retry + 1) * check.timeoutMs + check.retry * check.retryDelayMs
      : 0;
    return {
      kind: 'weight',
      service: service.name,
      node: raw.real,
      weight: raw.weight,
      ...resolveTiming(budgetMs + MARGIN_MS),
    };
  }
  if (raw.output !== undefined) {
    const documentedOutput = resolveDocumentedOutput(resolver, context, raw.output, [...path, 'output']);
    return documentedOutput && { kind: 'output', documentedOutput, ...resolveTiming(DEFAULT_TIMEOUT_MS) };
  }
  if (raw.run === undefined) return undefined;
  const { on, command, title, exit_code: exitCode = 0, matches, within } = raw.run;
  resolver.resolveNodeName(context.nodes, on, undefined, [...path, 'run', 'on']);
  return {
    kind: 'run',
    run: {
      node: on,
      command,
      title: title ?? `${on}: ${command}`,
      exitCode,
      ...(matches === undefined ? {} : { outputPattern: matches }),
    },
    ...resolveTiming(within === undefined ? 0 : durationToMs(within)),
  };
}

/**
 * Returns the worst-case time for a change of master, including track script detection and the slowest member's timers.
 */
export function maxMasterChangeMs(vrrp: VrrpInstance): number {
  const electionMs = Math.max(...vrrp.members.map((m) => masterDownIntervalMs(vrrp, m.priority)));
  return (
    (vrrp.trackerDelayMs ?? 0) + vrrp.startupDelayMs + vrrp.preemptDelayMs + electionMs + soleMasterConfirmationMs(vrrp)
  );
}

function resolveMasterExpectation(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: RawExpectation,
  path: YamlPath,
  resolveTiming: (defaultTimeoutMs: number) => Pick<Expectation, 'timeoutMs' | 'intervalMs' | 'durationMs'>,
): Expectation | undefined {
  const nodes = [raw.master ?? []].flat();
  const names = context.vrrp.map((v) => v.name);
  if (raw.instance !== undefined && !names.includes(raw.instance) && !resolver.isInvalidEntry(`vrrp.${raw.instance}`)) {
    resolver.reportError(
      [...path, 'instance'],
      `there is no VRRP instance "${raw.instance}"${didYouMean(raw.instance, names)}`,
    );
    return undefined;
  }
  const instances = context.vrrp.filter((v) => raw.instance === undefined || v.name === raw.instance);
  if (instances.length === 0 && !resolver.isIncomplete('vrrp'))
    resolver.reportError(path, 'the lab has no VRRP instance', 'key');
  for (const name of nodes) {
    const director = resolver.resolveNodeName(context.nodes, name, 'director', [...path, 'master']);
    if (director && instances.some((v) => !v.members.some((m) => m.node === name)))
      resolver.reportError(
        [...path, 'master'],
        `"${name}" is not a member of ${instances.map((v) => v.name).join(' and ')}`,
      );
  }
  const longestMs = Math.max(0, ...instances.map(maxMasterChangeMs));
  return {
    kind: 'master',
    nodes,
    ...(raw.instance === undefined ? {} : { instance: raw.instance }),
    ...resolveTiming(longestMs + MARGIN_MS),
  };
}

function isRegExp(value: string): boolean {
  try {
    new RegExp(value);
    return true;
  } catch {
    return false;
  }
}

const checkStepSchema = expectationSchema;

function resolveCheckStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof checkStepSchema>,
  path: YamlPath,
): Step | undefined {
  const expect = resolveExpectation(resolver, context, raw, path);
  return expect && { kind: 'check', expect };
}

export const checkStepDefinition = { shape: checkStepSchema, resolve: resolveCheckStep };

const runStepSchema = runCommandSchema;

/** A `run` step is shorthand for a `check` step with a `run` expectation. */
function resolveRunStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof runStepSchema>,
  path: YamlPath,
): Step | undefined {
  const expect = resolveExpectation(resolver, context, { run: raw }, path.slice(0, -1));
  return expect && { kind: 'check', expect };
}

export const runStepDefinition = { shape: runStepSchema, resolve: resolveRunStep };
