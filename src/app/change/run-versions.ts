// Runs the labs of a change's test, each with a name and a report folder of its own.

import { join } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import { getRequestLabel, mapVersions, type Versions } from '../../core/model/change.ts';
import { withoutFindings } from '../../core/model/findings.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import { ALIKE_SERVICES } from '../../core/model/service-classes.ts';
import { formatMs } from '../../core/net/duration.ts';
import { pluralize } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { prepareOutputPath } from '../../core/util/safe-files.ts';
import { ensureLabImages } from '../../deploy/lifecycle.ts';
import { waitForAll } from '../../deploy/wait.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { listBlockedSteps, runVersion, type VersionRun } from '../../verify/change/runs.ts';
import { getStepKey, selectServices } from '../../verify/change/scenarios.ts';
import { chooseClock } from '../../verify/scenario/choose-clock.ts';
import type { LabCopy } from '../../verify/scenario/copy-lab.ts';
import { observeLab } from '../../verify/scenario/observe-lab.ts';
import type { TestRun } from '../../verify/scenario/plan-run.ts';
import { createSummarizer } from '../library/summarize.ts';

export interface RunOptions
  extends Pick<TestRun, 'argument' | 'strict' | 'maxOutageMs' | 'bootTimeoutMs' | 'clock' | 'seed' | 'evidence'> {
  readonly engine: Engine;
  readonly emit: EventSink;
  readonly signal: AbortSignal;
  /** The arguments with which `lab up` starts the new version. */
  readonly upArguments?: readonly string[];
  /** Each run gets a subfolder. */
  readonly folder: string;
  /** With 1, the versions do not run at the same time. */
  readonly jobs?: number | undefined;
  /** All runs share it, so that chance does not pass for a difference. */
  readonly defaultSeed: number;
  /** Set if the versions have blank nodes, and run as copies. */
  readonly copies?: Versions<LabCopy> | undefined;
}

/** The old version cannot serve as a baseline. */
export class InvalidBaselineError extends Error {}

/** @throws InvalidBaselineError in place of a Failure that the user's files cause. */
export function blameBaseline(error: unknown): never {
  const isAboutFiles = error instanceof Failure && (error.kind === 'failed' || error.kind === 'usage');
  throw isAboutFiles ? new InvalidBaselineError(error.message) : error;
}

/**
 * Runs the proxies and scripts of both versions to see what they need, and builds the images.
 * @throws InvalidBaselineError if the old ones do not start.
 */
export async function observeVersions(loaded: Versions<Lab>, options: RunOptions): Promise<Versions<Lab>> {
  const { engine, emit, jobs } = options;
  const observeOld = () => observeLab(engine, withSuffix(loaded.old, 'old'), options).catch(blameBaseline);
  const observeNew = () => observeLab(engine, withSuffix(loaded.new, 'new'), options);
  const observed = await runForBoth({ old: observeOld, new: observeNew }, jobs !== 1);
  if (observed.old.proxyRejection) throw new InvalidBaselineError(observed.old.proxyRejection.message);

  const labs = mapVersions((version) => ({ ...observed[version], name: loaded.new.name }));
  for (const lab of Object.values(labs)) await ensureLabImages(engine, lab, emit);
  return labs;
}

/**
 * Tests each version from a fresh start.
 * @param previous The whole old version, with which a diagnosis compares the new one.
 * @param suffix Tells the runs from earlier ones.
 * @throws InvalidBaselineError if the old version does not start.
 */
export async function runVersions(
  labs: Versions<Lab>,
  previous: Lab,
  options: RunOptions,
  suffix = '',
): Promise<Versions<VersionRun>> {
  // A version that does not start needs no comparison.
  const baseline = labs.new.proxyRejection ? { ...labs.old, scenario: labs.old.scenario.slice(0, 1) } : labs.old;
  const { copies } = options;
  const runOld = async () => requireBaseline(await runLab(baseline, `old${suffix}`, options, { copy: copies?.old }));
  const runNew = () => runLab(labs.new, `new${suffix}`, options, { copy: copies?.new, previous });
  // In virtual time, two labs cannot disturb each other.
  const clocks = await Promise.all(Object.values(labs).map((lab) => chooseClock(options.engine, lab, options, false)));
  return runForBoth({ old: runOld, new: runNew }, options.jobs !== 1 && !clocks.includes('real'));
}

function requireBaseline(run: VersionRun): VersionRun {
  const { failure, lab } = run;
  if (failure instanceof Failure && failure.kind === 'failed') blameBaseline(failure);
  if (failure) throw failure;
  const fatal = lab.findings?.find(({ isFatal }) => isFatal);
  if (fatal) throw new InvalidBaselineError(`${fatal.subject}: ${fatal.actual}`);
  return run;
}

/**
 * An old failure can block later faults, and so hide a new one. This runs them in fresh labs, with the services that work.
 * @returns The runs with those results in place of the blocked ones, or undefined if there is nothing to gain.
 */
export async function runBlockedSteps(
  runs: Versions<VersionRun>,
  previous: Lab,
  options: RunOptions,
  round: number,
): Promise<Versions<VersionRun> | undefined> {
  const blocked = listBlockedInEither(runs);
  const broken = Object.values(runs).flatMap(listBrokenServices);
  const labs = mapVersions((version) => selectSteps(runs[version].lab, blocked, broken));
  if (labs.new.scenario.length === 0) return undefined;

  const reruns = await runVersions(labs, previous, options, `-${round}`);
  if (reruns.new.failure) throw reruns.new.failure;
  if (listBlockedInEither(reruns).length === blocked.length) return undefined;
  return mapVersions((version) => replaceSteps(runs[version], blocked, reruns[version]));
}

function listBlockedInEither(runs: Versions<VersionRun>): readonly string[] {
  return [...new Set(Object.values(runs).flatMap(listBlockedSteps))];
}

/** Lists the labels of the services that fail without any fault. */
function listBrokenServices({ results }: VersionRun): readonly string[] {
  const responses = results.filter(({ id }) => id === 'service.responds');
  const firstResponses = uniqueBy(responses, ({ subject, unpassedServices }) =>
    unpassedServices ? ALIKE_SERVICES : subject,
  );
  const failures = firstResponses.filter(({ verdict }) => verdict !== 'passed');
  return failures.flatMap(({ subject, unpassedServices = [subject] }) => unpassedServices);
}

/** Returns a lab with only these steps, and without the broken services. Its findings have been reported already. */
function selectSteps(lab: Lab, stepKeys: readonly string[], brokenLabels: readonly string[]): Lab {
  const scenario = lab.scenario.filter((step) => stepKeys.includes(getStepKey(lab, step)));
  const working = listServices(lab).filter((service) => !brokenLabels.includes(getRequestLabel(service)));
  const names = working.map(({ name }) => name);
  return selectServices({ ...withoutFindings(lab), scenario }, names);
}

function replaceSteps(run: VersionRun, stepKeys: readonly string[], rerun: VersionRun): VersionRun {
  const kept = run.results.filter(({ stepKey }) => !stepKeys.includes(stepKey));
  const diagnoses = [...run.report.diagnoses, ...rerun.report.diagnoses];
  return { ...run, report: { ...run.report, diagnoses }, results: [...kept, ...rerun.results] };
}

/**
 * @param origin.previous If given, the diagnosis of a failure tries the lines that have changed since that version.
 * @param origin.copy What the nodes start from, if the lab has blank ones.
 */
export function runLab(
  lab: Lab,
  name: string,
  options: RunOptions,
  { previous, copy }: Pick<TestRun, 'previous' | 'copy'>,
): Promise<VersionRun> {
  const { engine, emit, signal, folder, upArguments, copies: _, ...settings } = options;
  const named = withSuffix(lab, name);
  const run = {
    ...settings,
    // The steps have been selected already.
    grep: undefined,
    lab: named,
    copy: copy && { ...copy, declared: { ...copy.declared, name: named.name } },
    report: prepareOutputPath(join(folder, name)),
    alreadyRunning: false,
    keep: false,
    bail: false,
    previous,
    skipsExperiments: !previous,
    // The files of the old version are gone after the test.
    summarize: createSummarizer({ alreadyRunning: false, upArguments: previous && upArguments }),
  };
  return runVersion(engine, run, showProgress(lab, name, emit), signal);
}

/** Shows only a run's progress. Its results mean little until they are compared. */
function showProgress(lab: Lab, name: string, emit: EventSink): EventSink {
  return (event) => {
    if (event.type === 'retry' || event.type === 'cleanup-failed') emit(event);
    if (event.type === 'step') {
      const position = `${event.progress?.number}/${event.progress?.total}`;
      emit({ type: 'wait', lab: event.lab, text: `${name} [${position}] ${event.title}` });
    }
    if (event.type === 'summary') {
      const steps = pluralize(lab.scenario.length, 'step');
      const seed = event.virtualTime ? `, seed ${event.virtualTime.seed}` : '';
      emit({ type: 'note', text: `${name}: ${steps} in ${formatMs(event.ms)}${seed}` });
    }
  };
}

export function withSuffix(lab: Lab, suffix: string): Lab {
  return { ...lab, name: `${lab.name.slice(0, 28)}-${suffix}` };
}

/** Settles only when both have ended, so that no lab is left behind. */
export async function runForBoth<T>(tasks: Versions<() => Promise<T>>, inParallel: boolean): Promise<Versions<T>> {
  const old = tasks.old();
  if (!inParallel) await old;
  const current = tasks.new();
  await waitForAll([old, current]);
  return { old: await old, new: await current };
}
