import { expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import { findSourceLines } from '../../../src/report/page/source-lines.ts';

it('prefers the lines that a failure names, then those of the faulty node', () => {
  const step = 'web stays available when a node is killed';
  const item = { node: 'lb1', file: 'lb1/a.conf', line: 1, kind: 'instance', services: [] } as const;
  const items = [item, { ...item, node: 'lb2', line: 9 }, { ...item, kind: 'server', server: 'rs1', line: 5 } as const];
  const sourceMap = { files: [{ path: item.file, lines: [] }], items, differences: [] };
  const diagnoses = [{ cause: '', nodes: [], summary: '10.0.0.1:80 is wrong (lb1/a.conf:3).', evidence: [], fix: '' }];
  const find = (verdict: CheckResult['verdict'], spec: string) => {
    const results = [{ step, verdict, actual: '' } as CheckResult];
    return findSourceLines(sourceMap, { results, diagnoses }, step, [{ spec, text: 'a node is killed' }]);
  };
  expect(find('failed', 'kill:lb1')).toEqual(['lb1/a.conf:3']);
  expect(find('passed', 'kill:lb1')).toEqual(['lb1/a.conf:1']);
  expect(find('passed', 'kill:rs1')).toEqual(['lb1/a.conf:5']);
});
