import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadSavedRun } from '../../../src/verify/recording/saved-run.ts';
import { replayRun } from '../../../src/verify/scenario/replay.ts';
import { listCheckIds, readRecordedResults } from '../../support/check-ids.ts';
import { getSavedRun } from '../../support/loaded-once.ts';
import { formatResults, getWorstVerdict, RECORDINGS_FOLDER, RESULTS_FILE, toExample } from '../../support/recorded.ts';

const folders = readdirSync(RECORDINGS_FOLDER).map((name) => join(RECORDINGS_FOLDER, name));

describe('recordings of real runs', () => {
  it.each(folders)('%s gives the stored results', (folder) =>
    expect(formatResults(replayRun(getSavedRun(folder)))).toMatchFileSnapshot(resolve(folder, RESULTS_FILE)),
  );

  it.each(['fault.sticky-passed', 'scheduler.mh-failed', 'failover.master-failed', 'dr.return-passed'])(
    '%s gives the same results if its packets are read step by step',
    (name) => {
      const folder = join(RECORDINGS_FOLDER, name);
      expect(replayRun(loadSavedRun(folder, 0))).toEqual(replayRun(getSavedRun(folder)));
    },
  );

  it('cite frames by number', () =>
    expect(folders.filter((f) => readFileSync(join(f, RESULTS_FILE), 'utf8').includes('frame.number in {}'))).toEqual(
      [],
    ));

  it('have a pass and a failure for every check ID', () => {
    const examples = new Set(readRecordedResults().map(toExample));
    // This check has no limit, so its best result is a measurement.
    if (examples.has('fault.impact measured')) examples.add('fault.impact passed');
    const required = listCheckIds().flatMap((id) => [`${id} passed`, `${id} ${getWorstVerdict(id)}`]);
    expect(required.filter((example) => !examples.has(example))).toEqual([]);
  });
});
