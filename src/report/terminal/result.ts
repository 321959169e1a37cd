// The result of one test, for a reader who has ten seconds. `--verbose`, the JSON and the report have the rest.

import type { LintWarning } from '../../config/lint/lint.ts';
import { EXIT_CODES, type Failure } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import type { InputRole } from '../../core/model/user-files.ts';
import { escapeToSingleLine } from '../../core/text/escape.ts';
import { formatList, pluralize, wrapLine } from '../../core/text/format.ts';
import type { Report } from '../../verify/results/history.ts';
import { createTranslator } from '../../verify/steps/step-names.ts';
import { describeRoles, describeSoftware } from './cluster.ts';
import { describeIdleTimeouts } from './idle-timeouts.ts';
import {
  describeRejection,
  formatMessage,
  listDoubts,
  listErrors,
  listLintMessages,
  listWarnings,
  type Message,
  mergeCaveats,
  repeatsDoubt,
  withLintHint,
} from './messages.ts';
import { MAX_COLUMNS } from './print.ts';
import { findRebootResult, toRebootRow } from './reboots.ts';
import {
  describeOmittedServices,
  describeRepeatedFailures,
  describeRepresentatives,
  describeUntestedSteps,
  formatFaults,
  formatSteps,
  isFault,
  listFaultRows,
  listStepResults,
  type StepResult,
} from './steps.ts';

/** The whole output should have at most 35 lines, or 25 for a failure. Two are left for the progress and notes before it. */
const MAX_LINES = 33;
const MAX_FAILURE_LINES = 23;

export interface TestResult {
  readonly lab: Lab;
  readonly report: Report;
  readonly roles: readonly InputRole[];
  readonly lintWarnings: readonly LintWarning[];
  readonly exitCode: number;
  /** Set if the run has ended early because of the user's files. */
  readonly rejection?: Failure | undefined;
  /** The path of the HTML report, if it has been written. */
  readonly page?: string | undefined;
}

/** The lists of a result. Each can be shortened, and its other items are then counted. */
interface Content {
  readonly steps: readonly StepResult[];
  readonly faults: readonly StepResult[];
  readonly errors: readonly Message[];
  readonly doubts: readonly Message[];
  readonly warnings: readonly Message[];
  readonly assumed: readonly string[];
  readonly replaced: readonly string[];
  readonly untested: readonly string[];
  readonly differences: readonly string[];
}

type ListName = keyof Content;

/** How many items of each list are shown. */
type Lengths = Readonly<Record<ListName, number>>;

/** Shortens a list, but not below a length. */
type Cut = readonly [list: ListName, minLength: number];

const NOUNS = {
  errors: 'error',
  doubts: 'inconclusive check',
  warnings: 'warning',
  untested: 'untested part',
  assumed: 'assumption',
  replaced: 'stand-in',
  differences: 'difference',
} as const;

function listAllErrors({ report, rejection }: TestResult): readonly Message[] {
  if (!rejection) return listErrors(report);
  // Without a failed check, the diagnosis is about the rejection.
  if (report.counts.failed === 0) return [describeRejection(rejection, report.diagnoses[0])];
  return [describeRejection(rejection, undefined), ...listErrors(report)];
}

/** Lists the results that say that one of the user's programs has not run. The heading would suggest that it has. */
function listMissingPrograms({ results }: Report): Report['results'] {
  return results.filter(
    ({ id, subject, verdict }) => id === 'files.tested' && verdict === 'inconclusive' && subject.startsWith('program '),
  );
}

/** Describes what has run in place of the user's scripts, programs and lines. No measurement is shown without these. */
function listSubstitutes({ inventedParts = [] }: Lab): readonly string[] {
  return [...new Set(inventedParts.filter(({ isSubstitute }) => isSubstitute).map(({ description }) => description))];
}

export function describeSubstitutes(lab: Lab): string | undefined {
  const substitutes = listSubstitutes(lab).join('; ');
  return substitutes ? `Replaced: ${createTranslator(lab)(substitutes)}.` : undefined;
}

/** The line on idle connections and the warning say all that this row would. */
function isIdleWarning({ steps, outcome }: StepResult): boolean {
  return steps[0]?.kind === 'idle-timeouts' && outcome === 'warning';
}

export function listContent(result: TestResult, stepResults: readonly StepResult[]): Content {
  const { lab, report, lintWarnings, exitCode } = result;
  const lint = listLintMessages(lintWarnings);
  const substitutes = listSubstitutes(lab);
  const isOtherStandIn = (caveat: string) => !substitutes.some((substitute) => caveat.endsWith(substitute));
  const observed = listWarnings(lab, report, stepResults, lintWarnings);
  // A failure shows only the first reason, which should be that of a service that could not be tested.
  const unexplained = stepResults.filter(
    (row) => exitCode === EXIT_CODES.failed && !isFault(row) && row.outcome === 'inconclusive',
  );
  // Without a fault that has tested every service, what kept the test from going on matters more than a file that it has left out.
  const obstacles =
    stepResults.some((row) => isFault(row) && !row.omittedServices) || exitCode === EXIT_CODES.failed
      ? []
      : report.results.filter(({ id }) => id !== 'files.tested');
  const doubts = listDoubts({
    ...report,
    results: [
      ...listMissingPrograms(report),
      ...unexplained.flatMap(({ results }) => results),
      ...obstacles,
      ...report.results,
    ],
  });
  return {
    steps: stepResults.filter((row) => !isFault(row) && !isIdleWarning(row) && !findRebootResult(row.results)),
    faults: [...listFaultRows(lab, stepResults), ...stepResults.flatMap(toRebootRow)],
    errors: listAllErrors(result).map((error) => withLintHint(error, lintWarnings)),
    doubts,
    // A lint warning may explain a failure.
    warnings: exitCode === EXIT_CODES.failed ? [...lint, ...observed] : [...observed, ...lint],
    assumed: mergeCaveats(report.caveats?.assumed),
    replaced: mergeCaveats(report.caveats?.replaced?.filter(isOtherStandIn)),
    differences: mergeCaveats(report.caveats?.differences),
    untested: mergeCaveats(report.caveats?.untested?.filter((caveat) => !repeatsDoubt(caveat, doubts))),
  };
}

/** Starts with everything, and gives up details of what has passed before anything else. Every warning stays. */
function planFullResult(content: Content) {
  const countProblems = (rows: readonly StepResult[]) => rows.filter(({ outcome }) => outcome !== 'passed').length;
  const lengths = Object.fromEntries(Object.entries(content).map(([name, list]) => [name, list.length])) as Lengths;
  const steps = countProblems(content.steps);
  const faults = countProblems(content.faults);
  const cuts: readonly Cut[] = [
    ['steps', steps + 2],
    ['replaced', 1],
    ['faults', faults + 3],
    ['replaced', 0],
    ['steps', Math.max(1, steps)],
    ['faults', faults + 1],
    ['differences', 1],
    ['untested', 1],
    // A pass holds only if these do, and the first is usually that of the derived backup.
    ['assumed', 3],
    ['doubts', 3],
    ['faults', 4],
  ];
  return { lengths, cuts, maxLines: MAX_LINES };
}

/** Shows what has failed and why. The assumptions stay, because a wrong one may be the cause. */
function planFailure(content: Content, { lab, report, lintWarnings }: TestResult) {
  const countFailures = (rows: readonly StepResult[]) =>
    rows.filter(({ outcome }) => outcome === 'failed' || outcome === 'inconclusive').length;
  const isExplained = report.diagnoses.some(({ cause }) => cause !== 'unknown');
  const lintCount = isExplained ? 0 : listLintMessages(lintWarnings).length;
  // The errors say neither why a service could not be tested, nor that a program has not run.
  const minDoubts =
    Number(content.steps.some(({ outcome }) => outcome === 'inconclusive')) +
    Number(listMissingPrograms(report).length > 0);
  // The failure of one service must not hide the failover of the others.
  const minFaults = Number(content.faults.some(({ omittedServices }) => omittedServices));
  const lengths: Lengths = {
    steps: Math.max(1, countFailures(content.steps)),
    // If only the files have a problem, the table is as informative as that of a pass.
    faults:
      countFailures([...content.steps, ...content.faults]) > 0
        ? Math.max(minFaults, countFailures(content.faults))
        : content.faults.length,
    errors: content.errors.length,
    doubts: Math.min(Math.max(1, minDoubts), content.doubts.length),
    warnings: lab.isStrict ? content.warnings.length : lintCount,
    assumed: content.assumed.length,
    replaced: 0,
    untested: 0,
    differences: 0,
  };
  const cuts: readonly Cut[] = [
    ['steps', 2],
    ['faults', 3],
    ['warnings', 1],
    ['assumed', 2],
    ['steps', 1],
    ['faults', 1],
    ['doubts', minDoubts],
    ['assumed', 1],
    ['warnings', 0],
    ['errors', 3],
  ];
  // With `--strict`, the warnings are what has failed.
  if (lab.isStrict) return { lengths, cuts: cuts.filter(([list]) => list !== 'warnings'), maxLines: MAX_LINES };
  return { lengths, cuts, maxLines: MAX_FAILURE_LINES };
}

/** Counts the messages and caveats that are left out. */
function describeOmissions(content: Content, lengths: Lengths): string | undefined {
  const counts = (Object.keys(NOUNS) as (keyof typeof NOUNS)[]).flatMap((name) => {
    const count = content[name].length - lengths[name];
    return count > 0 ? pluralize(count, `${lengths[name] > 0 ? 'more ' : ''}${NOUNS[name]}`) : [];
  });
  return counts.length > 0 ? `--verbose also lists ${formatList(counts)}.` : undefined;
}

function formatSeconds(ms: number): string {
  return `${Math.max(1, Math.round(ms / 1000))} s`;
}

/** Formats the result of a test that was interrupted before it had a lab to run. */
export function formatEarlyInterruption(
  roles: readonly InputRole[],
  elapsedMs: number,
  terminalColumns = MAX_COLUMNS,
): readonly string[] {
  const verdict = `Interrupted after ${formatSeconds(elapsedMs)}, while the lab was being prepared. Nothing was tested.`;
  const lines = [describeRoles(roles) ?? [], verdict].flat();
  const columns = Math.min(terminalColumns, MAX_COLUMNS);
  return lines.flatMap((line) => wrapLine(escapeToSingleLine(line), columns, 4).split('\n'));
}

function describeVerdict({ report, exitCode, page }: TestResult, warningCount: number): string {
  const time = formatSeconds(report.ms);
  const details = page === undefined ? '`lab report open` shows the details.' : `The details are in ${page}.`;
  if (exitCode === EXIT_CODES.ok)
    return `Passed${warningCount > 0 ? ` with ${pluralize(warningCount, 'warning')}` : ''} in ${time}. ${details}`;
  if (exitCode === EXIT_CODES.interrupted) return `Interrupted after ${time}. ${details}`;
  if (exitCode !== EXIT_CODES.failed) return `Inconclusive after ${time}. ${details}`;
  const repetition = report.virtualTime ? ` Add \`--seed ${report.virtualTime.seed}\` to repeat this run.` : '';
  return `Failed in ${time}. ${details}${repetition}`;
}

/** Returns a function that lays a result out with lists of some lengths. */
function createLayout(result: TestResult, content: Content, stepResults: readonly StepResult[], columns: number) {
  const { lab, report, roles } = result;
  // Without this caption, the table would seem to be about the service above it.
  const caption = describeOmittedServices(lab, stepResults) ?? describeRepresentatives(lab, stepResults);
  const untestedSteps = describeUntestedSteps(lab, report, stepResults);
  const translate = createTranslator(lab);
  const { redact } = collectLabSecrets(lab);
  const wrap = (line: string) => wrapLine(escapeToSingleLine(redact(line)), columns, line.search(/\S/) + 4).split('\n');
  const heading = [describeSoftware(lab, report), describeRoles(roles)];
  const verdict = describeVerdict(result, content.warnings.length);
  // A failure needs its lines for the cause.
  const idleTimeouts = result.exitCode === EXIT_CODES.failed ? undefined : describeIdleTimeouts(lab, report);
  const substitution = describeSubstitutes(lab);

  return (lengths: Lengths): readonly string[] => {
    const formatMessages = (name: 'errors' | 'doubts' | 'warnings') =>
      content[name].slice(0, lengths[name]).map((message) => formatMessage(message, translate));
    const formatCaveats = (label: string, name: 'assumed' | 'replaced' | 'untested' | 'differences') =>
      content[name].slice(0, lengths[name]).map((text) => `${label}: ${translate(text)}.`);
    const paragraphs = [
      heading,
      [...formatSteps(lab, content.steps, content.faults, lengths.steps), idleTimeouts],
      [caption, describeRepeatedFailures(stepResults), ...formatFaults(lab, content.faults, lengths.faults)],
      ...formatMessages('errors'),
      formatMessages('doubts').flat(),
      formatMessages('warnings').flat(),
      [
        untestedSteps,
        ...formatCaveats('Not tested', 'untested'),
        ...formatCaveats('Difference', 'differences'),
        ...formatCaveats('Assumed', 'assumed'),
        substitution,
        ...formatCaveats('Replaced', 'replaced'),
        describeOmissions(content, lengths),
        verdict,
      ],
    ];
    return paragraphs
      .map((lines) => lines.filter((line) => line !== undefined).flatMap(wrap))
      .filter((lines) => lines.length > 0)
      .flatMap((lines, i) => (i === 0 ? lines : ['', ...lines]));
  };
}

/**
 * Formats the result of a test as escaped lines. Only a single word, such as a path, can make one wider than 100 columns.
 * The lists are shortened until the result fits a screen, and whatever that leaves out is counted.
 */
export function formatTestResult(result: TestResult, terminalColumns = MAX_COLUMNS): readonly string[] {
  const stepResults = listStepResults(result.lab, result.report);
  const content = listContent(result, stepResults);
  const layOut = createLayout(result, content, stepResults, Math.min(terminalColumns, MAX_COLUMNS));
  const plan = result.exitCode === EXIT_CODES.failed ? planFailure(content, result) : planFullResult(content);

  const lengths = { ...plan.lengths };
  for (const [list, minLength] of plan.cuts) {
    // Each item takes a line, so there is no need to try a longer list.
    lengths[list] = Math.min(lengths[list], plan.maxLines);
    while (lengths[list] > minLength && layOut(lengths).length > plan.maxLines) lengths[list]--;
  }
  return layOut(lengths);
}
