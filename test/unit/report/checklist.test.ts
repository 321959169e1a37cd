import { describe, expect, it } from 'vitest';
import { type ChecklistRun, evaluateChecklist, readChecklistItems } from '../../../src/report/checklist.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

const items = readChecklistItems().filter(({ id }) => ['vlan', 'gre', 'ping-time-4'].includes(id));
const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes: { c: { kind: client, lan: 10.0.0.9 } }
scenario:
  - { run: { on: c, command: a }, covers: vlan }
  - { run: { on: c, command: b }, covers: [vlan, gre] }
`);

type Report = Exclude<ChecklistRun['report'], string>;
const withVerdicts = (...verdicts: readonly string[]) =>
  ({ results: verdicts.map((verdict) => ({ id: 'run', subject: 'c', verdict, actual: '' })) }) as unknown as Report;

describe('the verdicts of two checklist items', () => {
  it.each<[string, ChecklistRun['report'], readonly string[]]>([
    ['all checks pass', withVerdicts('passed', 'passed'), ['passed', 'passed']],
    ['a check of the first item fails', withVerdicts('failed', 'passed'), ['failed', 'passed']],
    ['a shared check is inconclusive', withVerdicts('passed', 'inconclusive'), ['inconclusive', 'inconclusive']],
    ['the run ends early', withVerdicts('passed'), ['inconclusive', 'inconclusive']],
    ['the director does not start', { results: [], error: 'exited', errorKind: 'failed' }, ['failed', 'failed']],
    ['the lab does not run', 'needs --virtio', ['not testable', 'not testable']],
  ])('when %s', (_, report, expected) =>
    expect(evaluateChecklist(items, [{ lab, report }]).map(({ verdict }) => verdict)).toEqual([
      ...expected,
      'not testable',
    ]),
  );
});
