import { readdirSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { CheckExpectation } from '../../../src/core/model/check-summary.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';

const toLabels = (expectations: readonly CheckExpectation[]) => expectations.map((p) => `${p.id} ${p.subject}`);

describe('step expectations', () => {
  it.each(readdirSync('labs'))('are known for every step of %s before it runs', (name) => {
    const lab = getCatalogueLab(name);
    for (const step of lab.scenario) {
      const expectations = declareStepChecks(lab, step);
      expect(expectations.length).toBeGreaterThan(0);
      expect(expectations.every((p) => p.subject !== '' && p.expected !== '')).toBe(true);
    }
  });

  it('include failover for all VRRP instances, but failback only for those that preempt', () => {
    const lab = getCatalogueLab('vrrp');
    const kills = lab.scenario.filter((s) => s.kind === 'fault' && s.faults[0].text === 'kill:lb1');
    expect(kills).toHaveLength(2);
    for (const step of kills) {
      const labels = toLabels(declareStepChecks(lab, step));
      for (const { name, preempt } of lab.vrrp) {
        expect(labels).toContain(`failover.master ${name}`);
        expect(labels).toContain(`failover.garp ${name}`);
        expect(labels.includes(`return.master ${name}`)).toBe(preempt);
      }
    }
  });
});

describe('expected client impact', () => {
  const nodes = `
  client: { kind: client, wan: 10.21.0.48 }
  lb1: { kind: director, wan: 10.21.0.11, lan: 10.20.0.11 }
  lb2: { kind: director, wan: 10.21.0.12, lan: 10.20.0.12 }
  rs1: { kind: realserver, lan: 10.20.0.2, routes: { default: 10.20.0.1 } }`;
  const expectationsFor = (step: string, health = '') => {
    const lab = labFromYaml(`lab: x
segments: { wan: 10.21.0.0/24, lan: 10.20.0.0/24 }
nodes:${nodes}
services:
  web: { vip: 10.21.0.100, port: 80, mode: nat, reals: { rs1: 1 }${health} }
vrrp:
  W: { on: wan, id: 51, advert: 2s, sync: G, priorities: { lb1: 100, lb2: 90 }, addresses: [web] }
  L: { on: lan, id: 52, advert: 2s, sync: G, priorities: { lb1: 100, lb2: 90 }, addresses: [10.20.0.1] }
scenario: [${step}]
`);
    return lab.scenario.flatMap((s) => declareStepChecks(lab, s)).map((p) => `${p.id}: ${p.expected}`);
  };

  it('allows time to re-add real servers after healing a fault that took the service down', () => {
    const health = ', health: { http: /, interval: 2s, retry: 1, retry_delay: 500ms, timeout: 1s }';
    expect(expectationsFor('{ fault: { inject: kill:rs1, outage: until-healed } }', health)).toContain(
      'heal.outage: outage at most 6.50 s (real server recovery 5.50 s + neighbour discovery 1.00 s)',
    );
    expect(expectationsFor('{ fault: { inject: kill:rs1, outage: until-healed } }')).toContain(
      'heal.outage: outage at most 1.00 s (neighbour discovery 1.00 s)',
    );
  });
  it('allows time for a backup to take over after links are cut', () => {
    expect(expectationsFor('{ fault: { inject: cut:lb1@lan, service: web } }')).toContainEqual(
      expect.stringContaining('failover.outage: outage at most 6.65 s'),
    );
  });
  it('expects no failover from a muted director if backups still hear another instance of its sync group', () => {
    const failoverExpectations = (segmentSuffix: string) =>
      expectationsFor(`{ fault: { inject: 'drop-egress:lb1${segmentSuffix}', outage: until-healed } }`).filter((p) =>
        p.startsWith('failover.'),
      );
    expect(failoverExpectations('@wan')).toEqual([]);
    expect(failoverExpectations('')).toHaveLength(4);
  });
});
