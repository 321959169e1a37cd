import { describe, expect, it } from 'vitest';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { listPhaseChecks, runPhase } from '../../support/phases.ts';
import {
  buildSamples,
  editRequest,
  faultLab,
  heldEntry,
  loseRequests as lose,
  probedLab,
  type SampleEdit,
  sampleEntry,
  weightsEntry,
} from '../../support/probe-samples.ts';
import { actionEntry, buildRecording, collectorEntry, vrrpPacket } from '../../support/recording.ts';
import { getHopMacs } from '../../support/scheduling.ts';

const RUN = 'run: { on: lb, command: date }';
const HEALTH = 'health: { tcp: 1s, interval: 1s, retry: 0 }';
const refuse = (atMs: number) => editRequest(atMs, { ok: false, why: 'refused' });
const pair = probedLab('', { vrrp: '' });

/** Builds one advert a second. */
const adverts = (node: string, fromMs: number, toMs = 30_000) =>
  Array.from({ length: (toMs - fromMs) / 1000 + 1 }, (_, i) =>
    vrrpPacket(fromMs + 1000 * i, getHopMacs(pair, node, 'client')),
  );

interface WindowContents {
  readonly edit?: SampleEdit;
  readonly entries?: readonly RecordingEntry[];
  readonly packets?: readonly Packet[];
  readonly silent?: readonly string[];
  readonly hasSecondSeries?: boolean;
}

/** Evaluates a check of the second step, which starts at 1 s. Its window lasts from 900 ms to 5 s. */
function evaluateStep(id: string, scenario: string, contents: WindowContents = {}) {
  const { edit = lose(0, 0), entries = [], packets = [], silent = [], hasSecondSeries = false } = contents;
  const lab = probedLab(scenario, { vrrp: '', hasSecondSeries });
  const checks = planStep(lab, requireDefined(lab.scenario[1], 'step')).stages.flatMap((stage) => stage.checks);
  const all: RecordingEntry[] = [
    weightsEntry(0, [1, 1]),
    ...buildSamples(6000, edit).map((sample) => sampleEntry(sample)),
    ...entries,
    { kind: 'window', startUs: 900_000, timeUs: 5e6, silent },
  ];
  const recording = buildRecording(lab, { entries: all, packets, nowMs: 6000, stepStartMs: 1000, stageStartMs: 5000 });
  return evaluateCheck(
    requireDefined(
      checks.find((check) => check.id === id),
      id,
    ),
    recording,
  );
}

describe('service.available', () => {
  const evaluate = (contents: WindowContents, scenario = `contract: web, ${RUN}`) =>
    evaluateStep('service.available', scenario, contents);

  it('fails if requests are lost during a command', () =>
    expect(evaluate({ edit: lose(2000, 2100) })).toMatchObject({
      verdict: 'failed',
      actual: 'web: 4 of 164 requests lost on client (timeout ×4), starting 1.00 s into the step',
      timing: { startUs: 2e6, delayMs: 850 },
    }));

  it.each<[string, WindowContents, string]>([
    ['no loss', {}, 'passed'],
    ['a loss in the previous window', { edit: refuse(875) }, 'passed'],
    ['a loss between the steps', { edit: refuse(900) }, 'failed'],
    ['a loss at the end', { edit: lose(4975, 5000) }, 'failed'],
    ['a loss in the next window', { edit: refuse(5000) }, 'passed'],
    ['an error status', { edit: editRequest(2000, { ok: false, why: 'status', status: 503 }) }, 'failed'],
    ['a response from another server', { edit: editRequest(2000, { status: 200, server: 'lb' }) }, 'failed'],
    ['a broken connection', { entries: [heldEntry(0, 2000, 'reset')] }, 'failed'],
    ['a probe that ended', { silent: ['client'] }, 'inconclusive'],
    ['a loss before the probe ended', { silent: ['client'], edit: refuse(2000) }, 'failed'],
    ['a probe that hung', { edit: editRequest(2000, { lag: 900_000 }) }, 'inconclusive'],
  ])('with %s (%#)', (_, contents, verdict) => expect(evaluate(contents)).toMatchObject({ verdict }));

  it('counts from the first response only after an intended outage', () => {
    const afterOutage = `{ ${RUN}, probe: false }, ${RUN}`;
    expect(evaluate({ edit: lose(0, 2000) }, afterOutage).verdict).toBe('passed');
    expect(evaluate({ edit: lose(2000, 2025) }, afterOutage).verdict).toBe('failed');
    expect(evaluate({ edit: lose(0) }, afterOutage).verdict).toBe('measured');
    expect(evaluate({ edit: lose(0, 2000) }, `${RUN}, ${RUN}`).verdict).toBe('failed');
  });

  it('judges each client and service by its own requests, and lets a stall explain only timeouts', () => {
    const entries = buildSamples(6000, refuse(1500)).map((sample) =>
      sampleEntry(sample, { service: 'api', node: 'other' }),
    );
    const api = 'api: 1 of 164 requests lost on other (refused ×1), starting 500 ms into the step';
    expect(evaluate({ entries, hasSecondSeries: true })).toMatchObject({ verdict: 'failed', actual: api });
    const lab = { entries, hasSecondSeries: true, edit: lose(2000, 2025) };
    expect(evaluate(lab).actual).toMatch(/^web: 1 of 164 .* on client .*api: 1 of 164/);
  });

  it.each([
    ['before the fault', 'cut:lb', 0, refuse(975), 'failed'],
    ['still open at the fault', 'cut:lb', 0, lose(975, 1000), 'passed'],
    ['during the outage', 'cut:lb', 0, lose(1000, 1500), 'passed'],
    ['after the outage', 'cut:lb', 0, refuse(4000), 'failed'],
    ['after the outage, if that is partial', 'cut:lb, outage: partial', 0, refuse(5000), 'passed'],
    ['between the fault and its recovery', 'drain:rs1', 1, lose(0, 200), 'failed'],
    ['then, if the service was to be down', 'cut:lb, outage: until-healed', 1, lose(0, 1500), 'passed'],
    ['after that recovery', 'cut:lb, outage: until-healed', 1, refuse(4000), 'failed'],
  ])('leaves only permitted losses to the outage checks: %s', async (_, step, phase, edit, verdict) => {
    const run = await runPhase(faultLab(step), { phase, settledMs: 2000, edits: [edit] });
    expect(run.evaluate('service.available')).toMatchObject({ verdict });
  });

  it('covers a service that the step neither selects nor affects', async () => {
    const lab = faultLab('kill:lb2, service: api', { vrrp: '', hasSecondSeries: true });
    const run = await runPhase(lab, { edits: [refuse(1500)] });
    expect(run.evaluate('service.available')).toMatchObject({
      verdict: 'failed',
      actual: expect.stringMatching(/^web: 1 of/),
    });
  });

  it('does not judge the losses again that an outage check or a stall has explained', async () => {
    const run = await runPhase(faultLab('delay:rs1'), { phase: 1, settledMs: 2000, edits: [refuse(4000)] });
    expect(run.evaluate('service.available').explainedBy?.map(({ id }) => id)).toEqual([
      'service.responds',
      'fault.impact',
      'heal.outage',
    ]);
  });
});

describe('cluster.stable', () => {
  const removal = [weightsEntry(2000, [null, 1])];
  const takeover = [...adverts('lb', 0, 1000), ...adverts('lb2', 4500)];
  const pause = (startMs: number, endMs: number): RecordingEntry => ({
    kind: 'pause',
    directors: ['lb'],
    startUs: 1000 * startMs,
    timeUs: 1000 * endMs,
  });

  it.each<[string, string, WindowContents, string]>([
    ['passed', '', { packets: adverts('lb', 0) }, '0 transitions, none unexpected'],
    ['failed', '', { entries: removal }, 'lb changed the weight of rs1 in web from 1 to none, 1.00 s into the step'],
    ['failed', '', { entries: [...removal, weightsEntry(2100, [1, 1])] }, 'from none to 1'],
    ['passed', '', { entries: [...removal, weightsEntry(2100, [1, 1]), pause(1500, 2500)] }, '0 transitions'],
    ['failed', '', { entries: [...removal, pause(1500, 2500)] }, 'from 1 to none'],
    ['passed', '', { entries: [weightsEntry(800, [null, 1])] }, '0 transitions'],
    ['failed', '', { packets: takeover }, 'lb2 became master of VI'],
    ['passed', 'check: { master: lb2 }', { packets: takeover }, '2 transitions'],
    ['failed', 'check: { master: lb2 }', { entries: removal }, 'rs1'],
    ['passed', 'check: { weight: none, real: rs1 }', { entries: removal }, '1 transition'],
    ['failed', 'check: { weight: none, real: rs2 }', { entries: removal }, 'rs1'],
    ['inconclusive', '', { entries: [collectorEntry('table', 'lb2', 'exited')] }, 'the table collector on lb2 ended'],
  ])('has %s after a command followed by "%s" (%#)', (verdict, next, contents, text) =>
    expect(evaluateStep('cluster.stable', `contract: web, ${RUN}, ${next}`, contents)).toMatchObject({
      verdict,
      actual: expect.stringContaining(text),
    }),
  );

  const sourceHash = (atMs: number, weights: readonly (number | null)[]) =>
    weightsEntry(atMs, weights, { scheduler: 'sh' });

  it.each([
    ['check: { responds: web }', 'failed', 'lb changed lb_algo of web from rr to sh'],
    [RUN, 'passed', '1 transition'],
  ])('judges a new scheduler after "%s" as %s', (step, verdict, text) =>
    expect(
      evaluateStep('cluster.stable', `contract: web, ${step}`, { entries: [sourceHash(2000, [1, 1])] }),
    ).toMatchObject({ verdict, actual: expect.stringContaining(text) }),
  );

  it('permits any transition with "probe: false"', () =>
    expect(
      evaluateStep('cluster.stable', `contract: web, { ${RUN}, probe: false }`, { entries: removal, packets: takeover })
        .verdict,
    ).toBe('passed'));

  it.each([
    ['its removal', 0, [weightsEntry(1500, [null, 1])], 'passed'],
    ['its removal with a new scheduler', 0, [sourceHash(1500, [null, 1])], 'failed'],
    ['a removal before the fault', 0, [weightsEntry(500, [null, 1])], 'failed'],
    ['a removal after the outage', 0, [weightsEntry(1500, [null, 1]), weightsEntry(4000, [null, null])], 'failed'],
    ['the brief removal of another', 0, [weightsEntry(1500, [null, null]), weightsEntry(1600, [null, 1])], 'failed'],
    [
      'its return during the fault',
      0,
      [weightsEntry(1500, [null, 1]), weightsEntry(1600, [1, 1]), weightsEntry(1700, [null, 1])],
      'failed',
    ],
    ['its return afterwards', 1, [weightsEntry(0.001, [null, 1]), weightsEntry(1500, [1, 1])], 'passed'],
    ['no return', 1, [weightsEntry(0.001, [null, 1])], 'failed'],
    ['another weight', 1, [weightsEntry(0.001, [null, 1]), weightsEntry(1500, [2, 1])], 'failed'],
  ])('with a stopped real server and %s', async (_, phase, entries, verdict) => {
    const run = await runPhase(faultLab('stop:rs1/nginx', { service: HEALTH }), {
      phase,
      windowStartMs: 1,
      settledMs: 2000,
      entries,
    });
    expect(run.evaluate('cluster.stable')).toMatchObject({ verdict });
  });

  it.each([
    ['', 'failed'],
    ['healed: [{ weight: 1, real: rs1 }]', 'failed'],
    ['healed: [{ weight: none, real: rs1 }]', 'passed'],
  ])('needs a real server to return, unless the step expects otherwise: "%s" has %s', async (keys, verdict) => {
    const options = { phase: 1, windowStartMs: 1, entries: [weightsEntry(0.001, [null, 1])] };
    const lab = faultLab(`stop:rs1/nginx, ${keys}`, { service: HEALTH });
    expect((await runPhase(lab, options)).evaluate('cluster.stable')).toMatchObject({ verdict });
    expect(listPhaseChecks(lab)[1]?.some(({ id }) => id === 'health.restored')).toBe(verdict === 'failed');
  });

  const failover = [...adverts('lb', 0, 0), ...adverts('lb2', 3500)];
  it.each([
    ['kill:lb', '', 0, failover, 'passed'],
    ['kill:lb', '', 0, [...adverts('lb', 0, 0), ...adverts('lb2', 3500, 3500)], 'failed'],
    ['kill:rs1', '', 0, failover, 'failed'],
    ['kill:lb2', '', 0, failover, 'failed'],
    ['kill:rs1', 'track: [{ script: "true", interval: 1s }]', 0, failover, 'passed'],
    ['kill:lb', '', 1, [...adverts('lb2', 0, 4000), ...adverts('lb', 4500)], 'passed'],
    ['kill:lb', '', 1, [...adverts('lb2', 0, 4000), ...adverts('lb', 4500, 4500), ...adverts('lb2', 6500)], 'failed'],
    ['kill:lb', 'preempt: false', 1, adverts('lb2', 0), 'passed'],
    ['kill:lb', 'preempt: false', 1, [...adverts('lb2', 0), ...adverts('lb', 1200, 1200)], 'failed'],
    [
      'kill:lb',
      'preempt: false',
      1,
      [...adverts('lb2', 0), { ...vrrpPacket(1200, getHopMacs(pair, 'lb', 'client')), priority: 0 }],
      'passed',
    ],
    ['kill:lb', 'preempt: false', 1, adverts('lb2', 0, 2000), 'failed'],
    ['pause:lb', 'preempt: false', 1, [...adverts('lb2', 0, 1000), ...adverts('lb', 1200)], 'passed'],
    ['kill:lb2', '', 1, [...adverts('lb', 0), ...adverts('lb2', 2500, 2500)], 'failed'],
    ['stop:lb2/keepalived', '', 1, [...adverts('lb', 0), ...adverts('lb2', 2500, 2500)], 'failed'],
    ['partition:lb+lb2', '', 0, [...adverts('lb', 0), ...adverts('lb2', 4500)], 'passed'],
  ])('judges the masters after %s with { %s } in phase %d (%#)', async (step, vrrp, phase, packets, verdict) => {
    const run = await runPhase(faultLab(step, { vrrp }), { phase, windowStartMs: 1, settledMs: 5000, packets });
    expect(run.evaluate('cluster.stable')).toMatchObject({ verdict });
  });

  it.each([
    [{ value: ['bond1'] }, 'failed', 'bond1 still has inactive members'],
    [{ error: 'lb is down' }, 'inconclusive', 'could not be checked: lb is down'],
  ])('needs complete bonds after a recovery: %j', async (result, verdict, actual) => {
    const bonds = { ...actionEntry('wait for transitions (heal fault 1)', undefined, 2001), ...result };
    const run = await runPhase(faultLab('cut:lb'), { phase: 1, settledMs: 2000, laterEntries: [bonds] });
    expect(run.evaluate('cluster.stable')).toMatchObject({ verdict, actual });
  });
});

it.each([
  ['survives', [heldEntry(0, 4000, undefined, 'idle')], [], 'passed'],
  ['survives', [heldEntry(0, 4000, undefined, 'idle'), heldEntry(1, 4000, 'reset', 'idle')], [], 'failed'],
  ['breaks', [heldEntry(0, 4000, 'reset', 'idle')], [], 'passed'],
  ['breaks', [heldEntry(0, 4000, undefined, 'idle')], [], 'failed'],
  ['survives', [], [], 'inconclusive'],
  ['survives', [heldEntry(0, 4000, undefined, 'idle')], ['client'], 'inconclusive'],
])('service.idle with "flow: %s" (%#)', (flow, held, silent, verdict) => {
  const scenario = `contract: web, idle: { for: 3s, flow: ${flow} }`;
  const entries = [...held, actionEntry('leave connections idle', { timeUs: 4.5e6, silent }, 1000, 4500)];
  expect(evaluateStep('service.idle', scenario, { entries }).verdict).toBe(verdict);
  expect(evaluateStep('service.available', scenario, { entries }).verdict).toBe('passed');
});
