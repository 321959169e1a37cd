import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { MissedObservationError, ObservationError } from '../../../src/deploy/executor.ts';
import { runCheck } from '../../../src/verify/checks/check.ts';
import type { Observation } from '../../../src/verify/checks/observation.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';

/** The number of captured packets. Late packets are read before the verdict is decided. */
let packetCount = 0;
const testbed = {
  signal: new AbortController().signal,
  flushCapture: async () => ++packetCount,
} as Partial<Testbed> as Testbed;

/** Runs a check whose polls return `outcomes` in order, repeating the last one. */
async function runScriptedCheck(
  timeoutMs: number,
  pollDurationMs: number,
  outcomes: readonly (boolean | 'nothing' | 'late' | 'final')[],
) {
  let polls = 0;
  const observe = async (): Promise<Observation> => {
    const outcome = outcomes[Math.min(polls++, outcomes.length - 1)];
    await delay(pollDurationMs);
    if (outcome === 'nothing') throw new ObservationError('the node is gone');
    if (outcome === 'late') throw new MissedObservationError('the poll took too long');
    return { ok: outcome === true, actual: `poll ${polls}`, ...(outcome === 'final' ? { final: true } : {}) };
  };
  const spec = { id: 'it', subject: 'web', expected: 'it holds', timeoutMs, intervalMs: 10, observe };
  const { verdict, actual, stalled } = await runCheck(spec, testbed, 'a step');
  return { verdict, actual, polls, ...(stalled ? { stalled } : {}) };
}

describe('runCheck', () => {
  it('polls once when there is no timeout', async () => {
    expect(await runScriptedCheck(0, 1, [false])).toEqual({ verdict: 'failed', actual: 'poll 1', polls: 1 });
  });
  it('passes as soon as the expectation is met', async () => {
    expect(await runScriptedCheck(60_000, 1, [false, 'nothing', true])).toEqual({
      verdict: 'passed',
      actual: 'poll 3',
      polls: 3,
    });
  });
  it('polls again if a poll spans the deadline, because its result is stale', async () => {
    expect(await runScriptedCheck(20, 40, [false, true])).toEqual({ verdict: 'passed', actual: 'poll 2', polls: 2 });
    expect(await runScriptedCheck(20, 40, [false])).toEqual({ verdict: 'failed', actual: 'poll 2', polls: 2 });
  });
  it('considers all packets that arrived before the deadline', async () => {
    packetCount = 0;
    const observe = async () => ({ ok: packetCount > 0, actual: `${packetCount} packets` });
    const spec = { id: 'it', subject: 'web', expected: 'it holds', timeoutMs: 20, intervalMs: 5, observe };
    expect(await runCheck(spec, testbed, 'a step')).toMatchObject({ verdict: 'passed', actual: '1 packets' });
  });
  it('stops immediately on a final observation', async () => {
    expect(await runScriptedCheck(60_000, 1, ['final'])).toEqual({ verdict: 'failed', actual: 'poll 1', polls: 1 });
  });
  it('is inconclusive and stalled when observing takes too long', async () => {
    expect(await runScriptedCheck(20, 1, [false, 'late'])).toMatchObject({
      verdict: 'inconclusive',
      actual: 'could not be checked: the poll took too long',
      stalled: true,
    });
  });
  it('is inconclusive when it cannot observe', async () => {
    expect(await runScriptedCheck(20, 1, ['nothing'])).toMatchObject({
      verdict: 'inconclusive',
      actual: 'could not be checked: the node is gone',
    });
  });
});
