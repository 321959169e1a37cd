/** Table-driven tests of evaluators. The table states each verdict, and a snapshot holds the rest of each result, without its wording. */
import { expect } from 'vitest';
import type { Lab } from '../../src/core/model/lab.ts';
import { requireDefined } from '../../src/core/model/lookup.ts';
import type { LabNode } from '../../src/core/model/node.ts';
import type { Packet } from '../../src/core/net/packet.ts';
import type { Check, Evaluation, Stage } from '../../src/verify/checks/check.ts';
import { evaluateCheck } from '../../src/verify/checks/verdict.ts';
import type { RecordingEntry } from '../../src/verify/recording/entries.ts';
import { planStep } from '../../src/verify/steps/plan.ts';
import { actionEntry, buildRecording } from './recording.ts';

export const USER_FILE = { path: './custom', base64: '', mode: 0o644 };

export function withNode(lab: Lab, name: string, fields: Partial<LabNode>): Lab {
  return { ...lab, nodes: lab.nodes.map((node) => (node.name === name ? { ...node, ...fields } : node)) };
}

/** Evaluates the first check of a stage whose actions ran from 0 to 100 ms and returned `values`. */
export function evaluateFirstCheck(
  lab: Lab,
  stage: Stage | undefined,
  values: readonly unknown[],
  packets: readonly Packet[] = [],
  entries: readonly RecordingEntry[] = [],
): Evaluation {
  const results = values.map((value, i) => actionEntry(requireDefined(stage?.actions?.[i], 'action'), value, 0, 100));
  const recording = buildRecording(lab, { entries: [...results, ...entries], packets });
  return evaluateCheck(requireDefined(stage?.checks?.[0], 'check'), recording);
}

/** Returns the first check with this ID in a lab's scenario. */
export function getPlannedCheck(lab: Lab, id: string): Check {
  const checks = lab.scenario.flatMap((step) => planStep(lab, step).stages).flatMap((stage) => stage.checks);
  return requireDefined(
    checks.find((check) => check.id === id),
    id,
  );
}

export function describePlannedCheck({ id, subject, expected, waitMs, requires = [] }: Check): string {
  // A planned check has its limits only in its description.
  const limits = expected.match(/\b[\d.]+ (ms|s)\b/g) ?? [];
  const notes = [
    ...limits,
    ...(waitMs ? [`waits ${Math.round(waitMs)} ms`] : []),
    ...requires.map((r) => `needs ${r.id}${r.subject === subject ? '' : ` ${r.subject}`}`),
  ];
  return `${id} ${subject}${notes.length > 0 ? ` [${notes.join(', ')}]` : ''}`;
}

/** The fields that are written for people. */
const TEXT_FIELDS = ['actual', 'expected', 'value', 'gap', 'change', 'untested', 'reproduce'];

function describeEvaluation({ verdict, frames, evidence = [], ...rest }: Evaluation): string {
  const fields = Object.entries({ ...rest, unexpected: frames?.filter((f) => f.unexpected).length || undefined })
    .filter(([key, value]) => value !== undefined && !TEXT_FIELDS.includes(key))
    .map(([key, value]) => `${key}=${JSON.stringify(value).replaceAll('"', '')}`);
  return [verdict, ...evidence, ...fields.sort()].join(' | ');
}

/** Takes named evaluations, grouped by the verdict that they must have. */
export function expectVerdicts(table: Partial<Record<Evaluation['verdict'], Record<string, Evaluation>>>): void {
  const lines = Object.entries(table).flatMap(([verdict, cases]) =>
    Object.entries(cases).map(([name, result]) => {
      expect.soft(result.verdict, `${name} (${result.actual})`).toBe(verdict);
      return `${name} => ${describeEvaluation(result)}`;
    }),
  );
  expect(lines.join('\n')).toMatchSnapshot();
}
