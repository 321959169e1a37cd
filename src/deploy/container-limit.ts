// In real time, each node is a container. A machine that is given too many stops responding for minutes.

import { environmentError, type Failure, usageError } from '../core/errors/failure.ts';
import type { Lab } from '../core/model/lab.ts';
import { pluralize } from '../core/text/format.ts';
import type { Engine, EngineInfo } from '../runtime/engine/engine.ts';
import { estimateLabMemoryMb } from './pool.ts';

/** Any machine may try a lab of this size, so that the engine need not be asked. */
const SMALL_LAB_CONTAINERS = 32;
/** Starting or removing a container takes about half a CPU-second, so this many take half a minute. */
const CONTAINERS_PER_CPU = 64;
const LIMIT_VARIABLE = 'LAB_MAX_CONTAINERS';

/** Includes the fabric. */
function countContainers({ nodes }: Lab): number {
  return nodes.length + 1;
}

/** @throws Failure if the variable is invalid. */
function readLimitVariable(): number | undefined {
  const text = process.env[LIMIT_VARIABLE];
  if (!text) return undefined;
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw usageError(
    'invalid-max-containers',
    `${LIMIT_VARIABLE}: expected a positive integer, not "${text}"`,
    'correct it or unset it',
  );
}

function formatGigabytes(megabytes: number): string {
  return `${(megabytes / 1024).toFixed(1)} GB`;
}

/** Says what a lab needs and what the machine has, unless that is enough. */
function describeShortage(lab: Lab, { cpus, memory }: EngineInfo): string | undefined {
  const containers = countContainers(lab);
  const neededMb = estimateLabMemoryMb(lab);
  const machineMb = memory / 2 ** 20;
  const maxContainers = CONTAINERS_PER_CPU * cpus;
  if (containers <= maxContainers && neededMb <= machineMb) return undefined;
  const neededCpus = pluralize(Math.ceil(containers / CONTAINERS_PER_CPU), 'CPU');
  const needs = `${pluralize(containers, 'container')}, for which it takes ${neededCpus} and about ${formatGigabytes(neededMb)} of memory`;
  return `${needs}, but the engine's machine has ${pluralize(cpus, 'CPU')} and ${formatGigabytes(machineMb)}`;
}

/**
 * Returns the error for a lab that is too large to run on this engine in real time, or undefined if it fits.
 * @param cause Why the lab does not run in virtual time, if that was tried.
 * @throws Failure if $LAB_MAX_CONTAINERS is invalid.
 */
export async function findContainerShortage(engine: Engine, lab: Lab, cause?: string): Promise<Failure | undefined> {
  const containers = countContainers(lab);
  const limit = readLimitVariable();
  if (engine.clock.isVirtual || containers <= (limit ?? SMALL_LAB_CONTAINERS)) return undefined;
  const shortage =
    limit === undefined
      ? describeShortage(lab, await engine.info())
      : `${pluralize(containers, 'container')}, but ${LIMIT_VARIABLE} is ${limit}`;
  if (shortage === undefined) return undefined;
  const problem = `in real time, ${lab.name} needs ${shortage}`;
  const remedies = `a larger machine or fewer servers, or set ${LIMIT_VARIABLE}=${containers} to try anyway`;
  return cause === undefined
    ? environmentError('too-many-containers', problem, `use \`lab test\` in virtual time, ${remedies}`)
    : environmentError('too-many-containers', `${cause}\n     ${problem}`, `use ${remedies}`);
}
