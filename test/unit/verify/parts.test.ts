import { once } from 'node:events';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createFaultStep } from '../../../src/config/derive/scenario.ts';
import { INTERRUPTED } from '../../../src/core/errors/failure.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { listContractSteps } from '../../../src/core/model/service-classes.ts';
import type { Step } from '../../../src/core/model/step.ts';
import { resolveJobs } from '../../../src/deploy/pool.ts';
import { type PartContext, runParts } from '../../../src/verify/scenario/run-parts.ts';
import { splitScenario } from '../../../src/verify/scenario/split-scenario.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { importLvsPair } from '../../support/lvs-pair.ts';

/** Returns a lab with slow health checks, whose contracts follow its faults. */
function createSlowLab(faultCount: number, ports = [80]): Lab {
  const lab = importLvsPair(60, ports);
  const faults = Array.from({ length: faultCount }, () => createFaultStep(lab, 'kill:lb1')).flat();
  return { ...lab, scenario: [...faults, ...lab.scenario.filter(({ kind }) => kind === 'contract')] };
}

function countChecksBeforeFault(lab: Lab, index: number, id: string): number {
  const ids = declareStepChecks(lab, lab.scenario[index] as Step).map((check) => check.id);
  return ids.slice(0, ids.indexOf('fault.ready')).filter((other) => other === id).length;
}

describe('splitScenario', () => {
  it.each([
    [9, undefined],
    [10, [0, 5]],
    [20, [0, 5, 10, 15]],
  ])('divides %i slow faults at %j', (count, starts) => {
    expect(splitScenario(createSlowLab(count)).partStarts).toEqual(starts);
  });

  it('divides the default test of a small pair in two', () => {
    expect(splitScenario(importLvsPair(2)).partStarts).toHaveLength(2);
  });

  it('leaves a written scenario and a comparison whole', () => {
    const derived = createSlowLab(20);
    const { hasDerivedScenario: _, ...written } = derived;
    for (const lab of [written, { ...derived, change: {} }]) expect(splitScenario(lab)).toBe(lab);
  });

  it('keeps a command with all later steps', () => {
    const lab = createSlowLab(40);
    const run = { node: 'rs1', command: 'svc stop nginx', title: 'rs1 stops nginx', exitCode: 0 };
    const timing = { timeoutMs: 0, intervalMs: 50, durationMs: 0 };
    const command: Step = { kind: 'check', expect: { kind: 'run', run, ...timing }, isUnprobed: true };
    expect(splitScenario({ ...lab, scenario: lab.scenario.toSpliced(10, 0, command) }).partStarts).toEqual([0, 9]);
  });

  it('checks each new copy of the lab before its first fault', () => {
    const lab = splitScenario(createSlowLab(10));
    expect([4, 5, 6].map((index) => countChecksBeforeFault(lab, index, 'service.responds'))).toEqual([0, 1, 0]);
  });

  it('checks the alike services there too, together', () => {
    const lab = createSlowLab(1, [80, 81, 82, 83, 84, 85, 86, 87, 88]);
    expect(countChecksBeforeFault(lab, 0, 'service.responds')).toBe(2);
    expect(countChecksBeforeFault(lab, 0, 'traffic.closes')).toBe(1);
  });

  it('samples other services of the same shape there only if they have a contract', () => {
    const { representatives: _, ...classless } = createSlowLab(1, [80, 81, 82, 83, 84, 85, 86, 87, 88]);
    const faults = classless.scenario.slice(0, 1);
    const lab = { ...classless, scenario: [...faults, ...listContractSteps(classless)] };
    expect(countChecksBeforeFault(lab, 0, 'service.responds')).toBe(9);
    expect(countChecksBeforeFault(lab, 0, 'traffic.closes')).toBe(1);
    expect(countChecksBeforeFault({ ...lab, scenario: faults }, 0, 'traffic.closes')).toBe(9);
  });
});

describe('runParts', () => {
  /** Starts three parts with two jobs. Each runs until `end` is called for it, or it is stopped. */
  function start(signal = new AbortController().signal) {
    const endings: ((outcome: string | Promise<string>) => void)[] = [];
    const reported: string[] = [];
    const run = (part: number, context: PartContext) => {
      context.emit({ type: 'plan', lab: '', nodes: [] });
      const ended = new Promise<string>((resolve) => (endings[part] = resolve));
      return Promise.race([ended, once(context.signal, 'abort').then(() => 'stopped')]);
    };
    const handlers = {
      run,
      endsTest: (outcome: string) => outcome !== 'passed',
      onEvent: (_: unknown, part: number) => reported.push(`${part} began`),
      onEnd: (outcome: string, part: number) => reported.push(`${part} ${outcome}`),
    };
    const end = async (part: number, outcome: string | Error) => {
      const resolve = await vi.waitUntil(() => endings[part]);
      resolve(outcome instanceof Error ? Promise.reject(outcome) : outcome);
    };
    return { end, endings, done: runParts(3, 2, handlers, signal).then(() => reported) };
  }

  it('reports in the order of the scenario', async () => {
    const { end, done } = start();
    for (const part of [1, 2, 0]) await end(part, 'passed');
    expect(await done).toEqual(['0 began', '0 passed', '1 began', '1 passed', '2 began', '2 passed']);
  });

  it('finishes the parts before one that ends the test, and starts no later one', async () => {
    const { end, endings, done } = start();
    await end(1, 'failed');
    await end(0, 'passed');
    expect(await done).toEqual(['0 began', '0 passed', '1 began', '1 failed']);
    expect(endings).toHaveLength(2);
  });

  it('stops every part on an interrupt', async () => {
    const controller = new AbortController();
    const { end, done } = start(controller.signal);
    await end(1, 'passed');
    controller.abort(INTERRUPTED);
    expect(await done).toEqual(['0 began', '0 stopped']);
  });

  it('fails if a part has no outcome', async () => {
    const { end, done } = start();
    await end(1, new Error('out of memory'));
    await end(0, 'passed');
    await expect(done).rejects.toThrow('out of memory');
  });
});

it('takes the default of --jobs from LAB_JOBS', () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('LAB_JOBS', '3');
  expect([resolveJobs(undefined), resolveJobs(2)]).toEqual([3, 2]);
  vi.stubEnv('LAB_JOBS', '0');
  expect(() => resolveJobs(undefined)).toThrow('expected a positive integer');
});
