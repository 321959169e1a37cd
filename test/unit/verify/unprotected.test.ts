import { expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { markUnprotected } from '../../../src/verify/checks/unprotected.ts';

const strict = { lab: { ...loadLab('fnat-keepalived', {}), isStrict: true as const } };
const HARM = { verdict: 'failed', actual: 'all requests were lost' } as const;

it('fails --strict only for harm that is no limit of the design', () => {
  expect(markUnprotected(HARM, { id: 'no-health-check' }, strict).verdict).toBe('failed');
  expect(markUnprotected(HARM, { id: 'no-fallback-server' }, strict).verdict).toBe('warning');
});

it('fails --strict if an address that was left behind costs requests', () => {
  const judge = (lost: number) =>
    markUnprotected({ ...HARM, metrics: { lost } }, { id: 'stale-address' }, strict).verdict;
  expect([judge(0), judge(5)]).toEqual(['warning', 'failed']);
});

it('does not let an inherent warning excuse another one under --strict', () => {
  const curable = markUnprotected(HARM, { id: 'early-return' }, strict);
  expect(markUnprotected(curable, { id: 'single-director' }, strict)).toEqual(curable);
});
