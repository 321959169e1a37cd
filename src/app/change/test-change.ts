// Tests a change: each version from a fresh start, and then the rollout from one to the other.

import { join } from 'node:path';
import { explainDifferentMachines, listNewSupplies } from '../../cluster/versions.ts';
import { Failure } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import { getRequestLabel, mapVersions, type Version, type Versions } from '../../core/model/change.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { formatList, pluralize } from '../../core/text/format.ts';
import { maskCredentials } from '../../core/text/secrets.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { prepareOutputPath } from '../../core/util/safe-files.ts';
import { ensureLabImages } from '../../deploy/lifecycle.ts';
import { waitForAll } from '../../deploy/wait.ts';
import { compareBehaviour, formatLocations } from '../../report/change/behaviour.ts';
import { compareChecks, compareOutages, listRolloutStages } from '../../report/change/checks.ts';
import type { ChangeEntry, Section } from '../../report/change/entries.ts';
import { describeEnvironmentChanges } from '../../report/compare.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { formatFirstItems } from '../../verify/analysis/requests.ts';
import { type ChangedLine, type FilePair, listChangedLines } from '../../verify/change/lines.ts';
import { buildRolloutLab, planRolloutSteps } from '../../verify/change/rollout.ts';
import { listBlockedSteps, runVersion, type VersionRun } from '../../verify/change/runs.ts';
import { getStepKey, planComparison, selectServices } from '../../verify/change/scenarios.ts';
import type { Report } from '../../verify/results/history.ts';
import { listDiagnosisDetails } from '../../verify/results/report.ts';
import { chooseClock, createSeed } from '../../verify/scenario/choose-clock.ts';
import { observeLab } from '../../verify/scenario/observe-lab.ts';
import type { TestRun } from '../../verify/scenario/test-lab.ts';

export interface ChangeOptions extends Pick<TestRun, 'argument' | 'strict' | 'bootTimeoutMs' | 'clock' | 'seed'> {
  readonly engine: Engine;
  readonly emit: EventSink;
  readonly signal: AbortSignal;
  /** Each run gets a subfolder. */
  readonly folder: string;
  /** With 1, the versions do not run at the same time. */
  readonly jobs?: number | undefined;
  /** The values of `--accept`. */
  readonly accepted: readonly string[];
}

/** The old version cannot serve as a baseline. */
export class InvalidBaselineError extends Error {}

/** @throws InvalidBaselineError in place of a Failure that the user's files cause. */
export function blameBaseline(error: unknown): never {
  const isAboutFiles = error instanceof Failure && (error.kind === 'failed' || error.kind === 'usage');
  throw isAboutFiles ? new InvalidBaselineError(error.message) : error;
}

function note(section: Section, text: string, details?: readonly string[]): ChangeEntry {
  return { section, kind: 'note', text, details };
}

/**
 * @param loaded The labs before their proxies and scripts have been observed.
 * @returns The findings, and the report of the new version's first run.
 * @throws InvalidBaselineError if the old version does not start, and Failure if this machine cannot run the new one.
 */
export async function testChange(
  loaded: Versions<Lab>,
  files: readonly FilePair[],
  options: ChangeOptions,
): Promise<{ readonly entries: readonly ChangeEntry[]; readonly report: Report }> {
  const { engine, emit } = options;
  const observe = (version: Version) => observeLab(engine, withSuffix(loaded[version], version), options);
  const observed = await runForBoth(
    () => observe('old').catch(blameBaseline),
    () => observe('new'),
    options.jobs !== 1,
  );
  const labs = mapVersions((version) => ({ ...observed[version], name: loaded.new.name }));
  if (labs.old.proxyRejection) throw new InvalidBaselineError(labs.old.proxyRejection.message);
  for (const lab of Object.values(labs)) await ensureLabImages(engine, lab, emit);
  const lines = listChangedLines(files, labs);
  const listeners = (loaded.old.proxies ?? []).flatMap(({ hints }) => hints?.listeners ?? []);
  const test = new ChangeTest(
    labs,
    lines,
    listeners.flatMap((l) => (l.isTransparent ? [] : l.port)),
    options,
  );
  const { entries, report } = await test.run(lines);
  return { entries: [...lines.map(describeLine), ...entries], report };
}

function withSuffix(lab: Lab, suffix: string): Lab {
  return { ...lab, name: `${lab.name.slice(0, 28)}-${suffix}` };
}

/** Settles only when both have ended, so that no lab is left behind. */
async function runForBoth<T>(
  runOld: () => Promise<T>,
  runNew: () => Promise<T>,
  inParallel: boolean,
): Promise<Versions<T>> {
  const old = runOld();
  if (!inParallel) await old;
  const current = runNew();
  await waitForAll([old, current]);
  return { old: await old, new: await current };
}

function describeLine({ file, line, before, after, mayBeSecret }: ChangedLine): ChangeEntry {
  const show = (text = '') => maskCredentials(text.replaceAll(/[ \t]+/g, ' '));
  const text = `${file}:${line}${mayBeSecret ? '' : `  ${show(after ?? before)}`}`;
  if (before === undefined || after === undefined)
    return { section: 'lines', kind: before ? 'removed' : 'added', text };
  return { section: 'lines', kind: 'changed', text, details: mayBeSecret ? [] : [`was: ${show(before)}`] };
}

class ChangeTest {
  readonly #labs: Versions<Lab>;
  readonly #lines: readonly ChangedLine[];
  readonly #httpPorts: readonly number[];
  readonly #options: ChangeOptions;
  readonly #seed = createSeed();

  constructor(
    labs: Versions<Lab>,
    lines: readonly ChangedLine[],
    httpPorts: readonly number[],
    options: ChangeOptions,
  ) {
    this.#labs = labs;
    this.#lines = lines;
    this.#httpPorts = httpPorts;
    this.#options = options;
  }

  /** @param scope The lines that decide which steps run. Without them, all do. */
  async run(scope: readonly ChangedLine[] | undefined): Promise<{ entries: readonly ChangeEntry[]; report: Report }> {
    const [labs, lines] = [this.#labs, this.#lines];
    const planned = planComparison(labs, scope);
    let runs = await this.#runBoth(planned, '');
    const { report, failure } = runs.new;
    if (failure instanceof Failure && failure.kind === 'failed') {
      const details = [...failure.message.split('\n').slice(0, 12), ...(failure.hint ? [failure.hint] : [])];
      return {
        entries: [{ section: 'checks', kind: 'failed', text: 'the new version does not start', details }],
        report,
      };
    }
    if (failure) throw failure;
    const snapshots = runs.old.snapshot && runs.new.snapshot && { old: runs.old.snapshot, new: runs.new.snapshot };
    const behaviour = snapshots ? compareBehaviour(labs, snapshots, lines) : [];
    const compare = () => [...behaviour, ...compareChecks(runs, lines), ...compareOutages(runs, lines)];
    const hasFailed = () =>
      compare().some(({ kind, names }) => kind === 'failed' && !names?.some((n) => this.#options.accepted.includes(n)));
    for (let round = 2; !hasFailed(); round++) {
      const completed = await this.#runBlockedSteps(runs, round);
      if (!completed) break;
      runs = completed;
    }
    const obstacle = labs.old.startsUnconfigured ? 'the scenario sets the services up' : explainDifferentMachines(labs);
    let stages: readonly ChangeEntry[];
    if (hasFailed()) stages = [note('skipped', 'the rollout, because the new version fails')];
    else if (!snapshots || obstacle) {
      const text = `it was not tested: ${obstacle ?? "the lab's state could not be read"}`;
      stages = [{ section: 'rollout', kind: 'inconclusive', text, names: snapshots && ['rollout'] }];
    } else if (planRolloutSteps(labs)[0]) {
      const rollout = await this.#runLab(buildRolloutLab(labs, runs, snapshots, this.#httpPorts), 'rollout');
      // Only the failovers of both versions can tell whether that is an old weakness.
      const needsBaseline = rollout.results.some(
        ({ id, verdict }) => id === 'rollout.failover' && verdict === 'failed',
      );
      if (needsBaseline && listSkippedSteps(labs.new, planned.new)[0]) return this.run(undefined);
      stages = listRolloutStages(rollout);
    } else stages = [note('rollout', 'no node changes')];
    const entries = [...listSoftwareChanges(runs), ...listCauses(runs, compare()), ...compare(), ...stages];
    const gaps = hasFailed() ? [] : [...listUnexplainedLines(lines, entries), ...listGaps(labs, runs, lines)];
    return { entries: [...entries, ...gaps], report };
  }

  #runLab(lab: Lab, name: string, previous?: Lab): Promise<VersionRun> {
    const { engine, emit, signal, folder, ...settings } = this.#options;
    const run = {
      ...settings,
      lab: withSuffix(lab, name),
      report: prepareOutputPath(join(folder, name)),
      ...{ alreadyRunning: false, keep: false, bail: false, defaultSeed: this.#seed, previous },
      skipsExperiments: !previous,
    };
    const showProgress: EventSink = (event) => {
      if (event.type === 'retry' || event.type === 'cleanup-failed') emit(event);
      if (event.type === 'step')
        emit({
          type: 'wait',
          lab: event.lab,
          text: `${name} [${event.progress?.number}/${event.progress?.total}] ${event.title}`,
        });
      if (event.type === 'summary')
        emit({
          type: 'note',
          text: `${name}: ${pluralize(lab.scenario.length, 'step')} in ${formatMs(event.ms)}${event.virtualTime ? `, seed ${event.virtualTime.seed}` : ''}`,
        });
    };
    return runVersion(engine, run, showProgress, signal);
  }

  /** In virtual time, two labs cannot disturb each other. */
  async #runBoth(labs: Versions<Lab>, suffix: string): Promise<Versions<VersionRun>> {
    const { engine, jobs } = this.#options;
    const clocks = await Promise.all(Object.values(labs).map((lab) => chooseClock(engine, lab, this.#options, false)));
    // A version that does not start needs no comparison.
    const baseline = labs.new.proxyRejection ? { ...labs.old, scenario: labs.old.scenario.slice(0, 1) } : labs.old;
    const runOld = async () => {
      const run = await this.#runLab(baseline, `old${suffix}`);
      if (run.failure instanceof Failure && run.failure.kind === 'failed') blameBaseline(run.failure);
      if (run.failure) throw run.failure;
      const fatal = labs.old.findings?.find(({ isFatal }) => isFatal);
      if (fatal) throw new InvalidBaselineError(`${fatal.subject}: ${fatal.actual}`);
      return run;
    };
    const runNew = () => this.#runLab(labs.new, `new${suffix}`, this.#labs.old);
    return runForBoth(runOld, runNew, jobs !== 1 && !clocks.includes('real'));
  }

  /**
   * An old failure can block later faults, and so hide a new one. This runs them in fresh labs, with the services that work.
   * Returns undefined if there is nothing to gain.
   */
  async #runBlockedSteps(runs: Versions<VersionRun>, round: number): Promise<Versions<VersionRun> | undefined> {
    const listBlocked = (some: Versions<VersionRun>) => [...new Set(Object.values(some).flatMap(listBlockedSteps))];
    const blocked = listBlocked(runs);
    const broken = Object.values(runs).flatMap(listBrokenServices);
    const labs = mapVersions((version) => {
      const { findings: _, ...lab } = runs[version].lab;
      const scenario = lab.scenario.filter((step) => blocked.includes(getStepKey(lab, step)));
      const names = listServices(lab).flatMap((s) => (broken.includes(getRequestLabel(s)) ? [] : s.name));
      return selectServices({ ...lab, scenario }, names);
    });
    if (!labs.new.scenario[0]) return undefined;
    const again = await this.#runBoth(labs, `-${round}`);
    if (again.new.failure) throw again.new.failure;
    if (listBlocked(again).length === blocked.length) return undefined;
    return mapVersions((version) => {
      const { results, report } = runs[version];
      return {
        ...runs[version],
        report: { ...report, diagnoses: [...report.diagnoses, ...again[version].report.diagnoses] },
        results: [...results.filter(({ stepKey }) => !blocked.includes(stepKey)), ...again[version].results],
      };
    });
  }
}

/** Lists the labels of the services that fail without any fault. */
function listBrokenServices({ results }: VersionRun): readonly string[] {
  const firsts = uniqueBy(
    results.filter(({ id }) => id === 'service.responds'),
    ({ subject }) => subject,
  );
  return firsts.flatMap(({ verdict, subject }) => (verdict === 'passed' ? [] : subject));
}

function listSkippedSteps(full: Lab, planned: Lab): readonly Step[] {
  const keys = planned.scenario.map((step) => getStepKey(planned, step));
  return full.scenario.filter((step) => !keys.includes(getStepKey(full, step)));
}

function listSoftwareChanges(runs: Versions<VersionRun>): readonly ChangeEntry[] {
  const changes = describeEnvironmentChanges([runs.old.report], [runs.new.report]);
  return changes
    .filter((text) => !text.startsWith('load balancer'))
    .map((text) => ({ section: 'behaviour', kind: 'changed', text }));
}

/** Returns the diagnosis of a new failure. */
function listCauses(runs: Versions<VersionRun>, entries: readonly ChangeEntry[]): readonly ChangeEntry[] {
  if (!entries.some(({ section, kind }) => section === 'checks' && kind === 'failed')) return [];
  const known = runs.old.report.diagnoses.map(({ cause }) => cause);
  return runs.new.report.diagnoses
    .filter(({ cause }) => !known.includes(cause))
    .slice(0, 1)
    .map(listDiagnosisDetails)
    .map(([summary, ...details]) => note('checks', `Diagnosis: ${summary}`, details));
}

/** A line without a visible effect may be harmless, or may need traffic or a peer that the lab does not have. */
function listUnexplainedLines(lines: readonly ChangedLine[], entries: readonly ChangeEntry[]): readonly ChangeEntry[] {
  const explained = entries.flatMap((entry) => entry.lines ?? []);
  const rest = formatLocations(lines.filter(({ before, after }) => /\w/.test(after ?? before ?? ''))).filter(
    (line) => !explained.includes(line),
  );
  const details = ['no difference points there, but other requests, more load or your peers may show one'];
  return rest[0] ? [note('skipped', `the effect of ${formatFirstItems(rest, 4)}`, details)] : [];
}

/** Lists what a pass depends on, and what it does not cover. */
function listGaps(
  labs: Versions<Lab>,
  runs: Versions<VersionRun>,
  lines: readonly ChangedLine[],
): readonly ChangeEntry[] {
  const supplies = listNewSupplies(labs);
  const skipped = listSkippedSteps(labs.new, runs.new.lab);
  const faults = skipped.flatMap((step) =>
    step.kind === 'fault' ? step.faults.map(({ text }) => text).join(' + ') : [],
  );
  const contracts = skipped.filter(({ kind }) => kind === 'contract').length;
  const sections = formatList([...new Set(lines.flatMap(({ section }) => section ?? []))]);
  const blocked = listBlockedSteps(runs.new).length;
  const gaps: (ChangeEntry | false)[] = [
    supplies.length > 0 &&
      note('assumed', `your machines have ${formatFirstItems(supplies, 8)}`, [
        'only the new version needs that, and the lab has supplied it',
      ]),
    lines.some(({ after = '' }) =>
      /chk\b|-check |\bcheck(-|.* (port|addr) )|connect_(port|ip)|_(GET|CHECK)|^(path|status_code|digest|regex) /.test(
        after,
      ),
    ) &&
      Boolean(labs.new.sourceMap) &&
      note(
        'assumed',
        "your servers pass the new health checks: the lab's servers give whatever response a check expects",
      ),
    skipped.length > 0 &&
      note(
        'skipped',
        `${skipped.length} of ${labs.new.scenario.length} steps, because ${sections ? `the change is within ${sections}` : 'no statement has changed'}`,
        [
          ...(contracts > 0
            ? [`${pluralize(contracts, 'other service')}, apart from their responses, settings and rollout`]
            : []),
          faults.join(', '),
        ],
      ),
    blocked > 0 && {
      section: 'skipped',
      kind: 'inconclusive',
      text: `${pluralize(blocked, 'fault')}, because no service works without one`,
    },
  ];
  return gaps.filter((gap) => gap !== false);
}
