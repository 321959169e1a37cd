// Reloads and restarts a program of a running node. Faults, `lab up` and the test of a rollout all do it this way.

import { scriptCommand, shellCommand, userShellCommand } from '../core/util/shell.ts';
import { PROXY_PROGRAMS, ROUTING_PROGRAMS } from '../programs/index.ts';
import { KEEPALIVED, KEEPALIVED_PID_FILE } from '../programs/keepalived/conf.ts';
import { CONFIG_LOAD_TIMEOUT_MS, parseConfigLoads } from '../programs/keepalived/log.ts';
import { readContainerLog } from '../runtime/engine/streams.ts';
import type { LabExecutor } from './lab-executor.ts';
import { waitFor } from './wait.ts';

/** nginx tries to bind its ports for 2.5 s. It then keeps its old workers, or exits if it has none. */
const WORKER_TIMEOUT_MS = 5000;
const OLD_WORKER_TIMEOUT_MS = 1000;
/** How long keepalived may take to log that it has a signal, and then to begin reading its files. */
const SIGNAL_TIMEOUT_MS = 10_000;
const LOAD_BEGIN_TIMEOUT_MS = 3000;

export interface NodeProgramName {
  readonly node: string;
  readonly program: string;
}

interface Reload {
  readonly startedAtUs: number;
  /** Set if the program did not react: a clause such as "it started no new worker". */
  readonly refusal?: string;
}

async function readLog(executor: LabExecutor, { node, program }: NodeProgramName): Promise<readonly string[]> {
  const log = await readContainerLog(executor.engine, executor.getContainerId(node));
  return log.split('\n').filter((line) => line.startsWith(`${program}: `));
}

async function listPids(executor: LabExecutor, { node, program }: NodeProgramName): Promise<readonly string[]> {
  return (await executor.run(node, scriptCommand('program-pids', program))).match(/\d+/g) ?? [];
}

async function isProgramRunning(executor: LabExecutor, { node, program }: NodeProgramName): Promise<boolean> {
  return / (running|starting) /.test(await executor.run(node, ['svc', 'status', program]));
}

/**
 * Tells a program to read its files again, and waits until it reacts.
 * @throws ObservationError if it is not running.
 */
export async function requestReload(executor: LabExecutor, target: NodeProgramName): Promise<Reload> {
  if (target.program === KEEPALIVED) return signalKeepalived(executor, target);
  const reload = ROUTING_PROGRAMS.find((router) => router.reload.process === target.program)?.reload;
  if (!reload) return replaceWorkers(executor, target);
  const { startedAtUs, code, stdout, stderr } = await executor.tryRunTimed(target.node, reload.command);
  return { startedAtUs, ...(code !== 0 && { refusal: `it printed "${(stdout + stderr).trim().split('\n').at(-1)}"` }) };
}

async function signalKeepalived(executor: LabExecutor, target: NodeProgramName): Promise<Reload> {
  const countMessages = async () => (await readLog(executor, target)).filter((line) => /\breload/i.test(line)).length;
  const count = await countMessages();
  const signal = shellCommand('kill -s HUP "$(cat "$1")"', KEEPALIVED_PID_FILE);
  const startedAtUs = await executor.runTimed(target.node, signal);
  const wait = { timeoutMs: SIGNAL_TIMEOUT_MS, intervalMs: 50 };
  const hasReacted = await waitFor(executor, async () => (await countMessages()) > count, wait);
  return { startedAtUs, ...(!hasReacted && { refusal: 'it did not react to SIGHUP' }) };
}

async function replaceWorkers(executor: LabExecutor, target: NodeProgramName): Promise<Reload> {
  const before = await listPids(executor, target);
  const signal = shellCommand(`status=$(svc status "$1") && kill -s HUP "\${status##* }"`, target.program);
  const startedAtUs = await executor.runTimed(target.node, signal);
  const hasNewProcess = async () => (await listPids(executor, target)).some((pid) => !before.includes(pid));
  if (!(await waitFor(executor, hasNewProcess, { timeoutMs: WORKER_TIMEOUT_MS, intervalMs: 50 })))
    return { startedAtUs, refusal: 'it started no new worker' };
  // The old workers close their idle connections a moment later. One that still has a connection stays.
  const isOnlyMainLeft = async () => (await listPids(executor, target)).filter((p) => before.includes(p)).length <= 1;
  await waitFor(executor, isOnlyMainLeft, { timeoutMs: OLD_WORKER_TIMEOUT_MS, intervalMs: 50 });
  return { startedAtUs };
}

/** Reloads a program, and waits until it has read its files. Returns a clause that says why it has not. */
export async function reloadProgram(executor: LabExecutor, target: NodeProgramName): Promise<string | undefined> {
  if (!(await isProgramRunning(executor, target))) return 'it is not running';
  const log = await readLog(executor, target);
  const { refusal } = await requestReload(executor, target);
  if (!refusal) return waitForLoad(executor, target, log);
  const { errorPattern } = PROXY_PROGRAMS.find(({ name }) => name === target.program) ?? {};
  const lines = (await readLog(executor, target)).slice(log.length).map((line) => line.replace(/^\S+ /, '').trim());
  const error = lines.find((line) => errorPattern?.test(line));
  return error ? `${refusal}, and logged "${error}"` : refusal;
}

/** Restarts a program. Returns a clause that says why it does not run afterwards. */
export async function restartProgram(executor: LabExecutor, target: NodeProgramName): Promise<string | undefined> {
  const { node, program } = target;
  await executor.run(node, ['svc', 'stop', program]);
  const log = await readLog(executor, target);
  await executor.tryRun(node, ['svc', 'start', program]);
  const proxy = PROXY_PROGRAMS.find(({ name }) => name === program);
  if (proxy) {
    const countProcesses = async () => (await listPids(executor, target)).length;
    await waitFor(executor, async () => (await countProcesses()) !== 1, {
      timeoutMs: WORKER_TIMEOUT_MS,
      intervalMs: 50,
    });
    const needsWorker = async () =>
      (await executor.tryRun(node, userShellCommand(proxy.singleProcessTest ?? 'false'))).code !== 0;
    if ((await countProcesses()) < 2 && (await needsWorker())) return `${program} did not start a worker`;
  }
  return waitForLoad(executor, target, log);
}

/** keepalived can exit on an error in its configuration until it logs the end of a startup or reload. */
async function waitForLoad(executor: LabExecutor, target: NodeProgramName, earlierLog: readonly string[]) {
  const readLoad = async () => parseConfigLoads(await readLog(executor, target))[parseConfigLoads(earlierLog).length];
  const wait = (isMet: () => Promise<boolean>, timeoutMs: number) =>
    waitFor(executor, isMet, { timeoutMs, intervalMs: 20 });
  if (target.program === KEEPALIVED) {
    // For example, because the new file fails `reload_check_config`.
    if (!(await wait(async () => Boolean(await readLoad()), LOAD_BEGIN_TIMEOUT_MS)))
      return 'it has not read its configuration';
    await wait(async () => Boolean((await readLoad())?.complete), CONFIG_LOAD_TIMEOUT_MS);
    const { refusal } = (await readLoad()) ?? {};
    if (refusal) return `it logged "${refusal}"`;
  }
  return (await isProgramRunning(executor, target)) ? undefined : 'it is not running';
}
