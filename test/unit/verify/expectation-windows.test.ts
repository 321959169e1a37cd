import { describe, expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, getNodeMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { describePlannedCheck, expectVerdicts, getPlannedCheck } from '../../support/check-cases.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import {
  actionEntry,
  arpPacket,
  buildRecording,
  collectorEntry,
  tableEntry,
  tcpPacket,
  vrrpPacket,
} from '../../support/recording.ts';
import { buildServedBatch } from '../../support/scheduling.ts';
import { serverRow, twoServerLab, vrrpLab, webTable } from '../../support/state-fixtures.ts';

function evaluate(lab: Lab, contents: Parameters<typeof buildRecording>[1]) {
  const check = planStep(lab, requireDefined(lab.scenario[0], 'step'))
    .stages.flatMap((s) => s.checks)
    .find((c) => /^(expect|run)/.test(c.id));
  const { verdict, actual } = evaluateCheck(requireDefined(check, 'check'), buildRecording(lab, contents));
  return `${verdict}: ${actual}`;
}
const from = (lab: Lab, node: string) => ({ srcMac: getNodeMacs(getNode(lab, node))[0] ?? '' });

it.each([
  [[1000], 3000, 'passed: lb: weight 1'],
  [[1001], 9000, 'failed: lb: weight 1, but only after 1.00 s'],
  [[], 9000, 'failed: lb: weight 0'],
  [[1000], 2999, 'inconclusive: lb: weight 1, but it was observed for only 2.00 s'],
  [[1000, 3000], 9000, 'passed: lb: weight 1'],
  [[1000, 2900, 2901], 9000, 'failed: lb: weight 0 (the expectation was met at first, for 1.90 s)'],
])('judges a weight that toggles at %j ms, recorded until %d ms', (timesMs, nowMs, expected) => {
  const entries = [0, ...timesMs].map((ms, i) => tableEntry('lb', webTable([serverRow(3, { weight: i % 2 })]), ms));
  expect(evaluate(twoServerLab('{ check: { weight: 1, real: rs1, within: 1s, for: 2s } }'), { entries, nowMs })).toBe(
    expected,
  );
});

it('notices a second master or a silent one anywhere in the period', () => {
  const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes: { lb1: { kind: director, lan: 10.0.0.1 }, lb2: { kind: director, lan: 10.0.0.2 } }
vrrp: { V: { on: lan, id: 51, priorities: { lb1: 100, lb2: 80 }, addresses: [10.0.0.100/24] } }
scenario: [{ check: { master: lb1, for: 4s } }]`);
  const packets = [0, 1000, 2000, 3000, 4000].map((ms) => vrrpPacket(ms, from(lab, 'lb1')));
  expect(evaluate(lab, { packets })).toMatch(/^passed: V: lb1 in/);
  expect(evaluate(lab, { packets: [...packets, vrrpPacket(500, from(lab, 'lb2'))] })).toMatch(
    /^failed: V: lb1 and lb2 in .* for 500 ms/,
  );
  expect(evaluate(lab, { packets: [...packets, vrrpPacket(500, { ...from(lab, 'lb2'), priority: 0 })] })).toMatch(
    /^passed/,
  );
  expect(evaluate(lab, { packets: packets.toSpliced(1, 3) })).toMatch(/^failed: V: no adverts in/);
});

describe('run', () => {
  const poll = (endMs: number, fields = {}) =>
    actionEntry('expectation check', { code: 0, matches: true, summary: '', evidence: [], ...fields }, 0, endMs);
  it.each([
    ['', [poll(5000, { summary: '***' })], 'passed: exit code 0: ***'],
    ['', [poll(1, { code: 1 }), poll(2)], 'failed: exit code 1'],
    ['', [poll(1, { matches: false, error: 'too slow' })], 'failed: too slow'],
    ['within: 1s', [poll(1, { code: 1 }), poll(1000)], 'passed: exit code 0'],
    ['within: 1s', [poll(1100)], 'failed: exit code 0, but only after 1.10 s'],
    [
      'for: 1s',
      [poll(0), poll(1100, { code: 1 })],
      'failed: exit code 1 (the expectation was met at first, for 1.10 s)',
    ],
    ['for: 1s', [poll(0), { ...poll(500), error: 'gone' }, poll(1000)], 'inconclusive: could not be checked: gone'],
    ['for: 1s', [poll(0), { ...poll(500), name: 'other', error: 'gone' }, poll(1000)], 'passed: exit code 0'],
    ['within: 1s', [{ ...poll(0), error: 'gone' }, poll(500)], 'passed: exit code 0'],
  ])('is judged on its recorded results (%#)', (timing, entries, expected) =>
    expect(evaluate(twoServerLab(`{ check: { run: { on: c, command: x }, ${timing} } }`), { entries })).toBe(expected),
  );
});

describe('requests', () => {
  const sample = (statuses: number[], untested: string[] = []) => {
    const requests = statuses.map((status) => ({ ok: status === 200, status, server: 'rs1', port: 40_000, ms: 800 }));
    const batch = {
      startUs: 0,
      endUs: 1,
      client: 'c',
      directors: ['lb'],
      count: requests.length,
      timeoutMs: 800,
      requests,
    };
    return [actionEntry('expectation check', { batches: [batch], untested }, 0, 5000)];
  };
  it('must reach every server that gets traffic', () => {
    const lab = twoServerLab('{ check: { responds: web } }');
    expect(evaluate(lab, { entries: sample([200], ['rs2']) })).toMatch(/^inconclusive: .*, but none was sent to rs2$/);
    expect(evaluate(lab, { entries: sample([200, 503]) })).toMatch(/^failed: 1 of 2 requests succeeded .*status 503/);
    expect(evaluate(lab, { entries: sample([200]), packets: [tcpPacket(3100, from(lab, 'c'))] })).toMatch(
      /^failed: .* only after 3.10 s$/,
    );
  });
  it('must come from the declared servers, unless the step names others', () => {
    const entries = [
      actionEntry('expectation check', { batches: [buildServedBatch('a', { server: 'lb' })], untested: [] }),
    ];
    const verdicts = ['', 'by: lb'].map((by) =>
      evaluate(twoServerLab(`{ check: { responds: web, ${by} } }`), { entries }),
    );
    expect(verdicts).toEqual([
      expect.stringMatching(/^failed: .*from lb, which is not/),
      expect.stringMatching(/^passed/),
    ]);
  });
  it('must all succeed, and are timed from their own first packet', () => {
    const lab = twoServerLab('{ check: { responds: web, by: [rs1], within: 1s } }');
    const batch = { ...buildServedBatch('a', { server: 'rs1' }), startUs: 500_000 };
    const poll = (...batches: object[]) => [actionEntry('expectation check', { batches, untested: [] }, 0, 5000)];
    const sent = (timeMs: number, fields = {}) => tcpPacket(timeMs, { ...from(lab, 'c'), ...fields });
    const packets = [sent(499), sent(600, { srcPort: 1 }), sent(700, { dst: '10.0.0.3' }), sent(1100)];
    expect(evaluate(lab, { entries: poll(batch), packets })).toMatch(/^failed: .* only after 1.10 s$/);
    expect(evaluate(lab, { entries: poll(batch) })).toMatch(/^passed/);
    expect(evaluate(lab, { entries: poll(batch, { ...batch, count: 2 }) })).toMatch(/^failed/);
  });

  it('do not show that a service is unreachable if they are earlier or unrelated', () => {
    const lab = twoServerLab('{ check: { unreachable: web } }');
    const packets = [
      tcpPacket(1, from(lab, 'c')),
      tcpPacket(3, { ...from(lab, 'c'), dst: '10.0.0.3' }),
      arpPacket(3, { ...from(lab, 'c'), target: '10.0.0.3' }),
      arpPacket(3, { ...from(lab, 'c'), op: 'reply' }),
    ];
    expect(evaluate(lab, { entries: sample([0]), packets, stageStartMs: 2 })).toMatch(/^inconclusive/);
  });

  it.each([
    ['10.0.1.1', 'passed'],
    ['10.0.1.2', 'inconclusive'],
    ['10.0.0.100', 'inconclusive'],
  ])('behind a router, an ARP request for %s makes "unreachable" %s', (target, verdict) => {
    const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24, wan: 10.0.1.0/24 }
nodes:
  c: { kind: client, wan: 10.0.1.9, routes: { 10.0.0.0/24: 10.0.1.1, default: 10.0.1.2 } }
  router: { kind: switch, lan: 10.0.0.254, wan: 10.0.1.1 }
  other: { kind: switch, wan: 10.0.1.2 }
  lb: { kind: director, lan: 10.0.0.1, routes: { default: 10.0.0.254 } }
  rs1: { kind: realserver, lan: 10.0.0.3, routes: { default: 10.0.0.254 } }
services: { web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs1: 1 } } }
scenario: [{ check: { unreachable: web } }]`);
    const packets = [arpPacket(1, { ...from(lab, 'c'), target })];
    expect(evaluate(lab, { entries: sample([0]), packets })).toMatch(new RegExp(`^${verdict}`));
  });

  it('show that a service is unreachable only if they left the client', () => {
    const lab = twoServerLab('{ check: { unreachable: web } }');
    expect(evaluate(lab, { entries: sample([0]), packets: [tcpPacket(1, from(lab, 'lb'))] })).toMatch(
      /^inconclusive: .*no request to 10.0.0.100 left c$/,
    );
    for (const packets of [[tcpPacket(1, from(lab, 'c'))], [arpPacket(1, from(lab, 'c'))]]) {
      expect(evaluate(lab, { entries: sample([0]), packets })).toMatch(
        /^passed: 0 of 1 requests succeeded, no response within 800 ms/,
      );
      expect(evaluate(lab, { entries: sample([0, 200]), packets })).toMatch(/^failed/);
      expect(evaluate(lab, { entries: sample([0, 503]), packets })).toMatch(/^passed: .*status 503/);
      expect(evaluate(lab, { entries: sample([]), packets })).toMatch(/^inconclusive: .*c made no requests$/);
    }
  });
});

describe('with two directors', () => {
  const plan = (expectation: string) => {
    const lab = vrrpLab({ step: `{ check: { ${expectation} } }` });
    return { lab, check: getPlannedCheck(lab, `expect.${expectation.split(':')[0]}`) };
  };
  const run = (expectation: string, contents: Parameters<typeof buildRecording>[1]) => {
    const { lab, check } = plan(expectation);
    return evaluateCheck(check, buildRecording(lab, { nowMs: 5000, ...contents }));
  };

  it('an expectation must hold on both', () => {
    const table = (node: string, weight: number, ms = 0) => tableEntry(node, webTable([serverRow(3, { weight })]), ms);
    const tables = (...entries: ReturnType<typeof table>[]) => ({
      entries: [table('lb1', 0), table('lb2', 1), ...entries],
      stageStartMs: 1000,
    });
    const stopped = ['lb1', 'lb2'].map((node) => collectorEntry('table', node, 'stopped'));
    expectVerdicts({
      passed: {
        'changed before the stage, reported after': run(
          'weight: 0, real: rs, within: 1ms',
          tables({ ...table('lb2', 0, 1100), sinceUs: 999_000 } as never),
        ),
      },
      failed: {
        'only one': run('weight: 0, real: rs', tables()),
        late: run('weight: 0, real: rs, within: 1s', tables(table('lb2', 0, 2001))),
        'both stopped': run('weight: 0, real: rs', { entries: stopped }),
        'adverts stop': run('master: lb1, for: 4s', { packets: [vrrpPacket(0, from(vrrpLab(), 'lb1'))] }),
      },
    });
  });

  it('describes expectations', () =>
    expect(
      ['master: [lb1, lb2], within: 2s, for: 1s', 'unreachable: web, for: 3s'].map((text) =>
        describePlannedCheck(plan(text).check),
      ),
    ).toMatchSnapshot());
});
