import { describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import type { LintRuleId } from '../../../src/core/model/keywords.ts';
import type { SearchResult, Suspect } from '../../../src/verify/diagnosis/causes.ts';
import { listSymptoms, toDiagnosis } from '../../../src/verify/diagnosis/diagnose-run.ts';
import { Incident } from '../../../src/verify/diagnosis/incident.ts';
import type { OfflineSnapshot } from '../../../src/verify/diagnosis/node-settings.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { getPhases } from '../../support/phases.ts';
import { buildRecording } from '../../support/recording.ts';
import { buildPool } from '../../support/scheduling.ts';

function diagnose(cause: Suspect['cause'], result: Pick<SearchResult, 'confirmation'>) {
  const nodes = ['lb1', 'lb2'];
  const suspects = nodes.map((node): Suspect => ({ cause: 'lint', node, text: 'a rule warns' }));
  const found = { step: 0, suspects: [{ cause, node: 'lb2', text: 'something differs' }], ...result };
  return toDiagnosis([{ nodes, observation: 'A check failed', suspects }], found)?.summary;
}

it('prefers a rule that predicts the failure to an unconfirmed line', () => {
  expect(diagnose('line', {})).toBe('On lb1 and lb2, a rule warns.');
});

it('prefers a confirmed line to that rule', () => {
  expect(diagnose('line', { confirmation: 'it works' })).toBe('On lb2, something differs.');
});

it('names that rule before the state that it has caused', () => {
  expect(diagnose('program', { confirmation: 'it works' })).toBe(
    'On lb1 and lb2, a rule warns. On lb2, something differs.',
  );
});

describe('a warning', () => {
  const { lab } = buildPool('scheduler: rr');

  function isBlamed(rule: LintRuleId, fields: Partial<CheckResult>, fault?: string): boolean {
    const warning: Suspect = { cause: 'lint', rule, node: 'lb', text: 'a rule warns' };
    const snapshot = { node: 'lb', differences: [warning] } as unknown as OfflineSnapshot;
    const failure = { verdict: 'failed', subject: 'web', expected: '', actual: '', ...fields } as CheckResult;
    const entries: RecordingEntry[] = fault ? [{ kind: 'fault', timeUs: 0, spec: fault, text: '', healed: false }] : [];
    const scenario = fault ? [getPhases(lab, fault)[0].step] : lab.scenario;
    const incident = new Incident(buildRecording({ ...lab, scenario }, { entries }), failure, [snapshot]);
    return listSymptoms(incident)[0]?.suspects.includes(warning) ?? false;
  }

  it.each([
    ['no-break-space', 'table.services', 'vrrp.master'],
    ['mapped-port', 'table.servers', 'table.services'],
    ['real-server-port', 'service.responds', 'configuration.clean'],
    ['uoa-unread', 'service.responds', 'table.servers'],
    ['nat64-path-mtu', 'service.integrity', 'service.responds'],
  ] as const)('of %s explains %s, but not %s', (rule, predicted, other) => {
    expect(isBlamed(rule, { id: predicted })).toBe(true);
    expect(isBlamed(rule, { id: other })).toBe(false);
  });

  it.each(['hash-drained', 'dpvs-persistent-drain'] as const)(
    'of %s explains lost requests only in a drain',
    (rule) => {
      expect(isBlamed(rule, { id: 'service.responds' }, 'drain:a')).toBe(true);
      expect(isBlamed(rule, { id: 'service.responds' }, 'kill:a')).toBe(false);
    },
  );

  it('of inhibit-persistent explains only connections to a failed server', () => {
    const id = 'service.responds';
    expect(isBlamed('inhibit-persistent', { id, actual: 'lb still sends connections to a' })).toBe(true);
    expect(isBlamed('inhibit-persistent', { id, actual: 'status 500' })).toBe(false);
  });

  it('of proxy-flow-survives explains only broken connections', () => {
    const id = 'failover.outage';
    expect(isBlamed('proxy-flow-survives', { id, metrics: { flowsBroken: 1 } })).toBe(true);
    expect(isBlamed('proxy-flow-survives', { id, metrics: { flowsBroken: 0 } })).toBe(false);
  });
});
