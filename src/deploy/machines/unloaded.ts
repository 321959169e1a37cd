// Keeps a test in real time from loading an edit that the user has not loaded. The test would otherwise judge, and leave
// behind, another cluster than the one that was running.

import { isDeepStrictEqual } from 'node:util';
import { environmentError } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import { hasTypedWork } from '../../core/model/machine.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { LabExecutor } from '../lab-executor.ts';
import { listFrrStatements } from './restore-script.ts';
import { readParts } from './state.ts';

const FRR_FILE = '/etc/frr/frr.conf';
/** Prints a file if it has changed since systemd last started or reloaded FRR. */
const PRINT_IF_NEWER_THAN_FRR = `journalctl --quiet --unit frr --grep '^(Started|Reloaded)' --lines 1 --output short-unix |
  while read -r time _; do find "$1" -newerct "@$time"; done`;

/** A file of a node that a program has not read since it was edited. */
export interface UnloadedFile {
  readonly node: string;
  readonly path: string;
}

async function listUnloadedFiles(executor: LabExecutor, node: string): Promise<readonly UnloadedFile[]> {
  const state = await readParts(executor, node, ['programs', 'read_history']);
  const paths = new Set(state['unloaded-files']);
  // vtysh's `write` also changes FRR's file, so its age alone says nothing.
  const { frr: running, 'frr-file': saved } = state;
  if (running && saved && !isDeepStrictEqual(listFrrStatements(running), listFrrStatements(saved))) {
    const newer = await executor.run(node, shellCommand(PRINT_IF_NEWER_THAN_FRR, FRR_FILE));
    if (newer.includes(FRR_FILE)) paths.add(FRR_FILE);
  }
  return [...paths].map((path) => ({ node, path }));
}

function toFinding({ node, path }: UnloadedFile): FileFinding {
  const remedy = path === FRR_FILE ? 'reload FRR, or run `vtysh -c write`' : 'reload or restart its program';
  const actual = `${node} does not run what is now in this file, and a fault could load it, so none was injected; ${remedy}`;
  return { id: 'files.loaded', subject: `${node}:${path}`, verdict: 'inconclusive', actual, node };
}

/**
 * Returns a lab whose scenario ends before its first fault, with an inconclusive finding for each file. No fault is safe: a
 * notify script or a cluster manager may respond to any of them by restarting a program.
 * @throws Failure if no step is left to report the findings.
 */
export function stopBeforeFaults(lab: Lab, files: readonly UnloadedFile[]): Lab {
  if (files.length === 0) return lab;
  const findings = files.map(toFinding);
  const firstFault = lab.scenario.findIndex(({ kind }) => kind === 'fault' || kind === 'change');
  const scenario = firstFault < 0 ? lab.scenario : lab.scenario.slice(0, firstFault);
  if (scenario.length === 0)
    throw environmentError('unloaded-file', findings.map(({ subject, actual }) => `${subject}: ${actual}`).join('\n'));
  return { ...lab, scenario, findings: [...(lab.findings ?? []), ...findings] };
}

/**
 * Applies `stopBeforeFaults` with the files that the user's blank nodes have not loaded.
 * @throws ObservationError if a node does not respond.
 */
export async function protectUnloadedEdits(executor: LabExecutor, lab: Lab): Promise<Lab> {
  const reads = lab.nodes.filter(hasTypedWork).map(({ name }) => listUnloadedFiles(executor, name));
  return stopBeforeFaults(lab, (await Promise.all(reads)).flat());
}
