import { join } from 'node:path';
import { EXIT_CODES, Failure } from '../../../core/errors/failure.ts';
import { CLOCK_CHOICES } from '../../../core/model/keywords.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { hasUnreadNodes } from '../../../core/model/machine.ts';
import type { Step } from '../../../core/model/step.ts';
import { escapeToSingleLine, toPrintableJson } from '../../../core/text/escape.ts';
import { formatColumns, pluralize } from '../../../core/text/format.ts';
import { prepareOutputPath } from '../../../core/util/safe-files.ts';
import { LabExecutor } from '../../../deploy/lab-executor.ts';
import { ensureLabImages } from '../../../deploy/lifecycle.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import { estimateResourceDemand, measureCapacity, runWithinCapacity } from '../../../deploy/pool.ts';
import { TRIALS_FILE } from '../../../report/read.ts';
import { writeSummaryFile } from '../../../report/summary.ts';
import { fitToTerminal } from '../../../report/terminal/format.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { discoverExpectedServices } from '../../../verify/actions/discover-services.ts';
import type { Report } from '../../../verify/results/history.ts';
import { describeImpact, type Trial } from '../../../verify/results/statistics.ts';
import { createSeed } from '../../../verify/scenario/choose-clock.ts';
import { type Exploration, explore } from '../../../verify/scenario/explore.ts';
import { observeLab } from '../../../verify/scenario/observe-lab.ts';
import { testLab } from '../../../verify/scenario/test-lab.ts';
import { loadLab } from '../../library/load-lab.ts';
import { commonArguments, commonFlags, defineCommand, flag } from '../define-command.ts';
import { tryWriteHtmlReport, withReportFolder } from '../report-folder.ts';
import { withSession } from '../session.ts';
import { importSingleLab } from './import.ts';
import { getRunSettings } from './test-options.ts';

/** `lab explore`: tests a lab against every single fault and some pairs, without its scenario. */
export const exploreCommand = defineCommand({
  arguments: { lab: commonArguments.labOrFiles },
  flags: {
    duration: flag('--duration <time>', 'How long to try pairs of faults, after the single ones')
      .duration()
      .withDefault(60_000, '60s'),
    pairs: flag('--no-pairs', 'Try only single faults'),
    clock: flag('--clock <clock>', 'The clock of every run; `auto` chooses as `lab test` does (default: auto)').choices(
      CLOCK_CHOICES,
    ),
    seed: flag('--seed <n>', 'Repeat the exploration that reported this seed').count(2 ** 32),
    jobs: commonFlags.jobs('faults to try'),
    ...commonFlags.lab(),
    allowOutside: commonFlags.allowOutside(),
    json: commonFlags.json(),
    timeout: commonFlags.timeout(),
    report: flag('--report <dir>', 'Save report.html and the evidence of every run to this folder', 'folder'),
  },
  examples: ['lab explore fnat-keepalived --no-pairs', 'lab explore ./lab.yaml --duration 10m --report out'],
  async run({ lab: args }, options) {
    const argument = await importSingleLab(args, options);
    const loaded = loadLab(argument, options);
    const seed = options.seed ?? createSeed();
    return withSession({ quiet: options.json }, async ({ engine, emit, note, signal }) => {
      // A copy of a blank node would lack what was typed into it, so the faults take turns in the running lab.
      const alreadyRunning = hasUnreadNodes(loaded);
      const observed = alreadyRunning
        ? await discoverExpectedServices(new LabExecutor(engine, await requireRunningLab(engine, loaded.name), signal))
        : await observeLab(engine, loaded, { emit, signal, bootTimeoutMs: options.timeout });
      const lab = { ...observed, scenario: [] };
      await ensureLabImages(engine, lab, emit);
      const capacity = await measureCapacity(engine, alreadyRunning ? 1 : options.jobs);
      const clock = options.clock ?? 'auto';
      const exploration = await withReportFolder(options.report, emit, async (root) => {
        let hasStartedWell = false;
        const runStep = async (step: Step, index: number) => {
          const folder = `${lab.name}-${index}`;
          const run = {
            ...getRunSettings({ ...options, clock }),
            seed: clock === 'real' ? undefined : seed,
            lab: { ...lab, name: alreadyRunning ? lab.name : folder, scenario: [step] },
            argument,
            alreadyRunning,
            compressEvidence: true,
            report: prepareOutputPath(join(root, folder)),
          };
          const { report, failure } = await testLab(engine, run, () => undefined, signal);
          // Until one run has started well, a problem before the fault is that of the lab or the machine, and concerns all.
          const isReady = report.results.some(({ id, verdict }) => id === 'fault.ready' && verdict !== 'skipped');
          const problem = isReady ? findStartFailure(report) : failure;
          if (problem && !hasStartedWell) throw problem;
          hasStartedWell = true;
          return { report, folder };
        };
        const result = await explore(lab, {
          runStep,
          forEach: (items, work) => runWithinCapacity(items, () => estimateResourceDemand(lab), capacity, work, signal),
          pairsBudgetMs: options.pairs ? options.duration : 0,
          seed,
          emit,
        });
        writeSummaryFile(root, TRIALS_FILE, toPrintableJson(result.trials, 2));
        if (tryWriteHtmlReport(options.report, emit)) note(`report: ${root}`);
        return result;
      });
      if (options.json) printJson({ lab: lab.name, seed, ...exploration });
      else print(formatExploration(lab, seed, exploration));
      signal.throwIfAborted();
      const verdicts = exploration.trials.map(({ verdict }) => verdict);
      if (verdicts.includes('failed')) return EXIT_CODES.failed;
      return verdicts.includes('inconclusive') ? EXIT_CODES.environment : EXIT_CODES.ok;
    });
  },
});

/** Returns an error if a check failed before the fault, because the fault would seem to cause that. */
function findStartFailure({ file, results }: Report): Failure | undefined {
  const readyIndex = results.findIndex(({ id }) => id === 'fault.ready');
  const failed = results.slice(0, readyIndex).find(({ verdict }) => verdict === 'failed');
  if (!failed) return undefined;
  const message = `${file} fails without any fault: ${failed.id} ${failed.subject}: ${failed.actual}`;
  return new Failure('failed', 'unhealthy-lab', message, `run \`lab test ${file}\` for a diagnosis`);
}

/** A lasting outage passes if the topology has no other path, which "passed" would hide. */
function describeVerdict({ verdict, outage, faults }: Trial): string {
  if (verdict !== 'passed' || outage !== 'until-healed') return verdict;
  return faults.length === 1 ? 'single point of failure' : 'no path left';
}

function formatExploration(lab: Lab, seed: number, { trials, untriedPairs }: Exploration): string {
  const isSingle = ({ faults }: Trial) => faults.length === 1;
  const failed = trials.filter(({ verdict }) => verdict === 'failed');
  const pointsOfFailure = trials.filter((trial) => isSingle(trial) && trial.outage === 'until-healed');
  const rows = trials.map((trial) => [trial.faults.join(' + '), describeImpact(trial), describeVerdict(trial)]);
  const findings = trials.flatMap(({ faults, finding }) =>
    finding ? fitToTerminal(escapeToSingleLine(`${faults.join(' + ')}: ${finding}`)) : [],
  );
  const steps = failed.map(({ step }) => `  ${step}`);
  const singleCount = trials.filter(isSingle).length;
  return [
    formatColumns([['FAULT', 'OUTAGE', 'VERDICT'], ...rows]),
    '',
    ...(findings[0] ? [...findings, ''] : []),
    ...(failed[0] ? ['To repeat the failures, add these steps to the lab file:', 'scenario:', ...steps, ''] : []),
    `${lab.name}: ${pluralize(singleCount, 'single fault')} and ${trials.length - singleCount} of ${pluralize(trials.length - singleCount + untriedPairs, 'pair')}, seed ${seed}`,
    `${failed.length} failed; ${pluralize(pointsOfFailure.length, 'single fault')} caused a lasting outage`,
  ].join('\n');
}
