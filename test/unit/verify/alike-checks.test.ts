import { describe, expect, it } from 'vitest';
import type { CheckId } from '../../../src/core/model/checks.ts';
import { ALIKE_SERVICES } from '../../../src/core/model/service-classes.ts';
import { combineAlikeChecks } from '../../../src/verify/checks/alike-services.ts';
import { type Check, type Evaluation, withPrerequisites } from '../../../src/verify/checks/check.ts';
import { evaluateStage } from '../../../src/verify/checks/verdict.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';
import { buildRecording } from '../../support/recording.ts';

const lab = { ...oneServerLab(''), representatives: { a: 'web', b: 'web', c: 'web' } };

function createCheck(id: CheckId, subject: string, verdict: Evaluation['verdict'] = 'passed'): Check {
  return { id, subject, expected: 'it works', evaluate: () => ({ verdict, actual: `${subject} has ${verdict}` }) };
}

function evaluate(...checks: readonly Check[]) {
  return evaluateStage(combineAlikeChecks(lab, checks), buildRecording(lab), []);
}

describe('the checks of alike services', () => {
  it('have one result beside that of their representative', () => {
    expect(evaluate(...['web', 'a', 'b', 'c'].map((name) => createCheck('service.responds', name)))).toMatchObject([
      { subject: 'web', verdict: 'passed' },
      { subject: ALIKE_SERVICES, verdict: 'passed', actual: 'passed for 3 services' },
    ]);
  });

  it.each(['failed', 'inconclusive'] as const)('report a single service that is %s by its name', (verdict) => {
    const checks = ['a', 'b', 'c'].map((name) =>
      createCheck('service.responds', name, name === 'b' ? verdict : 'passed'),
    );
    expect(evaluate(...checks)).toMatchObject([{ subject: 'b', verdict, unpassedServices: ['b'] }]);
  });

  it('name the other services that have failed', () => {
    const [outcome] = evaluate(...['a', 'b', 'c'].map((name) => createCheck('service.responds', name, 'failed')));
    expect(outcome?.actual).toBe('a has failed; also failed for b, c');
  });

  it('do not hide the failure of one service behind the blocked check of another', () => {
    const responses = [createCheck('service.responds', 'a', 'failed'), createCheck('service.responds', 'b')];
    const servers = responses.flatMap((response) =>
      withPrerequisites([response], [createCheck('service.servers', response.subject, 'failed')]),
    );
    expect(evaluate(...responses, ...servers)).toMatchObject([
      { id: 'service.responds', subject: 'a', verdict: 'failed' },
      { id: 'service.servers', subject: 'b', verdict: 'failed' },
    ]);
  });
});
