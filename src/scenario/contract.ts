import { masterSettles } from '../checks/adverts.ts';
import { promisedBy } from '../checks/check.ts';
import { neighbourChecks, standingChecks, type TrafficSender, trafficChecks, trials } from '../checks/contract.ts';
import { toEveryServer } from '../checks/reach.ts';
import { routesSettle } from '../checks/routes.ts';
import { drive } from '../checks/traffic.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import { domainOf, instancesUnder, serviceOf } from '../model/lookup.ts';
import type { StepContext } from './context.ts';
import { serversListen, serviceAnswers } from './ready.ts';
import type { StepHandler, StepOf } from './step.ts';

/** A placeholder traffic source for checks that are only listed, never run. */
export const unasked = () => Promise.reject(new Error('cannot send traffic while listing checks'));
const ANNOUNCED: TrafficSender = { toEvery: unasked, again: unasked, more: unasked, from: 0 };

function contractPromises(lab: Lab, name: string): readonly CheckExpectation[] {
  const service = serviceOf(lab, name);
  return [
    ...standingChecks(lab, service),
    ...neighbourChecks(lab, service),
    ...trials(lab, service),
    ...trafficChecks(lab, service, ANNOUNCED),
  ].map(promisedBy);
}

/** Verifies from captured traffic that a service behaves as its forwarding mode requires. */
async function contractStep(context: StepContext, name: string): Promise<void> {
  const { bed } = context;
  const service = serviceOf(bed.lab, name);
  // Concurrent checks share one stall lookup, triggered by the first failure.
  const upset = () => {
    const since = bed.wire.newest;
    let known: Promise<string | undefined> | undefined;
    return () => {
      known ??= context.upset(service, since);
      return known;
    };
  };
  context.wait('a master to be elected and the tables to match the lab file');
  const domain = domainOf(bed.lab, service.name);
  const settled = Promise.all([
    ...instancesUnder(bed.lab, service).map((vrrp) => masterSettles(bed, vrrp)),
    // In a newly started lab, routing daemons may still be discovering their neighbours.
    ...(domain ? [routesSettle(bed, domain)] : []),
  ]);
  // A health check that runs before its server is listening removes the server, so wait before reading the tables. If
  // only the master runs health checks, wait for the election too.
  const meaningful = Promise.all([serversListen(bed, service), service.suspends || domain ? settled : undefined]);
  await Promise.all([
    bed.stalls.watch(), // a stalled node makes others retransmit
    meaningful.then(() => context.check(standingChecks(bed.lab, service), upset())),
    settled,
  ]);
  context.wait('ARP and neighbour discovery replies');
  await context.check(neighbourChecks(bed.lab, service));
  context.wait('traffic');
  const from = bed.wire.newest;
  // These need unmodified tables, so they run first. Reaching every server may temporarily remove some.
  const alone = trials(bed.lab, service);
  if (alone.length > 0) await serviceAnswers(bed, service);
  for (const trial of alone) await context.check([trial], upset());
  const send: TrafficSender = {
    toEvery: async () => {
      // While a stalled director rejoins its routers, connections move between directors and are reset.
      if (domain) await routesSettle(bed, domain);
      return toEveryServer(bed, service, context.slug);
    },
    again: () => drive(bed, service, `${context.slug}-again`),
    more: (count) => drive(bed, service, `${context.slug}-more`, { count }),
    from,
  };
  await context.check(trafficChecks(bed.lab, service, send), upset());
}

export const contract: StepHandler<StepOf<'contract'>> = {
  timed: false,
  title: (_lab, { service }) => `${service} forwards traffic correctly`,
  promises: (lab, { service }) => contractPromises(lab, service),
  run: (context, { service }) => contractStep(context, service),
};
