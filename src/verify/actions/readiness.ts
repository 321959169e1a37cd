import { ObservationError } from '../../core/errors/observation-error.ts';
import type { RoutingDomain } from '../../core/model/bgp.ts';
import { getNode, getRealServerPorts, getRoutingDomains, getVrrpMemberNames } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { getListenCondition, type ServerDefinition } from '../../nodes/apps/app.ts';
import { getServiceApp, serversByProtocol } from '../../nodes/apps/index.ts';
import { getEligibleMasters, isSoleMaster } from '../analysis/directors.ts';
import { findKeepalivedReadyUs, isStartupElectionOver } from '../analysis/keepalived-startup.ts';
import { readSeries } from '../analysis/samples.ts';
import type { Testbed } from '../collect/testbed.ts';
import { getAdjacencyBudget, getPropagationBudget, maxStartupElectionMs } from '../prediction/budget.ts';
import { listProbeSeries } from '../prediction/probe-series.ts';
import { PROBE_INTERVAL_MS } from '../recording/probe-sample.ts';
import type { Recording } from '../recording/recording.ts';
import { waitForBonds } from './bonds.ts';
import { waitForHealthResults } from './health-checkers.ts';
import { waitForRoutingSessions } from './routing.ts';

/** Time allowed for the programs of a new lab to start listening. */
const LISTEN_TIMEOUT_MS = 5000;
/** Time allowed for a custom server to start serving. */
const CUSTOM_STARTUP_MS = 25_000;
/** Time allowed for the bonds of a new lab to negotiate. */
const LACP_STARTUP_MS = 10_000;
/**
 * Waits until the real servers of these services are listening. A node is ready as soon as its programs start, which can
 * be earlier. Returns silently on timeout; the checks report the problem.
 */
export async function waitForServersListening(testbed: Testbed, services: readonly VirtualService[]): Promise<void> {
  const listeners = services.flatMap((service) => {
    const server = getServiceApp(service);
    const servers = server.program === undefined ? [] : service.realServers;
    return servers.flatMap((r) => getRealServerPorts(service, r).map((port) => ({ node: r.node, server, port })));
  });
  const nodes = [...new Set(listeners.map(({ node }) => node))];
  await Promise.all(
    nodes.map((node) =>
      waitForPorts(
        testbed,
        node,
        listeners.filter((l) => l.node === node),
      ),
    ),
  );
}

/** Waits until the outside host of an SNAT rule is listening. */
export function waitForOutsideListening(testbed: Testbed, { outside }: SnatRule): Promise<void> {
  const listeners = getNode(testbed.lab, outside).serve.map(({ port, protocol }) => ({
    server: serversByProtocol[protocol],
    port,
  }));
  return waitForPorts(testbed, outside, listeners);
}

async function waitForPorts(
  testbed: Testbed,
  node: string,
  listeners: readonly { server: ServerDefinition; port: number }[],
): Promise<void> {
  const timeoutMs = Math.max(LISTEN_TIMEOUT_MS, ...listeners.map(({ server }) => server.startTimeoutMs ?? 0));
  const conditions = new Set(listeners.map(({ server, port }) => getListenCondition(server, port)));
  const loop = shellCommand('for port; do until nodectl await "$port"; do sleep 0.02; done; done', ...conditions);
  // The checks report missing nodes.
  await testbed.tryRun(node, ['timeout', String(timeoutMs / 1000), ...loop]).catch(() => undefined);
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

/**
 * Waits until the lab has come up, or has settled after a change that it is not tested for: servers, bonds, masters,
 * routes and health checks. It then starts the probes, and waits for their first responses.
 */
export async function waitForLab(testbed: Testbed): Promise<void> {
  const { lab } = testbed;
  const ignoreUnreadable = (error: unknown) => {
    if (!(error instanceof ObservationError)) throw error;
  };
  const waits = [
    waitForServersListening(testbed, lab.services),
    ...lab.nodes.map((node) => waitForBonds(testbed, node, LACP_STARTUP_MS)),
    ...lab.vrrp.map((vrrp) => waitForSoleMaster(testbed, vrrp)),
    ...getRoutingDomains(lab).map((domain) => waitForRoutes(testbed, domain)),
  ];
  await Promise.all(waits.map((wait) => wait.catch(ignoreUnreadable)));
  await waitForHealthResults(testbed, lab.services, { bail: true }).catch(ignoreUnreadable);
  const series = listProbeSeries(lab);
  const startUs = await testbed.sync();
  await testbed.probes.setRates({ series, urgent: series });
  const hasResponded = (recording: Recording) =>
    series.every((s) => readSeries(recording, s, { startUs, endUs: Infinity }).samples.some(({ ok }) => ok));
  const mayStartSlowly = lab.services.some((s) => s.hasCustomServers);
  await testbed.waitUntil(
    hasResponded,
    (mayStartSlowly ? CUSTOM_STARTUP_MS : LISTEN_TIMEOUT_MS) + PROBE_INTERVAL_MS * series.length,
  );
  await testbed.probes.setRates({ series });
}
