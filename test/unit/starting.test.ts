import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { keepalivedStarts } from '../../src/checks/starting.ts';
import { startOver } from '../../src/drivers/keepalived-words.ts';
import type { Hand } from '../../src/plan/hand.ts';

const said = (words: string) => `keepalived: Thu Dec 24 11:35:21 2026: ${words}`;
const FIRST = said('Starting Keepalived v2.3.3 (03/30,2025)');
const DEVICE = said('(OWN): Success creating VMAC interface vrrp.1');
const DONE = said('Startup complete');
const BACKUP = said('(OWN) Entering BACKUP STATE (init)');

describe('the start of keepalived', () => {
  it.each<[string, string[], number | undefined]>([
    ['goes on while it makes its devices', [FIRST, DEVICE], undefined],
    ['is over when it says so', [FIRST, DEVICE, DONE, BACKUP], 2],
    ['is over with the first state of an instance, where it never says so', [FIRST, BACKUP], 1],
    ['is over when it ends', [FIRST, DEVICE, 'keepalived: ended with status 1'], 2],
    ['goes on again after the next one', [FIRST, DONE, 'keepalived: ended with status 0', FIRST, DEVICE], undefined],
    ['is none in a log without one', ['nginx: ready'], -1],
  ])('%s', (_what, lines, over) => expect(startOver(lines)).toBe(over));
});

describe('waiting for directors that start', () => {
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
    }) as unknown as Hand;

  it('returns when the last one took part', async () => {
    const hand = handOf({ lb1: [[FIRST], [FIRST, DEVICE], [FIRST, DEVICE, DONE]], lb2: [[FIRST], [FIRST, DONE]] });
    expect(await keepalivedStarts(hand, ['lb1', 'lb2'])).toBe(1000 * Date.parse('2026-12-24T11:35:22.5Z'));
  });
  it('returns nothing if all had started, have none, or are gone', async () =>
    expect(await keepalivedStarts(handOf({ lb1: [[FIRST, DONE]], lb2: [[]] }), ['lb1', 'lb2', 'lb3'])).toBeUndefined());
});
