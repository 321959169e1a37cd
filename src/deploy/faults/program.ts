import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { describeFaultTarget, type TimestampUs, targetsEntireNode } from '../../cluster/faults/fault.ts';
import { getNode } from '../../core/model/lookup.ts';
import { type Fault, KEEPALIVED, KERNEL_PROGRAM } from '../../core/model/step.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { HOST_KERNEL, kernels } from '../../nodes/kernels/index.ts';
import { ROUTING_PROGRAMS } from '../../programs/index.ts';
import { type LabExecutor, ObservationError } from '../lab-executor.ts';
import { getRunningKernels } from '../reconcile.ts';
import { waitFor } from '../wait.ts';
import { reconnectNode, restartExitedNodes } from './node.ts';

const SIGNAL_TIMEOUT_MS = 5000;

/** The signals of each action, in order. */
const SIGNALS = {
  // A parent such as keepalived could otherwise respawn a child and leave it orphaned.
  kill: 'STOP KILL',
  stop: 'TERM CONT',
  hang: 'STOP',
  resume: 'CONT',
} as const;

/** Runs a command where the fault's program runs. */
function runBesideProgram(executor: LabExecutor, { node, program }: Fault, command: readonly string[]) {
  return executor.runTimedWithOutput(node, command, { outsideGuest: program === KERNEL_PROGRAM });
}

/** Returns the IDs of the processes of a fault's program. */
async function listProcesses(executor: LabExecutor, fault: Fault): Promise<readonly string[]> {
  const kernel = kernels[getRunningKernels(executor.running).get(fault.node) ?? HOST_KERNEL];
  const name = fault.program === KERNEL_PROGRAM ? kernel.processName : fault.program;
  if (name === undefined) return [];
  const readPids = async (command: readonly string[]) =>
    (await runBesideProgram(executor, fault, command)).stdout.match(/\d+/g) ?? [];
  const pids = await readPids(scriptCommand('program-pids', name));
  if (pids.length > 0 || !getNode(executor.lab, fault.node).isBlank) return pids;
  // A daemon that has forked twice leads no session, but stays in the control group of its unit.
  return readPids(shellCommand('cat "/sys/fs/cgroup/system.slice/$1.service/cgroup.procs" || true', name));
}

/** Also signals the groups that the processes lead, which have any child that was forked after they were listed. */
async function sendSignals(executor: LabExecutor, fault: Fault, signals: string, pids: readonly string[]) {
  const groups = fault.program === KERNEL_PROGRAM ? [] : pids.map((pid) => `-${pid}`);
  const script = 'signals=$1; shift; for signal in $signals; do kill -s $signal -- "$@" 2> /dev/null || true; done';
  const command = shellCommand(script, signals, ...groups, ...pids);
  return (await runBesideProgram(executor, fault, command)).startedAtUs;
}

/** Sends SIGCONT to all processes of a program. */
export async function resumeProgram(executor: LabExecutor, fault: Fault): Promise<TimestampUs> {
  return sendSignals(executor, fault, SIGNALS.resume, await listProcesses(executor, fault));
}

/** Returns why a fault cannot affect its program. */
export async function findProgramObstacle(executor: LabExecutor, fault: Fault): Promise<string | undefined> {
  if (fault.program === undefined) return undefined;
  const pids = await listProcesses(executor, fault);
  if (pids.length === 0)
    return fault.program === KERNEL_PROGRAM
      ? `${fault.node} does not run a guest kernel`
      : `${describeFaultTarget(fault)} is not running`;
  // On SIGTERM, a start script may still stop the daemon that it started.
  return fault.kind === 'stop' ? undefined : describeOtherListeners(executor, fault, pids);
}

/**
 * Kills, stops or suspends every process of a program, and waits until that has happened.
 * @throws ObservationError if it does not, or if the program's ports are still served.
 */
export async function signalProgram(
  executor: LabExecutor,
  fault: Fault,
  action: 'kill' | 'stop' | 'hang',
): Promise<TimestampUs> {
  if (fault.kind === 'kill') await changeRestarts(executor, fault, 'suspend');
  const pids = await listProcesses(executor, fault);
  const listeners = action === 'hang' ? await listListeners(executor, fault) : [];
  // The supervisor signals only the main process, so that this can end its children in order.
  const stoppedAtUs =
    action === 'stop' ? await executor.runTimed(fault.node, ['svc', 'stop', fault.program ?? '']) : undefined;
  const signalledAtUs = await sendSignals(executor, fault, SIGNALS[action], pids);
  const findProblem = async () => {
    const states = await listLiveStates(executor, fault, pids);
    if (states.some((state) => action !== 'hang' || state !== 'T'))
      return `${describeFaultTarget(fault)} did not react to its signal`;
    if (action !== 'hang') return describeOtherListeners(executor, fault, []);
    if (states.length === 0) return `${describeFaultTarget(fault)} has exited`;
    const remaining = await listListeners(executor, fault);
    const closed = listeners.find((listener) => !remaining.includes(listener));
    return closed && `${fault.node} no longer listens on ${closed}, but a hung program keeps its sockets open`;
  };
  let problem: string | undefined;
  const hasTakenEffect = async () => {
    problem = await findProblem();
    return problem === undefined;
  };
  if (!(await waitFor(executor, hasTakenEffect, { timeoutMs: SIGNAL_TIMEOUT_MS, intervalMs: 20 })))
    throw new ObservationError(`${fault.text} had no effect: ${problem}`);
  return stoppedAtUs ?? signalledAtUs;
}

/**
 * Kills every process of a program, and lets systemd do what its unit says.
 * @throws ObservationError if one of them stays.
 */
export async function crashProgram(executor: LabExecutor, fault: Fault): Promise<TimestampUs> {
  const pids = await listProcesses(executor, fault);
  const signalledAtUs = await sendSignals(executor, fault, SIGNALS.kill, pids);
  const haveExited = async () => (await listLiveStates(executor, fault, pids)).length === 0;
  if (await waitFor(executor, haveExited, { timeoutMs: SIGNAL_TIMEOUT_MS, intervalMs: 20 })) return signalledAtUs;
  throw new ObservationError(`${fault.text} had no effect: ${describeFaultTarget(fault)} did not react to its signal`);
}

/** Returns the state codes (ps(1)) of those processes that have not exited. */
async function listLiveStates(
  executor: LabExecutor,
  fault: Fault,
  pids: readonly string[],
): Promise<readonly string[]> {
  const { stdout } = await runBesideProgram(executor, fault, shellCommand('ps -o state= -p "$1" || true', pids.join()));
  return stdout.match(/[^Z\s]/g) ?? [];
}

/** Returns the addresses and ports on which the node of a fault listens for TCP. A hung kernel could not tell. */
async function listListeners(executor: LabExecutor, { node, program }: Fault): Promise<readonly string[]> {
  if (program === KERNEL_PROGRAM) return [];
  const lines = (await executor.run(node, ['ss', '-Hltn'])).split('\n');
  return lines.flatMap((line) => line.split(/\s+/)[3] ?? []);
}

/** Describes the `ready` ports of a user's program on which a process other than these listens. */
async function describeOtherListeners(executor: LabExecutor, fault: Fault, pids: readonly string[]) {
  const { programs, standIns } = getNode(executor.lab, fault.node);
  const ready = programs?.find(({ name }) => name === fault.program)?.ready ?? [];
  // A proxy can have hundreds of ports, so each command runs only once.
  const tables = new Map<string, string>();
  let isHiddenOwnerOther: boolean | undefined;
  for (const condition of ready) {
    const [, protocol, port = ''] = /^(tcp|udp):(\d+)$/.exec(condition) ?? [];
    // A stand-in may have the same port of another address.
    if (protocol === undefined || standIns?.some((standIn) => standIn.port === Number(port))) continue;
    const table = tables.get(protocol) ?? (await executor.run(fault.node, ['ss', '-Hlnp', `--${protocol}`]));
    tables.set(protocol, table);
    // The peer of a listening socket has no port.
    const sockets = table
      .split('\n')
      .filter((line) => `${line} `.includes(`:${port} `))
      .join('\n');
    const owners = [...sockets.matchAll(/\("(.*?)",pid=(\d+)/g)];
    const [, name, pid] = owners.find(([, , owner = '']) => !pids.includes(owner)) ?? [];
    // Without CAP_SYS_PTRACE, ss cannot name another user's process. That may be one of the program's own.
    const readExecutables = shellCommand('for pid; do readlink /proc/$pid/exe; done', ...pids);
    const isHidden = owners.length === 0 && sockets !== '';
    if (isHidden) isHiddenOwnerOther ??= (await executor.tryRun(fault.node, readExecutables)).code === 0;
    if (pid !== undefined || (isHidden && isHiddenOwnerOther))
      return `${pid === undefined ? 'another process' : `${name} (process ${pid})`} still listens on ${condition}, and is not part of ${describeFaultTarget(fault)}; keep the program's command in the foreground`;
  }
  return undefined;
}

const DAEMONS = [KEEPALIVED, ...ROUTING_PROGRAMS.map(({ name }) => name)];
const RESTART_SCRIPTS = {
  suspend: `[ "$(systemctl show --value --property Restart -- "$1")" != no ] || exit 0
    mkdir -p "$(dirname "$2")"; printf '[Service]\\nRestart=no\\n' > "$2"; systemctl daemon-reload`,
  resume: '[ -e "$2" ] || exit 0; rm "$2"; systemctl daemon-reload',
} as const;

/**
 * Keeps systemd from restarting a killed keepalived or routing daemon, or lets it again. `kill` lasts until it is healed, and
 * `crash` is the fault that includes the restart.
 */
async function changeRestarts(executor: LabExecutor, fault: Fault, action: keyof typeof RESTART_SCRIPTS) {
  const { node, program = '' } = fault;
  if (!getNode(executor.lab, node).isBlank || !DAEMONS.includes(program)) return;
  // The drop-in with the last name wins.
  const path = `/run/systemd/system/${program}.service.d/zz-lab.conf`;
  await executor.run(node, shellCommand(RESTART_SCRIPTS[action], program, path));
}

/** What `svc start` prints when a program exits during start-up. */
const EARLY_EXIT_MESSAGE = 'the service exited before it was ready';

/**
 * Restarts a node or program. A program that exits immediately counts as started, and the checks evaluate the
 * consequences.
 * @throws ObservationError if it cannot be started.
 */
export async function restartFaultTarget(
  executor: LabExecutor,
  fault: Fault,
  others: readonly Fault[],
  bootTimeoutMs: number,
): Promise<TimestampUs> {
  const killed = others
    .filter((o) => o.node !== fault.node && faultDefinitions[o.kind].getNodeEffect(o) === 'exited')
    .map((o) => o.node);
  if (targetsEntireNode(fault)) {
    await reconnectNode(executor, fault.node);
    return restartExitedNodes(executor, killed, bootTimeoutMs);
  }
  if (fault.kind === 'kill') await changeRestarts(executor, fault, 'resume');
  const start = scriptCommand('restart-program', fault.program ?? '');
  const { startedAtUs, code, stderr } = await executor.tryRunTimed(fault.node, start);
  if (code !== 0 && !stderr.includes(EARLY_EXIT_MESSAGE))
    throw new ObservationError(`cannot start ${describeFaultTarget(fault)}: ${stderr.trim()}`);
  return startedAtUs;
}

/** Returns a message if a restarted program has exited again. */
export async function describeExitAfterRestart(executor: LabExecutor, fault: Fault): Promise<string | undefined> {
  if (targetsEntireNode(fault)) return undefined;
  const { stdout } = await executor.tryRun(fault.node, ['svc', 'status', fault.program ?? '']);
  return / ended/.test(stdout)
    ? `${describeFaultTarget(fault)} exited again; see \`lab logs ${executor.running.name} ${fault.node}\``
    : undefined;
}

/**
 * Starts keepalived if it has exited, as an operator would after a repair: many scripts give up by stopping it. Its child
 * processes keep their pid files for up to a second.
 */
export async function reviveKeepalived(executor: LabExecutor, { node }: Fault, others: readonly Fault[]) {
  if (others.some((other) => other.node === node && other.program === KEEPALIVED)) return;
  const command = shellCommand(
    'svc status | grep "^keepalived " | grep -qv " running " || exit 0; for _ in $(seq 50); do pidof -q keepalived || break; sleep 0.1; done; svc start keepalived',
  );
  await executor.tryRun(node, command);
}
