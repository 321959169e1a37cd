import * as z from 'zod';
import { SOURCES } from '../../model/client-addresses.ts';
import { realName } from '../../model/lookup.ts';
import type { Expectation } from '../../model/step.ts';
import type { VrrpInstance } from '../../model/vrrp.ts';
import { masterDownInterval, soleAfter } from '../../model/vrrp-timers.ts';
import { EXPECTATIONS } from '../../model/words.ts';
import { didYouMean } from '../../nearest.ts';
import { ms } from '../../net/duration.ts';
import { command, duration, freeName, mapping, nodeName, oneOrMore, realServer, text, whole } from '../schema-words.ts';
import type { YamlPath } from '../source.ts';
import { shownOutput, shownShape } from './shown.ts';
import type { StepResolver } from './step-resolver.ts';
import { needsClients, type StepResolveContext, serviceName, serviceNamed, WAIT } from './step-word.ts';

/** A command and its expected result. */
export const runShape = z
  .strictObject(
    {
      on: nodeName('The node'),
      command: command("The command, run under the node's kernel"),
      title: text('a sentence', 'Title of the check (default: the command)', (v) => v !== '').optional(),
      exit_code: whole('Expected exit code (default 0)', 0, 255).optional(),
      matches: text('a regular expression', 'Expected output', isRegExp).optional(),
      within: duration('Timeout; the command is retried until its result matches', ...WAIT).optional(),
    },
    mapping('{ on: NODE, command: COMMAND }'),
  )
  .meta({ description: 'Runs a command in a node, and checks its exit code and output' });

/** A condition that must hold immediately, within a timeout, or for a duration. */
export const expectationShape = z
  .strictObject(
    {
      master: oneOrMore(nodeName('A director'), 'a director', 'The only director that sends adverts').optional(),
      instance: freeName('The VRRP instance (default: all)').optional(),
      responds: serviceName('The service must respond to every connection').optional(),
      by: oneOrMore(nodeName('A real server'), 'a real server', 'The only real servers that respond').optional(),
      from: z
        .union([z.literal('one-port'), whole('Number of client addresses', 2, SOURCES)], {
          error: `expected one-port, or an integer from 2 to ${SOURCES}`,
        })
        .meta({
          description: `Source of the requests (default: one client, with a new port each time). \`one-port\` sends all datagrams from one port, so a single real server responds unless the service has \`ops\`. A number from 2 to ${SOURCES} uses that many client addresses in turn`,
        })
        .optional(),
      unreachable: serviceName('The service must not respond to any connection').optional(),
      weight: z
        .union([whole('A weight', 0, 65535), z.literal('none')], {
          error: 'expected a weight from 0 to 65535, or none',
        })
        .meta({
          description: 'Expected weight of `real` on every director, or `none` if it must be absent from the table',
        })
        .optional(),
      real: realServer('The real server that `weight` refers to').optional(),
      service: serviceName('The service that `weight` refers to (default: the first)').optional(),
      run: runShape.optional(),
      output: shownShape.optional(),
      within: duration("Timeout (default: derived from the lab's timers)", ...WAIT).optional(),
      interval: duration('Polling interval (default 50ms)', '10ms', '60m').optional(),
      for: duration('How long the condition must keep holding', ...WAIT).optional(),
    },
    mapping(`what must hold: one of ${EXPECTATIONS.join(', ')}, with within, interval, for`),
  )
  .refine((e) => EXPECTATIONS.filter((k) => e[k] !== undefined).length === 1, {
    error: `expected exactly one of ${EXPECTATIONS.join(', ')}`,
  })
  .meta({
    description:
      'An expectation: one of `master`, `responds`, `unreachable`, `weight`, `run`, `output`, with its times',
  });

type RawExpectation = z.infer<typeof expectationShape>;

/** Maps each option to the kind of expectation it applies to. */
const BELONGS = { instance: 'master', by: 'responds', from: 'responds', real: 'weight', service: 'weight' } as const;

/** Reports keys that belong to another kind of expectation: they would have no effect. */
function reportStrays(r: StepResolver, raw: RawExpectation, path: YamlPath): void {
  for (const [key, owner] of Object.entries(BELONGS) as [keyof typeof BELONGS, 'master' | 'responds' | 'weight'][])
    if (raw[key] !== undefined && raw[owner] === undefined)
      r.wrong([...path, key], `"${key}" applies only to ${owner} and has no effect here`, 'key');
  if (raw.within !== undefined && raw.run?.within !== undefined)
    r.wrong([...path, 'within'], '"within" is already set inside run; specify it only once', 'key');
}

const LOOK_EVERY = '50ms';
/** Added to the time that VRRP or a health check may take. */
const MARGIN_MS = 1000;
/** Time for a service to start or stop responding, or for a table to match. */
const ANSWER_MS = 3000;

/** Resolves an expectation. Returns undefined if it has errors or applies to another driver. */
export function expectation(
  r: StepResolver,
  known: StepResolveContext,
  raw: RawExpectation,
  path: YamlPath,
): Expectation | undefined {
  const times = (standard: number) => ({
    within: raw.within === undefined ? standard : ms(raw.within),
    every: ms(raw.interval ?? LOOK_EVERY),
    lasts: raw.for === undefined ? 0 : ms(raw.for),
  });
  reportStrays(r, raw, path);
  if (raw.master !== undefined) return mastersExpected(r, known, raw, path, times);
  if (raw.responds !== undefined) {
    const by = [raw.by ?? []].flat();
    for (const name of by) r.lookup(known.nodes, name, undefined, [...path, 'by']);
    const service = serviceNamed(r, known, raw.responds, [...path, 'responds']);
    const { from } = raw;
    if (service && from === 'one-port' && service.protocol !== 'udp')
      r.wrong(
        [...path, 'from'],
        `"${service.name}" is not a UDP service; a client cannot immediately reuse a TCP or SCTP port`,
      );
    if (service && typeof from === 'number') needsClients(r, known, service, from, [...path, 'from']);
    return (
      service && {
        kind: 'responds',
        service: service.name,
        by,
        ...(from === undefined ? {} : { from }),
        ...times(ANSWER_MS),
      }
    );
  }
  if (raw.unreachable !== undefined) {
    const service = serviceNamed(r, known, raw.unreachable, [...path, 'unreachable']);
    return service && { kind: 'unreachable', service: service.name, ...times(ANSWER_MS) };
  }
  if (raw.weight !== undefined) {
    const name = raw.service ?? known.services[0]?.name ?? '';
    const service = serviceNamed(r, known, name, [...path, 'service']);
    if (raw.real === undefined) r.wrong(path, 'the real server is missing; add real: REALSERVER', 'key');
    else if (service && !service.reals.some((s) => [realName(s), s.node].includes(raw.real ?? '')))
      r.wrong([...path, 'real'], `"${raw.real}" is not a real server of service "${service.name}"`);
    if (!service || raw.real === undefined) return undefined;
    const check = service.health;
    const budget = check ? check.every + (check.retry + 1) * check.timeout + check.retry * check.pause : 0;
    return { kind: 'weight', service: service.name, node: raw.real, weight: raw.weight, ...times(budget + MARGIN_MS) };
  }
  if (raw.output !== undefined) {
    const shown = shownOutput(r, known, raw.output, [...path, 'output']);
    return shown && { kind: 'output', shown, ...times(ANSWER_MS) };
  }
  if (raw.run === undefined) return undefined;
  const { on, command, title, exit_code: exits, matches: prints, within } = raw.run;
  r.lookup(known.nodes, on, undefined, [...path, 'run', 'on']);
  return {
    kind: 'run',
    run: {
      node: on,
      command,
      title: title ?? `${on}: ${command}`,
      exits: exits ?? 0,
      ...(prints === undefined ? {} : { prints }),
    },
    ...times(within === undefined ? 0 : ms(within)),
  };
}

/**
 * Returns the worst-case time for a change of master, including track script detection and the slowest member's timers.
 */
function changeOf(vrrp: VrrpInstance): number {
  const seen = Math.max(0, ...vrrp.track.map((t) => ('script' in t ? t.every * Math.max(t.rise, t.fall) : 0)));
  const election = Math.max(...vrrp.members.map((m) => masterDownInterval(vrrp, m.priority)));
  return seen + vrrp.startupDelay + vrrp.preemptDelay + election + soleAfter(vrrp);
}

function mastersExpected(
  r: StepResolver,
  known: StepResolveContext,
  raw: RawExpectation,
  path: YamlPath,
  times: (standard: number) => Pick<Expectation, 'within' | 'every' | 'lasts'>,
): Expectation | undefined {
  const nodes = [raw.master ?? []].flat();
  const names = known.vrrp.map((v) => v.name);
  if (raw.instance !== undefined && !names.includes(raw.instance) && !r.isDropped(`vrrp.${raw.instance}`)) {
    r.wrong([...path, 'instance'], `there is no VRRP instance "${raw.instance}"${didYouMean(raw.instance, names)}`);
    return undefined;
  }
  const instances = known.vrrp.filter((v) => raw.instance === undefined || v.name === raw.instance);
  if (instances.length === 0 && !r.incomplete('vrrp')) r.wrong(path, 'the lab has no VRRP instance', 'key');
  for (const name of nodes) {
    const director = r.lookup(known.nodes, name, 'director', [...path, 'master']);
    if (director && instances.some((v) => !v.members.some((m) => m.node === name)))
      r.wrong([...path, 'master'], `"${name}" is not a member of ${instances.map((v) => v.name).join(' and ')}`);
  }
  const longest = Math.max(0, ...instances.map(changeOf));
  return {
    kind: 'master',
    nodes,
    ...(raw.instance === undefined ? {} : { instance: raw.instance }),
    ...times(longest + MARGIN_MS),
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
