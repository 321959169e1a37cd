import { describe, expect, it } from 'vitest';
import type { Fault } from '../../../src/core/model/step.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { faultInjectors } from '../../../src/deploy/faults/injectors.ts';
import { type LabExecutor, ObservationError } from '../../../src/deploy/lab-executor.ts';
import { toEngineError } from '../../../src/runtime/engine/engine-error.ts';

/** Creates an executor whose engine fails to pause or throttle containers, with the given HTTP status and message. */
function createFailingExecutor(status: number, message: string): LabExecutor {
  const throwEngineError = async () => {
    throw toEngineError(status, `(HTTP code ${status}) server error - ${message}`, { node: 'c2', lab: 'mine' });
  };
  return {
    engine: { pause: throwEngineError, limitCpu: throwEngineError },
    clock: realClock,
    getContainerId: () => 'c2',
    nowUs: async () => 1,
    signal: new AbortController().signal,
  } as unknown as LabExecutor;
}

describe('an engine that cannot pause or throttle containers', () => {
  const message = 'cannot toggle freezer: cgroups not configured for container';

  it.each(['pause', 'cpu-limit'] as const)('makes %s inconclusive and reports the reason', async (kind) => {
    const fault = { kind, node: 'c2', segments: [], text: `${kind}:c2`, amount: '5%' } as unknown as Fault;
    const injected = faultInjectors[kind].inject(createFailingExecutor(500, message), fault, []);
    await expect(injected).rejects.toThrow(ObservationError);
    await expect(injected).rejects.toThrow(message);
  });
  it('has nothing to heal', async () => {
    const fault = { kind: 'cpu-limit', node: 'c2', segments: [], text: 'cpu-limit:c2' } as unknown as Fault;
    expect(await faultInjectors['cpu-limit'].heal(createFailingExecutor(500, message), fault, [], 0)).toBe(1);
  });
  it('is distinguished from a missing container', async () => {
    const fault = { kind: 'pause', node: 'c2', segments: [], text: 'pause:c2' } as unknown as Fault;
    const injected = faultInjectors.pause.inject(createFailingExecutor(404, 'no such container: c2'), fault, []);
    await expect(injected).rejects.not.toThrow(ObservationError);
  });
});
