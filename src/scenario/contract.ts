import { masterSettles } from '../checks/adverts.ts';
import { promisedBy } from '../checks/check.ts';
import { neighbourChecks, type Send, standingChecks, trafficChecks, trials } from '../checks/contract.ts';
import { toEveryServer } from '../checks/reach.ts';
import { routesSettle } from '../checks/routes.ts';
import { drive } from '../checks/traffic.ts';
import type { Promised } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import { domainOf, instancesUnder, serviceOf } from '../model/lookup.ts';
import type { StepContext } from './context.ts';
import { serversListen, serviceAnswers } from './ready.ts';
import type { StepOf, StepStory } from './step.ts';

/** The traffic of checks that are only announced: they must not request any. */
export const unasked = () => Promise.reject(new Error('announced checks take no traffic'));
const ANNOUNCED: Send = { toEvery: unasked, again: unasked, more: unasked, from: 0 };

/** Returns the promises that a contract will report. */
function contractPromises(lab: Lab, name: string): readonly Promised[] {
  const service = serviceOf(lab, name);
  return [
    ...standingChecks(lab, service),
    ...neighbourChecks(lab, service),
    ...trials(lab, service),
    ...trafficChecks(lab, service, ANNOUNCED),
  ].map(promisedBy);
}

/** Proves on the wire what a service's mode promises. */
async function contractStep(context: StepContext, name: string): Promise<void> {
  const { bed } = context;
  const service = serviceOf(bed.lab, name);
  // Of the checks that run together, the first that fails finds out what changed since they began.
  const upset = () => {
    const since = bed.wire.newest;
    let known: Promise<string | undefined> | undefined;
    return () => {
      known ??= context.upset(service, since);
      return known;
    };
  };
  context.wait('a master, and tables as in the lab file');
  const domain = domainOf(bed.lab, service.name);
  const settled = Promise.all([
    ...instancesUnder(bed.lab, service).map((vrrp) => masterSettles(bed, vrrp)),
    // Routing programs of a lab that has just started may still be looking for their neighbours.
    ...(domain ? [routesSettle(bed, domain)] : []),
  ]);
  // A health check that ran before its server listened has removed the server by now: only after that is the table
  // meaningful. Where the master alone checks, there must be one.
  const meaningful = Promise.all([serversListen(bed, service), service.suspends || domain ? settled : undefined]);
  await Promise.all([
    bed.stalls.watch(), // a stalled node makes others retransmit
    meaningful.then(() => context.check(standingChecks(bed.lab, service), upset())),
    settled,
  ]);
  context.wait('which node answers for which address');
  await context.check(neighbourChecks(bed.lab, service));
  context.wait('traffic');
  const from = bed.wire.newest;
  // Checks that need unchanged tables come first: to reach every server, others may be set aside for a moment.
  const alone = trials(bed.lab, service);
  if (alone.length > 0) await serviceAnswers(bed, service);
  for (const trial of alone) await context.check([trial], upset());
  const send: Send = {
    toEvery: async () => {
      // While a director that was stalled comes back to its routers, connections change directors, and are reset.
      if (domain) await routesSettle(bed, domain);
      return toEveryServer(bed, service, context.slug);
    },
    again: () => drive(bed, service, `${context.slug}-again`),
    more: (count) => drive(bed, service, `${context.slug}-more`, { count }),
    from,
  };
  await context.check(trafficChecks(bed.lab, service, send), upset());
}

/** A service's contract. */
export const contract: StepStory<StepOf<'contract'>> = {
  timed: false,
  title: (_lab, { service }) => `${service} fulfils the contract of its mode`,
  promises: (lab, { service }) => contractPromises(lab, service),
  run: (context, { service }) => contractStep(context, service),
};
