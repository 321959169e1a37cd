import { expect, it } from 'vitest';
import { listDoubts } from '../../../src/report/terminal/messages.ts';
import type { Report } from '../../../src/verify/results/history.ts';

it('lists another reason before the same one for a further address', () => {
  const createDoubt = (subject: string, reason: string) => ({
    verdict: 'inconclusive',
    subject,
    actual: `${reason}; add \`untested: ["${subject}"]\``,
  });
  const results = [
    createDoubt('address 10.0.0.100', 'no file assigns it'),
    createDoubt('address 10.0.0.101', 'no file assigns it'),
    createDoubt('program nsd', 'it does not run'),
  ];
  const subjects = listDoubts({ results } as unknown as Report).map(({ text }) => text.split(':')[0]);
  expect(subjects).toEqual(['address 10.0.0.100', 'program nsd', 'address 10.0.0.101']);
});

it('shows the start of a long list of warnings, and the reason at its end', () => {
  const warnings = Array.from({ length: 40 }, (_, i) => `line ${i + 1}`);
  const actual = [...warnings, 'this may be due to a missing file'].join('; ');
  const [doubt] = listDoubts({ results: [{ verdict: 'inconclusive', subject: 'web', actual }] } as unknown as Report);
  expect(doubt?.text).toBe('web: line 1; line 2; line 3; and 37 more in the report; this may be due to a missing file');
});
