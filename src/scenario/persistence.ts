import type { Testbed } from '../checks/bed.ts';
import { type CheckSpec, promisedBy } from '../checks/check.ts';
import { tally } from '../checks/path.ts';
import { ask } from '../checks/traffic.ts';
import { belongs, findEntry } from '../drivers/entry.ts';
import { driversOf } from '../drivers/index.ts';
import type { TableConnection } from '../drivers/service-table.ts';
import { eventually } from '../eventually.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, clientOf, familyOf, found, serviceOf } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { askingAddress } from '../model/way.ts';
import { contains, parseAddress, parseSubnet } from '../net/cidr.ts';
import { formatMs } from '../net/duration.ts';
import { MissedObservationError, ObservationError } from '../plan/hand.ts';
import type { StepContext } from './context.ts';
import { serviceAnswers } from './ready.ts';
import type { StepHandler, StepOf } from './step.ts';

/** Number of connections that must all go to the same server. */
const ASKS = 10;

/**
 * Returns the expectations: a client keeps its server, shares it with clients under the same mask, and is rescheduled
 * after the timeout.
 */
function promises(lab: Lab, service: Service) {
  const { time, mask } = found(service.persistence, `persistence of ${service.name}`);
  const promise = (id: string, promised: string): CheckExpectation => ({
    id,
    subject: service.name,
    expected: promised,
  });
  const client = clientOf(lab, service);
  const own = askingAddress(client, service) ?? '';
  const group = parseSubnet(`${own}/${mask}`);
  const other = addressesOf(client).find((a) => {
    const address = parseAddress(a);
    return a !== own && group && address && familyOf(a) === familyOf(service.vip) && contains(group, address);
  });
  return {
    time,
    sticks: promise('persistence.sticky', `${ASKS} connections from one client go to the same real server`),
    shared:
      other === undefined
        ? undefined
        : {
            other,
            promise: promise(
              'persistence.mask',
              `${other} is in the same /${mask} as ${own} and gets the same real server`,
            ),
          },
    moves: promise('persistence.rescheduled', 'the next connection is rescheduled to a different real server'),
  };
}

function persistencePromises(lab: Lab, name: string): readonly CheckExpectation[] {
  const service = serviceOf(lab, name);
  const { sticks, shared, moves } = promises(lab, service);
  return [sticks, ...(shared ? [shared.promise] : []), promisedBy(expiryCheck(lab, service, 0)), moves];
}

/**
 * Checks that a client stays with its real server for the persistence timeout, as do others under the same mask, and
 * that it then moves.
 */
async function persistenceStep(context: StepContext, name: string): Promise<void> {
  const { bed } = context;
  const service = serviceOf(bed.lab, name);
  const { time, sticks, shared, moves } = promises(bed.lab, service);
  context.wait(`${name} to respond`);
  await serviceAnswers(bed, service);
  await templatesGone(context, service);
  let asked = performance.now();
  const first = await servedBy(context, service, {});
  const server = first[0] ?? NOBODY;
  context.report(sticks, isOnly(first, server) ? 'passed' : 'failed', tally(first));
  if (shared) {
    asked = performance.now();
    const seen = await servedBy(context, service, { sources: [shared.other] });
    const took = performance.now() - asked;
    if (!isOnly(seen, server) && took > time)
      throw new MissedObservationError(`the requests took ${formatMs(took)}, longer than the persistence timeout`);
    context.report(shared.promise, isOnly(seen, server) ? 'passed' : 'failed', `${tally(seen)}; previously ${server}`);
  }
  context.wait(`the persistence timeout (${formatMs(time)}) to expire`);
  await context.check([expiryCheck(bed.lab, service, asked)]);
  const [next] = await servedBy(context, service, { count: 1 });
  const moved = next !== undefined && next !== NOBODY && next !== server;
  context.report(moves, moved ? 'passed' : 'failed', `it went to ${next ?? NOBODY}; previously ${server}`);
}

/**
 * Waits until the director has no persistence templates for the service. If an aborted connection keeps a template
 * alive, the kernel gives it a new timeout that also applies to later connections (ip_vs_conn_expire in ip_vs_conn.c).
 * @throws ObservationError on timeout.
 */
async function templatesGone(context: StepContext, service: Service): Promise<void> {
  const { bed } = context;
  const { time } = found(service.persistence, `persistence of ${service.name}`);
  const within = Math.max(
    ...driversOf(bed.lab).map((d) => {
      const held = d.keepsHeldTemplates;
      return time + d.forgetsLate(time) + held + d.forgetsLate(held);
    }),
  );
  context.wait(`old persistence templates of ${service.name} to expire`);
  const gone = async () => ((await templatesOf(bed, service)).length === 0 ? true : undefined);
  if (!(await eventually(gone, { within, every: 100, signal: bed.signal })))
    throw new ObservationError(`${bed.inCharge(service).name} still has a persistence template for an earlier client`);
}

/** Returns the templates of a service on its active director. */
async function templatesOf(bed: Testbed, service: Service): Promise<readonly TableConnection[]> {
  const director = bed.inCharge(service).name;
  const listed = findEntry(await bed.table(director), service)?.service ?? service;
  return (await bed.control(director).templates()).filter((t) => belongs(t, listed));
}

const NOBODY = 'no server';

/** Sends sequential requests and returns the server that handled each. */
async function servedBy(
  context: StepContext,
  service: Service,
  asking: { readonly sources?: readonly string[]; readonly count?: number },
): Promise<readonly string[]> {
  const requests = await ask(context.bed, service, { count: ASKS, ...asking });
  const stall = requests.some((r) => !r.server) ? await context.stall() : undefined;
  if (stall !== undefined) throw new MissedObservationError(`a connection got no response; ${stall}`);
  return requests.map((r) => r.server || NOBODY);
}

function isOnly(seen: readonly string[], server: string): boolean {
  return seen.length === ASKS && server !== NOBODY && seen.every((s) => s === server);
}

/**
 * Checks that the template expires on time. It was last refreshed between `requestedAtMs` and the first poll, so early
 * expiry is measured from the former and late expiry from the latter.
 */
function expiryCheck(lab: Lab, service: Service, asked: number): CheckSpec {
  const { time } = found(service.persistence, `persistence of ${service.name}`);
  const late = Math.max(...driversOf(lab).map((d) => d.forgetsLate(time)));
  let stood = false;
  return {
    id: 'persistence.expires',
    subject: service.name,
    promise: `the client's persistence template expires ${formatMs(time)} after its last connection (up to ${formatMs(late)} late)`,
    within: time + late,
    every: 50,
    lasting: true,
    look: async (bed) => {
      const director = bed.inCharge(service).name;
      const stands = (await templatesOf(bed, service)).length > 0;
      const after = performance.now() - asked;
      stood ||= stands;
      if (!stood) throw new ObservationError(`${director} has no persistence template for the client`);
      const early = !stands && after < time - late / 2;
      return {
        ok: !stands && !early,
        final: early,
        seen: `${stands ? 'still present' : 'expired'} after ${formatMs(after)}`,
        ...(stands ? {} : { figures: { expiryMs: after } }),
      };
    },
  };
}

export const persistence: StepHandler<StepOf<'persistence'>> = {
  timed: true,
  title: (_lab, { service }) => `${service} keeps a client on the same real server until persistence expires`,
  promises: (lab, step) => persistencePromises(lab, step.service),
  run: (context, step) => persistenceStep(context, step.service),
};
