import { readdirSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import type { CheckResult } from '../../../src/core/events.ts';
import type { CheckExpectation } from '../../../src/core/model/check-summary.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { MissedObservationError, ObservationError } from '../../../src/deploy/executor.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { declareStepChecks } from '../../../src/verify/scenario/run-scenario.ts';
import { StepContext } from '../../../src/verify/scenario/step-context.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

function loadBundledLab(name: string): Lab {
  const parsed = readLab(`labs/${name}/lab.yaml`);
  if (!parsed.ok) throw new Error(`labs/${name} is invalid`);
  return parsed.value;
}

const toLabels = (expectations: readonly CheckExpectation[]) => expectations.map((p) => `${p.id} ${p.subject}`);

describe('step expectations', () => {
  it.each(readdirSync('labs'))('are known for every step of %s before it runs', (name) => {
    const lab = loadBundledLab(name);
    for (const step of lab.scenario) {
      const expectations = declareStepChecks(lab, step);
      expect(expectations.length).toBeGreaterThan(0);
      expect(expectations.every((p) => p.id !== '' && p.subject !== '' && p.expected !== '')).toBe(true);
    }
  });

  it('include failover for all VRRP instances, but failback only for those that preempt', () => {
    const lab = loadBundledLab('vrrp');
    const kills = lab.scenario.filter((s) => s.kind === 'fault' && s.fault.text === 'kill:lb1');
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
      'heal.outage: outage at most 5.50 s (real server recovery 5.50 s), margin 1.00 s',
    );
    expect(expectationsFor('{ fault: { inject: kill:rs1, outage: until-healed } }').at(-1)).toContain(
      'should not interrupt traffic',
    );
  });
  it('allows time for a backup to take over after links are cut', () => {
    const [cut] = expectationsFor('{ cut: { service: web, node: lb1, links: [lan], expect: responds } }');
    expect(cut).toContain('succeed within 6.65 s');
  });
  it('expects no failover from a muted director if backups still hear another instance of its sync group', () => {
    const failoverExpectations = (segmentSuffix: string) =>
      expectationsFor(`{ fault: { inject: 'mute:lb1${segmentSuffix}', outage: until-healed } }`).filter((p) =>
        p.startsWith('failover.'),
      );
    expect(failoverExpectations('@wan')).toEqual([]);
    expect(failoverExpectations('')).toHaveLength(4);
  });
});

describe('part of a step', () => {
  const expectation = (id: string): CheckExpectation => ({ id, subject: 'web', expected: `${id} holds` });
  const both = [expectation('first'), expectation('second')];

  /** Runs a part that reports the given checks and then calls `finish`, which may throw. */
  async function runPart(
    reportedIds: readonly string[],
    finish: () => void = () => undefined,
  ): Promise<readonly CheckResult[]> {
    const capture = { latestTimeUs: 0, discardBefore: () => undefined };
    const testbed = { lab: { vrrp: [] }, capture, running: { name: 'lab' } } as unknown as Testbed;
    const results: CheckResult[] = [];
    const context = new StepContext(
      testbed,
      () => undefined,
      { title: 'a step', slug: 'slug', bootTimeoutMs: 0, timed: false },
      results,
    );
    await context.runDeclared(both, async () => {
      for (const id of reportedIds) context.report(expectation(id), 'passed', 'so it is');
      finish();
    });
    return results;
  }

  const verdicts = (results: readonly CheckResult[]) => results.map((r) => `${r.id} ${r.verdict}: ${r.actual}`);

  it('reports a result for every declared expectation', async () => {
    expect(verdicts(await runPart(['first', 'second']))).toEqual(['first passed: so it is', 'second passed: so it is']);
  });
  it('marks the remaining checks inconclusive, with the reason, if it cannot continue', async () => {
    const stopped = await runPart(['first'], () => {
      throw new ObservationError('the node is gone');
    });
    expect(verdicts(stopped)).toEqual(['first passed: so it is', 'second inconclusive: the node is gone']);
    expect(stopped[1]?.stalled).toBeUndefined();
    const late = await runPart(['first'], () => {
      throw new MissedObservationError('asking took too long');
    });
    expect(late[1]).toMatchObject({ verdict: 'inconclusive', stalled: true });
  });
  it('throws on an undeclared, duplicate or missing result', async () => {
    await expect(runPart(['first', 'third'])).rejects.toThrow('step "a step" reported undeclared check third for web');
    await expect(runPart(['first', 'first'])).rejects.toThrow('step "a step" reported undeclared check first for web');
    await expect(runPart(['first'])).rejects.toThrow(
      'step "a step" declared check second for web but reported no result',
    );
  });
});

describe('packet retention across steps and repetitions', () => {
  it('discards packets older than the slowest election, but keeps at least ten seconds', () => {
    const cutoffsSeconds: number[] = [];
    const capture = {
      latestTimeUs: 100e6,
      discardBefore: (beforeUs: number) => void cutoffsSeconds.push(beforeUs / 1e6),
    };
    const options = { title: 'a step', slug: 'slug', bootTimeoutMs: 0, timed: false };
    const createContext = (vrrp: readonly object[]) =>
      new StepContext({ lab: { vrrp }, capture } as unknown as Testbed, () => undefined, options, []);
    createContext([]).beginRepetition();
    const slowInstance = { version: 2, advertIntervalMs: 20_000, members: [{ node: 'lb1', priority: 256 }] };
    createContext([slowInstance]);
    expect(cutoffsSeconds).toEqual([90, 90, 39]);
  });
});
