import { expect, it } from 'vitest';
import type { Allowance } from '../../../src/core/model/allowance.ts';
import { type Duration, type Impact, judge } from '../../../src/verify/checks/availability/judge.ts';

const limit = { ms: 1000, description: 'timers' };

function listBrokenRules(allowance: Allowance, impact: Partial<Impact>): readonly string[] {
  return judge(allowance, { endState: 'all', hasLosses: false, durations: [], ...impact }).map(({ rule }) => rule);
}

function createDuration(name: Duration['name'], ms: number): Duration {
  return { name, startUs: 0, endUs: 1000 * ms, errorMs: 50 };
}

it.each([
  ['all', ['all']],
  ['most', ['all', 'most']],
  ['some', ['all', 'most', 'some']],
  ['any', ['all', 'most', 'some', 'any', 'none']],
  ['none', ['none']],
] as const)('accepts for the end state "%s" only %j', (afterwards, expected) => {
  const states = ['all', 'most', 'some', 'any', 'none'] as const;
  expect(states.filter((endState) => listBrokenRules({ afterwards }, { endState }).length === 0)).toEqual(expected);
});

it.each([
  [{ limit }, 'outage', 1050, []],
  [{ limit }, 'outage', 1051, ['limit']],
  [{ limit: { ...limit, exact: true } }, 'outage', 1001, ['limit']],
  [{ limit }, 'dead server', 1051, ['limit']],
  [{ limit }, 'UDP gap', 1051, ['limit']],
  [{ limit, udpLimit: { ...limit, ms: 2000 } }, 'UDP gap', 2050, []],
  [{ limit, udpLimit: { ...limit, ms: 2000 } }, 'outage', 2050, ['limit']],
  [{}, 'outage', 60_000, []],
] as const)('with %j, a duration "%s" of %d ms breaks %j', (limits, name, ms, expected) =>
  expect(listBrokenRules({ afterwards: 'all', ...limits }, { durations: [createDuration(name, ms)] })).toEqual(
    expected,
  ),
);

it('permits no loss at all with a limit of 0', () => {
  const impact = { hasLosses: true, durations: [createDuration('outage', 0)] };
  expect(listBrokenRules({ afterwards: 'all', limit: { ...limit, ms: 0 } }, impact)).toEqual(['limit']);
});

it.each([
  ['survives', 'breaks', ['connections']],
  ['breaks', 'survives', ['connections']],
  ['survives', 'survives', []],
  [undefined, 'breaks', []],
] as const)('expects connections to do "%s", and for "%s" breaks %j', (connections, actual, expected) =>
  expect(listBrokenRules({ afterwards: 'all', connections }, { connections: actual })).toEqual(expected),
);
