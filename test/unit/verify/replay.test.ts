import { readdirSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { modes } from '../../../src/core/modes/index.ts';
import { loadRecording, RECORDINGS_FOLDER } from '../../support/recorded.ts';

const names = readdirSync(RECORDINGS_FOLDER).sort();

describe('recorded contracts', () => {
  it.each(names)('%s yields the same verdicts when replayed from its packets', async (name) => {
    const { verdicts, replay } = loadRecording(name);
    expect(await replay()).toEqual(verdicts);
  });

  it('include a passing and a failing run for every mode', () => {
    const recordings = names.map((name) => ({
      name,
      broken: loadRecording(name).verdicts.some((v) => v.verdict === 'failed'),
    }));
    for (const mode of Object.keys(modes))
      expect([mode, recordings.filter((k) => k.name.startsWith(`${mode}-`)).map((k) => k.broken)]).toEqual([
        mode,
        expect.arrayContaining([true, false]),
      ]);
  });
});
