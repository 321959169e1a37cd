import * as z from 'zod';
import { parseFault } from '../../faults/parse.ts';
import { takesLast } from '../../faults/server-effects.ts';
import { clientsOf, found, moverOf } from '../../model/lookup.ts';
import type { Service } from '../../model/service.ts';
import { type AllowedOutage, MOST_FLOWS, type Step } from '../../model/step.ts';
import { FLOW_FATES, MODES } from '../../model/words.ts';
import { modes } from '../../modes/index.ts';
import { parseAddress } from '../../net/cidr.ts';
import { ms } from '../../net/duration.ts';
import {
  address,
  duration,
  path as filePath,
  mapping,
  nodeName,
  oneOf,
  oneOrMore,
  text,
  whole,
  within,
  yes,
} from '../schema-words.ts';
import type { YamlPath } from '../source.ts';
import { expectation, expectationShape } from './expectation.ts';
import type { StepResolver } from './step-resolver.ts';
import { needsClients, type StepResolveContext, serviceName, serviceNamed, WAIT } from './step-word.ts';

const faultText = text('a fault such as kill:lb1', 'The fault; `lab fault` lists every kind', (v) => v !== '');

/** The mode that delivers packets unmodified, which also describes a director that responds itself. */
const AS_SENT = found(
  MODES.find((mode) => modes[mode].wire.target === 'vip' && modes[mode].wire.outer === 'none'),
  'mode that leaves packets unmodified',
);

/** Minimum number of clients needed to verify that clients stay on their real servers. */
const LEAST_CLIENTS = 4;

export const shape = z
  .union(
    [
      faultText,
      z.strictObject({
        inject: faultText,
        with: filePath('The new configuration for a reload fault (default: the current one)').optional(),
        service: serviceName('The service that is probed (default: the first)').optional(),
        vip: address(
          'A VRRP address to probe instead of a service. The directors respond on it themselves (`serve`), as a proxy or router would',
        ).optional(),
        outage: z
          .union([z.literal('until-healed'), duration('Maximum outage', ...WAIT)], {
            error: `expected ${within(...WAIT)}, or until-healed`,
          })
          .meta({
            description:
              'Outage budget (default: derived from the configuration’s timers), or `until-healed`: the outage lasts until the fault is healed (default for the only real server)',
          })
          .optional(),
        clients: oneOrMore(
          nodeName('A client'),
          'a client',
          'The clients that probe the service (default: the first)',
        ).optional(),
        flows: whole('Connections that each client holds open (default 1)', 1, MOST_FLOWS).optional(),
        flow: oneOf('Expected effect on established connections: all survive, or some break', FLOW_FATES).optional(),
        sticky: yes('Clients must stay on the same real servers while the fault is active').optional(),
        during: z
          .array(expectationShape, mapping('a list of expectations'))
          .meta({ description: 'Expectations while the fault is active, in this order' })
          .optional(),
        healed: z
          .array(expectationShape, mapping('a list of expectations'))
          .meta({ description: 'Expectations after the fault is healed, in this order' })
          .optional(),
        repeat: whole('Number of repetitions (default 1)', 1, 1000).optional(),
      }),
    ],
    { error: 'expected a fault such as kill:lb1, or { inject: kill:lb1, during: [...], healed: [...] }' },
  )
  .meta({ description: 'Injects a fault, measures its impact on clients, heals it: a fault, or `{ inject, ... }`' });

export function resolve(
  r: StepResolver,
  known: StepResolveContext,
  raw: z.infer<typeof shape>,
  path: YamlPath,
): Step | undefined {
  const whole = typeof raw === 'string' ? { inject: raw } : raw;
  const at = typeof raw === 'string' ? path : [...path, 'inject'];
  const parsed = parseFault(whole.inject, known);
  if (!parsed.ok && !r.incomplete('nodes')) r.wrong(at, parsed.error);
  const held = whole.vip === undefined ? undefined : heldAt(r, known, whole.vip, [...path, 'vip']);
  if (whole.vip !== undefined && whole.service !== undefined)
    r.wrong([...path, 'vip'], 'vip and service are mutually exclusive; remove one of them', 'key');
  const name = whole.vip === undefined ? (whole.service ?? known.services[0]?.name) : undefined;
  const service = name === undefined ? held : serviceNamed(r, known, name, [...path, 'service']);
  if (name === undefined && whole.vip === undefined && !r.incomplete('services'))
    r.wrong(
      at,
      'the lab has no service to measure the impact on; specify a VRRP address: { inject: ..., vip: ADDRESS }',
    );
  const clients = whole.clients === undefined ? undefined : [whole.clients].flat();
  for (const client of clients ?? []) r.lookup(known.nodes, client, 'client', [...path, 'clients']);
  const keeps = service && (service.persistence !== undefined || ['sh', 'mh'].includes(service.scheduler));
  if (whole.sticky && service && !keeps)
    r.wrong(
      [...path, 'sticky'],
      `service "${service.name}" has neither persistence nor a hashing scheduler, so clients do not stay on the same real server`,
    );
  if (whole.sticky && service) needsClients(r, known, service, LEAST_CLIENTS, [...path, 'sticky']);
  if (!parsed.ok || !service) return undefined;
  const outage = allowed(whole.outage ?? (takesLast(service, parsed.value) ? 'until-healed' : 'budget'));
  if (whole.flow !== undefined && outage === 'lasts')
    r.wrong(
      [...path, 'flow'],
      'established connections are not checked when the outage lasts until the fault is healed; remove flow',
      'key',
    );
  const brings = whole.with === undefined ? undefined : r.file(whole.with, [...path, 'with']);
  if (whole.with !== undefined && parsed.value.kind !== 'reload')
    r.wrong([...path, 'with'], `${parsed.value.kind} takes no file; only reload does`, 'key');
  const list = (key: 'during' | 'healed') =>
    (whole[key] ?? []).flatMap((e, i) => expectation(r, known, e, [...path, key, i]) ?? []);
  return {
    kind: 'fault',
    fault: { ...parsed.value, ...(brings ? { brings } : {}) },
    service: service.name,
    ...(held ? { held } : {}),
    clients:
      clients ??
      clientsOf(known, service)
        .slice(0, 1)
        .map((n) => n.name),
    flows: whole.flows ?? 1,
    sticks: whole.sticky ?? false,
    outage,
    during: list('during'),
    healed: list('healed'),
    repeat: whole.repeat ?? 1,
    ...(whole.flow === undefined ? {} : { flow: whole.flow }),
  };
}

/**
 * Builds a pseudo-service for a VRRP address, on a TCP port that all of its directors serve. Reports an error if there
 * is none.
 */
function heldAt(r: StepResolver, known: StepResolveContext, text: string, path: YamlPath): Service | undefined {
  const vip = parseAddress(text)?.text ?? text;
  const vrrp = moverOf(known, vip);
  if (!vrrp) {
    const moved = known.vrrp.flatMap((v) => v.addresses.map((a) => a.address));
    if (!r.incomplete('vrrp'))
      r.wrong(
        path,
        `no VRRP instance manages ${vip}${moved.length > 0 ? `; the VRRP addresses are ${moved.join(', ')}` : ''}`,
      );
    return undefined;
  }
  const members = known.nodes.filter((n) => vrrp.members.some((m) => m.node === n.name));
  if (members.length === 0) return undefined;
  const balanced = known.services.filter((s) => s.vip === vip);
  const port = (members[0]?.serve ?? [])
    .filter(({ protocol }) => protocol === 'tcp')
    .map((served) => served.port)
    .filter((port) => members.every((n) => n.serve.some((s) => s.port === port && s.protocol === 'tcp')))
    .find((port) => balanced.every((s) => s.entry === undefined && s.port !== port));
  if (port === undefined) {
    const names = members.map((n) => n.name).join(' and ');
    const [service] = balanced.map((s) => s.name);
    r.wrong(
      path,
      service === undefined
        ? `${names} serve no common TCP port, so nothing responds on ${vip}; add serve: [80/tcp] to each`
        : `${vip} is served by the real servers of "${service}", not by the directors; use service: ${service}`,
    );
    return undefined;
  }
  return {
    name: vip,
    vip,
    port,
    protocol: 'tcp',
    mode: AS_SENT,
    scheduler: 'rr',
    hashesPort: false,
    reals: [],
    app: 'http',
    unbalanced: true,
  };
}

function allowed(outage: string): AllowedOutage {
  if (outage === 'until-healed') return 'lasts';
  return outage === 'budget' ? outage : ms(outage);
}
