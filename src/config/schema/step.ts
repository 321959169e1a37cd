import * as z from 'zod';
import { SOURCE_ADDRESS_COUNT } from '../../core/model/client-addresses.ts';
import {
  DRIVERS,
  EXPECTATION_KINDS,
  FLOW_OUTCOMES,
  STEP_KEYWORDS,
  type StepKeyword,
} from '../../core/model/keywords.ts';
import { MAX_WEIGHT } from '../../core/model/service.ts';
import {
  DEFAULT_LOAD,
  DEFAULT_LOAD_DURATION_MS,
  MAX_FLOWS,
  MAX_LOAD,
  MIN_LOAD_DURATION_MS,
} from '../../core/model/step.ts';
import { attempt } from '../../core/util/safe-read.ts';
import { KEEPALIVED_BUILDS } from '../../programs/keepalived/builds.ts';
import {
  addressSchema,
  arraySchema,
  booleanSchema,
  buildSchema,
  commandSchema,
  describeDurationRange,
  durationSchema,
  enumSchema,
  exactlyOneOf,
  identifierSchema,
  integerSchema,
  mappingSchema,
  nodeNameSchema,
  oneOrMore,
  pathSchema,
  realServerKeySchema,
  recordSchema,
  stringSchema,
  textSchema,
  timerSchema,
  unionSchema,
} from './primitives.ts';

/** A step can wait for up to one day. */
const WAIT_RANGE = ['0s', '1440m'] as const;

const serviceNameSchema = (description: string) => stringSchema('a service name', description);

/** The keys with which a step selects services. */
const selectionKeys = {
  service: oneOrMore(
    serviceNameSchema('A service'),
    'a service',
    'The services that the other keys apply to (default: all)',
  ).optional(),
  vip: addressSchema('Selects the services of this address instead').optional(),
};

const linesSchema = (description: string) =>
  stringSchema('one or more lines of output', description, (v) => v.trim() !== '');

const nameSchema = (description: string) => stringSchema('a name without spaces', description, (v) => /^\S+$/.test(v));

/** A command and its documented output. */
const documentedOutputSchema = mappingSchema('{ on: NODE, command: COMMAND, file: FILE }', {
  on: nodeNameSchema('The node'),
  command: commandSchema("A read-only command, run under the node's kernel"),
  file: pathSchema('File containing the expected output, such as a listing from a tutorial'),
  rename: recordSchema(
    'names: { DOCUMENT: LAB }',
    nameSchema('Name in the expected output'),
    nameSchema('Name in the lab'),
  )
    .describe('Maps names in the expected output to their equivalents in the lab')
    .optional(),
  missing_lines: linesSchema(
    'Lines of the expected output that the lab does not print, as they appear in the file',
  ).optional(),
  extra_lines: linesSchema(
    'Extra lines that the lab prints, as they appear in the lab; put an indented line below its parent line',
  ).optional(),
  driver: enumSchema('Run the check only if the node in `on` uses this driver', DRIVERS).optional(),
}).describe(
  'A command must print the same lines as a file, in any order; spacing, counters and link-local addresses are ignored',
);

function isRegExp(value: string): boolean {
  return attempt(() => new RegExp(value)) !== undefined;
}

/** A command and its expected result. */
const runCommandSchema = mappingSchema('{ on: NODE, command: COMMAND }', {
  on: nodeNameSchema('The node'),
  command: commandSchema("The command, run under the node's kernel"),
  title: textSchema('a sentence', 'Title of the check (default: the command)').optional(),
  exit_code: integerSchema('Expected exit code (default 0)', 0, 255).optional(),
  matches: stringSchema('a regular expression', 'Expected output', isRegExp).optional(),
  within: durationSchema('Timeout; the command is retried until its result matches', ...WAIT_RANGE).optional(),
}).describe('Runs a command in a node, and checks its exit code and output');

/** A condition that must hold immediately, within a timeout, or for a duration. */
const expectationSchema = mappingSchema(
  `an expectation: one of ${EXPECTATION_KINDS.join(', ')}, optionally with "within", "interval" or "for"`,
  {
    master: oneOrMore(nodeNameSchema('A director'), 'a director', 'The only director that sends adverts').optional(),
    instance: identifierSchema('The VRRP instance (default: all)').optional(),
    responds: serviceNameSchema('The service must respond to every connection').optional(),
    by: oneOrMore(nodeNameSchema('A real server'), 'a real server', 'The only real servers that respond').optional(),
    from: unionSchema(`one-port, or an integer from 2 to ${SOURCE_ADDRESS_COUNT}`, [
      z.literal('one-port'),
      integerSchema('Number of client addresses', 2, SOURCE_ADDRESS_COUNT),
    ])
      .describe(
        `Source of the requests (default: one client, with a new port each time). \`one-port\` sends all datagrams from one port, so a single real server responds unless the service has \`ops\`. A number from 2 to ${SOURCE_ADDRESS_COUNT} uses that many client addresses in turn`,
      )
      .optional(),
    unreachable: serviceNameSchema('The service must not respond to any connection').optional(),
    weight: unionSchema(`a weight from 0 to ${MAX_WEIGHT}, or none`, [
      integerSchema('A weight', 0, MAX_WEIGHT),
      z.literal('none'),
    ])
      .describe('Expected weight of `real` on every director, or `none` if it must be absent from the table')
      .optional(),
    real: realServerKeySchema('The real server that `weight` refers to').optional(),
    service: serviceNameSchema('The service that `weight` refers to (default: the first)').optional(),
    run: runCommandSchema.optional(),
    output: documentedOutputSchema.optional(),
    driver: enumSchema('Check this only if a director uses this driver', DRIVERS).optional(),
    within: durationSchema("Timeout (default: derived from the lab's timers)", ...WAIT_RANGE).optional(),
    interval: timerSchema('Polling interval (default 50ms)').optional(),
    for: durationSchema('How long the condition must keep holding', ...WAIT_RANGE).optional(),
  },
)
  .refine(...exactlyOneOf(EXPECTATION_KINDS))
  .describe(
    'An expectation: one of `master`, `responds`, `unreachable`, `weight`, `run`, `output`, with optional timing',
  );

const arpStepSchema = mappingSchema('{ address: ADDRESS, from: NODE, replies: 1 }', {
  address: addressSchema('The address to resolve'),
  from: nodeNameSchema('The node that sends the request'),
  replies: integerSchema('Expected number of replies to one request', 0, 64),
}).describe('Sends one ARP request for an address and counts the captured replies');

const contractStepSchema = serviceNameSchema(
  'Uses packet captures to verify that a service or SNAT rule forwards traffic as its mode requires, or that a VRRP instance has one master',
);

const idleStepSchema = mappingSchema('{ service: ..., for: DURATION }', {
  ...selectionKeys,
  for: durationSchema('How long the connections stay idle', ...WAIT_RANGE),
  flow: enumSchema('Whether they all survive (default), or some break', FLOW_OUTCOMES).optional(),
}).describe('Opens connections, leaves them idle without TCP keepalives, and then uses them again');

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
const backgroundLoadSchema = unionSchema('true, or { rate: N, connections: N }', [
  z.literal(true),
  z.strictObject(loadKeys),
]).describe('Send HTTP load to the first selected service throughout the step: `true`, or `{ rate, connections }`');

const loadStepSchema = unionSchema('a service, or { service: ..., duration: 10s, rate: N }', [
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
]).describe('Sends HTTP load to a service with wrk, checks that no request fails, and reports the rate and latency');

const persistenceStepSchema = serviceNameSchema(
  'Checks that a client stays with its real server for the persistence time, and moves afterwards',
);

const faultSchema = textSchema('a fault such as kill:lb1', 'The fault; `lab fault` lists every kind');

const outageSchema = unionSchema(`${describeDurationRange(...WAIT_RANGE)}, until-healed or partial`, [
  z.enum(['until-healed', 'partial']),
  durationSchema('Maximum outage', ...WAIT_RANGE),
]);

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
  outage: unionSchema(
    `${describeDurationRange(...WAIT_RANGE)}, until-healed, partial, or one of these for each service`,
    [outageSchema, z.record(serviceNameSchema('A service'), outageSchema)],
  )
    .describe(
      'Longest allowed outage, also for the failback (default: derived from the configured timers), `partial` if some requests keep failing, or `until-healed` if the outage continues until the fault is healed (default for a fault on the only real server). A mapping gives each service its own',
    )
    .optional(),
  flows: integerSchema(
    'Active connections or UDP flows that each client holds open to each service, and at least one for each server. Idle ones are added',
    1,
    MAX_FLOWS,
  ).optional(),
  flow: enumSchema(
    'Expected effect on open connections: all survive, also the failback, or some break',
    FLOW_OUTCOMES,
  ).optional(),
  failback: mappingSchema('{ outage: DURATION, flow: breaks }', {
    outage: durationSchema('Longest allowed outage', ...WAIT_RANGE).optional(),
    flow: enumSchema('Expected effect on open connections', FLOW_OUTCOMES).optional(),
  })
    .describe('Replaces `outage` or `flow` once the fault is healed')
    .optional(),
  during_recovery: mappingSchema('{ inject: FAULT, after: DURATION }', {
    inject: faultSchema,
    after: durationSchema('Time since the first fault was healed (default 0s)', ...WAIT_RANGE).optional(),
  })
    .describe('Another fault, which strikes while the lab recovers from the first')
    .optional(),
  split_brain: booleanSchema(
    'Expect two directors to hold a VIP while the fault is active, as when keepalived is killed and leaves its addresses behind. A partition implies this',
  ).optional(),
  sticky: booleanSchema('Clients must stay on the same real servers while the fault is active').optional(),
  during: arraySchema('a list of expectations', expectationSchema)
    .describe('Expectations while the faults are active, in this order. Each has the keys of a `check` step')
    .optional(),
  healed: arraySchema('a list of expectations', expectationSchema)
    .describe('Expectations after the faults are healed, in this order. Each has the keys of a `check` step')
    .optional(),
  load: backgroundLoadSchema.optional(),
  repeat: integerSchema('Number of repetitions (default 1)', 1, 1000).optional(),
});

const faultStepSchema = unionSchema('a fault such as kill:lb1, or { inject: kill:lb1, during: [...], healed: [...] }', [
  faultSchema,
  faultOptionsSchema,
]).describe(
  'Injects a fault, checks its effect on every client and service, and heals it. Specify a fault, or `{ inject, ... }`',
);

const upgradeStepSchema = mappingSchema('{ node: DIRECTOR, keepalived: VERSION }', {
  node: nodeNameSchema('The director'),
  keepalived: buildSchema(KEEPALIVED_BUILDS, 'The keepalived to install'),
  ...faultOptionsSchema.pick({
    service: true,
    vip: true,
    outage: true,
    flows: true,
    flow: true,
    failback: true,
    load: true,
  }).shape,
}).describe(
  'Stops keepalived on a director, replaces it and starts it again, and measures the impact on clients. The new version runs until the end of the scenario',
);

/** All kinds of step by keyword, in the order of the reference documentation. */
const stepKindsSchema = z.object({
  contract: contractStepSchema,
  fault: faultStepSchema,
  check: expectationSchema,
  persistence: persistenceStepSchema,
  run: runCommandSchema,
  arp: arpStepSchema,
  load: loadStepSchema,
  idle: idleStepSchema,
  upgrade: upgradeStepSchema,
} satisfies Record<StepKeyword, z.ZodType>);

/** The value of a step's keyword. */
export type RawStep<Keyword extends StepKeyword> = z.infer<typeof stepKindsSchema>[Keyword];

/** A scenario step: exactly one step keyword, plus optional `covers` labels, `probe` and `driver`. */
export const stepSchema = mappingSchema(`a step: one of ${STEP_KEYWORDS.join(', ')}`, {
  ...stepKindsSchema.partial().shape,
  probe: booleanSchema(
    'Set to false in a `run` or `check` step that interrupts a service on purpose or counts its connections. The probe pauses, and masters, weights and routes may change',
  ).optional(),
  driver: enumSchema('Run the step only if a director uses this driver', DRIVERS).optional(),
  covers: oneOrMore(
    identifierSchema('An item'),
    'a name',
    'Custom labels for what the step demonstrates, such as checklist items',
  ).optional(),
})
  .refine(...exactlyOneOf(STEP_KEYWORDS))
  .meta({
    description: 'One step; steps run in order',
    examples: [{ contract: 'web' }, { fault: { inject: 'kill:lb1', service: 'web' } }, { fault: 'stop:rs1/nginx' }],
  });
