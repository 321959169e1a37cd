// Puts the rows and messages that the terminal prints into a report. They need the lab and its files, which a report lacks.

import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { getAnyService } from '../../core/model/lookup.ts';
import type { ResultMessage, ResultRow, ResultTable } from '../../core/model/result-table.ts';
import { mapStrings } from '../../core/text/escape.ts';
import {
  createStepNamer,
  createTranslator,
  isImported,
  mapFaultNames,
  mapInventedNames,
} from '../../verify/steps/step-names.ts';
import { describeService } from '../terminal/cluster.ts';
import { describeIdleTimeouts } from '../terminal/idle-timeouts.ts';
import { listMessageDetails, type Message } from '../terminal/messages.ts';
import { describeSubstitutes, listContent, type TestResult } from '../terminal/result.ts';
import {
  describeContract,
  describeFaultEffect,
  describeOmittedServices,
  describeRepeatedFailures,
  describeRepresentatives,
  describeUntestedSteps,
  findMeasurement,
  groupStepsByTitle,
  listStepResults,
  type StepResult,
  summarizeAlikeServices,
} from '../terminal/steps.ts';
import { listTestCases } from './cases.ts';

/** Takes the place of the name that an import derives from the working directory. */
const IMPORTED_NAME = 'cluster';

/** Returns the name of a lab in CI, which must not depend on the folder of the checkout. `--matrix` may have added a suffix. */
export function getStableName(lab: Lab): string {
  const isDerived = isImported(lab) && lab.name.startsWith(lab.lab);
  return isDerived ? IMPORTED_NAME + lab.name.slice(lab.lab.length) : lab.name;
}

export function buildResultTable(result: TestResult): ResultTable {
  const { lab, report } = result;
  const translate = createTranslator(lab);
  const stepResults = listStepResults(lab, report);
  const { steps, faults, errors, doubts, warnings } = listContent(result, stepResults);
  const toMessage = (message: Message): ResultMessage => ({
    label: message.label,
    text: translate(message.text),
    details: listMessageDetails(message, translate),
  });
  const messages = [...errors, ...doubts, ...warnings].map(toMessage);
  const stepRows = steps.map((row) => toStepRow(lab, row));
  const rows = [
    ...stepRows.map((row) => ({ ...row, title: translate(row.title), findings: row.findings.map(translate) })),
    ...faults.map((row) => toFaultRow(lab, row)),
  ];
  const notes = [
    describeIdleTimeouts(lab, report),
    describeOmittedServices(lab, stepResults) ?? describeRepresentatives(lab, stepResults),
    describeRepeatedFailures(stepResults),
    describeUntestedSteps(lab, report, stepResults),
    describeSubstitutes(lab),
  ].filter((note) => note !== undefined);
  const stepNames = nameSteps(lab);
  const name = getStableName(lab);
  const cases = listTestCases(lab, report, stepResults, { labName: name, stepNames, messages });
  const { redact } = collectLabSecrets(lab);
  const toRecord = (names: ReadonlyMap<string, string>) =>
    Object.fromEntries([...names].map(([key, words]) => [redact(key), redact(words)]));
  // A secret may be a word such as "failed", so only free text is masked.
  return {
    name,
    rows: rows.map(({ kind, outcome, steps, ...texts }) => ({ kind, outcome, ...mapStrings(texts, redact), steps })),
    notes: notes.map(redact),
    messages: messages.map(({ label, ...texts }) => ({ label, ...mapStrings(texts, redact) })),
    stepNames: Object.fromEntries([...stepNames].map(([step, words]) => [step, redact(words)])),
    partNames: toRecord(nameParts(lab)),
    faultNames: toRecord(mapFaultNames(lab)),
    cases: cases.map(({ group, outcome, ...texts }) => ({ group, outcome, ...mapStrings(texts, redact) })),
  };
}

function nameParts(lab: Lab): ReadonlyMap<string, string> {
  const names = new Map(mapInventedNames(lab));
  const stableName = getStableName(lab);
  if (stableName !== lab.name) names.set(lab.lab, IMPORTED_NAME).set(lab.name, stableName);
  return names;
}

function nameSteps(lab: Lab): ReadonlyMap<string, string> {
  const nameStep = createStepNamer(lab);
  return new Map([...groupStepsByTitle(lab)].map(([title, [step]]) => [title, nameStep(step)]));
}

function listStepTitles({ title, results }: StepResult): readonly string[] {
  return results.length > 0 ? [...new Set(results.map(({ step }) => step))] : [title];
}

function toStepRow(lab: Lab, row: StepResult): ResultRow {
  const [step] = row.steps;
  const base = { outcome: row.outcome, steps: listStepTitles(row) };
  if (step?.kind === 'contract') {
    const service = getAnyService(lab, step.service);
    const findings = [describeContract(row, service)];
    return { ...base, kind: 'service', title: describeService(lab, service), findings };
  }
  if (step?.kind === 'alike-services') {
    const { heading, findings } = summarizeAlikeServices(lab, row);
    return { ...base, kind: 'service', title: heading, findings: findings.map(({ text }) => text) };
  }
  return { ...base, kind: 'step', title: row.title, findings: [findMeasurement(row) ?? []].flat() };
}

function toFaultRow(lab: Lab, row: StepResult): ResultRow {
  const { title, outcome } = row;
  const { losses, open } = describeFaultEffect(lab, row);
  const steps = listStepTitles(row);
  return { kind: 'fault', outcome, title, findings: losses, ...(open !== '' && { openConnections: open }), steps };
}
