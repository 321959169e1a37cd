import { describe, expect, it } from 'vitest';
import { SOURCE_ADDRESS_COUNT } from '../../../src/core/model/client-addresses.ts';
import { clientsToReachAllServers } from '../../../src/verify/analysis/client-addresses.ts';
import { planSchedulerChecks } from '../../../src/verify/checks/scheduling/scheduler.ts';
import { buildPool, buildServedBatch, describeStageResult } from '../../support/scheduling.ts';

const EQUAL = 'a: 1, b: 1, c: 1';
const RANKED = 'a: 3, b: 2, c: 1';
const PAIR = 'a: 2, b: 1';
const SINGLE = 'a: 1, b: 0';
const ONE_LIMIT = 'a: { weight: 1, limit: 2 }, b: 1';
const ALL_LIMITS = 'a: { weight: 1, limit: 2 }, b: { weight: 1, limit: 1 }';

/** Each sequence lists the responding servers, optionally followed by `/` and the servers while a is excluded. */
const CASES: readonly [id: string, scheduler: string, reals: string, passing: string[], failing: string[]][] = [
  ['wrr', 'wrr', PAIR, ['aabaabaabaab', 'aabaabaababb'], ['abababababab', 'aabaabaabaa-', 'aabaabaabaac']],
  ['wrr', 'wrr', EQUAL, ['abcabcabcabc'], ['aaaaaabbcccc']],
  ['wrr', 'wrr', SINGLE, ['aaaa'], ['aaab']],
  ['lc', 'lc', PAIR, ['abababababab'], ['aabaabaabaab']],
  ['lc', 'lc', SINGLE, ['aaaaaaaa'], ['aaaaaaab']],
  ['wlc', 'wlc', PAIR, ['aabaabaabaab'], ['abababababab']],
  ['sed', 'sed', PAIR, ['aabaabaabaab'], ['abababababab']],
  ['nq', 'nq', RANKED, ['abc'], ['aba']],
  ['lblc', 'lblc', PAIR, ['aaabbb', 'bbaaaa'], ['aabbbb', 'aaaabb', 'aaaaaa', '---']],
  ['lblc', 'lblc', SINGLE, ['aaaa'], ['aabb']],
  ['lblcr', 'lblcr', PAIR, ['aaabaa', 'abbbbb'], ['aaaabb', 'bbbaaa', '---']],
  ['fo', 'fo', RANKED, ['aa/bb'], ['aa/cc', 'ab/bb', 'aa/aa', 'aa/b-', 'cc/bb', '--']],
  ['fo', 'fo', EQUAL, ['aa/cc'], ['aa/bc', 'aa/aa', 'ab/cc']],
  ['fo', 'fo', SINGLE, [`${'a'.repeat(20)}/---`], [`${'a'.repeat(20)}/a`]],
  ['ovf', 'ovf', RANKED, ['aaaab'], ['aaabb', 'aaaaa', 'aaaac', 'aaaa-']],
  ['ovf', 'ovf', SINGLE, ['aa-'], ['a--', 'aaa']],
  ['ovf', 'ovf', EQUAL, ['aab'], ['abb']],
  ['ovf', 'ovf', 'a: 501, b: 1', ['aaa'], ['aab']],
  ['twos', 'twos', 'a: 1, b: 9', [`a${'b'.repeat(9)}`.repeat(20)], ['ab'.repeat(100)]],
  ['dh', 'dh', EQUAL, ['b b b'], ['a b b', 'b b -']],
  ['sh', 'sh', EQUAL, ['aa bb cc'], ['aa bb ca', 'aa bb bb', 'aa bb c-']],
  [
    'mh',
    'mh',
    EQUAL,
    ['aa bb cc/b b c'],
    ['aa bc cc/b b c', 'aa bb cc/a b c', 'aa aa/b b', 'a b b b b b b/c c c c c c c'],
  ],
  ['mh', 'mh', SINGLE, ['aa aa'], ['aa ab']],
  ['mh', 'mh', 'a: 1000, b: 1', ['aa aa/b b'], ['aa aa/a b']],
  ['sh', 'sh', SINGLE, ['aa aa'], ['aa bb']],
  ['sh', 'sh', 'a: 200, b: 1', ['aa aa', 'aa bb'], ['bb bb']],
  ['sh', 'sh', 'a: 256, b: 256', ['aa aa'], ['aa ab']],
  ['fallback', 'sh, fallback: true', EQUAL, ['a b c/c b c'], ['a b c/c c b', 'a b c/- b c', 'a b c/a b c']],
  ['fallback', 'sh, fallback: true', RANKED, ['a b c/c c b'], ['a b c/- c b', 'a b c/c - b', 'a b c/b a c']],
  ['fallback', 'sh, fallback: true', 'a: 1, b: 2, c: 2', ['a b c/c b c'], ['a b c/c c b']],
  ['fallback', 'mh, fallback: true', RANKED, ['a b c/c b c'], ['a b c/c c b', 'a b c/- b c']],
  ['limit', 'rr', ONE_LIMIT, ['ababbb'], ['ababab', 'abbbbb', 'ababb-']],
  ['limit', 'rr', ALL_LIMITS, ['aba---'], ['---', 'ab---', 'abab---', 'abb---']],
  ['limit', 'wrr', 'a: { weight: 2, limit: 2 }, b: { weight: 1, limit: 9 }, c: 1', ['aabc'], ['aaab']],
  ['ops', 'wrr, protocol: udp, ops: true', 'a: 20, b: 1', ['ab'], ['aa']],
  ['ops', 'rr, protocol: udp, ops: true', 'a: 20, b: 1', ['ab'], ['aa']],
  ['ops', 'rr, protocol: udp, ops: true', EQUAL, ['abcabc'], ['ababab', 'abcab-']],
];

function evaluate(id: string, scheduler: string, reals: string, sequence: string): string {
  const { lab, service } = buildPool(`scheduler: ${scheduler}`, reals);
  const batches = sequence.split('/').map((servers) => buildServedBatch(servers));
  const value = { batches, ...(batches.length > 1 ? { excluded: 'a' } : {}) };
  return describeStageResult(lab, planSchedulerChecks(lab, service), `scheduler.${id}`, [value]);
}

describe.each(CASES)('scheduler.%s with %s and %s', (id, scheduler, reals, passing, failing) => {
  it.each(passing)('passes %s', (sequence) => expect(evaluate(id, scheduler, reals, sequence)).toMatch(/^passed/));
  it.each(failing)('fails %s', (sequence) => expect(evaluate(id, scheduler, reals, sequence)).toMatch(/^failed/));

  it('describes what it expects and finds', () => {
    const { lab, service } = buildPool(`scheduler: ${scheduler}`, reals);
    const expected = planSchedulerChecks(lab, service).at(-1)?.checks?.[0]?.expected;
    expect([expected, ...failing.map((sequence) => evaluate(id, scheduler, reals, sequence))]).toMatchSnapshot();
  });
});

it('expects a hash of the port to spread one client over all servers', () => {
  const { lab, service } = buildPool('scheduler: sh');
  const stages = planSchedulerChecks(lab, { ...service, hashesPort: true });
  const results = ['abc', 'abb'].map((s) =>
    describeStageResult(lab, stages, 'scheduler.sh', [{ batches: [buildServedBatch(s)] }]),
  );
  expect(results).toEqual(['passed: a ×1, b ×1, c ×1', 'failed: a ×1, b ×2']);
});

it.each([
  ['wrr', 'a: 499, b: 1', 1],
  ['wrr', 'a: 500, b: 1', 0],
  ['lc', 'a: 1', 0],
  ['lc', 'a: 0, b: 0', 0],
  ['lc, protocol: udp', EQUAL, 0],
  ['lblcr', 'a: 1000, b: 1001', 1],
  ['lblcr', 'a: 1001, b: 1001', 0],
  ['rr', 'a: { weight: 1, limit: 496 }', 1],
  ['rr', 'a: { weight: 1, limit: 497 }', 0],
  ['rr, persistence: 9s', ONE_LIMIT, 0],
  ['wrr, app: banner', PAIR, 0],
  ['rr, protocol: udp', ONE_LIMIT, 0],
  ['rr, protocol: udp, ops: true', SINGLE, 0],
  ['sh, protocol: udp, fallback: true', EQUAL, 0],
  ['sh', ONE_LIMIT, 1],
  ['sh, fallback: true', SINGLE, 1],
  ['sh, protocol: udp, ops: true', EQUAL, 0],
])('%s with %s has %i checks that send their own traffic', (scheduler, reals, count) => {
  const { lab, service } = buildPool(`scheduler: ${scheduler}`, reals);
  expect(planSchedulerChecks(lab, service)).toHaveLength(count);
});

it.each([
  ['sh', 'a: 256, b: 256', undefined],
  ['sh', 'a: 250, b: 250', /^passed.*failed/],
  ['mh', 'a: 1, b: 0', /^failed.*passed/],
])('a hash of the port with %s and %s judges "ab" and "aa"', (scheduler, reals, expected) => {
  const { lab, service } = buildPool(`scheduler: ${scheduler}`, reals);
  const stages = planSchedulerChecks(lab, { ...service, hashesPort: true });
  const run = (servers: string) =>
    describeStageResult(lab, stages, `scheduler.${scheduler}`, [{ batches: [buildServedBatch(servers)] }]);
  if (expected) expect(['ab', 'aa'].map(run).join()).toMatch(expected);
  else expect(stages).toEqual([]);
});

it.each([
  ['rr', RANKED, 3],
  ['wrr', RANKED, 6],
  ['wrr', 'a: 499, b: 1', SOURCE_ADDRESS_COUNT],
  ['lc', RANKED, SOURCE_ADDRESS_COUNT],
])('%s with %s needs %i clients to reach every server', (scheduler, reals, count) =>
  expect(clientsToReachAllServers(buildPool(`scheduler: ${scheduler}`, reals).service)).toBe(count),
);

it.each([
  ['lc', 12],
  ['wlc', 9],
  ['sed', 9],
  ['nq', 9],
])('%s reaches a limit of 2 on the heavier of two servers within %i connections', (scheduler, count) => {
  const { lab, service } = buildPool(`scheduler: ${scheduler}`, 'a: { weight: 2, limit: 2 }, b: 1');
  expect(planSchedulerChecks(lab, service).at(-1)?.checks?.[0]?.expected).toContain(`of ${count} concurrent`);
});

it.each([
  ['is rounded down to equal shares', 5, 4, 'passed'],
  ['is not reached', 5, 3, 'failed'],
  ['is exceeded', 5, 5, 'failed'],
  ['is too low to share, and so has no effect', 1, 9, 'failed'],
])('judges a limit with two workers that %s', (_, limit, served, verdict) => {
  const pool = buildPool('scheduler: rr', `a: { weight: 1, limit: ${limit} }, b: 1`);
  const lab = { ...pool.lab, nodes: pool.lab.nodes.map((node) => ({ ...node, workers: 2 })) };
  const stages = planSchedulerChecks(lab, pool.service);
  const count = Number(/^of (\d+)/.exec(stages.at(-1)?.checks?.[0]?.expected ?? '')?.[1]);
  // Either worker must get enough connections, however the hash divides them.
  expect(count).toBeGreaterThan(50);
  const batches = [buildServedBatch('a'.repeat(served).padEnd(count, 'b'))];
  expect(describeStageResult(lab, stages, 'scheduler.limit', [{ batches }])).toMatch(verdict);
});
