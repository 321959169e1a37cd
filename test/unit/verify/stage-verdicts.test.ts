import { describe, expect, it } from 'vitest';
import type { CheckId } from '../../../src/core/model/checks.ts';
import { describeFrames, selectEvidenceFrames } from '../../../src/verify/analysis/traffic.ts';
import { type Check, type Evaluation, withPrerequisites } from '../../../src/verify/checks/check.ts';
import { describeBlocker, evaluateCheck, evaluateStage, toCheckResult } from '../../../src/verify/checks/verdict.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';
import { buildRecording, stallEntry, tcpPacket } from '../../support/recording.ts';

const recording = buildRecording(oneServerLab(''), {
  entries: [{ kind: 'gap', segment: 'lan', startUs: 10, timeUs: 20, count: 7 }],
  nowMs: 1,
});
const createCheck = (id: CheckId, verdict: Evaluation['verdict']): Check => ({
  id,
  subject: 'web',
  expected: '',
  evaluate: () => ({ verdict, actual: id }),
});
const evaluateAfter = (read: () => unknown) =>
  evaluateCheck(
    { ...createCheck('vip.arp', 'passed'), evaluate: () => ({ verdict: 'passed', actual: `${read()}` }) },
    recording,
  );

describe('a stage', () => {
  it('blocks the direct and indirect dependents of a failed check', () => {
    const [a, b, c] = [
      createCheck('vip.arp', 'failed'),
      createCheck('dr.source', 'passed'),
      createCheck('dr.reply', 'passed'),
    ];
    const checks = [a, ...withPrerequisites([], withPrerequisites([a], [b])), ...withPrerequisites([b], [c]), c];
    expect(evaluateStage(checks, recording, []).map((o) => `${o.verdict}: ${o.actual}`)).toEqual([
      'failed: vip.arp',
      'blocked: blocked by vip.arp web',
      'blocked: blocked by vip.arp web',
      'passed: dr.reply',
    ]);
  });

  it.each([
    ['failed', 'blocked'],
    ['passed', 'failed'],
  ] as const)('reports a failure whose possible cause %s as %s', (causeVerdict, verdict) => {
    const cause = createCheck('vip.arp', causeVerdict);
    const effect: Check = {
      ...cause,
      id: 'dr.source',
      evaluate: () => ({ verdict: 'failed', actual: '', explainedBy: [cause] }),
    };
    expect(evaluateStage([cause, effect], recording, [])[1]?.verdict).toBe(verdict);
  });

  it('considers only the latest result with the same ID and subject', () => {
    const failed = { id: 'vip.arp', subject: 'web', verdict: 'failed', actual: '' } as const;
    expect(describeBlocker(recording.lab, [failed], [failed, { ...failed, verdict: 'passed' }])).toBeUndefined();
    expect(
      describeBlocker(
        recording.lab,
        [failed],
        [
          { ...failed, id: 'dr.source' },
          { ...failed, subject: 'dns' },
        ],
      ),
    ).toBeUndefined();
  });

  it('decides nothing without a capture', () =>
    expect(evaluateStage([createCheck('vip.arp', 'passed')], recording, [], 'ended')).toMatchObject([
      { verdict: 'inconclusive', actual: 'ended' },
    ]));
});

describe('a check', () => {
  it('sees the packets from 10 s before its step until now', () => {
    const packets = [9999, 10_000, 21_000, 21_001].map((timeMs) => tcpPacket(timeMs));
    const visible = buildRecording(recording.lab, { packets, stepStartMs: 20_000, nowMs: 21_000 }).packets();
    expect(visible.map((packet) => packet.frameNumber)).toEqual([2, 3]);
  });

  it('is inconclusive without evidence, but its own errors are not hidden', () => {
    expect(evaluateAfter(() => recording.table('lb'))).toEqual({
      verdict: 'inconclusive',
      actual: 'could not be checked: the table of lb could not be read',
    });
    expect(() => evaluateAfter(() => JSON.parse(''))).toThrow(SyntaxError);
  });

  it('is inconclusive only if it needs the packets that were dropped', () => {
    expect(evaluateAfter(() => recording.packets({ startUs: 19 }))).toEqual({
      verdict: 'inconclusive',
      actual: 'could not be checked: 7 packets are missing from the capture of lan',
      stalled: true,
    });
    expect(evaluateAfter(() => [recording.packets({ startUs: 20 }), recording.packets({ endUs: 10 })]).verdict).toBe(
      'passed',
    );
  });

  it.each([
    ['failed', 1000, { verdict: 'inconclusive', actual: 'late; lb stalled for 200 ms', stalled: true }],
    ['failed', 2000, { verdict: 'failed', actual: 'late' }],
    ['passed', 1000, { verdict: 'passed', actual: 'late' }],
  ] as const)('that %s at 2 s is reported after a stall at %i ms', (verdict, stallMs, expected) => {
    const names = { id: 'vip.arp', subject: 'web', expected: '' } as const;
    const timing = { startUs: 0, endUs: 9e6, nodes: ['lb'], delayMs: 100 };
    const checkpoint = { kind: 'checkpoint', checks: [], startUs: 5e5, timeUs: 2e6 } as const;
    expect(
      toCheckResult({ ...names, verdict, actual: 'late', timing }, 'step', checkpoint, [
        stallEntry('lb', stallMs, stallMs + 200),
      ]),
    ).toEqual({ ...names, ...expected, step: 'step', evidence: [], ms: 1500 });
  });
});

describe('frames as evidence', () => {
  it('are listed by number for each segment', () => {
    const lan = [10, 2, 9, 11, 2, 4].map((frameNumber) => ({ segment: 'lan', frameNumber }));
    expect(describeFrames([...lan, { segment: 'lan' }, { segment: 'wan', frameNumber: 3 }])).toEqual([
      'lan.pcap (frame.number in {2,4,9..11})',
      'wan.pcap (frame.number in {3})',
    ]);
  });

  it('include the unexpected ones if there are too many', () => {
    const packets = Array.from({ length: 20 }, (_, i) => tcpPacket(i));
    expect(selectEvidenceFrames(packets, packets.slice(19)).slice(14)).toEqual([
      { segment: 'lan', timeUs: 14_000 },
      { segment: 'lan', timeUs: 19_000, unexpected: true },
    ]);
  });
});
