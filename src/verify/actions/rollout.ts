// The stages of a rollout. Nothing predicts how two versions behave together, so each waits for the slower one's timers.

import { parseFault } from '../../cluster/faults/parse.ts';
import { listRolloutOrder } from '../../cluster/versions.ts';
import { Failure } from '../../core/errors/failure.ts';
import { ignoreObservationError, ObservationError } from '../../core/errors/observation-error.ts';
import { mapVersions, type Snapshot, type Version, type Versions } from '../../core/model/change.ts';
import type { Lab, Rollout } from '../../core/model/lab.ts';
import { getNode, getRoutingDomains, listServices, requireDefined } from '../../core/model/lookup.ts';
import { type BlackBoxService, getRealServers } from '../../core/model/service.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { userShellCommand } from '../../core/util/shell.ts';
import { recreateNode } from '../../deploy/edit/apply-edit.ts';
import { createRejection } from '../../deploy/edit/confirm-reloads.ts';
import { type NodeUpdate, planRolloutEdit } from '../../deploy/edit/plan-edit.ts';
import { applyUpdate } from '../../deploy/edit/update-node.ts';
import { stopNode } from '../../deploy/faults/node.ts';
import { getRunningKernels } from '../../deploy/reconcile.ts';
import { restartPrograms } from '../../deploy/reload.ts';
import { withSharedKernel } from '../../deploy/virtual-lab.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { PROXY_PROGRAMS } from '../../programs/index.ts';
import { getRequestTimeoutMs } from '../analysis/requests.ts';
import { hasRecovered, type ProbeSeries, readSeries } from '../analysis/samples.ts';
import { findUnappliedChanges } from '../analysis/snapshots.ts';
import type { Testbed } from '../collect/testbed.ts';
import { maxElectionMs, maxFailureDetectionMs, maxStartupMs } from '../prediction/budget.ts';
import { listProbeSeries } from '../prediction/probe-series.ts';
import { WATCH_MS } from '../prediction/transitions.ts';
import type { Action } from './action.ts';
import { createHealAction, createInjectAction } from './faults.ts';
import { findShutdownTimer, holdConnectionsOpen, testHeldConnections } from './held-connections.ts';
import { HELD_SILENCE_MS } from './outage.ts';
import { handOver } from './prepare-fault.ts';
import { waitForProxyServers } from './proxies.ts';
import { waitForHealthResults, waitForKeepalivedStartup, waitForRoutes, waitForSoleMaster } from './readiness.ts';
import { readVipOwners, takeSnapshot } from './snapshot.ts';

/** The services that the change affects come first. */
const MAX_HOLDING_SERIES = 16;
const MAX_HELD_CONNECTIONS = 16;
/** The longest `hard-stop-after` that a stage waits for. */
const MAX_SHUTDOWN_WAIT_MS = 120_000;

export function getRollout(lab: Lab): Rollout {
  return requireDefined(lab.change?.rollout, 'rollout');
}

function getLabs({ lab, clock }: Testbed): Versions<Lab> {
  const labs = requireDefined(lab.change?.labs, 'versions');
  return mapVersions((v) => ({ ...(clock.isVirtual ? withSharedKernel(labs[v]) : labs[v]), name: lab.name }));
}

export function listRolloutSeries(lab: Lab): readonly ProbeSeries[] {
  const all = listProbeSeries(lab);
  return getRollout(lab).services.flatMap(({ name }) => all.filter(({ service }) => service.name === name));
}

/** Where the election leaves a choice, makes the director master that the rollout treats as such. */
export const chooseMasterAction: Action = {
  name: 'choose the master',
  async run(testbed) {
    await handOver(testbed, { node: listRolloutOrder(testbed.lab).at(-1) ?? '' }).catch(ignoreObservationError);
    await waitForRecovery(testbed, 0);
  },
};

/** Opens new held connections, and speeds up the probes. */
export const startTrafficAction: Action = {
  name: 'start the traffic',
  async run(testbed) {
    const series = listRolloutSeries(testbed.lab);
    const { affected = [] } = testbed.lab.change ?? {};
    // A reload treats the connections of an HTTP port and those of any other differently.
    const kinds = uniqueBy(getRollout(testbed.lab).services, (s) => s.mayCloseConnections).map(({ name }) => name);
    const urgent = series.filter(
      ({ service: { name } }, i) => kinds.includes(name) || (affected.includes(name) && i < MAX_HOLDING_SERIES),
    );
    await testbed.probes.setRates({ series });
    const held = urgent.map(({ service, client }) => {
      const { length } = (service as BlackBoxService).backends ?? getRealServers(service);
      const count = service.requestPauseMs ? 1 : Math.min(Math.max(1, 2 * length), MAX_HELD_CONNECTIONS);
      return { service, client, active: getServiceApp(service).countPersistentFlows(count), idle: 0 };
    });
    await holdConnectionsOpen(testbed, held);
    await testbed.probes.setRates({ series, urgent });
  },
};

/** Tests the held connections and closes them. The result is the time up to which all requests are recorded. */
export const endTrafficAction: Action<number> = {
  name: 'end the traffic',
  async run(testbed) {
    const series = listRolloutSeries(testbed.lab);
    await testHeldConnections(
      testbed,
      series.map((s) => ({ ...s, timeoutMs: getRequestTimeoutMs(s.service, HELD_SILENCE_MS) })),
    );
    const { timeUs, silent } = await testbed.probes.sync();
    await testbed.probes.release();
    await testbed.probes.setRates({ series });
    if (silent[0]) throw new ObservationError(`the probe on ${silent[0]} ended or hung`);
    return timeUs;
  },
};

export const readOwnersAction: Action<Snapshot['owners']> = {
  name: 'read the addresses',
  run: readVipOwners,
};

/** Waits for at least `minMs`, and until every service responds or no timer can bring it back. */
async function waitForRecovery(testbed: Testbed, minMs: number, sinceUs?: number): Promise<void> {
  const timeoutsMs = Object.values(getLabs(testbed)).flatMap((lab) =>
    listServices(lab).map(
      (s) => maxFailureDetectionMs(lab) + maxStartupMs(lab, s) + (lab.proxyTimers?.recoveryMs ?? 0),
    ),
  );
  const startUs = sinceUs ?? (await testbed.sync());
  await testbed.sleep(minMs);
  await testbed.waitUntil(
    (recording) =>
      listRolloutSeries(testbed.lab).every((series) =>
        hasRecovered(readSeries(recording, series, { startUs, endUs: Infinity }).requests, startUs),
      ),
    Math.max(0, ...timeoutsMs),
  );
}

/** Returns how long after a change of a node the trackers and elections can still move a VIP. */
function maxReactionMs(testbed: Testbed): number {
  const labs = Object.values(getLabs(testbed));
  const [oldOrder, newOrder] = labs.map(({ vrrp }) => JSON.stringify(vrrp.map(({ members }) => members)));
  const delaysMs = labs.flatMap(({ vrrp }) =>
    vrrp.map((v) => maxElectionMs(v) + (v.trackerDelayMs ?? 0) + (oldOrder === newOrder ? 0 : v.preemptDelayMs)),
  );
  return Math.max(0, ...delaysMs);
}

/** Watches the lab for at least `minMs` after a change, and until keepalived has checked its real servers. */
async function waitForEffects(testbed: Testbed, minMs: number): Promise<void> {
  const { lab, clock } = testbed;
  const endMs = clock.nowMs() + minMs;
  const startUs = await testbed.sync();
  await testbed.sleep(WATCH_MS);
  await testbed.probes.setRates({ series: listRolloutSeries(lab) });
  const services = Object.values(getLabs(testbed)).flatMap((one) => one.services);
  await waitForHealthResults(testbed, services).catch(ignoreObservationError);
  await waitForRecovery(testbed, Math.max(0, endMs - clock.nowMs()), startUs);
}

/** Waits until a restarted node has its place in the cluster again. */
async function waitForRejoin(testbed: Testbed, node: string): Promise<void> {
  const { lab } = testbed;
  await testbed.watchNodes();
  if (lab.vrrp.some(({ members }) => members.some((m) => m.node === node)))
    await waitForKeepalivedStartup(testbed, [node]);
  const waits = [
    ...lab.vrrp.map((vrrp) => waitForSoleMaster(testbed, vrrp)),
    ...getRoutingDomains(lab).map((domain) => waitForRoutes(testbed, domain)),
  ];
  await Promise.all(waits.map((wait) => wait.catch(ignoreObservationError)));
}

function planNode(testbed: Testbed, version: Version, node: string) {
  const labs = getLabs(testbed);
  const kernel = getRunningKernels(testbed.running).get(node);
  return planRolloutEdit(labs[version === 'new' ? 'old' : 'new'], labs[version], node, kernel);
}

/** @throws ObservationError if the program does not run afterwards. */
async function restart(testbed: Testbed, target: { node: string; program: string }): Promise<void> {
  const error = await restartPrograms(testbed, target.node, [target.program]);
  if (error) throw new ObservationError(`${target.program} on ${target.node} failed to restart: ${error}`);
}

async function reboot(testbed: Testbed, version: Version, node: string): Promise<void> {
  testbed.unwatchNode(node);
  await testbed.stopCollector('log', node);
  await stopNode(testbed, node);
  await recreateNode(testbed, getLabs(testbed)[version], node, testbed.bootTimeoutMs).catch((error: unknown) => {
    throw error instanceof Failure && !testbed.signal.aborted ? new ObservationError(error.message) : error;
  });
  await waitForRejoin(testbed, node);
}

/** Does what the unit file of a proxy must do before a reload, if its configuration reads a saved state. */
async function saveProxyStates(testbed: Testbed, lab: Lab, { node, programs }: NodeUpdate): Promise<void> {
  const config = Object.values(getNode(lab, node).files).map(readFileText).join('\n');
  for (const proxy of PROXY_PROGRAMS) {
    const command = programs.some(({ name }) => name === proxy.name) && proxy.formatSaveCommand?.(config);
    if (command) await testbed.tryRun(node, userShellCommand(command));
  }
}

/** Installs a version on a node. A program that refuses the reload is restarted, and the result says why. */
export function createInstallAction(version: Version, node: string): Action<readonly string[]> {
  const run = async (testbed: Testbed) => {
    const labs = getLabs(testbed);
    const edit = planNode(testbed, version, node);
    const text = `${node} gets the ${version} version`;
    const [timeUs, healed] = [await testbed.sync(), version === 'old'];
    testbed.record({ kind: 'fault', timeUs, spec: `update:${node}`, text, healed });
    const refusals: string[] = [];
    let shutdownMs = 0;
    if (edit?.action !== 'update') await reboot(testbed, version, node);
    else {
      await saveProxyStates(testbed, labs[version], edit);
      const { rejection, reloads } = await applyUpdate(testbed, edit);
      if (rejection !== undefined) throw new ObservationError(createRejection(labs[version], node, rejection).message);
      for (const { program, problem } of reloads) {
        const { timeoutMs = 0 } = findShutdownTimer(labs[healed ? 'new' : 'old'], { node, program }) ?? {};
        if (timeoutMs <= MAX_SHUTDOWN_WAIT_MS) shutdownMs = Math.max(shutdownMs, timeoutMs + WATCH_MS);
        if (!problem) continue;
        refusals.push(`${program} on ${node} needs a restart: after the reload, ${problem}`);
        await restart(testbed, { node, program });
      }
    }
    const mayElect =
      edit?.action !== 'update' ||
      edit.firewall ||
      !PROXY_PROGRAMS.some(({ name }) => name === edit.programs.map((p) => p.name).join());
    await waitForEffects(testbed, Math.max(shutdownMs, mayElect ? maxReactionMs(testbed) : 0));
    return refusals;
  };
  return { name: `install the ${version} version on ${node}`, run };
}

/** Compares the lab with a fresh start. If the new version differs, restarts the programs and then the nodes, to see which helps. */
export function createCompareAction(version: Version) {
  const run = async (testbed: Testbed) => {
    const { lab } = testbed;
    const compare = async () =>
      findUnappliedChanges(getRollout(lab).snapshots[version], await takeSnapshot(testbed, getLabs(testbed)[version]));
    if (version === 'new') await waitForProxyServers(testbed);
    let differences = await compare();
    // A server or a route may still be on its way back.
    const hasConverged = async () => {
      differences = await compare();
      return !differences[0];
    };
    const timeoutMs = Math.max(...listServices(lab).map((service) => maxStartupMs(lab, service)), WATCH_MS);
    if (!differences[0] || (await testbed.poll(hasConverged, timeoutMs, WATCH_MS)) || version === 'old')
      return { differences };
    await startTrafficAction.run(testbed);
    const nodes = lab.scenario.flatMap((step) =>
      step.kind === 'change' && step.stage === 'install' && step.version === 'new' ? step.node : [],
    );
    for (const remedy of ['restart', 'reboot'] as const) {
      for (const node of nodes) {
        const edit = planNode(testbed, version, node);
        if (remedy === 'reboot') await reboot(testbed, version, node);
        else if (edit?.action === 'update') {
          for (const { name: program } of edit.programs) await restart(testbed, { node, program });
          await waitForRejoin(testbed, node);
        }
        await waitForEffects(testbed, maxReactionMs(testbed));
      }
      if (!(await compare())[0]) return { differences, remedy };
    }
    return { differences };
  };
  return { name: `compare with a fresh start of the ${version} version`, run };
}

/** Returns the actions that kill a director, and those that bring it back. */
export function createFailoverActions(lab: Lab, node: string) {
  const parsed = parseFault(`kill:${node}`, lab);
  const fault = requireDefined(parsed.ok ? parsed.value : undefined, 'fault');
  const waitForTakeover: Action = {
    name: 'wait for the takeover',
    run: (testbed) => waitForRecovery(testbed, WATCH_MS),
  };
  const waitForReturn: Action = { name: `wait for ${node}`, run: (testbed) => waitForRejoin(testbed, node) };
  return { kill: createInjectAction(fault), waitForTakeover, restore: [createHealAction(fault), waitForReturn] };
}
