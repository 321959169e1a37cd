import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { keepalivedStarts } from '../../src/checks/starting.ts';
import { startOver } from '../../src/drivers/keepalived-words.ts';
import type { LabExecutor } from '../../src/plan/hand.ts';

const said = (words: string) => `keepalived: Thu Dec 24 11:35:21 2026: ${words}`;
const FIRST = said('Starting Keepalived v2.3.3 (03/30,2025)');
const DEVICE = said('(OWN): Success creating VMAC interface vrrp.1');
const DONE = said('Startup complete');
const BACKUP = said('(OWN) Entering BACKUP STATE (init)');

describe('keepalived startup', () => {
  it.each<[string, string[], number | undefined]>([
    ['is in progress while devices are being created', [FIRST, DEVICE], undefined],
    ['ends at "Startup complete"', [FIRST, DEVICE, DONE, BACKUP], 2],
    ['ends at the first VRRP state if "Startup complete" is never logged', [FIRST, BACKUP], 1],
    ['ends when the process exits', [FIRST, DEVICE, 'keepalived: ended with status 1'], 2],
    [
      'is in progress again after a restart',
      [FIRST, DONE, 'keepalived: ended with status 0', FIRST, DEVICE],
      undefined,
    ],
    ['is absent from a log without keepalived', ['nginx: ready'], -1],
  ])('%s', (_what, lines, over) => expect(startOver(lines)).toBe(over));
});

describe('waiting for directors to start', () => {
  /** Fakes an executor that returns each director's log snapshots in turn and then repeats the last one. */
  const handOf = (logs: Record<string, string[][]>) =>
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
    const hand = handOf({ lb1: [[FIRST], [FIRST, DEVICE], [FIRST, DEVICE, DONE]], lb2: [[FIRST], [FIRST, DONE]] });
    expect(await keepalivedStarts(hand, ['lb1', 'lb2'])).toBe(1000 * Date.parse('2026-12-24T11:35:22.5Z'));
  });
  it('returns undefined if every director has already started, has no keepalived or is missing', async () =>
    expect(await keepalivedStarts(handOf({ lb1: [[FIRST, DONE]], lb2: [[]] }), ['lb1', 'lb2', 'lb3'])).toBeUndefined());
});
