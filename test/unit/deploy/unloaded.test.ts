import { expect, it } from 'vitest';
import { stringify } from 'yaml';
import { stopBeforeFaults } from '../../../src/deploy/machines/unloaded.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

const EDIT = { node: 'lb', path: '/etc/keepalived/keepalived.conf' };
const CONTRACT = { contract: 'web' };
const FAULT = { fault: 'kill:rs1' };

function createLab(scenario: readonly object[]) {
  return labFromYaml(
    stringify({
      lab: 'unloaded',
      segments: { lan: '10.0.0.0/24' },
      nodes: {
        client: { kind: 'client', lan: '10.0.0.9' },
        lb: { kind: 'director', lan: '10.0.0.1' },
        rs1: { kind: 'realserver', lan: '10.0.0.21' },
        rs2: { kind: 'realserver', lan: '10.0.0.22' },
      },
      services: { web: { vip: '10.0.0.100', port: 80, mode: 'dr', reals: { rs1: 1, rs2: 1 } } },
      scenario,
    }),
  );
}

it('keeps the whole scenario if every file is loaded', () => {
  const lab = createLab([CONTRACT, FAULT]);
  expect(stopBeforeFaults(lab, [])).toBe(lab);
});

it('ends the scenario before its first fault, and names the file', () => {
  const { scenario, findings } = stopBeforeFaults(createLab([CONTRACT, FAULT, { ...CONTRACT }]), [EDIT]);
  expect(scenario.map(({ kind }) => kind)).toEqual(['contract']);
  expect(findings).toMatchObject([{ id: 'files.loaded', subject: `lb:${EDIT.path}`, verdict: 'inconclusive' }]);
});

it('throws if the scenario begins with a fault', () => {
  expect(() => stopBeforeFaults(createLab([FAULT]), [EDIT])).toThrow(`lb:${EDIT.path}`);
});
