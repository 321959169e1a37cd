import { describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import type { ObservedResponse, Snapshot } from '../../../src/core/model/change.ts';
import { compareBehaviour } from '../../../src/report/change/behaviour.ts';
import { compareChecks, compareOutages } from '../../../src/report/change/checks.ts';
import type { ChangeEntry } from '../../../src/report/change/entries.ts';
import { buildChangeReport, formatChangeSummary } from '../../../src/report/change/format.ts';
import { findUnappliedChanges } from '../../../src/verify/analysis/snapshots.ts';
import { findLinesBehind, listChangedLines } from '../../../src/verify/change/lines.ts';
import type { KeyedResult, VersionRun } from '../../../src/verify/change/runs.ts';
import { createFailoverStep, getStepKey } from '../../../src/verify/change/scenarios.ts';

const lab = loadLab('fnat-keepalived', {});
const labs = { old: lab, new: lab };
const listKinds = (entries: readonly ChangeEntry[]) => entries.map(({ kind }) => kind);

describe('changed lines', () => {
  const diff = (before: string, after: string) =>
    listChangedLines([{ name: 'a', old: { path: 'a', text: before }, new: { path: 'a', text: after } }], labs);

  it('ignores comments, and pairs a line with its replacement', () => {
    expect(diff('a\n10.0.0.1\n', '# b\na\n10.0.0.2\n')).toMatchObject([
      { line: 3, before: '10.0.0.1', after: '10.0.0.2', mayBeSecret: true },
    ]);
  });

  it('finds the line that decides an aspect', () => {
    const lines = diff('delay_loop 1\nweight 1', 'delay_loop 2\nweight 2');
    expect(findLinesBehind(lines, { text: '', aspect: 'shares' })).toMatchObject([{ line: 2 }]);
    expect(findLinesBehind(lines, { text: '', aspect: 'timers' })).toMatchObject([{ line: 1 }]);
  });
});

describe('snapshots', () => {
  const snapshot = (response: ObservedResponse, rest: Partial<Snapshot> = {}): Snapshot => ({
    responses: { '192.0.2.1:80': response },
    settings: {},
    owners: { '192.0.2.1': ['lb1'] },
    ...rest,
  });
  const compare = (old: Snapshot, current: Snapshot) => compareBehaviour(labs, { old, new: current }, []);
  const served = { status: 200, backend: ['a'], serversByClient: { c1: ['a', 'a'], c2: ['b', 'b'] } };

  it.each<[string, ObservedResponse, readonly string[]]>([
    ['the same response', served, []],
    ['no response', { status: 0 }, ['failed']],
    ['an error of the proxy', { status: 403, backend: [] }, ['failed']],
    ['an error of the server', { ...served, status: 404 }, ['failed']],
    ['a redirect loop', { status: 301, isLoop: true }, ['failed']],
    ['new servers', { status: 200, backend: ['c'] }, ['changed']],
    ['clients that move', { ...served, serversByClient: { c1: ['b', 'b'], c2: ['a', 'a'] } }, ['changed']],
    ['lost affinity', { ...served, serversByClient: { c1: ['a', 'b'], c2: ['a', 'b'] } }, ['failed']],
  ])('judges %s', (_, response, kinds) => {
    expect(listKinds(compare(snapshot(served), snapshot(response)))).toEqual(kinds);
  });

  it('fails only for a part of a request that was seen to arrive, and is seen not to', () => {
    const old = snapshot({ ...served, features: { post: true, query: true, upgrade: undefined } });
    const current = snapshot({ ...served, features: { post: false, query: undefined, upgrade: false } });
    expect(compare(old, current)).toMatchObject([{ kind: 'failed', names: ['post'] }]);
  });

  it('reports a lost VIP once', () => {
    expect(compare(snapshot(served), snapshot({ status: 0 }, { owners: {} }))).toMatchObject([
      { kind: 'failed', names: ['192.0.2.1'] },
    ]);
  });

  it('finds a setting that a reload has not applied', () => {
    const withWeight = (weight: number) => snapshot(served, { settings: { lb1: { server: `weight ${weight}` } } });
    expect(findUnappliedChanges(withWeight(2), withWeight(2))).toEqual([]);
    expect(findUnappliedChanges(withWeight(2), withWeight(1))).toMatchObject([{ nodes: ['lb1'], after: 'weight 1' }]);
  });
});

describe('checks', () => {
  const definition = createFailoverStep(lab);
  const run = (verdict: KeyedResult['verdict'], metrics: Record<string, number> = { outageMs: 3000 }) => {
    const stepKey = definition && getStepKey(lab, definition);
    const result = {
      id: 'failover.outage',
      subject: 'web',
      actual: '',
      isHealed: false,
      verdict,
      metrics,
      definition,
      stepKey,
    };
    return { lab, results: [result] } as unknown as VersionRun;
  };

  it.each([
    ['a new failure', run('passed'), run('failed'), 'failed'],
    ['an old failure', run('failed'), run('failed'), 'note'],
    ['an old failure that is much worse', run('failed'), run('failed', { outageMs: 9000 }), 'failed'],
    ['a failure without a baseline', run('blocked'), run('failed'), 'inconclusive'],
    ['a check that is now blocked', run('passed'), run('blocked'), 'inconclusive'],
    ['a repair', run('failed'), run('passed'), 'added'],
  ])('judges %s', (_, old, current, kind) => {
    expect(listKinds(compareChecks({ old, new: current }, []))).toEqual([kind]);
  });

  it('fails if connections no longer survive, although no check requires it', () => {
    const breaking = (flowsBroken: number, flowsSurvived = 2 - flowsBroken) =>
      run('passed', { outageMs: 3000, flows: 2, flowsBroken, flowsSurvived });
    expect(listKinds(compareOutages({ old: breaking(0, 0), new: breaking(2) }, []))).toEqual(['note']);
    expect(listKinds(compareOutages({ old: breaking(0), new: breaking(2) }, []))).toEqual(['failed']);
    expect(listKinds(compareOutages({ old: breaking(0), new: breaking(1) }, []))).toEqual(['failed']);
    expect(listKinds(compareOutages({ old: breaking(2), new: breaking(2) }, []))).toEqual(['note']);
  });
});

it('accepts only the named failure', () => {
  const entries = ['/a', '/b'].map(
    (name): ChangeEntry => ({ section: 'behaviour', kind: 'failed', text: name, names: [name] }),
  );
  const partial = buildChangeReport('HEAD', entries, ['/a', '/c']);
  expect(partial.verdict).toBe('failed');
  expect(formatChangeSummary(partial)).toMatch(/add --accept \/b\n.*--accept \/c matches nothing/s);
  expect(buildChangeReport('HEAD', entries, ['/a', '/b']).verdict).toBe('passed');
});
