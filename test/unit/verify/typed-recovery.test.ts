import { expect, it } from 'vitest';
import { ObservationError } from '../../../src/core/errors/observation-error.ts';
import { planRecoveryChecks } from '../../../src/verify/checks/availability/typed.ts';
import { buildSamples, faultLab, loseRequests, sampleEntry } from '../../support/probe-samples.ts';
import { actionEntry, buildRecording } from '../../support/recording.ts';

const LAB = faultLab('kill:rs1');
const STEP = { kind: 'typed', timeoutMs: 5000, servers: [], mayHaveIdleServers: false } as const;
const VIP = LAB.services[0]?.vip ?? '';

function evaluateRecovery(outageMs: number, sharedMs?: Readonly<Record<string, number>>) {
  const range = { startUs: 0, endUs: 0 };
  const heal = { name: 'heal', run: async () => range };
  const sharing = { name: 'wait for one owner', run: async () => ({}) };
  const entries = [
    actionEntry(heal, range),
    ...(sharedMs ? [actionEntry(sharing, sharedMs)] : []),
    actionEntry('wait after heal', [true]),
    ...buildSamples(10_000, loseRequests(0, outageMs)).map((sample) => sampleEntry(sample)),
  ];
  return planRecoveryChecks(LAB, STEP, heal, 1000, sharing).checks?.[0]?.evaluate(buildRecording(LAB, { entries }));
}

it('fails a recovery that ends after the timeout', () => {
  expect(evaluateRecovery(4000, {})?.verdict).toBe('passed');
  expect(evaluateRecovery(6000, {})?.verdict).toBe('failed');
});

it('says for how long several nodes had its VIP, unless the next advertisement ended that', () => {
  expect(evaluateRecovery(0, { [VIP]: 4000 })?.value).toContain('several nodes had the VIP for at least 4.00 s');
  expect(evaluateRecovery(0, { [VIP]: 20, '192.0.2.1': 4000 })?.value).not.toContain('VIP');
});

it('needs the owners of the VIP to pass, but not to fail', () => {
  expect(() => evaluateRecovery(4000)).toThrow(ObservationError);
  expect(evaluateRecovery(6000)?.verdict).toBe('failed');
});
