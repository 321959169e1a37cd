// Reboots a blank node, and gives it back what did not last. The earlier state is kept in the node and the reboot in the journal,
// so that `lab heal` or the next test can finish after an interruption.

import * as z from 'zod';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { RESTORE_FILE } from '../../core/model/machine.ts';
import { minBootTimeoutMs } from '../../core/model/node.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import type { RebootEntry } from '../changes.ts';
import type { LabExecutor } from '../lab-executor.ts';
import { waitFor } from '../wait.ts';
import { type BootState, compareBoots, type Differences } from './differences.ts';
import { listUnsupportedState } from './restore-script.ts';
import { parseLinks } from './state.ts';
import { readTypedState } from './unsaved.ts';

const STATE_FILE = '/lab/machine/before-reboot';
const SECTIONS_SCHEMA = z.record(z.string(), z.array(z.string()));
const STATE_SCHEMA = z.object({ bootId: z.string(), initial: SECTIONS_SCHEMA, state: SECTIONS_SCHEMA });
/** The virtual devices that have no settings beyond those that `lab save` knows. */
const SIMPLE_DEVICES = ['dummy', 'vlan', 'macvlan', 'ipip', 'gre', 'gretap', 'erspan', 'sit', 'ip6tnl', 'ip6gre'];
/** One command can undo another, as when a service starts and loads its own rules. */
const RESTORE_ROUNDS = 2;
const POLL_INTERVAL_MS = 3000;

export interface RebootResult {
  /** What did not last. */
  readonly lost: readonly string[];
  /** What of that could not be brought back. */
  readonly unrestored: readonly string[];
}

export function readBootState(executor: LabExecutor, node: string): Promise<BootState> {
  return readTypedState(executor, node, ['network', 'programs']);
}

/** Lists what a node would lose for good in a reboot. */
export async function listRebootObstacles(executor: LabExecutor, node: string, { initial, state }: BootState) {
  const devices = parseLinks(state).flatMap(({ ifname, address, linkinfo }) => {
    const original = parseLinks(initial).find((link) => link.ifname === ifname);
    if (original) return original.address === address ? [] : `the MAC address of ${ifname}`;
    return SIMPLE_DEVICES.includes(linkinfo?.info_kind ?? '') ? [] : `the device ${ifname}`;
  });
  const others = await executor.run(node, scriptCommand('volatile', 'list_obstacles'));
  return [...others.split('\n').filter(Boolean), ...listUnsupportedState(initial, state), ...devices];
}

/** Waits until systemd is neither stopping nor starting, and returns the ID of that boot. */
async function waitForBoot(executor: LabExecutor, node: string): Promise<string> {
  const inGuest = shellCommand(
    'systemctl is-system-running | grep -qxE "running|degraded"; cat /proc/sys/kernel/random/boot_id',
  );
  // A guest that shuts down never answers.
  const command = shellCommand('timeout -s KILL 15 nodectl exec -- "$@" < /dev/null || true', ...inGuest);
  let bootId = '';
  const hasBooted = async () => {
    bootId = (await executor.runTimedWithOutput(node, command, { outsideGuest: true })).stdout.trim();
    return bootId !== '';
  };
  const timeoutMs = minBootTimeoutMs(executor.lab.nodes);
  if (await waitFor(executor, hasBooted, { timeoutMs, intervalMs: 1000 })) return bootId;
  throw new ObservationError(`${node} has not finished booting after ${timeoutMs / 1000} s`);
}

/** Waits until a node is as it was, and returns the differences that are left when its time is over. */
async function waitForState(executor: LabExecutor, { rebooted, settleMs }: RebootEntry, before: BootState) {
  const deadlineMs = executor.clock.nowMs() + settleMs;
  for (;;) {
    // A reading takes seconds, so the last one has to begin after the deadline.
    const isLast = executor.clock.nowMs() >= deadlineMs;
    const differences = compareBoots(before, await readBootState(executor, rebooted));
    if (isLast || differences.lost.length === 0) return differences;
    await executor.clock.sleep(POLL_INTERVAL_MS, executor.signal);
  }
}

/** Runs all commands, even if one fails or this process is killed. */
async function restore(executor: LabExecutor, node: string, { commands }: Differences): Promise<void> {
  const script = [scriptCommand('volatile', 'restore').join(' '), ...commands, ''].join('\n');
  const command = shellCommand(
    'cat > "$1"; setsid --fork --wait bash "$1" < /dev/null > "$1.log" 2>&1 || true',
    RESTORE_FILE,
  );
  await executor.run(node, command, Buffer.from(script));
}

async function finishReboot(executor: LabExecutor, entry: RebootEntry): Promise<RebootResult | undefined> {
  const node = entry.rebooted;
  const bootId = await waitForBoot(executor, node);
  const before = parseJsonWithSchema(STATE_SCHEMA, await executor.run(node, ['cat', STATE_FILE]));
  if (!before) throw new ObservationError(`cannot read ${STATE_FILE} on ${node}`);
  if (bootId === before.bootId) return undefined;
  let differences = await waitForState(executor, entry, before);
  const { lost } = differences;
  for (let round = 0; round < RESTORE_ROUNDS; round++) {
    await restore(executor, node, differences);
    if (lost.length > 0) differences = await waitForState(executor, entry, before);
    if (differences.lost.length === 0) break;
  }
  return { lost, unrestored: differences.lost };
}

function toUndoableChange(change: RebootEntry) {
  return { change, undo: (executor: LabExecutor) => finishReboot(executor, change) };
}

/** Waits for the end of a reboot, and restores the node. Returns undefined if it has not rebooted. */
export async function undoReboot(executor: LabExecutor, entry: RebootEntry): Promise<RebootResult | undefined> {
  const timeoutMs = minBootTimeoutMs(executor.lab.nodes) + (1 + RESTORE_ROUNDS) * entry.settleMs;
  const [result] = await executor.changes.undo([toUndoableChange(entry)], timeoutMs);
  return result;
}

/**
 * @param settleMs How long after the boot its programs may take to return to their state.
 * @throws ObservationError if the node does not reboot, or does not come back.
 */
export async function rebootMachine(executor: LabExecutor, node: string, before: BootState, settleMs: number) {
  const bootId = await waitForBoot(executor, node);
  await executor.run(node, scriptCommand('volatile', 'save'));
  await executor.run(
    node,
    shellCommand('cat > "$1"; sync', STATE_FILE),
    Buffer.from(JSON.stringify({ ...before, bootId })),
  );
  const change = { what: `the reboot of ${node}`, rebooted: node, settleMs };
  // Unlike `reboot`, this returns only once systemd reports that it is stopping.
  const command = ['systemctl', 'start', '--no-block', '--job-mode=replace-irreversibly', 'reboot.target'];
  await executor.changes.apply([toUndoableChange(change)], (changeExecutor) => changeExecutor.tryRun(node, command));
  const result = await undoReboot(executor, change);
  if (!result) throw new ObservationError(`${node} did not reboot`);
  return result;
}
