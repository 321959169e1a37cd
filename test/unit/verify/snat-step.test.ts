import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

it('checks retransmissions only for SNAT rules that carry TCP', () => {
  const lab = labFromYaml(readFileSync('labs/snat-keepalived/lab.yaml', 'utf8'));
  const checks = lab.scenario.flatMap((step) => declareStepChecks(lab, step));
  const subjects = checks.filter(({ id }) => id === 'traffic.retransmissions').map(({ subject }) => subject);
  expect(subjects).toContain('out1');
  expect(subjects).not.toContain('pings');
});
