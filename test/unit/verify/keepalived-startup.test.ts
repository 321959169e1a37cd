import { describe, expect, it } from 'vitest';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { findKeepalivedReadyUs, isStartupElectionOver } from '../../../src/verify/analysis/keepalived-startup.ts';
import { findStartupEndIndex } from '../../../src/verify/analysis/logs.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';
import { buildRecording, logEntry } from '../../support/recording.ts';
import { vrrpLab } from '../../support/state-fixtures.ts';

const logLine = (message: string) => `keepalived: Thu Dec 24 11:35:21 2026: ${message}`;
const STARTING = logLine('Starting Keepalived v2.3.3 (03/30,2025)');
const VMAC_CREATED = logLine('(OWN): Success creating VMAC interface vrrp.1');
const STARTUP_COMPLETE = logLine('Startup complete');
const BACKUP = logLine('(OWN) Entering BACKUP STATE (init)');

describe('keepalived startup', () => {
  it.each<[string, string[], number | undefined]>([
    ['is in progress while devices are being created', [STARTING, VMAC_CREATED], undefined],
    ['ends at "Startup complete"', [STARTING, VMAC_CREATED, STARTUP_COMPLETE, BACKUP], 2],
    ['ends at the first VRRP state if "Startup complete" is never logged', [STARTING, BACKUP], 1],
    ['ends when the process exits', [STARTING, VMAC_CREATED, 'keepalived: ended with status 1'], 2],
    [
      'is in progress again after a restart',
      [STARTING, STARTUP_COMPLETE, 'keepalived: ended with status 0', STARTING, VMAC_CREATED],
      undefined,
    ],
    ['is absent from a log without keepalived', ['nginx: ready'], -1],
  ])('%s', (_label, lines, expectedIndex) => expect(findStartupEndIndex('keepalived', lines)).toBe(expectedIndex));
});

it.each([
  [[STARTING, VMAC_CREATED, STARTUP_COMPLETE], 2000],
  [[STARTING], Number.POSITIVE_INFINITY],
  [[], 0],
])('reads the end of the startup from the log %#', (lines, expectedUs) => {
  const entries = lines.map((line, ms) => logEntry('lb1', line, ms));
  expect(findKeepalivedReadyUs(buildRecording(fnatLab(), { entries }), 'lb1')).toBe(expectedUs);
});

it.each([
  'Activating healthchecker for service [10.0.0.21]:tcp:80 for VS [10.0.0.100]:tcp:80',
  'Gained quorum 1+0=1 <= 2 for VS [10.0.0.100]:tcp:80',
])('ends the startup at "%s" only on a director without VRRP', (message) => {
  const entries = [STARTING, logLine(message)].map((line, ms) => logEntry('lb1', line, ms));
  expect(findKeepalivedReadyUs(buildRecording({ ...fnatLab(), vrrp: [] }, { entries }), 'lb1')).toBe(1000);
  expect(findKeepalivedReadyUs(buildRecording(fnatLab(), { entries }), 'lb1')).toBe(Number.POSITIVE_INFINITY);
});

it.each([
  [4000, 0, false],
  [6000, 0, true],
  [6000, 1000, false],
])(
  'ends the first election with the timer of a late backup (at %d ms, delay %d ms)',
  (nowMs, startupDelayMs, isOver) => {
    const lab = vrrpLab();
    const vrrp = { ...requireDefined(lab.vrrp[0], 'instance'), advertIntervalMs: 1000, startupDelayMs };
    const start = (node: string, ms: number) => [STARTING, STARTUP_COMPLETE].map((line) => logEntry(node, line, ms));
    const recording = buildRecording(lab, { entries: [...start('lb1', 0), ...start('lb2', 2000)], nowMs });
    expect(isStartupElectionOver(recording, vrrp)).toBe(isOver);
  },
);
