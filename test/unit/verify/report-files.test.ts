import { mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import { createPlaceholderReport } from '../../../src/report/read.ts';
import { EVENTS_FILE, Evidence } from '../../../src/verify/results/evidence.ts';
import { writeReport } from '../../../src/verify/results/write-report.ts';

const CHECK = { id: 'service.responds', subject: 'web' } as const;
const PASSED: CheckResult = {
  ...CHECK,
  step: 's',
  verdict: 'passed',
  expected: 'e',
  actual: 'a\n}',
  evidence: [],
  ms: 1,
};
const FAILED: CheckResult = { ...PASSED, verdict: 'failed' };

function createEvidence() {
  const evidence = new Evidence(mkdtempSync(join(tmpdir(), 'lvslab-')));
  return { evidence, read: (name: string) => readFileSync(join(evidence.folder, name), 'utf8') };
}

it('logs only the name of a passed check, and all of any other', () => {
  const { evidence, read } = createEvidence();
  evidence.appendEvent({ type: 'checking', lab: 'x', ...CHECK, timeoutMs: 0 });
  for (const result of [PASSED, FAILED]) evidence.appendEvent({ type: 'check', lab: 'x', result });
  evidence.close();
  const lines = read(EVENTS_FILE).trim().split('\n');
  expect(lines.map((line) => JSON.parse(line).result)).toEqual([{ ...CHECK, verdict: 'passed' }, FAILED]);
});

it.each([0, 2])('writes the whole report with %i results as JSON', async (count) => {
  const { evidence, read } = createEvidence();
  const report = { ...createPlaceholderReport('x', 'reason'), results: [PASSED, FAILED].slice(0, count) };
  await writeReport(evidence, report, () => undefined);
  expect(JSON.parse(read('results.json'))).toEqual(report);
});
