import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getNodeAddresses,
  getPrimaryClient,
  getService,
  requireDefined,
} from '../../core/model/lookup.ts';
import { getClientSourceAddress } from '../../core/model/routing.ts';
import type { Service } from '../../core/model/service.ts';
import { parseAddress, parseSubnet, subnetContains } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { MissedObservationError, ObservationError } from '../../deploy/executor.ts';
import { getLabDrivers } from '../../nodes/drivers/index.ts';
import type { TableConnection } from '../../nodes/drivers/service-table.ts';
import { belongsToService, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import { type CheckSpec, toCheckExpectation } from '../checks/check.ts';
import { formatTally } from '../checks/request-path.ts';
import type { Testbed } from '../checks/testbed.ts';
import { sendRequests } from '../checks/traffic.ts';
import { waitForServiceResponse } from './readiness.ts';
import type { StepContext } from './step-context.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** Number of connections that must all go to the same server. */
const REQUEST_COUNT = 10;

/**
 * Returns the expectations: a client keeps its server, shares it with clients under the same mask, and is rescheduled
 * after the timeout.
 */
function getExpectations(lab: Lab, service: Service) {
  const { timeoutMs, mask } = requireDefined(service.persistence, `persistence of ${service.name}`);
  const toExpectation = (id: string, expected: string): CheckExpectation => ({ id, subject: service.name, expected });
  const client = getPrimaryClient(lab, service);
  const clientAddress = getClientSourceAddress(client, service) ?? '';
  const clientNetwork = parseSubnet(`${clientAddress}/${mask}`);
  const other = getNodeAddresses(client).find((a) => {
    const address = parseAddress(a);
    return (
      a !== clientAddress &&
      clientNetwork &&
      address &&
      getAddressFamily(a) === getAddressFamily(service.vip) &&
      subnetContains(clientNetwork, address)
    );
  });
  return {
    timeoutMs,
    sticky: toExpectation(
      'persistence.sticky',
      `${REQUEST_COUNT} connections from one client go to the same real server`,
    ),
    shared:
      other === undefined
        ? undefined
        : {
            other,
            expectation: toExpectation(
              'persistence.mask',
              `${other} is in the same /${mask} as ${clientAddress} and gets the same real server`,
            ),
          },
    rescheduled: toExpectation(
      'persistence.rescheduled',
      'the next connection is rescheduled to a different real server',
    ),
  };
}

function declarePersistenceChecks(lab: Lab, name: string): readonly CheckExpectation[] {
  const service = getService(lab, name);
  const { sticky, shared, rescheduled } = getExpectations(lab, service);
  return [
    sticky,
    ...(shared ? [shared.expectation] : []),
    toCheckExpectation(buildExpiryCheck(lab, service, 0)),
    rescheduled,
  ];
}

/**
 * Checks that a client stays with its real server for the persistence timeout, as do others under the same mask, and
 * that it then moves.
 */
async function runPersistenceStep(context: StepContext, name: string): Promise<void> {
  const { testbed } = context;
  const service = getService(testbed.lab, name);
  const { timeoutMs, sticky, shared, rescheduled } = getExpectations(testbed.lab, service);
  context.reportWaiting(`${name} to respond`);
  await waitForServiceResponse(testbed, service);
  await waitForTemplateExpiry(context, service);
  let requestedAtMs = performance.now();
  const first = await sendAndListServers(context, service, {});
  const server = first[0] ?? NO_SERVER;
  context.report(sticky, allServedBy(first, server) ? 'passed' : 'failed', formatTally(first));
  if (shared) {
    requestedAtMs = performance.now();
    const responders = await sendAndListServers(context, service, { sources: [shared.other] });
    const elapsedMs = performance.now() - requestedAtMs;
    if (!allServedBy(responders, server) && elapsedMs > timeoutMs)
      throw new MissedObservationError(`the requests took ${formatMs(elapsedMs)}, longer than the persistence timeout`);
    context.report(
      shared.expectation,
      allServedBy(responders, server) ? 'passed' : 'failed',
      `${formatTally(responders)}; previously ${server}`,
    );
  }
  context.reportWaiting(`the persistence timeout (${formatMs(timeoutMs)}) to expire`);
  await context.runChecks([buildExpiryCheck(testbed.lab, service, requestedAtMs)]);
  const [next] = await sendAndListServers(context, service, { count: 1 });
  const moved = next !== undefined && next !== NO_SERVER && next !== server;
  context.report(rescheduled, moved ? 'passed' : 'failed', `it went to ${next ?? NO_SERVER}; previously ${server}`);
}

/**
 * Waits until the director has no persistence templates for the service. If an aborted connection keeps a template
 * alive, the kernel gives it a new timeout that also applies to later connections (ip_vs_conn_expire in ip_vs_conn.c).
 * @throws ObservationError on timeout.
 */
async function waitForTemplateExpiry(context: StepContext, service: Service): Promise<void> {
  const { testbed } = context;
  const { timeoutMs: persistenceMs } = requireDefined(service.persistence, `persistence of ${service.name}`);
  const timeoutMs = Math.max(
    ...getLabDrivers(testbed.lab).map((d) => {
      const extensionMs = d.templateExtensionMs;
      return persistenceMs + d.maxExpiryDelayMs(persistenceMs) + extensionMs + d.maxExpiryDelayMs(extensionMs);
    }),
  );
  context.reportWaiting(`old persistence templates of ${service.name} to expire`);
  const poll = async () => ((await readTemplates(testbed, service)).length === 0 ? true : undefined);
  if (!(await pollUntil(poll, { timeoutMs, intervalMs: 100, signal: testbed.signal })))
    throw new ObservationError(
      `${testbed.getActiveDirector(service).name} still has a persistence template for an earlier client`,
    );
}

/** Returns the templates of a service on its active director. */
async function readTemplates(testbed: Testbed, service: Service): Promise<readonly TableConnection[]> {
  const director = testbed.getActiveDirector(service).name;
  const tableService = findTableEntry(await testbed.readTable(director), service)?.service ?? service;
  return (await testbed.getAdmin(director).listTemplates()).filter((t) => belongsToService(t, tableService));
}

const NO_SERVER = 'no server';

/** Sends sequential requests and returns the server that handled each. */
async function sendAndListServers(
  context: StepContext,
  service: Service,
  options: { readonly sources?: readonly string[]; readonly count?: number },
): Promise<readonly string[]> {
  const requests = await sendRequests(context.testbed, service, { count: REQUEST_COUNT, ...options });
  const stall = requests.some((r) => !r.server) ? await context.findStall() : undefined;
  if (stall !== undefined) throw new MissedObservationError(`a connection got no response; ${stall}`);
  return requests.map((r) => r.server || NO_SERVER);
}

function allServedBy(responders: readonly string[], server: string): boolean {
  return responders.length === REQUEST_COUNT && server !== NO_SERVER && responders.every((s) => s === server);
}

/**
 * Checks that the template expires on time. It was last refreshed between `requestedAtMs` and the first poll, so early
 * expiry is measured from the former and late expiry from the latter.
 */
function buildExpiryCheck(lab: Lab, service: Service, requestedAtMs: number): CheckSpec {
  const { timeoutMs } = requireDefined(service.persistence, `persistence of ${service.name}`);
  const toleranceMs = Math.max(...getLabDrivers(lab).map((d) => d.maxExpiryDelayMs(timeoutMs)));
  let existed = false;
  return {
    id: 'persistence.expires',
    subject: service.name,
    expected: `the client's persistence template expires ${formatMs(timeoutMs)} after its last connection (up to ${formatMs(toleranceMs)} late)`,
    timeoutMs: timeoutMs + toleranceMs,
    intervalMs: 50,
    reflectsCurrentState: true,
    observe: async (testbed) => {
      const director = testbed.getActiveDirector(service).name;
      const exists = (await readTemplates(testbed, service)).length > 0;
      const elapsedMs = performance.now() - requestedAtMs;
      existed ||= exists;
      if (!existed) throw new ObservationError(`${director} has no persistence template for the client`);
      const early = !exists && elapsedMs < timeoutMs - toleranceMs / 2;
      return {
        ok: !exists && !early,
        final: early,
        actual: `${exists ? 'still present' : 'expired'} after ${formatMs(elapsedMs)}`,
        ...(exists ? {} : { metrics: { expiryMs: elapsedMs } }),
      };
    },
  };
}

export const persistenceStepHandler: StepHandler<StepOf<'persistence'>> = {
  timed: true,
  title: (_lab, { service }) => `${service} keeps a client on the same real server until persistence expires`,
  declareChecks: (lab, step) => declarePersistenceChecks(lab, step.service),
  run: (context, step) => runPersistenceStep(context, step.service),
};
