import { describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import type { CoverageCriterion, CoverageItem } from '../../../src/core/model/coverage.ts';
import { formatCoverage } from '../../../src/report/terminal/verdict.ts';
import { formatLcov } from '../../../src/verify/results/lcov.ts';
import { replayCoverage, replayRun } from '../../../src/verify/scenario/replay.ts';
import { getArchivedRun } from '../../support/loaded-once.ts';
import { getRecordingPath } from '../../support/variant.ts';

/** Replays a variant. Returns a function that lists the directors on which it has met a criterion. */
function replay(variant: string, change = (result: CheckResult) => result) {
  const run = getArchivedRun(getRecordingPath(variant));
  const results = replayRun(run).map(change);
  return (criterion: CoverageCriterion) => {
    const items = ['lb1', 'lb2'].map((node) => ({ node, file: 'a', line: 1, kind: 'check', criterion }) as const);
    const lab = { ...run.lab, sourceMap: { files: [], differences: [], items } };
    return replayCoverage({ ...run, lab }, results)?.items.flatMap((item) => (item.isExercised ? item.node : []));
  };
}

describe('a statement is exercised', () => {
  it('by a response through its director, and by the failure of its own server', () => {
    const find = replay('own-files/a-proxy-is-tested-behind-a-backup-that-checks-a-server');
    const services = ['port80'];
    expect(find({ kind: 'response', services, server: 'rs1' })).toEqual(['lb1', 'lb2']);
    expect(find({ kind: 'response', services, server: 'rs9' })).toEqual([]);
    expect(find({ kind: 'response', services: ['port81'] })).toEqual([]);
    expect(find({ kind: 'bypass', services, server: 'rs2' })).toEqual(['lb2']);
    expect(find({ kind: 'log', text: 'Server web/b is DOWN', server: 'rs2' })).toEqual(['lb1', 'lb2']);
    expect(find({ kind: 'log', text: 'Server web/b is DOWN', server: 'rs1' })).toEqual([]);
  });

  it('by a table that drops the server, unless the step fails', () => {
    const removal = { kind: 'removal', services: ['tcp80'], server: 'rs1' } as const;
    expect(replay('imported/quorum-passes')(removal)).toEqual(['lb1']);
    const fail = (r: CheckResult): CheckResult => (r.id === 'heal.outage' ? { ...r, verdict: 'failed' } : r);
    expect(replay('imported/quorum-passes', fail)(removal)).toEqual([]);
  });

  it('by a tracker only where it has moved the VIP', () => {
    const find = replay('imported/port-passes');
    expect(find({ kind: 'master', instance: 'FRONT' })).toEqual(['lb1', 'lb2']);
    expect(find({ kind: 'handover', instance: 'FRONT', causes: ['VRRP_Script(alive) failed'] })).toEqual(['lb1']);
    expect(find({ kind: 'handover', instance: 'FRONT', causes: ['VRRP_Script(other) failed'] })).toEqual([]);
  });

  it('on every next hop, but for a server only on a single one', () => {
    const find = replay('imported/anycast-passes');
    expect(find({ kind: 'response', services: ['anycast1'] })).toEqual(['lb1', 'lb2']);
    expect(find({ kind: 'response', services: ['anycast1'], server: 'lb2' })).toEqual(['lb2']);
  });
});

it('counts a shared line as hit only if every director has exercised it', () => {
  const item: CoverageItem = { node: 'lb1', file: 'a.cfg', line: 3, kind: 'server', isExercised: true, detail: '' };
  const items = [item, { ...item, node: 'lb2', isExercised: false }, { ...item, line: 1 }];
  const coverage = { items, differences: [] };
  expect(formatLcov(coverage).replaceAll('\n', ' ')).toBe(
    'TN: SF:a.cfg BRDA:1,0,0,1 BRDA:3,0,0,1 BRDA:3,0,1,0 BRF:3 BRH:2 DA:1,1 DA:3,0 LF:2 LH:1 end_of_record ',
  );
  expect(formatCoverage({ lab: 'a', coverage })[1]).toMatch(/^Coverage of a: 2 of 3 exercised; .* 1 server$/);
});
