import { findRoutingDomain, getNode, getRealServerPorts, getServiceVrrpInstances } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { getListenCondition, type ServerDefinition } from '../../nodes/apps/app.ts';
import { getServiceApp, serversByProtocol } from '../../nodes/apps/index.ts';
import { maxServerRemovalMs } from '../../nodes/faults/health-budget.ts';
import { KEEPALIVED, VRRP_LISTENING_COMMAND } from '../../nodes/keepalived/conf.ts';
import { buildVrrpMasterCheck, SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import { runCheck } from '../checks/check.ts';
import { extraWarmupMs, getHealthCheckingDirectors, maxServerRecoveryMs } from '../checks/health.ts';
import { buildNextHopsCheck, getAdjacencyBudget } from '../checks/routes.ts';
import { buildTableChecks, readServerWeights } from '../checks/table.ts';
import type { Testbed } from '../checks/testbed.ts';
import { sendRequests } from '../checks/traffic.ts';

/** Time allowed for the programs of a new lab to start listening. */
const LISTEN_TIMEOUT_SECONDS = 5;
const RESPONSE_TIMEOUT_MS = 500;

/**
 * Waits until a service's real servers are listening. A node is ready as soon as its programs start, which can be
 * earlier. Returns silently on timeout; the checks report the problem.
 */
export async function waitForServersListening(testbed: Testbed, service: Service): Promise<void> {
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

/**
 * If `node` is a real server, waits until it is in the table of every director that monitors it. A fault injected
 * earlier would have no effect.
 */
export async function waitForServerInTable(testbed: Testbed, service: Service, node: string): Promise<void> {
  const realServer = service.realServers.find((r) => r.node === node);
  if (!realServer || !service.health) return;
  const poll = async () => {
    const checkers = getHealthCheckingDirectors(testbed, service);
    if (checkers.length === 0) return undefined;
    return (await readServerWeights(testbed, service, node, checkers)).every((w) => w.weight === realServer.weight)
      ? true
      : undefined;
  };
  const { health } = service;
  const timeoutMs =
    extraWarmupMs(health) + maxServerRemovalMs(health) + maxServerRecoveryMs(health) + SCHEDULING_MARGIN_MS;
  await pollUntil(poll, { timeoutMs, intervalMs: 100, signal: testbed.signal });
}

/**
 * If `node` is a director, waits until its first health checks are done. They run at a random point in the first
 * interval (`delay_loop` or `warmup`) without retries, so a director disconnected then would lose its real servers
 * immediately.
 */
export async function waitForFirstHealthChecks(testbed: Testbed, { health }: Service, node: string): Promise<void> {
  if (!health || getNode(testbed.lab, node).kind !== 'director') return;
  const timeoutMs = Math.max(health.intervalMs, health.warmupMs ?? 0) + health.timeoutMs;
  const poll = async () => {
    const { stdout } = await testbed.tryRun(node, ['ps', '-C', KEEPALIVED, '-o', 'etimes=']);
    const uptimeSeconds = Math.max(...stdout.trim().split(/\s+/).map(Number));
    return uptimeSeconds * 1000 >= timeoutMs ? true : undefined;
  };
  await pollUntil(poll, { timeoutMs: timeoutMs + SCHEDULING_MARGIN_MS, intervalMs: 250, signal: testbed.signal });
}

/**
 * Waits until the other directors have removed a failed real server or set its weight to 0. Until then requests may
 * succeed by luck, as a new master may not be balancing yet.
 */
export async function waitForServerRemoval(
  testbed: Testbed,
  service: Service,
  node: string,
  timeoutMs: number,
): Promise<void> {
  const poll = async () => {
    const checkers = getHealthCheckingDirectors(testbed, service);
    if (checkers.length === 0) return undefined;
    const others = checkers.filter((d) => d.name !== node);
    const weights = await readServerWeights(testbed, service, node, others).catch((error: unknown) => {
      if (error instanceof ObservationError) return [{ weight: 'unknown' }];
      throw error;
    });
    return weights.every((w) => w.weight === 'none' || w.weight === 0) ? true : undefined;
  };
  await pollUntil(poll, { timeoutMs, intervalMs: 100, signal: testbed.signal });
}

/** Waits until every director's table matches the lab's definition of a service. */
export async function waitForTables(testbed: Testbed, service: Service): Promise<void> {
  const checks = buildTableChecks(testbed.lab, service, 0);
  const timeoutMs = (service.health ? maxServerRecoveryMs(service.health) : 0) + SCHEDULING_MARGIN_MS;
  const poll = async () => {
    const observations = await Promise.all(checks.map((check) => check.observe(testbed)));
    return observations.every((s) => s.ok) ? true : undefined;
  };
  await pollUntil(poll, { timeoutMs, intervalMs: 100, signal: testbed.signal });
}

/** Returns whether a service has, or soon regains, a single master, routes to its directors and correct tables. */
export async function isServiceHealthy(testbed: Testbed, service: Service): Promise<boolean> {
  const { lab } = testbed;
  const domain = findRoutingDomain(lab, service.name);
  const timeoutMs = (service.health ? maxServerRecoveryMs(service.health) : 0) + SCHEDULING_MARGIN_MS;
  const checks = [
    ...getServiceVrrpInstances(lab, service).map(buildVrrpMasterCheck),
    ...(domain ? [buildNextHopsCheck('', lab, domain, domain.members, getAdjacencyBudget(domain))] : []),
    ...buildTableChecks(lab, service, timeoutMs),
  ];
  const results = await Promise.all(checks.map((check) => runCheck(check, testbed, '')));
  return results.every((r) => r.verdict === 'passed');
}

/** Waits until a node is listening for adverts, and so can act as a backup. */
export async function waitForVrrpListener(testbed: Testbed, node: string): Promise<void> {
  await waitForCommand(testbed, node, VRRP_LISTENING_COMMAND, LISTEN_TIMEOUT_SECONDS);
}

/** Waits until a service responds, which also means that its director has added the real servers. */
export async function waitForServiceResponse(testbed: Testbed, service: Service): Promise<void> {
  const poll = async () => {
    const [request] = await sendRequests(testbed, service, { count: 1, timeoutMs: RESPONSE_TIMEOUT_MS }).catch(
      (error: unknown) => {
        if (error instanceof ObservationError) return [];
        throw error;
      },
    );
    return request?.status === 200 ? true : undefined;
  };
  await pollUntil(poll, { timeoutMs: LISTEN_TIMEOUT_SECONDS * 1000, intervalMs: 100, signal: testbed.signal });
}

async function waitForPort(testbed: Testbed, node: string, server: ServerDefinition, port: number): Promise<void> {
  const timeoutSeconds = server.startTimeoutMs === undefined ? LISTEN_TIMEOUT_SECONDS : server.startTimeoutMs / 1000;
  await waitForCommand(testbed, node, ['nodectl', 'await', getListenCondition(server, port)], timeoutSeconds);
}

/** Waits until a command succeeds on a node. Returns silently on timeout. */
async function waitForCommand(
  testbed: Testbed,
  node: string,
  command: readonly string[],
  timeoutSeconds: number,
): Promise<void> {
  const loop = shellCommand('until "$@"; do sleep 0.02; done', ...command);
  // The checks report missing nodes.
  await testbed.tryRun(node, ['timeout', String(timeoutSeconds), ...loop]).catch(() => undefined);
}
