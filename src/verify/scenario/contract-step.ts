import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findRoutingDomain, getService, getServiceVrrpInstances } from '../../core/model/lookup.ts';
import { waitForSoleMaster } from '../checks/adverts.ts';
import { toCheckExpectation } from '../checks/check.ts';
import {
  buildIsolatedChecks,
  buildNeighbourChecks,
  buildStaticChecks,
  buildTrafficChecks,
  type TrafficSender,
} from '../checks/contract.ts';
import { sendToEveryServer } from '../checks/reachability.ts';
import { waitForRoutes } from '../checks/routes.ts';
import { sendBatch } from '../checks/traffic.ts';
import { waitForServersListening, waitForServiceResponse } from './readiness.ts';
import type { StepContext } from './step-context.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** A placeholder traffic source for checks that are only listed, never run. */
export const rejectTraffic = () => Promise.reject(new Error('cannot send traffic while listing checks'));
const NO_TRAFFIC: TrafficSender = {
  sendToAllServers: rejectTraffic,
  sendAgain: rejectTraffic,
  sendMore: rejectTraffic,
  startUs: 0,
};

function declareContractChecks(lab: Lab, name: string): readonly CheckExpectation[] {
  const service = getService(lab, name);
  return [
    ...buildStaticChecks(lab, service),
    ...buildNeighbourChecks(lab, service),
    ...buildIsolatedChecks(lab, service),
    ...buildTrafficChecks(lab, service, NO_TRAFFIC),
  ].map(toCheckExpectation);
}

/** Verifies from captured traffic that a service behaves as its forwarding mode requires. */
async function runContractStep(context: StepContext, name: string): Promise<void> {
  const { testbed } = context;
  const service = getService(testbed.lab, name);
  // Concurrent checks share one stall lookup, triggered by the first failure.
  const createStallFinder = () => {
    const startUs = testbed.capture.latestTimeUs;
    let cached: Promise<string | undefined> | undefined;
    return () => {
      cached ??= context.findDisruptiveStall(service, startUs);
      return cached;
    };
  };
  context.reportWaiting('a master to be elected and the tables to match the lab file');
  const domain = findRoutingDomain(testbed.lab, service.name);
  const settled = Promise.all([
    ...getServiceVrrpInstances(testbed.lab, service).map((vrrp) => waitForSoleMaster(testbed, vrrp)),
    // In a newly started lab, routing daemons may still be discovering their neighbours.
    ...(domain ? [waitForRoutes(testbed, domain)] : []),
  ]);
  // A health check that runs before its server is listening removes the server, so wait before reading the tables. If
  // only the master runs health checks, wait for the election too.
  const tablesReady = Promise.all([
    waitForServersListening(testbed, service),
    service.suspends || domain ? settled : undefined,
  ]);
  await Promise.all([
    testbed.stalls.watch(), // a stalled node makes others retransmit
    tablesReady.then(() => context.runChecks(buildStaticChecks(testbed.lab, service), createStallFinder())),
    settled,
  ]);
  context.reportWaiting('ARP and neighbour discovery replies');
  await context.runChecks(buildNeighbourChecks(testbed.lab, service));
  context.reportWaiting('traffic');
  const trafficStartUs = testbed.capture.latestTimeUs;
  // These need unmodified tables, so they run first. Reaching every server may temporarily remove some.
  const isolatedChecks = buildIsolatedChecks(testbed.lab, service);
  if (isolatedChecks.length > 0) await waitForServiceResponse(testbed, service);
  for (const check of isolatedChecks) await context.runChecks([check], createStallFinder());
  const sender: TrafficSender = {
    sendToAllServers: async () => {
      // While a stalled director rejoins its routers, connections move between directors and are reset.
      if (domain) await waitForRoutes(testbed, domain);
      return sendToEveryServer(testbed, service, context.slug);
    },
    sendAgain: () => sendBatch(testbed, service, `${context.slug}-again`),
    sendMore: (count) => sendBatch(testbed, service, `${context.slug}-more`, { count }),
    startUs: trafficStartUs,
  };
  await context.runChecks(buildTrafficChecks(testbed.lab, service, sender), createStallFinder());
}

export const contractStepHandler: StepHandler<StepOf<'contract'>> = {
  timed: false,
  title: (_lab, { service }) => `${service} forwards traffic correctly`,
  declareChecks: (lab, { service }) => declareContractChecks(lab, service),
  run: (context, { service }) => runContractStep(context, service),
};
