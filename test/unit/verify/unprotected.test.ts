import { expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { markUnprotected } from '../../../src/verify/checks/unprotected.ts';

const strict = { lab: { ...loadLab('fnat-keepalived', {}), isStrict: true as const } };
const HARM = { verdict: 'failed', actual: 'all requests were lost' } as const;

it('fails --strict only for harm that a setting can cure', () => {
  expect(markUnprotected(HARM, { id: 'no-health-check' }, strict).verdict).toBe('failed');
  expect(markUnprotected(HARM, { id: 'no-fallback-server' }, strict).verdict).toBe('warning');
});

it('does not let an inherent warning excuse another one under --strict', () => {
  const curable = markUnprotected(HARM, { id: 'early-return' }, strict);
  expect(markUnprotected(curable, { id: 'single-director' }, strict)).toEqual(curable);
});
