import { describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import type { Service } from '../../../src/core/model/service.ts';
import type { Observation } from '../../../src/verify/checks/observation.ts';
import type { StallThresholds } from '../../../src/verify/checks/stalls.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { StepContext } from '../../../src/verify/scenario/step-context.ts';

const TIMEOUT_MS = 30;

/** Runs a check in a timed step during which a node stalled. */
async function runStalledCheck(setup: {
  stallMs: number;
  lasting?: boolean;
  /** Whether the check passes once its first failure has been evaluated. */
  passesLater?: boolean;
  final?: boolean;
  excusable?: StallThresholds;
  excuse?: () => Promise<string | undefined>;
}): Promise<CheckResult> {
  const testbed = {
    signal: new AbortController().signal,
    lab: { nodes: [], vrrp: [] },
    running: { name: 'lab' },
    capture: { latestTimeUs: 0, discardBefore: () => undefined },
    flushCapture: async () => 0,
    stalls: {
      describeWorstSince: async (_sinceUs: number, { minTotalMs = 10 }: StallThresholds = {}) => {
        hasFailedOnce = true;
        return setup.stallMs >= minTotalMs ? `lb was stalled for ${setup.stallMs}` : undefined;
      },
    },
  } as unknown as Testbed;
  let hasFailedOnce = false;
  const results: CheckResult[] = [];
  const options = { title: 'a step', slug: '1-step', bootTimeoutMs: 0, timed: true };
  const context = new StepContext(testbed, () => undefined, options, results);
  const observe = async (): Promise<Observation> => ({
    ok: setup.passesLater === true && hasFailedOnce,
    actual: 'not yet',
    final: setup.final ?? false,
  });
  const { lasting = false, excusable = {} } = setup;
  await context.runChecks(
    [
      {
        id: 'it',
        subject: 'web',
        expected: 'it holds',
        timeoutMs: TIMEOUT_MS,
        intervalMs: 5,
        reflectsCurrentState: lasting,
        stallCriteria: excusable,
        observe,
      },
    ],
    setup.excuse,
  );
  const [result] = results;
  if (results.length !== 1 || !result) throw new Error(`${results.length} results`);
  return result;
}

describe('a check that failed while a node was stalled', () => {
  it('is inconclusive', async () => {
    expect(await runStalledCheck({ stallMs: 20 })).toMatchObject({ verdict: 'inconclusive', stalled: true });
  });
  it('fails if it observes current state and the failure outlasts the stall', async () => {
    const { verdict, stalled, ms } = await runStalledCheck({ stallMs: 20, lasting: true });
    expect({ verdict, stalled }).toEqual({ verdict: 'failed', stalled: undefined });
    expect(ms).toBeGreaterThanOrEqual(2 * TIMEOUT_MS);
  });
  it('is inconclusive if it passes shortly afterwards', async () => {
    expect(await runStalledCheck({ stallMs: 20, lasting: true, passesLater: true })).toMatchObject({
      verdict: 'inconclusive',
      actual: 'not yet; lb was stalled for 20',
    });
  });
  it('is inconclusive if the recheck ends immediately, which does not show a lasting failure', async () => {
    expect(await runStalledCheck({ stallMs: 20, lasting: true, final: true })).toMatchObject({
      verdict: 'inconclusive',
    });
  });
  it('is inconclusive if the stall was as long as its timeout', async () => {
    expect(await runStalledCheck({ stallMs: TIMEOUT_MS, lasting: true })).toMatchObject({
      verdict: 'inconclusive',
      stalled: true,
    });
  });
  it('fails if the stall was too short to explain it', async () => {
    expect(await runStalledCheck({ stallMs: 20, excusable: { minTotalMs: 21 } })).toMatchObject({ verdict: 'failed' });
    expect(await runStalledCheck({ stallMs: 20, excusable: { minTotalMs: 20 } })).toMatchObject({
      verdict: 'inconclusive',
    });
  });
  it('is inconclusive only if its custom explanation applies, when it has one', async () => {
    expect(await runStalledCheck({ stallMs: 20, excuse: async () => undefined })).toMatchObject({ verdict: 'failed' });
    const actual = 'not yet; lb1 and lb2 were master';
    expect(await runStalledCheck({ stallMs: 0, excuse: async () => 'lb1 and lb2 were master' })).toMatchObject({
      verdict: 'inconclusive',
      stalled: true,
      actual,
    });
  });
});

describe('a health check script that timed out', () => {
  const SERVICE = {
    vip: '10.0.0.100',
    protocol: 'tcp',
    port: 80,
    realServers: [],
    health: { probe: { kind: 'misc' } },
  } as unknown as Service;
  const TIMED_OUT =
    'keepalived: Thu Dec 24 00:36:25 2026: Misc check for [[10.0.0.2]:tcp:80 VS [10.0.0.100]:tcp:80] by [/check] timed out with retry disabled.';
  /** Returns the explanation for a failure `seconds` into a step, with no stall in the last second. */
  const explainFailure = (stalledMs: number, seconds = 20) => {
    const capture = { latestTimeUs: 0, discardBefore: () => undefined };
    const testbed = {
      lab: { vrrp: [], nodes: [{ name: 'lb', kind: 'director' }] },
      capture,
      readLogLinesSince: async () => [TIMED_OUT],
      // The CPU is idle.
      tryRun: async () => ({ code: 0, stdout: 'some avg10=0.00 avg60=0.00 avg300=0.00 total=0', stderr: '' }),
      stalls: {
        describeWorstSince: async (sinceUs: number, { minTotalMs = 0 }: StallThresholds = {}) =>
          sinceUs === 0 && stalledMs >= minTotalMs ? `lb was stalled for ${stalledMs}` : undefined,
      },
    } as unknown as Testbed;
    const context = new StepContext(
      testbed,
      () => undefined,
      { title: 'a step', slug: '1-step', bootTimeoutMs: 0, timed: false },
      [],
    );
    capture.latestTimeUs = 1e6 * seconds;
    return context.findDisruptiveStall(SERVICE, 1e6 * (seconds - 1));
  };
  it('explains missing real servers if the director was starved of CPU', async () => {
    expect(await explainFailure(1500)).toMatch(/^lb: Misc check .* timed out .*; lb was stalled for 1500$/);
  });
  it('explains nothing if the director had enough CPU time', async () => {
    expect(await explainFailure(900)).toBeUndefined();
    expect(await explainFailure(150, 2)).toBeUndefined();
  });
});
