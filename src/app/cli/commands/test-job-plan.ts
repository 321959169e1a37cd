// Turns the command line of `lab test --on kubernetes` into a job with one shard for each lab and matrix cell.

import { dirname, resolve } from 'node:path';
import { commandError, Failure } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { runsCustomCommand } from '../../../core/model/step.ts';
import { getStateFolder } from '../../../core/util/folders.ts';
import { pathExists, recordAccesses } from '../../../core/util/safe-read.ts';
import { estimateLabMemoryMb } from '../../../deploy/pool.ts';
import { getBuildVariable } from '../../../nodes/images/custom-build.ts';
import { CLI_IMAGE, getImageTag } from '../../../nodes/images/images.ts';
import { splitIntoShards } from '../../../report/shards.ts';
import {
  findPushedImages,
  type PushedImage,
  readPushedDigests,
  resolveRegistry,
} from '../../../runtime/images/registry.ts';
import { encodeJobInput, packAccessedFiles } from '../../kubernetes/job-input.ts';
import { generateJobId, type JobSettings } from '../../kubernetes/manifests.ts';
import { BUILD_OPTIONS, loadLab } from '../../library/load-lab.ts';
import { expandMatrix, formatCellName } from '../matrix.ts';
import { loadLabDurations, type TestTarget } from '../select.ts';
import { type TestCommandOptions, toFlagName } from './test-options.ts';

/** Flags that need this machine, or tasks that know of each other. */
const LOCAL_FLAGS = ['keep', 'failFast', 'shard'] as const;

/** Flags that this process acts on. The tasks get all others. */
const CLIENT_FLAGS: readonly string[] = [
  'on',
  'dryRun',
  'captures',
  'jobs',
  'durations',
  'lastFailed',
  'report',
  'json',
  'summary',
  'verbose',
] satisfies (keyof TestCommandOptions)[];

/** The environment variables that affect what is tested. */
const TASK_VARIABLES = [...BUILD_OPTIONS.map(getBuildVariable), 'LAB_DPVS_POLLS', 'LAB_REGISTRY'];

/** A job that is ready to start. */
export interface JobPlan {
  readonly settings: JobSettings;
  /** The content of its Secret. */
  readonly input: Buffer;
  /** The absolute paths of the files in that. */
  readonly paths: readonly string[];
}

/** @throws Failure if a lab is invalid, its files are too large, a flag works only locally, or the images were not pushed. */
export function planJob(targets: readonly TestTarget[], options: TestCommandOptions): JobPlan {
  assertTasksCanRun(options);
  const pushedDigests = readPushedDigests();
  const image = findTaskImage(pushedDigests);
  // Loading a lab sets the variables of its matrix cell, so they are read first.
  const environment = readTaskEnvironment();
  const builds = listLocalBuilds(options).map((path) => ({ path, error: undefined }));
  const { value: tasks, accesses } = recordAccesses(() => targets.flatMap((target) => loadTasks(target, options)));
  const names = tasks.map(({ name }) => name);
  const duplicate = names.find((name, i) => names.indexOf(name) !== i);
  if (duplicate !== undefined) throw commandError(`lab "${duplicate}" is specified twice`);

  // The cluster starts tasks in the order of their indexes, and shards have the longest labs first.
  const labs = splitIntoShards(names, names.length, loadLabDurations(options.durations)).flat();
  const files = packAccessedFiles([...accesses, ...builds]);
  const args = formatTaskArguments(targets, options);
  const input = encodeJobInput({ labs, args, folder: resolve(), environment, pushedDigests, ...files });
  const settings = {
    id: generateJobId(),
    labs,
    image,
    // All pods of a Job are alike.
    memoryMb: Math.max(...tasks.map(({ lab }) => estimateLabMemoryMb(lab))),
    parallelism: Math.min(options.jobs ?? labs.length, labs.length),
    claim: options.captures,
  };
  return { settings, input, paths: files.files.map(({ path }) => path) };
}

function assertTasksCanRun(options: TestCommandOptions): void {
  const flags = LOCAL_FLAGS.filter((flag) => options[flag] !== undefined).map(toFlagName);
  // A task would test the lab with both drivers, whichever failed.
  if (options.lastFailed !== undefined && options.driver === 'both') flags.push('--last-failed with --driver both');
  if (flags.length > 0)
    throw commandError(`${flags.join(', ')} cannot be used with --on`, 'remove it, or test on this machine');
}

/** Finds the CLI image in the registry, preferring the local architecture. */
function findTaskImage(pushedDigests: Readonly<Record<string, string>>): PushedImage {
  const registry = resolveRegistry();
  if (registry === undefined)
    throw commandError(
      'pods pull their images from a registry, but none is configured',
      'set LAB_REGISTRY, then run `lab images push`',
    );
  const tag = getImageTag(CLI_IMAGE);
  const images = findPushedImages(tag, registry, pushedDigests);
  const localArch = process.arch === 'x64' ? 'amd64' : process.arch;
  const image = images.find(({ arch }) => arch === localArch) ?? images[0];
  if (!image)
    throw commandError(
      `pods need ${tag}, but there is no record that it was pushed to ${registry}`,
      'run `lab images build --all`, then `lab images push`',
    );
  return image;
}

function readTaskEnvironment(): Record<string, string> {
  // The state folder has the labs that were imported from loose files, and lists the files that each may read.
  const environment: Record<string, string> = { XDG_STATE_HOME: resolve(dirname(getStateFolder())) };
  for (const name of TASK_VARIABLES) {
    const value = process.env[name];
    if (value !== undefined) environment[name] = value;
  }
  return environment;
}

/** Returns the absolute paths of the builds that flags, matrix axes and environment variables select. */
function listLocalBuilds(options: TestCommandOptions): readonly string[] {
  const cells = expandMatrix(options.matrix ?? [], options);
  const values = BUILD_OPTIONS.flatMap((name) =>
    cells.map((cell) => cell.options[name] ?? options[name] ?? process.env[getBuildVariable(name)] ?? ''),
  );
  return values.filter((value) => pathExists(value)).map((value) => resolve(value));
}

/** A task gets only files, so it would test empty nodes in place of those that run on this machine. */
function assertNeedsNoTypedWork({ name, nodes, scenario }: Lab): void {
  const directors = nodes.filter(({ isBlank, kind }) => isBlank && kind === 'director');
  const isConfigured = (node: LabNode) =>
    node.restore !== undefined || Object.keys(node.files).length > 0 || runsCustomCommand(node, scenario);
  if (directors.length === 0 || directors.some(isConfigured)) return;
  throw commandError(
    `a pod cannot read what was typed into the blank nodes of "${name}"`,
    `run \`lab save ${name}\`, and test the saved folder`,
  );
}

/** Loads a lab as each of its tasks will. `name` is the one in the report. */
function loadTasks(target: TestTarget, options: TestCommandOptions): readonly { name: string; lab: Lab }[] {
  const lab = loadLab(target.argument, target, { printWarnings: true });
  assertNeedsNoTypedWork(lab);
  if (!options.matrix) return [{ name: lab.name, lab }];
  return expandMatrix(options.matrix, options).map((cell) => {
    const name = formatCellName(lab.name, cell);
    try {
      return { name, lab: loadLab(target.argument, { ...target, ...cell.options, name }) };
    } catch (error) {
      // The task reports that the lab is invalid in this cell.
      if (error instanceof Failure && error.reason === 'invalid-lab-file') return { name, lab };
      throw error;
    }
  });
}

/** Returns the arguments of `lab test` that select the same labs, and test them in the same way. */
function formatTaskArguments(targets: readonly TestTarget[], options: TestCommandOptions): readonly string[] {
  const { all, bundled, grep, timeout, matrix = [], ...others } = options;
  const args = [`--timeout=${timeout}ms`, ...matrix.map(({ name, values }) => `--matrix=${name}=${values.join(',')}`)];
  if (grep) args.push(`--grep=${grep.source}`);
  for (const [name, value] of Object.entries(others))
    if (!CLIENT_FLAGS.includes(name)) args.push(value === true ? toFlagName(name) : `${toFlagName(name)}=${value}`);
  // Unlike a list of labs, these flags skip the labs that need DPVS.
  if ((all || bundled) && options.lastFailed === undefined) return [...args, bundled ? '--bundled' : '--all'];
  return [...args, '--', ...new Set(targets.map(({ argument }) => argument))];
}
