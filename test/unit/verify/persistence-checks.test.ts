import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { getService, requireDefined } from '../../../src/core/model/lookup.ts';
import {
  planAffinityCheck,
  planPersistenceChecks,
  planRoutedPersistenceCheck,
} from '../../../src/verify/checks/scheduling/persistence.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getPhases } from '../../support/phases.ts';
import { actionEntry, buildRecording, tcpPacket } from '../../support/recording.ts';
import { buildPool, buildServedBatch, describeStageResult } from '../../support/scheduling.ts';

const { lab, service: plain } = buildPool('scheduler: rr');
const service = { ...plain, persistence: { timeoutMs: 3000, mask: 24 } };
const planStages = () => planPersistenceChecks(lab, service);
const getAction = (stage: number) => planStages()[stage]?.actions?.[0] ?? '';

function evaluate(stage: number, contents: Parameters<typeof buildRecording>[1]): string {
  const { verdict, actual } = evaluateCheck(
    requireDefined(planStages()[stage]?.checks?.[0], 'check'),
    buildRecording(lab, contents),
  );
  return `${verdict}: ${actual}`;
}

it('makes each check depend on the previous one', () =>
  expect(planStages().map((s) => s.requires?.[0]?.id)).toEqual([
    undefined,
    'persistence.sticky',
    'persistence.mask',
    'persistence.expires',
  ]));

it.each([
  [0, 'aa', 'passed: a ×2'],
  [0, 'ab', 'failed: a ×1, b ×1'],
  [0, '--', 'failed: no responses; some requests failed'],
  [1, 'aa', 'passed: a ×2; previously a ×2'],
  [1, 'bb', 'failed: b ×2; previously a ×2'],
  [3, 'b', 'passed: it went to b; previously a'],
  [3, 'a', 'failed: it went to a; previously a'],
  [3, '-', 'failed: it got no response'],
])('stage %i with responses from %s is %s', (stage, servers, expected) => {
  const entries = [
    actionEntry(getAction(0), buildServedBatch('aa')),
    actionEntry(getAction(stage), buildServedBatch(servers)),
  ];
  expect(evaluate(stage, { entries })).toBe(expected);
});

it.each([
  [2874, 2974, 'failed: expired after 2.92 s ± 50 ms'],
  [2875, 2975, 'passed: expired after 2.92 s ± 50 ms'],
  [3406, 3506, 'passed: expired after 3.46 s ± 50 ms'],
  [3407, 3507, 'failed: expired after 3.46 s ± 50 ms'],
  [undefined, 100, 'failed: expired after 50 ms ± 50 ms'],
  [100, 2100, 'failed: expired after 1.10 s ± 1.00 s'],
  [1500, 3500, 'inconclusive: expired after 2.50 s ± 1.00 s'],
  [3406, undefined, 'inconclusive: still present after 3.41 s'],
  [3407, undefined, 'failed: still present after 3.41 s'],
])('a template present at %s ms and absent at %s ms is %s', (presentMs, absentMs, expected) => {
  const lastConnectionMs = 90;
  const countEntry = (count: number, timeMs: number) =>
    actionEntry(getAction(2), { startUs: 1000 * timeMs, count }, timeMs);
  const entries = [
    actionEntry(getAction(1), buildServedBatch('aa')),
    ...(presentMs ? [countEntry(1, lastConnectionMs + presentMs)] : []),
    ...(absentMs ? [countEntry(0, lastConnectionMs + absentMs)] : []),
  ];
  const packets = [
    tcpPacket(10),
    tcpPacket(lastConnectionMs),
    tcpPacket(95, { srcPort: 1 }),
    tcpPacket(96, { syn: false }),
  ];
  expect(evaluate(2, { entries, packets })).toBe(expected);
  expect(evaluate(2, { entries })).toMatch(/^inconclusive.*were not captured/);
});

it.each([
  ['a b', 9000, /^passed: 0 of 32 clients moved to another real server$/],
  ['a a', 3000, /^failed: 1 of 32/],
  ['a a', 3001, /^inconclusive: .*span 3.00 s, longer than the persistence timeout$/],
  ['a -', 9000, /^failed: 0 of 32.*some requests failed$/],
])('fault.sticky with responses from %s after %i ms', (servers, elapsedMs, expected) => {
  const { before, after } = planAffinityCheck(getPhases(lab, 'pause:lb')[0], service);
  const stage = { ...after, actions: [before, ...(after.actions ?? [])] };
  const batches = [buildServedBatch('a b'), { ...buildServedBatch(servers), endUs: 1000 * elapsedMs }];
  expect(describeStageResult(lab, [stage], 'fault.sticky', batches)).toMatch(expected);
});

it('cannot tell whether a client was rescheduled if it never had a server', () => {
  const entries = [actionEntry(getAction(0), buildServedBatch('--')), actionEntry(getAction(3), buildServedBatch('a'))];
  expect(evaluate(3, { entries })).toBe('inconclusive: could not be checked: the earlier connections got no response');
});

it('tests the mask only if the client has a second address within it', () => {
  const exact = planPersistenceChecks(lab, { ...service, persistence: { timeoutMs: 3000, mask: 32 } });
  expect(exact.map(({ checks = [] }) => `${checks[0]?.id} ${checks[0]?.waitMs}`)).toMatchSnapshot();
});

it.each([
  ['web', 'a b ', 'a b ', 'passed: 0 of 16'],
  ['web', 'a b ', 'a a ', 'failed: 8 of 16'],
  ['web', 'a a ', 'a a ', 'inconclusive: 0 of 16'],
  ['hashed', 'a a ', 'a a ', 'measured: 0 of 16'],
])('behind ECMP, %s with the servers %j and then %j is %s', (name, first, second, expected) => {
  const routed = labFromYaml(readFileSync('test/fixtures/verdicts/ecmp-persistence/lab.yaml', 'utf8'));
  const stages = planRoutedPersistenceCheck(routed, getService(routed, name));
  const batches = [first, second].map((servers) => buildServedBatch(servers.repeat(8)));
  expect(describeStageResult(routed, stages, 'persistence.sticky', [batches])).toContain(expected);
});
