import { expect, it } from 'vitest';
import { planRecoveryChecks } from '../../../src/verify/checks/availability/typed.ts';
import { buildSamples, faultLab, loseRequests, sampleEntry } from '../../support/probe-samples.ts';
import { actionEntry, buildRecording } from '../../support/recording.ts';

const LAB = faultLab('kill:rs1');
const STEP = { kind: 'typed', timeoutMs: 5000, servers: [], mayHaveIdleServers: false } as const;

function evaluateRecovery(outageMs: number, sharedMs: number) {
  const range = { startUs: 0, endUs: 0 };
  const heal = { name: 'heal', run: async () => range };
  const sharing = { name: 'wait for one owner', run: async () => sharedMs };
  const entries = [
    actionEntry(heal, range),
    actionEntry(sharing, sharedMs),
    actionEntry('wait after heal', [true]),
    ...buildSamples(10_000, loseRequests(0, outageMs)).map((sample) => sampleEntry(sample)),
  ];
  return planRecoveryChecks(LAB, STEP, heal, 1000, sharing).checks?.[0]?.evaluate(buildRecording(LAB, { entries }));
}

it('fails a recovery that ends after the timeout', () => {
  expect(evaluateRecovery(4000, 0)?.verdict).toBe('passed');
  expect(evaluateRecovery(6000, 0)?.verdict).toBe('failed');
});

it('says for how long several nodes had a VIP, unless the next advertisement ended that', () => {
  expect(evaluateRecovery(0, 4000)?.value).toContain('several nodes had a VIP for 4.00 s');
  expect(evaluateRecovery(0, 20)?.value).not.toContain('VIP');
});
