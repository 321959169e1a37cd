// The runs of one version, in terms that do not depend on the version.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CheckResult, EventSink } from '../../core/events.ts';
import { getRequestLabel, SNAPSHOT_FILE, type Snapshot } from '../../core/model/change.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getAnyService } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import type { TestRun } from '../scenario/plan-run.ts';
import { type TestOutcome, testLab } from '../scenario/test-lab.ts';
import { getStepKey, withServiceLabels } from './scenarios.ts';

/** A result whose `subject`, `service` and `unpassedServices` name a service by its label. */
export interface KeyedResult extends CheckResult {
  readonly stepKey: string;
  readonly definition: Step;
  /** Whether it follows the step's first recovery. */
  readonly isHealed: boolean;
  /** The nodes that it names. */
  readonly nodes: readonly string[];
}

export interface VersionRun extends TestOutcome {
  readonly lab: Lab;
  readonly snapshot: Snapshot | undefined;
  readonly results: readonly KeyedResult[];
}

/** Most checks have no `facts`, and name a node that is at fault only in their message. Nothing else is taken from it. */
export function listNamedNodes(
  { nodes }: Pick<Lab, 'nodes'>,
  { actual }: Pick<CheckResult, 'actual'>,
): readonly string[] {
  const withoutPaths = actual.replaceAll(/\S*\/\S*/g, '');
  const tokens = new Set(withoutPaths.match(/\w+(?:[.-]\w+)*/g));
  return nodes.flatMap(({ name }) => (tokens.has(name) ? name : []));
}

export async function runVersion(
  engine: Engine,
  run: TestRun & { readonly report: string },
  emit: EventSink,
  signal: AbortSignal,
): Promise<VersionRun> {
  const { lab } = run;
  const results: KeyedResult[] = [];
  let context: Omit<KeyedResult, keyof CheckResult | 'nodes'> | undefined;
  const collect: EventSink = (event) => {
    emit(event);
    if (event.type === 'retry') results.length = 0;
    if (event.type === 'step') {
      const definition = lab.scenario[(event.progress?.number ?? 0) - 1];
      context = definition && { definition, stepKey: getStepKey(lab, definition), isHealed: false };
    }
    if (event.type === 'fault' && event.healed && context) context = { ...context, isHealed: true };
    if (event.type === 'check' && context)
      results.push({ ...labelResult(lab, event.result), ...context, nodes: listNamedNodes(lab, event.result) });
  };
  const outcome = await testLab(engine, run, collect, signal);
  signal.throwIfAborted();
  const hasSnapshot = outcome.files.includes(SNAPSHOT_FILE);
  const snapshot = hasSnapshot ? JSON.parse(readFileSync(join(run.report, SNAPSHOT_FILE), 'utf8')) : undefined;
  return { ...outcome, lab, results, snapshot };
}

function labelResult(lab: Lab, result: CheckResult): CheckResult {
  const subject = withServiceLabels(lab, result.subject);
  const service = result.service && withServiceLabels(lab, result.service);
  const unpassedServices = result.unpassedServices?.map((name) => getRequestLabel(getAnyService(lab, name)));
  return { ...result, subject, ...(service && { service }), ...(unpassedServices && { unpassedServices }) };
}

/** Lists the keys of the fault steps that did not run, because an earlier check had failed. */
export function listBlockedSteps({ results }: VersionRun): readonly string[] {
  return results.flatMap(({ id, verdict, stepKey }) => (id === 'fault.ready' && verdict === 'blocked' ? stepKey : []));
}
