import { expect, it } from 'vitest';
import { getService } from '../../../src/core/model/lookup.ts';
import { getStalledIntervalMs } from '../../../src/verify/prediction/probe-series.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

it.each([
  ['kill:rs', 600],
  ['{ inject: kill:rs, outage: 1s }', 0],
  ['kill:lb', 0],
])('during %s, two clients of a proxy pause for %i ms', (fault, expectedMs) => {
  const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c1: { kind: client, lan: 10.0.0.8 }
  c2: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
scenario: [fault: ${fault}]
`);
  const service = { ...getService(lab, 'web'), stalledPauseMs: 300 };
  expect(getStalledIntervalMs({ ...lab, services: [service] }, lab.scenario[0], service)).toBe(expectedMs);
});
