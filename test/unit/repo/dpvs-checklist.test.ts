import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import type { CheckResult } from '../../../src/core/events.ts';
import { type ChecklistRun, evaluateChecklist, readChecklistItems } from '../../../src/report/checklist.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { findCoveringSteps, renderChecklist, updateChecklistCounts } from '../../support/checklist.ts';

const items = readChecklistItems();
const covers = findCoveringSteps();

describe('DPVS release checklist', () => {
  it('has 142 items with unique IDs', () =>
    expect([items.length, new Set(items.map((i) => i.id)).size]).toEqual([142, 142]));

  it('contains every item that a step claims to cover', () => {
    const ids = new Set(items.map((i) => i.id));
    expect(covers.flatMap((c) => c.covers.filter((id) => !ids.has(id)).map((id) => `${c.lab}: ${id}`))).toEqual([]);
  });

  it('counts only steps that produce results', () => expect(covers.filter((c) => c.checks === 0)).toEqual([]));

  it('has a reason for exactly the items that no step covers', () => {
    const coveredIds = new Set(covers.flatMap((c) => c.covers));
    expect(items.filter((i) => (i.open !== undefined) === coveredIds.has(i.id))).toEqual([]);
  });

  it("covers every P1 item that needs none of DPVS's kernel modules", () =>
    expect(items.filter((i) => i.priority === 1 && i.open).map((i) => i.id)).toEqual(['toa-module', 'uoa-module']));

  it('matches docs/generated/dpvs-checklist.md (update with -u)', () =>
    expect(renderChecklist(items, covers)).toMatchFileSnapshot('../../../docs/generated/dpvs-checklist.md'));

  it('matches the counts in docs/guides/dpvs.md (update with -u)', () =>
    expect(updateChecklistCounts(readFileSync('docs/guides/dpvs.md', 'utf8'), items, covers)).toMatchFileSnapshot(
      '../../../docs/guides/dpvs.md',
    ));
});

describe('the verdict of a checklist item', () => {
  const lab = loadLab('checklist/tunnels.yaml');
  const passed = lab.scenario
    .flatMap((step) => declareStepChecks(lab, step))
    .map((check): CheckResult => ({ ...check, step: '', verdict: 'passed', actual: 'seen', evidence: [], ms: 0 }));
  const withLast = (verdict: CheckResult['verdict']) =>
    passed.map((r, i) => (i < passed.length - 1 ? r : { ...r, verdict }));
  const selected = items.filter(({ id }) => ['bond-gre', 'bond-vlan-gre'].includes(id));

  it.each<[string, ChecklistRun['report'], readonly string[]]>([
    ['all checks pass', { results: passed }, ['passed', 'passed']],
    ['a check of the second fails', { results: withLast('failed') }, ['passed', 'failed']],
    ['it is blocked', { results: withLast('blocked') }, ['passed', 'failed']],
    ['it is inconclusive', { results: withLast('inconclusive') }, ['passed', 'inconclusive']],
    ['it is missing', { results: passed.slice(0, -1) }, ['passed', 'inconclusive']],
    ['the lab does not start', { results: [], error: 'DPVS crashed', errorKind: 'failed' }, ['failed', 'failed']],
    ['the lab did not run', 'needs a virtual machine', ['not testable', 'not testable']],
  ])('when %s', (_, report, verdicts) =>
    expect(evaluateChecklist(selected, [{ lab, report }]).map(({ verdict }) => verdict)).toEqual(verdicts),
  );
});
