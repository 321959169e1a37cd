import { expect, it } from 'vitest';
import { getMissingFeatureHint } from '../../../src/cluster/provision/kernel-requirements.ts';

it('suggests another kernel when a script needs a missing kernel feature', () => {
  expect(getMissingFeatureHint('rs1| Error: Unknown device type.', { isGuest: false })).toContain('`kernel: uml`');
  expect(getMissingFeatureHint('rs1| Error: Unknown device type.', { isGuest: true })).not.toContain('`kernel: uml`');
  expect(getMissingFeatureHint('rs1| Error: either "dev" is duplicate', { isGuest: false })).toBeUndefined();
});
