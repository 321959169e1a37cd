import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import type { LabExecutor } from '../../../src/deploy/executor.ts';
import { findStartupEndIndex } from '../../../src/nodes/keepalived/log.ts';
import { waitForKeepalivedStartup } from '../../../src/verify/checks/keepalived-startup.ts';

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
  ])('%s', (_label, lines, expectedIndex) => expect(findStartupEndIndex(lines)).toBe(expectedIndex));
});

describe('waiting for directors to start', () => {
  /** Fakes an executor that returns each director's log snapshots in turn and then repeats the last one. */
  const fakeExecutor = (logs: Record<string, string[][]>) =>
    ({
      running: { nodes: new Map(Object.keys(logs).map((name) => [name, { id: name }])) },
      signal: new AbortController().signal,
      engine: {
        logs: async (name: string) => {
          const [log = [], ...later] = logs[name] ?? [];
          if (later.length > 0) logs[name] = later;
          return Readable.from(log.map((line, i) => `2026-12-24T11:35:2${i}.5Z ${line}\r\n`));
        },
      },
    }) as unknown as LabExecutor;

  it('returns the time at which the last director finished starting', async () => {
    const executor = fakeExecutor({
      lb1: [[STARTING], [STARTING, VMAC_CREATED], [STARTING, VMAC_CREATED, STARTUP_COMPLETE]],
      lb2: [[STARTING], [STARTING, STARTUP_COMPLETE]],
    });
    expect(await waitForKeepalivedStartup(executor, ['lb1', 'lb2'])).toBe(1000 * Date.parse('2026-12-24T11:35:22.5Z'));
  });
  it('returns undefined if every director has already started, has no keepalived or is missing', async () =>
    expect(
      await waitForKeepalivedStartup(fakeExecutor({ lb1: [[STARTING, STARTUP_COMPLETE]], lb2: [[]] }), [
        'lb1',
        'lb2',
        'lb3',
      ]),
    ).toBeUndefined());
});
