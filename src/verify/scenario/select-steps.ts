import { parseFault } from '../../cluster/faults/parse.ts';
import { getStepPath, LAB_FILE_LIMITS, parseLabSource } from '../../config/source.ts';
import { commandError, Failure, usageError } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import { hasUnreadNodes } from '../../core/model/machine.ts';
import { listStepFaults } from '../../core/model/step.ts';
import { readFileSafely } from '../../core/util/safe-read.ts';
import { getStepHandler, planStep } from '../steps/plan.ts';
import { createStepNamer } from '../steps/step-names.ts';

/**
 * Returns the lab with only the steps that match a pattern, or undefined if none do. The pattern is tested against a step's
 * name, against `LAB TITLE` and, for each check, against `LAB TITLE ID SUBJECT`. A lab whose steps come from its blank nodes is returned as it is,
 * until those have been read.
 */
export function grepLab(lab: Lab, pattern: RegExp): Lab | undefined {
  const hasOnlyExpectations = lab.scenario.length > 0 && lab.scenario.every(({ kind }) => kind === 'check');
  if (hasUnreadNodes(lab) && !hasOnlyExpectations) return lab;
  const getName = createStepNamer(lab);
  const alternatives = splitAlternatives(pattern).map((part) => ({
    part,
    isName: !part.source.includes('|') && lab.scenario.some((step) => part.test(getName(step))),
  }));
  // A word of a name, such as `closes`, may also be half of the ID of a check that every step has.
  const matchesCheck = (text: string) =>
    alternatives.some(({ part, isName }) => (isName ? part.exec(text)?.[0].includes('.') : part.test(text)));
  const scenario = lab.scenario.filter((step) => {
    if (pattern.test(getName(step))) return true;
    const title = `${lab.name} ${getStepHandler(step).title(lab, step)}`;
    const planned = planStep(lab, step).stages.flatMap(({ checks }) => checks);
    const own = planned.flatMap((check) => check.members ?? check);
    const checks = own.map(({ id, subject }) => `${title} ${id} ${subject}`);
    return pattern.test(title) || checks.some(matchesCheck);
  });
  return scenario.length > 0 ? { ...lab, scenario } : undefined;
}

/** Splits `a|b` into its patterns. One with a group, a class or an escaped bar stays whole. */
function splitAlternatives(pattern: RegExp): readonly RegExp[] {
  if (/[([]|\\\|/.test(pattern.source)) return [pattern];
  return pattern.source.split('|').map((source) => new RegExp(source, pattern.flags));
}

/**
 * Returns a lab whose blank nodes have been read, with the steps that match the pattern.
 * @throws Failure if none does, if a fault does not apply to the cluster, or if the nodes leave no step to run.
 */
export function selectDiscoveredSteps(lab: Lab, pattern: RegExp | undefined): Lab {
  const { findings = [], scenario } = lab;
  if (scenario.length === 0 && findings.length > 0) {
    const kind = findings.some(({ verdict }) => verdict === 'failed') ? 'failed' : 'environment';
    const message = findings.map(({ subject, actual }) => `${subject}: ${actual}`).join('\n');
    throw new Failure(kind, 'no-testable-service', message, 'no service was found that the lab can test');
  }
  if (scenario.length === 0 && lab.noServiceReason !== undefined) {
    const hint = `set up the cluster first; \`lab logs ${lab.name} NODE\` shows why a program has not started`;
    throw usageError('nothing-to-test', `nothing to test: ${lab.noServiceReason}`, hint);
  }
  const selected = pattern && scenario.length > 0 ? grepLab(lab, pattern) : lab;
  if (!selected) throw createNoMatchFailure(pattern?.source ?? '', 1);
  const writtenFaults = lab.hasDerivedScenario ? [] : selected.scenario.flatMap(listStepFaults);
  for (const { text } of writtenFaults) {
    const parsed = parseFault(text, lab);
    if (!parsed.ok)
      throw usageError(
        'invalid-fault',
        `cannot inject ${text}: ${parsed.error}`,
        'configure the directors first, or change the scenario',
      );
  }
  return selected;
}

/** Creates the error for a `--grep` that selects nothing. */
export function createNoMatchFailure(pattern: string, labs: number): Failure {
  return commandError(
    `--grep ${pattern} matches no step of ${labs === 1 ? 'the lab' : `the ${labs} labs`}`,
    '`lab test --list` prints the names of the steps; the pattern may match any part of one, in any case',
  );
}

/** Maps step titles to line numbers in the lab file. Empty if the file cannot be read. */
export function findStepLines(file: string, lab: Lab): ReadonlyMap<string, number> {
  const lines = new Map<string, number>();
  const content = readFileSafely(file, { rootDir: undefined, maxBytes: LAB_FILE_LIMITS.bytes });
  const source = content.ok ? parseLabSource(file, content.value.bytes) : undefined;
  if (!source?.ok) return lines;
  for (const step of lab.scenario) {
    const title = getStepHandler(step).title(lab, step);
    const line = source.value.createDiagnostic(getStepPath(step), '').location?.line;
    if (line !== undefined && !lines.has(title)) lines.set(title, line);
  }
  return lines;
}
