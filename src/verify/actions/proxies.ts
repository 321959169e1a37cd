// Waits for what the user's proxies report about their servers. A timeout is silent, because the checks show its effect.

import { reloadsProxy } from '../../cluster/faults/definitions.ts';
import { getProxyServerPort } from '../../cluster/faults/fault.ts';
import { isNodeResponsive } from '../../cluster/faults/server-effects.ts';
import { ignoreObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNode, getNodeAddresses, isDirector } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { ServerState, UserProxy } from '../../core/model/proxy.ts';
import { findServerNode } from '../../core/model/proxy-servers.ts';
import type { Service } from '../../core/model/service.ts';
import { type Fault, KEEPALIVED } from '../../core/model/step.ts';
import { userShellCommand } from '../../core/util/shell.ts';
import { findUnappliedFaultFiles } from '../../deploy/faults/reload.ts';
import { speaksHttp } from '../../nodes/apps/index.ts';
import { splitEndpoint } from '../../programs/common/proxy-config.ts';
import { getProxyProgram, PROXY_PROGRAMS } from '../../programs/index.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import type { Testbed } from '../collect/testbed.ts';
import { SCHEDULING_MARGIN_MS } from '../prediction/budget.ts';
import { interruptsProxyChecks, type Phase } from '../prediction/phases.ts';
import { listProbeSeries } from '../prediction/probe-series.ts';
import { WATCH_MS } from '../prediction/transitions.ts';
import type { Action } from './action.ts';

const POLL_INTERVAL_MS = 500;
/** Each poll starts several processes on a proxy, so a wait for slow health checks polls less often. */
const MAX_POLL_INTERVAL_MS = 2000;
const POLLS_PER_WAIT = 25;

async function waitForStates(
  testbed: Testbed,
  proxies: readonly UserProxy[],
  isPending: (server: ServerState, proxy: UserProxy) => boolean,
  timeoutMs: number,
): Promise<void> {
  if (!proxies[0]) return;
  const reporting = new Set<UserProxy>();
  const isSettled = async (proxy: UserProxy) => {
    const { state } = getProxyProgram(proxy.program);
    if (!state) return true;
    const output = await testbed.tryRun(proxy.node, userShellCommand(state.command)).catch(ignoreObservationError);
    // A proxy that has never reported may be stopped on purpose, as on a backup.
    if (!output?.stdout) return !reporting.has(proxy);
    reporting.add(proxy);
    return !state.parse(output.stdout).some((server) => server.address && isPending(server, proxy));
  };
  // One proxy that is not settled decides a poll, so the others need not be asked.
  const areSettled = async () => {
    for (const proxy of proxies) if (!(await isSettled(proxy))) return false;
    return true;
  };
  const intervalMs = Math.min(MAX_POLL_INTERVAL_MS, Math.max(POLL_INTERVAL_MS, timeoutMs / POLLS_PER_WAIT));
  await testbed.poll(areSettled, timeoutMs + SCHEDULING_MARGIN_MS, intervalMs);
}

/** A proxy that has started before its servers uses them only after they have passed their health checks. */
export function waitForProxyServers(testbed: Testbed): Promise<void> {
  const { proxies = [], proxyTimers: { removalMs = 0, recoveryMs = 0 } = {} } = testbed.lab;
  const isPending = ({ health }: ServerState) => health === 'down' || health === 'pending';
  return waitForStates(testbed, proxies, isPending, removalMs + recoveryMs);
}

/** Lists the nodes that a proxy would give new clients. It reports no server if its program has no such state. */
async function readUsableServers(testbed: Testbed, { node, program }: UserProxy): Promise<readonly string[]> {
  const { state } = getProxyProgram(program);
  if (!state) return [];
  const { stdout } = await testbed.tryRun(node, userShellCommand(state.command));
  const servers = state.parse(stdout).flatMap(({ address, health, isIdle }) => {
    const name = address && findServerNode(testbed.lab, { host: address }, node)?.name;
    return name ? { name, isUsable: !isIdle && (health === 'up' || health === 'unchecked') } : [];
  });
  // A node may be in several backends, of which any may be that of a service.
  const unusable = servers.filter(({ isUsable }) => !isUsable).map(({ name }) => name);
  return [...new Set(servers.map(({ name }) => name))].filter((name) => !unusable.includes(name));
}

/** Finds the servers that the proxies of all active directors of a service would give new clients. */
export function createUsableServersAction(service: Service): Action<readonly string[]> {
  const run = async (testbed: Testbed) => {
    const active = getActiveDirectors(testbed.recording, service).map(({ name }) => name);
    const proxies = (testbed.lab.proxies ?? []).filter(({ node }) => active.includes(node));
    const reporting = proxies.filter(({ program }) => getProxyProgram(program).state);
    const reports = await Promise.all(reporting.map((proxy) => readUsableServers(testbed, proxy)));
    return (reports[0] ?? []).filter((name) => reports.every((names) => names.includes(name)));
  };
  return { name: `ask the proxies for the servers of ${service.name}`, repeatMs: MAX_POLL_INTERVAL_MS, run };
}

/** HAProxy connects to a lost peer again after up to 5 s (PEER_RECONNECT_TIMEOUT in peers.c). This allows two attempts. */
const PEER_TIMEOUT_MS = 10_000;

/** Waits until the proxies that are running have the same clients in their stick tables. */
export async function waitForPeers(testbed: Testbed): Promise<void> {
  const faults = testbed.recording.faultsAt();
  const proxies = (testbed.lab.proxies ?? []).filter((proxy) => !faults.some((fault) => disturbs(fault, proxy)));
  const readTables = ({ node, program }: UserProxy) => {
    const command = getProxyProgram(program).state?.clientsCommand;
    return command ? testbed.tryRun(node, userShellCommand(command)) : [];
  };
  const agree = async () =>
    new Set((await Promise.all(proxies.flatMap(readTables))).map(({ stdout }) => stdout)).size <= 1;
  await testbed.poll(agree, PEER_TIMEOUT_MS, 2 * POLL_INTERVAL_MS);
}

function disturbs(fault: Fault, { node, program }: UserProxy): boolean {
  return fault.node === node && (!isNodeResponsive(fault) || (fault.program === program && fault.kind !== 'reload'));
}

/**
 * Waits until each server that has begun to fail its health check is down, or passes again, on the proxies that still
 * run. If there was one, it gives the probes time to show the effect.
 */
export async function waitForFailingServers(testbed: Testbed, faults: readonly Fault[]): Promise<void> {
  const { proxies = [], proxyTimers: { timeoutMs = 0 } = {} } = testbed.lab;
  const reporting = proxies.filter((proxy) => !faults.some((fault) => disturbs(fault, proxy)));
  let hasFailed = false;
  const isPending = ({ isFailing = false, health }: ServerState) => {
    hasFailed ||= isFailing || health === 'down';
    return isFailing;
  };
  await waitForStates(testbed, reporting, isPending, timeoutMs);
  if (hasFailed) await testbed.sleep(WATCH_MS);
}

/** Returns whether a fault makes a proxy's health checks of its node fail. */
function failsHealthChecks(lab: Lab, { kind, node: name, program: target }: Fault): boolean {
  const { standIns, responder } = getNode(lab, name);
  const isStandIn = standIns?.some(({ program = responder }) => program === target) === true;
  return (
    (kind === 'kill' && target !== KEEPALIVED) || kind === 'unhealthy' || (['stop', 'hang'].includes(kind) && isStandIn)
  );
}

/** Waits until the proxies have noticed that a server has failed, or that it is back. A new worker must notice it again. */
export function waitForServerState(testbed: Testbed, phase: Phase): Promise<void> {
  const { lab, fault, heals, active } = phase;
  const { proxies = [], proxyTimers: { removalMs = 0, recoveryMs = 0, timeoutMs = 0 } = {} } = lab;
  if (interruptsProxyChecks(phase)) {
    const isOut = ({ health, isFailing = false }: ServerState) => isFailing || ['down', 'pending'].includes(health);
    return waitForStates(testbed, proxies, isOut, timeoutMs + recoveryMs);
  }
  const isBack = heals && !reloadsProxy(fault);
  const faults = reloadsProxy(fault) ? active.map((phase) => phase.fault) : [fault];
  const failing = faults.filter((one) => failsHealthChecks(lab, one));
  const isPending = ({ address = '', port, health }: ServerState, proxy: UserProxy) => {
    const node = findServerNode(lab, { host: address }, proxy.node)?.name;
    const isStruck = failing.some((one) => one.node === node && (getProxyServerPort(one) ?? port) === port);
    return isStruck && (health === 'pending' || health === (isBack ? 'down' : 'up'));
  };
  const reporting = proxies.filter(
    (proxy) => failing.length > 0 && !active.some(({ fault: other }) => disturbs(other, proxy)),
  );
  return waitForStates(testbed, reporting, isPending, isBack ? removalMs + recoveryMs : timeoutMs);
}

/** HAProxy closes half of its spare idle connections every 5 s (§5.2, pool-purge-delay). */
const POOL_TIMEOUT_MS = 60_000;
const POOL_CLIENT_COUNT = 4;

/**
 * Holds connections until the proxies have none left from before a server's restart. Each of those can cost a client its connection
 * (findings/haproxy-keeps-idle-connections-to-down-server.sh), which must count for this recovery and not for a later step.
 */
export async function useUpStaleConnections(testbed: Testbed, phase: Phase): Promise<void> {
  const { lab, step, fault, heals, active } = phase;
  const restarted = [fault, ...(step.simultaneousFaults ?? [])]
    .filter(({ kind, node, program }) => kind === 'kill' && !program && !isDirector(lab, node))
    .map(({ node }) => getNode(lab, node));
  const pooling = PROXY_PROGRAMS.filter(({ keepsStaleConnections }) => keepsStaleConnections).map(({ name }) => name);
  const proxies = getDirectors(lab).filter(({ programs }) => programs?.some(({ name }) => pooling.includes(name)));
  if (!heals || active.length > 0 || restarted.length === 0 || proxies.length === 0) return;
  const addresses = restarted.flatMap(getNodeAddresses);
  const series = listProbeSeries(lab, step).filter(({ service }) => speaksHttp(service) && !service.requestPauseMs);
  const isClean = async () => {
    const pooled = await listConnections(testbed, proxies);
    const known = await listConnections(testbed, restarted);
    const isStale = ({ local, peer }: (typeof pooled)[number]) =>
      addresses.includes(peer.host) && !known.some((other) => other.peer.port === local.port);
    if (!pooled.some(isStale)) return true;
    for (const one of series) await testbed.probes.hold(one, POOL_CLIENT_COUNT, 0);
    return false;
  };
  await testbed.poll(isClean, POOL_TIMEOUT_MS, POLL_INTERVAL_MS);
}

/** Lists the established TCP connections of some nodes. */
async function listConnections(testbed: Testbed, nodes: readonly LabNode[]) {
  const outputs = await Promise.all(
    nodes.map(({ name }) => testbed.tryRun(name, ['ss', '-Htn', 'state', 'established'])),
  );
  const rows = outputs.flatMap(({ stdout }) => [...stdout.matchAll(/^\d+ +\d+ +(\S+) +(\S+)/gm)]);
  return rows.map(([, local = '', peer = '']) => ({ local: splitEndpoint(local), peer: splitEndpoint(peer) }));
}

/** Returns the action that compares a proxy with the files with which a fault has reloaded it. */
export function createCompareProxyAction(fault: Fault): Action<readonly string[]> {
  const run = (testbed: Testbed) => findUnappliedFaultFiles(testbed, fault);
  return { name: `compare ${fault.program} on ${fault.node}`, run };
}
