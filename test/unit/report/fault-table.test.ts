import { expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import type { CheckId } from '../../../src/core/model/checks.ts';
import { formatFaultTable, formatProtectionGaps } from '../../../src/report/terminal/faults.ts';

function createResult(text: string, id: CheckId, fields: Partial<CheckResult>): CheckResult {
  const texts = { subject: 'web', step: text, expected: '', actual: '' };
  return { id, ...texts, verdict: 'passed', evidence: [], ms: 0, fault: { text }, ...fields };
}

const RUN = {
  lab: 'shop',
  results: [
    createResult('kill:lb1', 'failover.outage', { metrics: { outageMs: 3000, flowsBroken: 2 } }),
    createResult('kill:lb1', 'failover.outage', { subject: 'dns', metrics: { outageMs: 100, streamGapMs: 4000 } }),
    createResult('kill:lb1', 'return.outage', { metrics: { outageMs: 0, flowsBroken: 1 } }),
    createResult('hang:rs1/nginx', 'fault.impact', {
      verdict: 'warning',
      gap: 'it has no health check',
      fault: { text: 'hang:rs1/nginx', hazard: 'hung server' },
      metrics: { lost: 9 },
    }),
    createResult('hang:rs1/nginx', 'heal.outage', { verdict: 'failed', metrics: { lost: 9 } }),
  ],
};

it('shows the worst outage and verdict of each fault, and all connections that broke', () =>
  expect(formatFaultTable(RUN).slice(2)).toEqual([
    '  FAULT           OUTAGE          ON RETURN    CONNECTIONS LOST  RESULT',
    '  kill:lb1        4.00 s          none         3                 passed',
    '  hang:rs1/nginx  until repaired  no recovery  -                 failed',
  ]));

it('names the fault of a warning as a lab file accepts it', () =>
  expect(formatProtectionGaps(RUN)).toEqual(['', 'Warnings of shop:', '  hung server (web): it has no health check']));
