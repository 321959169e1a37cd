import { getAnnouncingDomains, type TimestampUs } from '../../cluster/faults/fault.ts';
import { listAnnouncements } from '../../cluster/provision/routing.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNode, getRealServerName } from '../../core/model/lookup.ts';
import { hasTypedWork } from '../../core/model/machine.ts';
import { getRoutingDaemon } from '../../core/model/routing-protocols.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import type { Fault } from '../../core/model/step.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { getServiceProgram } from '../../nodes/apps/index.ts';
import type { BalancerAdmin } from '../../programs/drivers/driver.ts';
import { findRealServerRow, findTableEntry } from '../../programs/drivers/table-entry.ts';
import { hasHttpStatus } from '../../runtime/engine/engine-error.ts';
import { getFabricPorts } from '../../runtime/fabric/wiring.ts';
import { type LabExecutor, ObservationError } from '../lab-executor.ts';
import { acquireLabLock } from '../lab-lock.ts';
import { retypeAfterBoot } from '../machines/copy.ts';
import { PlanRunner } from '../plan-runner.ts';
import { getRunningKernels, getStartedNodes, reconcile } from '../reconcile.ts';
import { waitFor } from '../wait.ts';

/** How long to wait for the engine to report that a node's init process has exited. */
const EXIT_TIMEOUT_MS = 5000;
const FREEZE_TIMEOUT_MS = 10_000;

/**
 * Awaits an engine operation that implements a fault.
 * @throws ObservationError if the engine does not support it. A rootless engine on cgroup v1 can neither pause nor
 * throttle a container.
 */
function runEngineFault(node: string, operation: Promise<void>): Promise<void> {
  return operation.catch((error: unknown) => {
    if (!hasHttpStatus(error, 500)) throw error;
    throw new ObservationError(`cannot inject the fault on ${node}: ${error.message}`);
  });
}

/** Limits a node to a fraction of one CPU. 0 removes the limit. */
export async function limitCpu(executor: LabExecutor, node: string, share: number): Promise<void> {
  return runEngineFault(node, executor.engine.limitCpu(executor.getContainerId(node), share));
}

/** Prints the quota and the period of the container's cgroup, in version 2 or 1. */
const READ_CPU_QUOTA_SCRIPT = `cd /sys/fs/cgroup
  cat ".$(sed -n 's/^0:://p' /proc/self/cgroup)/cpu.max" 2> /dev/null || cat cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us`;

/** @throws ObservationError unless the node's cgroup has this limit. An engine may accept one that it cannot apply. */
export async function requireCpuLimit(executor: LabExecutor, node: string, share: number): Promise<void> {
  const command = shellCommand(READ_CPU_QUOTA_SCRIPT);
  const { stdout } = await executor.runTimedWithOutput(node, command, { outsideGuest: true });
  const [quotaUs = 0, periodUs = 0] = stdout.split(/\s+/).map(Number);
  const isLimited = quotaUs > 0 && quotaUs <= Math.ceil(share * periodUs);
  if (!isLimited) throw new ObservationError(`the container engine did not limit the CPU time of ${node}`);
}

/** Pauses a node's container, and returns the time just before. */
export async function freezeContainer(executor: LabExecutor, node: string): Promise<TimestampUs> {
  let timeUs = 0;
  let reason = '';
  // The freezer of cgroup version 1 may fail on busy processes and must be retried (the kernel's freezer-subsystem.rst).
  const tryPause = async () => {
    timeUs = await executor.nowUs();
    try {
      await runEngineFault(node, executor.engine.pause(executor.getContainerId(node)));
      return true;
    } catch (error) {
      reason = (error as Error).message;
      if (!/unable to freeze/.test(reason)) throw error;
      return false;
    }
  };
  if (await waitFor(executor, tryPause, { timeoutMs: FREEZE_TIMEOUT_MS, intervalMs: 20 })) return timeUs;
  throw new ObservationError(`cannot pause ${node}: ${reason}`);
}

/**
 * Takes a node's ports out of their bridges, which it cannot notice. Before a power failure, that keeps a kernel which outlives
 * the node's programs from closing their connections.
 */
export function disconnectNode(executor: LabExecutor, node: string): Promise<TimestampUs> {
  const ports = getFabricPorts(getNode(executor.lab, node));
  // The alias of a port keeps the name of its bridge.
  const script = `for port; do
    cd -P "/sys/class/net/$port/master" 2> /dev/null && echo "link set $port nomaster alias \${PWD##*/}"
  done | ip -batch -`;
  return executor.runTimedInFabric(shellCommand(script, ...ports));
}

/** Undoes `disconnectNode` for a node whose links still exist, because it could not be powered off. */
export async function reconnectNode(executor: LabExecutor, node: string): Promise<void> {
  const script = `for port; do
    read -r bridge 2> /dev/null < "/sys/class/net/$port/ifalias" || continue
    ip link set "$port" master "$bridge" alias ''
  done`;
  await executor.runInFabric(shellCommand(script, ...getFabricPorts(getNode(executor.lab, node))));
}

/** Ends a node's container and removes its links. Returns the time just before. */
export async function powerOff(executor: LabExecutor, node: string): Promise<TimestampUs> {
  const timeUs = await executor.nowUs();
  const { isCopy } = getNode(executor.lab, node);
  if (hasTypedWork(getNode(executor.lab, node))) await flushFiles(executor, node);
  // The first process of a copy is systemd, which SIGTERM does not end.
  await (isCopy ? executor.engine.kill(executor.getContainerId(node)) : terminateInit(executor, node));
  // A socket that is still closing keeps the node's network namespace alive, and its links with it.
  await deleteLinks(executor, node);
  return timeUs;
}

/** Keeps what has just been typed into a node. It is disconnected by now, and its kernel may be hung. */
async function flushFiles(executor: LabExecutor, node: string): Promise<void> {
  const command = shellCommand('timeout -s KILL 5 nodectl exec -- sync < /dev/null || true');
  await executor.runTimedWithOutput(node, command, { outsideGuest: true });
}

async function terminateInit(executor: LabExecutor, node: string): Promise<void> {
  const container = executor.getContainerId(node);
  // A machine loses /run with its power, but a container keeps it.
  const script = 'find /run -xdev -type f -delete 2> /dev/null || true; kill -s TERM 1';
  const command = executor.wrapCommand(shellCommand(script), ['--outside']);
  await executor.engine.exec(container, command, { signal: executor.signal });
  const hasExited = async () => !(await executor.engine.isRunning(container));
  const waitForExit = () => waitFor(executor, hasExited, { timeoutMs: EXIT_TIMEOUT_MS, intervalMs: 20 });
  if (await waitForExit()) return;
  await executor.engine.kill(container);
  if (!(await waitForExit())) throw new ObservationError(`${node} is still running after being killed`);
}

/** Deletes the links of a node that still exist. */
async function deleteLinks(executor: LabExecutor, name: string): Promise<void> {
  const ports = getFabricPorts(getNode(executor.lab, name));
  const script = 'for port; do ip link del "$port" || ! ip link show "$port"; done';
  await executor.runInFabric(shellCommand(script, ...ports));
}

/** Stops a node's programs gracefully, in order, and then powers it off. */
export async function stopNode(executor: LabExecutor, node: string): Promise<TimestampUs> {
  const timeUs = await executor.runTimed(node, scriptCommand('stop-programs'));
  await disconnectNode(executor, node);
  await powerOff(executor, node);
  return timeUs;
}

/** Restarts and reconnects the nodes that have exited, except `kept`. Returns the time at which they are ready. */
export async function restartExitedNodes(executor: LabExecutor, kept: readonly string[], bootTimeoutMs: number) {
  const { engine, lab, signal } = executor;
  const options = { emit: () => undefined, signal, timeoutMs: bootTimeoutMs, bootTimeoutMs };
  const { running, unfinished, lock } = await acquireLabLock(engine, executor.running.name, options);
  try {
    const kernels = getRunningKernels(running);
    // What a test has found on a blank node is already there, and must not be installed over it.
    const nodes = lab.nodes.map((node) => (node.isBlank && running.lab ? getNode(running.lab, node.name) : node));
    const plan = reconcile(lab, kernels, running, { unfinished, kept });
    await lock?.begin(getStartedNodes(plan));
    await new PlanRunner(engine, { ...lab, nodes }, kernels, running, options).run(plan);
    await lock?.commit();
    if (nodes.some(({ isCopy }) => isCopy))
      await Promise.all(getStartedNodes(plan).map((node) => retypeAfterBoot(executor, node)));
  } finally {
    lock?.release();
  }
  return executor.nowUs();
}

/** Applies configuration commands to a node's FRR with vtysh(1). */
export function configureFrr(executor: LabExecutor, node: string, lines: readonly string[]): Promise<TimestampUs> {
  const args = ['configure terminal', ...lines].flatMap((line) => ['-c', line]);
  return executor.runTimed(node, ['vtysh', ...args]);
}

/** Returns why a director has no routes to withdraw or drain. */
export async function findRoutingObstacle(executor: LabExecutor, { node }: Fault, activeFaults: readonly Fault[]) {
  if (activeFaults.some((f) => f.kind === 'withdraw' && f.node === node)) return `${node} has withdrawn its VIPs`;
  const status = await executor.run(node, ['svc', 'status']);
  // On a blank node, FRR's daemons are one unit.
  const daemons = ['frr', ...getAnnouncingDomains(executor.lab, node).map(getRoutingDaemon)];
  return daemons.some((daemon) => status.includes(`${daemon} running`))
    ? undefined
    : `no routing daemon is running on ${node}`;
}

/** Builds the FRR commands that announce a director's VIPs, or withdraw them if `prefix` is `no `. */
export function buildVipCommands(lab: Lab, node: string, prefix: string): string[] {
  const announcements = listAnnouncements(lab, getNode(lab, node));
  return announcements.flatMap(({ parentBlocks, line }) => [...parentBlocks, `${prefix}${line}`]);
}

/** Builds the FRR commands that make a director's routes the least preferred, or restore their usual preference. */
export function buildPreferenceCommands(lab: Lab, node: string, level: 'last' | 'normal'): string[] {
  const announcements = listAnnouncements(lab, getNode(lab, node));
  return announcements.flatMap((a) => (level === 'last' ? a.drainCommands : a.restoreCommands));
}

/** Returns each service in which a node is a real server, with its entry there. */
export function findServerMemberships(lab: Lab, node: string) {
  return lab.services.flatMap((service) =>
    service.realServers.filter((r) => r.node === node).map((realServer) => ({ service, realServer })),
  );
}

function listRunningDirectors({ lab, running }: LabExecutor): readonly string[] {
  return getDirectors(lab).flatMap(({ name }) => (running.nodes.get(name)?.running ? name : []));
}

/** Returns why draining a real server would change nothing. */
export async function findDrainObstacle(executor: LabExecutor, node: string): Promise<string | undefined> {
  if (!findServerMemberships(executor.lab, node)[0]) return undefined;
  const tables = await Promise.all(listRunningDirectors(executor).map((name) => executor.getAdmin(name).readTable()));
  const rows = tables.flatMap((table) =>
    findServerMemberships(executor.lab, node).flatMap(({ service, realServer }) => {
      const entry = findTableEntry(table, service)?.entry;
      return (entry && findRealServerRow(entry, realServer)) ?? [];
    }),
  );
  if (rows.length === 0) return `${node} is not in the table of any director`;
  return rows.every(({ weight }) => weight === 0) ? `${node} already has weight 0` : undefined;
}

/** Changes a real server in the table of every running director. */
export async function updateServerWeight(
  executor: LabExecutor,
  node: string,
  command: (admin: BalancerAdmin, service: VirtualService, realServer: RealServer) => readonly string[],
): Promise<TimestampUs> {
  const timestampsUs: TimestampUs[] = [];
  const update = async (director: string) => {
    const admin = executor.getAdmin(director);
    const table = await admin.readTable();
    for (const membership of findServerMemberships(executor.lab, node)) {
      const service = findTableEntry(table, membership.service)?.service ?? membership.service;
      const name = getRealServerName(membership.realServer);
      const realServer = service.realServers.find((r) => getRealServerName(r) === name) ?? membership.realServer;
      timestampsUs.push(await executor.runTimed(director, command(admin, service, realServer)));
    }
  };
  await Promise.all(listRunningDirectors(executor).map(update));
  return timestampsUs.length > 0 ? Math.min(...timestampsUs) : executor.nowUs();
}

/** Returns the programs that serve on a real server. */
export function listServerPrograms(lab: Lab, node: string): readonly string[] {
  const programs = findServerMemberships(lab, node).flatMap(
    ({ service, realServer }) => getServiceProgram(getNode(lab, node), service, realServer.port) ?? [],
  );
  return [...new Set(programs)];
}
