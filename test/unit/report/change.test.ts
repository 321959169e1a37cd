import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { describeStartFailure } from '../../../src/app/change/test-change.ts';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { getImportFolder } from '../../../src/config/discovery.ts';
import { Failure } from '../../../src/core/errors/failure.ts';
import type { ObservedResponse, Snapshot } from '../../../src/core/model/change.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { toWarningFact, type Warning } from '../../../src/core/model/warnings.ts';
import { compareBehaviour } from '../../../src/report/change/behaviour.ts';
import { compareChecks, compareOutages } from '../../../src/report/change/checks.ts';
import type { ChangeEntry } from '../../../src/report/change/entries.ts';
import { buildChangeReport, formatChangeSummary, listSections } from '../../../src/report/change/format.ts';
import { compareNodeSettings, findUnappliedChanges } from '../../../src/verify/analysis/snapshots.ts';
import { findLinesBehind, listChangedLines } from '../../../src/verify/change/lines.ts';
import { type KeyedResult, listNamedNodes, type VersionRun } from '../../../src/verify/change/runs.ts';
import { createFailoverStep, getStepKey } from '../../../src/verify/change/scenarios.ts';
import { getPhases } from '../../support/phases.ts';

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

  it('reports another owner of a VIP only if the priorities decide it', () => {
    const address = lab.vrrp[0]?.addresses[0]?.address ?? '';
    const old = snapshot(served, { owners: { [address]: ['lb1'] } });
    const current = snapshot(served, { owners: { [address]: ['lb2'] } });
    const compareOwners = (preempt: boolean) => {
      const variant = { ...lab, vrrp: lab.vrrp.map((instance) => ({ ...instance, preempt })) };
      return compareBehaviour({ old: variant, new: variant }, { old, new: current }, []);
    };
    expect(compareOwners(true)).toMatchObject([{ kind: 'changed', text: expect.stringContaining('on lb1 → on lb2') }]);
    expect(compareOwners(false)).toEqual([]);
  });

  it('ignores a setting that has only moved along with the VIP', () => {
    const withRoute = (master: string, backup: string, route: string) =>
      snapshot(served, { owners: { '192.0.2.1': [master] }, settings: { [master]: { route }, [backup]: {} } });
    const before = withRoute('lb1', 'lb2', 'via a');
    expect(compareNodeSettings(before, withRoute('lb2', 'lb1', 'via a'))).toEqual([]);
    expect(compareNodeSettings(before, withRoute('lb2', 'lb1', 'via b'))).toMatchObject([
      { nodes: ['lb1'], before: 'via a' },
      { nodes: ['lb2'], after: 'via b' },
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
      expected: '',
      actual: '',
      nodes: [],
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

  describe('of imported files', () => {
    const origin = { ...lab.origin, file: join(getImportFolder(), 'ci-70da90', 'lab.yaml') };
    const imported = { ...lab, origin } as Lab;
    const [contract, serverFault] = lab.scenario;
    const withResults = (...all: readonly object[]) => {
      const results = all.map((fields) => ({ ...run('failed').results[0], definition: serverFault, ...fields }));
      return { lab: imported, results } as unknown as VersionRun;
    };
    const removal = { id: 'health.removed', subject: 'rs1', expected: 'rs1 is removed', actual: 'rs1 stays' };
    const repaired = withResults({ ...removal, verdict: 'passed', actual: 'rs1 is out' });

    it('names a new failure by its row, and its servers by their addresses', () => {
      const others = [{ actual: 'rs1 gets requests' }, { id: 'cluster.stable' }];
      expect(compareChecks({ old: repaired, new: withResults(removal, ...others) }, [])).toMatchObject([
        {
          text: '192.168.100.2 closes its port',
          details: [
            'expected: 192.168.100.2 is removed',
            'before:   192.168.100.2 is out',
            'now:      192.168.100.2 stays',
            'also:     192.168.100.2 gets requests (and 1 more check)',
          ],
        },
      ]);
    });

    it.each([
      [{ isHealed: true }, '192.168.100.2 closes its port, on return (web)'],
      [{ definition: contract, id: 'dr.reply', subject: '192.168.100.254:80' }, '192.168.100.254:80 forwards traffic'],
      [{ definition: contract, id: 'configuration.clean', subject: 'keepalived' }, 'the files (keepalived)'],
    ])('says in which row and of what failure %# is', (fields, text) =>
      expect(compareChecks({ old: withResults(), new: withResults(fields) }, [])).toMatchObject([{ text }]),
    );

    it('names a repair and an outage by their row', () => {
      expect(compareChecks({ old: withResults(removal), new: repaired }, [])).toMatchObject([
        { text: '192.168.100.2 closes its port: a check no longer fails', details: ['before:   192.168.100.2 stays'] },
      ]);
      expect(compareOutages({ old: withResults({}), new: withResults({}) }, [])).toMatchObject([
        { title: '192.168.100.2 closes its port' },
      ]);
    });
  });

  it.each(['the absence of a.conf', undefined])(
    'finds a new fact in a check that stays inconclusive: %s',
    (confounder) => {
      const withFacts = (facts: readonly string[]) => {
        const [result] = run('inconclusive').results;
        const results = [{ ...result, id: 'configuration.clean', confounder, facts }];
        return { lab, results } as unknown as VersionRun;
      };
      const old = withFacts(['a']);
      expect(listKinds(compareChecks({ old, new: old }, []))).toEqual(['note']);
      expect(listKinds(compareChecks({ old, new: withFacts(['a', 'b']) }, []))).toEqual(['inconclusive']);
    },
  );

  it.each([
    [3000, 9000, '1 worse'],
    [9000, 3000, '1 better'],
    [3000, 3100, 'no difference'],
  ])('sums up an outage of %d ms that becomes %d ms as "%s"', (oldMs, newMs, text) => {
    const runs = { old: run('passed', { outageMs: oldMs }), new: run('passed', { outageMs: newMs }) };
    const change = buildChangeReport('HEAD', compareOutages(runs, []), []);
    expect(change.summary).toContain(text);
    expect(listSections(change, { isBrief: true })).toHaveLength(text === 'no difference' ? 0 : 1);
  });

  it('reports a warning that only one version has, unless the other has not completed the step', () => {
    const warned = {
      lab,
      results: [{ ...run('warning').results[0], warning: 'hung-server', gap: 'it hangs' }],
    } as unknown as VersionRun;
    expect(compareChecks({ old: run('passed'), new: warned }, [])).toMatchObject([{ trend: 'worse' }]);
    expect(compareChecks({ old: warned, new: run('passed') }, [])).toMatchObject([{ trend: 'better' }]);
    expect(compareChecks({ old: warned, new: run('blocked') }, [])).toEqual([]);
  });

  describe('of both versions', () => {
    const withResult = (fields: Partial<KeyedResult>) =>
      ({ lab, results: [{ ...run('failed').results[0], ...fields }] }) as unknown as VersionRun;
    const judge = (shared: Partial<KeyedResult>, before: Partial<KeyedResult>, after: Partial<KeyedResult>) => {
      const old = withResult({ ...shared, ...before, actual: 'one wording', gap: 'one wording' });
      const current = withResult({ ...shared, ...after, actual: 'another text', gap: 'another text' });
      return compareChecks({ old, new: current }, []).map(({ kind, trend }) => trend ?? kind);
    };

    it.each([
      [['a', 'b'], ['a', 'b'], 'note'],
      [['a', 'b'], ['a'], 'note'],
      [['a'], ['a', 'b'], 'failed'],
      [['a'], ['b'], 'failed'],
    ])('judges the facts %j and then %j as %s, whatever the messages say', (before, after, kind) =>
      expect(judge({ id: 'files.match' }, { facts: before }, { facts: after })).toEqual([kind]),
    );

    it.each([
      [['lb1'], 'note'],
      [['lb1', 'rs1'], 'note'],
      [['lb2'], 'failed'],
    ])('judges a failure on lb1 and then on %j as %s', (nodes, kind) =>
      expect(judge({ id: 'vip.arp' }, { nodes: ['lb1'] }, { nodes })).toEqual([kind]),
    );

    it.each<[Warning, readonly string[]]>([
      [{ id: 'untracked-hang', program: 'haproxy' }, []],
      [{ id: 'untracked-hang', program: 'nginx' }, ['worse', 'better']],
      [{ id: 'single-director' }, ['worse', 'better']],
    ])('compares a warning with %j by its ID and values', (warning, trends) => {
      const toFields = (one: Warning) => ({ warning: one.id, facts: [toWarningFact(one)] });
      const before = toFields({ id: 'untracked-hang', program: 'haproxy' });
      expect(judge({ verdict: 'warning' }, before, toFields(warning))).toEqual(trends);
    });

    it('takes only the names of nodes from a message', () =>
      expect(listNamedNodes(lab, { actual: 'lb2 answers for lb10 (lb1/keepalived.conf:3)' })).toEqual(['lb2']));
  });

  it('counts the failures of both versions, and does not list them', () => {
    const change = buildChangeReport('HEAD', compareChecks({ old: run('failed'), new: run('failed') }, []), []);
    expect(listSections(change, { isBrief: true })).toMatchObject([
      { rows: [{ text: expect.stringMatching(/^1 check did not pass before either/) }] },
    ]);
  });

  describe('that only the new version has', () => {
    const failing = (fields: Partial<KeyedResult>) =>
      ({ lab, results: [{ ...run('failed').results[0], ...fields }] }) as unknown as VersionRun;

    it.each([
      ['kill:rs1', 'kill:rs2', 'note'],
      ['kill:rs1', 'kill:lb1', 'failed'],
      ['kill:lb2', 'kill:lb1', 'failed'],
    ])('after an old failure in %s, judges one in %s as %s', (oldFault, newFault, kind) => {
      const failingIn = (fault: string) => failing({ definition: getPhases(lab, fault)[0].step, stepKey: fault });
      const entries = compareChecks({ old: failingIn(oldFault), new: failingIn(newFault) }, []);
      expect(listKinds(entries)).toEqual([kind]);
    });

    it.each([
      ['table.servers', 'missing rs1', 'note'],
      ['table.servers', 'missing rs2', 'failed'],
      ['service.responds', 'missing rs1', 'failed'],
    ] as const)('judges %s of another service with "%s" as %s', (id, fact, kind) => {
      const contract = { id, definition: { kind: 'contract', service: 'web' } } as const;
      const old = failing({ ...contract, facts: ['missing rs1'] });
      const current = failing({ ...contract, subject: 'api', facts: [fact] });
      expect(listKinds(compareChecks({ old, new: current }, []))).toEqual([kind]);
    });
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

it('blames the new version for a failed start, but not for a failure of the machine', () => {
  const rejected = new Failure('failed', 'start-failed', 'keepalived has exited', 'see its log');
  expect(describeStartFailure(rejected)).toMatchObject({
    kind: 'failed',
    details: ['keepalived has exited', 'see its log'],
  });
  const unreachable = new Failure('environment', 'no-engine', 'no engine');
  expect(() => describeStartFailure(unreachable)).toThrow(unreachable);
});
