import { ObservationError } from '../../core/errors/observation-error.ts';
import type { RoutingDomain } from '../../core/model/bgp.ts';
import {
  findRoutingDomain,
  getNode,
  getRealServerPorts,
  getServiceVrrpInstances,
  getVrrpMemberNames,
} from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { getListenCondition, type ServerDefinition } from '../../nodes/apps/app.ts';
import { getServiceApp, serversByProtocol } from '../../nodes/apps/index.ts';
import { findRealServerRow, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import { getEligibleMasters, isSoleMaster } from '../analysis/directors.ts';
import { findKeepalivedReadyUs, isStartupElectionOver } from '../analysis/keepalived-startup.ts';
import { isBatchSuccessful } from '../analysis/requests.ts';
import { buildTableChecks } from '../checks/configuration/table.ts';
import { evaluateCheck } from '../checks/verdict.ts';
import type { Testbed } from '../collect/testbed.ts';
import {
  getAdjacencyBudget,
  getPropagationBudget,
  maxStartupElectionMs,
  SCHEDULING_MARGIN_MS,
} from '../prediction/budget.ts';
import { maxHealthSettleMs } from '../prediction/health-budget.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';
import { sendBatch } from './requests.ts';
import { waitForRoutingSessions } from './routing.ts';

/** Time allowed for the programs of a new lab to start listening. */
const LISTEN_TIMEOUT_SECONDS = 5;
const RESPONSE_TIMEOUT_MS = 500;

/**
 * Waits until a service's real servers are listening. A node is ready as soon as its programs start, which can be
 * earlier. Returns silently on timeout; the checks report the problem.
 */
export async function waitForServersListening(testbed: Testbed, service: VirtualService): Promise<void> {
  const app = getServiceApp(service);
  if (app.program === undefined) return;
  await Promise.all(
    service.realServers.flatMap((r) =>
      getRealServerPorts(service, r).map((port) => waitForPort(testbed, r.node, app, port)),
    ),
  );
}

/** Waits until the outside host of an SNAT rule is listening. */
export async function waitForOutsideListening(testbed: Testbed, rule: SnatRule): Promise<void> {
  await Promise.all(
    getNode(testbed.lab, rule.outside).serve.map(({ port, protocol }) =>
      waitForPort(testbed, rule.outside, serversByProtocol[protocol], port),
    ),
  );
}

/** Waits until every director's table matches the lab's definition of a service. Returns false on timeout. */
export function waitForTables(testbed: Testbed, service: VirtualService): Promise<boolean> {
  const checks = buildTableChecks(testbed.lab, service, 0);
  const timeoutMs = (service.health ? maxHealthSettleMs(service.health) : 0) + SCHEDULING_MARGIN_MS;
  return testbed.waitUntil((r) => checks.every((check) => evaluateCheck(check, r).verdict === 'passed'), timeoutMs);
}

/**
 * Waits for the real servers that an earlier step restarted to return to a director's table, in every service. Each
 * service has its own health check timers, so one can lag behind the service that the earlier step waited for.
 */
export function createRecoveryWaitAction(director: string): Action {
  const lacksServer = (recording: Recording, service: VirtualService) => {
    const entry = findTableEntry(recording.table(director), service)?.entry;
    return entry && service.realServers.some((r) => r.weight > 0 && !findRealServerRow(entry, r)?.weight);
  };
  return {
    name: `wait for the real servers on ${director}`,
    run: async (testbed) => {
      await testbed.refresh();
      const { recording } = testbed;
      const services = recording.lab.services.filter((service) => service.health && lacksServer(recording, service));
      const settleMs = Math.max(0, ...services.flatMap(({ health }) => (health ? maxHealthSettleMs(health) : [])));
      // The restart came before this step. A server that is still out after that time is meant to be, or broken.
      const remainingMs = settleMs - (recording.nowUs - recording.stepStartUs) / 1000;
      if (remainingMs > 0) await testbed.waitUntil((r) => !services.some((s) => lacksServer(r, s)), remainingMs);
    },
  };
}

/** Waits until a service responds, which also means that its director has added the real servers. */
export async function waitForServiceResponse(testbed: Testbed, service: VirtualService): Promise<void> {
  const send = () => sendBatch(testbed, service, { count: 1, timeoutMs: RESPONSE_TIMEOUT_MS });
  await testbed.poll(async () => isBatchSuccessful(await send()), LISTEN_TIMEOUT_SECONDS * 1000, 100);
}

async function waitForPort(testbed: Testbed, node: string, server: ServerDefinition, port: number): Promise<void> {
  const timeoutSeconds = server.startTimeoutMs === undefined ? LISTEN_TIMEOUT_SECONDS : server.startTimeoutMs / 1000;
  const loop = shellCommand('until "$@"; do sleep 0.02; done', 'nodectl', 'await', getListenCondition(server, port));
  // The checks report missing nodes.
  await testbed.tryRun(node, ['timeout', String(timeoutSeconds), ...loop]).catch(() => undefined);
}

export function createServerWaitAction(service: VirtualService): Action {
  return { name: 'wait for the servers', run: (testbed) => waitForServersListening(testbed, service) };
}

/** Matches START_DEADLINE_MS in init.c. Creating VMAC devices takes seconds on an emulated CPU. */
export const KEEPALIVED_START_TIMEOUT_MS = 60_000;

// The following waits return silently on timeout, because the checks report the problem.

export async function waitForKeepalivedStartup(testbed: Testbed, directors: readonly string[]): Promise<void> {
  await testbed.waitUntil(
    (recording) => directors.every((name) => Number.isFinite(findKeepalivedReadyUs(recording, name))),
    KEEPALIVED_START_TIMEOUT_MS,
  );
}

/** Waits until the election is over and `node` (by default, the expected master) is the only director sending adverts. */
export async function waitForSoleMaster(testbed: Testbed, vrrp: VrrpInstance, node?: string): Promise<void> {
  const eligible = node === undefined ? getEligibleMasters(vrrp) : [node];
  await waitForKeepalivedStartup(testbed, getVrrpMemberNames(vrrp));
  await testbed.waitUntil(
    (r) => isStartupElectionOver(r, vrrp) && eligible.some((name) => isSoleMaster(r, vrrp, name)),
    maxStartupElectionMs(vrrp),
  );
}

/** Waits until every router has routes to all directors, with BFD up if configured. */
export async function waitForRoutes(testbed: Testbed, domain: RoutingDomain): Promise<void> {
  const timeoutMs = 2 * (getAdjacencyBudget(domain).ms + getPropagationBudget(domain).ms);
  await waitForRoutingSessions(testbed, domain, timeoutMs).catch((error: unknown) => {
    if (!(error instanceof ObservationError)) throw error;
  });
}

/** Waits until a service has its masters and routes. */
export async function waitForConvergence(testbed: Testbed, service: VirtualService): Promise<void> {
  const domain = findRoutingDomain(testbed.lab, service.name);
  await Promise.all(getServiceVrrpInstances(testbed.lab, service).map((vrrp) => waitForSoleMaster(testbed, vrrp)));
  if (domain) await waitForRoutes(testbed, domain);
}

export function createConvergenceAction(service: VirtualService): Action {
  return { name: 'wait for convergence', run: (testbed) => waitForConvergence(testbed, service) };
}
