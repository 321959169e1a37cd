import { reloadsRoutingDaemon } from '../../cluster/faults/definitions.ts';
import { describeFaultTarget, type TimestampUs } from '../../cluster/faults/fault.ts';
import { ignoreObservationError, ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { UserFile } from '../../core/model/node.ts';
import type { Fault } from '../../core/model/step.ts';
import { STAND_IN_PATH } from '../../nodes/base/node-config.ts';
import { findProgramByProcess } from '../../programs/index.ts';
import { describeRejection } from '../edit/confirm-reloads.ts';
import { planFileUpdate } from '../edit/plan-edit.ts';
import { applyUpdate, buildRestoreCommand } from '../edit/update-node.ts';
import type { LabExecutor } from '../lab-executor.ts';
import { findUnapplied, getNodeVersion, type NodeProgramName, openProgram, reloadProgram } from '../reload.ts';

/** What came of the fault. It is for a check to judge. */
export interface ReloadInjection {
  readonly startUs: TimestampUs;
  /** When the program reacted. It may have read its files only later. */
  readonly endUs: TimestampUs;
  /** What the program printed if it found the files invalid. It then got no signal, as under HAProxy's systemd unit. */
  readonly rejection?: string;
  /** A clause that says why it has not read its files. */
  readonly problem?: string | undefined;
}

function getTarget({ node, program = '' }: Fault): NodeProgramName {
  return { node, program };
}

/** Returns the files that a fault installs, by their path in the node. */
function getFaultFiles(lab: Lab, fault: Fault): Readonly<Record<string, UserFile>> {
  const { program = '', configFile, includedFiles } = fault;
  const { programs = [], files } = getNode(lab, fault.node);
  const configPaths = programs.find(({ name }) => name === program)?.configPaths ?? [];
  const known = findProgramByProcess(program);
  // The lab may generate the main file of a proxy, as for a site of nginx.
  const mainPath =
    known?.role === 'director' ? known.path : configPaths.find((path) => files[path]?.path !== STAND_IN_PATH);
  return configFile && mainPath ? { ...includedFiles, [mainPath]: configFile } : {};
}

/** Returns the lab as it is during the fault. No fresh start with those files has been observed. */
function withFaultFiles({ proxyObservations: _, ...lab }: Lab, fault: Fault): Lab {
  const files = getFaultFiles(lab, fault);
  const nodes = lab.nodes.map((node) =>
    node.name === fault.node ? { ...node, files: { ...node.files, ...files } } : node,
  );
  return { ...lab, nodes };
}

export async function findReloadObstacle(executor: LabExecutor, fault: Fault): Promise<string | undefined> {
  const isRunning = await openProgram(executor, getTarget(fault)).isRunning();
  return isRunning ? undefined : `${describeFaultTarget(fault)} is not running`;
}

/**
 * Reloads a program, with the fault's files if it has any.
 * @throws ObservationError if the program does not react to a reload with the files that it has.
 */
export async function injectReload(executor: LabExecutor, fault: Fault): Promise<ReloadInjection> {
  const { lab } = executor;
  const target = getTarget(fault);
  if (!fault.configFile) {
    const { startUs, endUs, hasReacted, problem } = await reloadProgram(executor, target);
    // The command of a routing daemon can fail after it has applied some lines.
    if (!hasReacted && !reloadsRoutingDaemon(fault))
      throw new ObservationError(`cannot reload ${describeFaultTarget(fault)}: ${problem}`);
    return { startUs, endUs, problem };
  }
  const update = planFileUpdate(lab, target.node, getFaultFiles(lab, fault), [target.program]);
  const { rejection = '', reloads } = await applyUpdate(executor, update, fault.text);
  const [reload] = reloads;
  if (reload) return { startUs: reload.startUs, endUs: reload.endUs, problem: reload.problem };
  const nowUs = await executor.nowUs();
  const output = describeRejection(withFaultFiles(lab, fault), fault.node, rejection);
  return { startUs: nowUs, endUs: nowUs, rejection: output };
}

/** Describes how a reloaded program differs from the fault's files. */
export async function findUnappliedFaultFiles(executor: LabExecutor, fault: Fault): Promise<readonly string[]> {
  const { lab } = executor;
  const old = getNodeVersion(lab, fault.node);
  const reloaded = { ...getNodeVersion(withFaultFiles(lab, fault), fault.node), servers: fault.servers };
  return (await findUnapplied(executor, getTarget(fault), { old, new: reloaded })).differences;
}

/** Reloads a program with its original files. If it has exited, it reads those at its next start. */
export async function healReload(executor: LabExecutor, fault: Fault): Promise<TimestampUs> {
  const restoredUs = await executor.runTimed(fault.node, buildRestoreCommand(fault.text));
  const reload = await reloadProgram(executor, getTarget(fault)).catch(ignoreObservationError);
  return reload?.startUs ?? restoredUs;
}
