import { describe, expect, it } from 'vitest';
import { getNode, getNodeMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { createInjectAction } from '../../../src/verify/actions/faults.ts';
import { buildEffectCheck, buildSilenceChecks } from '../../../src/verify/checks/fault-effect.ts';
import { buildHealthTimingCheck } from '../../../src/verify/checks/health.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import { predictServerRemovals } from '../../../src/verify/prediction/transitions.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getFault, getPhases } from '../../support/phases.ts';
import { actionEntry, buildRecording, tcpPacket } from '../../support/recording.ts';

const lab = labFromYaml(`lab: x
segments: { wan: 10.1.0.0/24, lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, wan: 10.1.0.9 }
  lb: { kind: director, wan: 10.1.0.1, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.2, routes: { default: 10.0.0.1 } }
services:
  web: { vip: 10.1.0.100, port: 80, mode: nat, reals: { rs1: 1 }, health: { tcp: 2s, interval: 1s, retry: 1, retry_delay: 1s } }
`);

function frameFrom(node: string, timeMs: number, segment = 'lan'): Packet {
  return tcpPacket(timeMs, { segment, srcMac: getNodeMacs(getNode(lab, node)).at(segment === 'lan' ? -1 : 0) ?? '' });
}

/** Returns the results of `fault.effect` and `fault.silence` for an injection from 1000 to 1500 ms. */
function evaluate(text: string, packets: readonly Packet[], silencedMs?: number) {
  const fault = getFault(lab, text);
  const injection = { startUs: 1e6, endUs: 1.5e6, ...(silencedMs && { silencedUs: 1000 * silencedMs }) };
  const entries = [actionEntry(createInjectAction(fault), injection, 1000, 1500)];
  const recording = buildRecording(lab, { entries, packets });
  const checks = [buildEffectCheck(fault), ...buildSilenceChecks(lab, [fault])];
  return checks.map((check) => evaluateCheck(check, recording));
}

const listVerdicts = (...args: Parameters<typeof evaluate>) => evaluate(...args).map(({ verdict }) => verdict);

describe('a silent fault', () => {
  it.each(['kill:lb', 'stop:lb', 'pause:lb', 'hang:lb/kernel', 'cut:lb', 'drop-egress:lb'])(
    'is inconclusive if a frame leaves the node after %s',
    (text) => {
      expect(listVerdicts(text, [frameFrom('lb', 1400), frameFrom('rs1', 1600)])).toEqual(['passed', 'passed']);
      expect(listVerdicts(text, [frameFrom('lb', 1600)])).toEqual(['inconclusive', 'inconclusive']);
    },
  );

  it('must not say goodbye while its programs are being killed', () =>
    expect(evaluate('kill:lb', [frameFrom('lb', 1020)], 1010)[0]).toMatchObject({
      verdict: 'inconclusive',
      actual: 'kill:lb was not silent: lan has 1 frame with the address of lb, the first 20 ms after the fault',
    }));

  it('leaves the other links of its node alone', () =>
    expect(listVerdicts('cut:lb@wan', [frameFrom('lb', 1600)])).toEqual(['passed', 'passed']));

  it('is not broken by a frame that a switch floods from another link', () => {
    const frame = frameFrom('lb', 1600);
    expect(listVerdicts('cut:lb@wan', [frame, { ...frame, segment: 'wan' }])).toEqual(['passed', 'passed']);
  });

  it.each([
    ['drop-egress:rs1', 'not before 3.00 s'],
    ['kill:rs1', 'not before 3.00 s'],
    ['pause:rs1', 'not before 3.00 s'],
    ['stop:rs1/nginx', 'not before 1.00 s'],
  ])('is not noticed by a health check before a timeout has expired: %s', (text, limit) => {
    const [phase] = getPhases(lab, text);
    const check = buildHealthTimingCheck(phase, requireDefined(predictServerRemovals(phase)[0], 'removal'), true);
    expect(check.expected).toContain(limit);
  });
});

it('a fault that leaves its node running has no check of its silence', () =>
  expect(listVerdicts('stop:rs1/nginx', [frameFrom('rs1', 1600)])).toEqual(['passed']));
