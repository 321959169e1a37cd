import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { listLabNames } from '../../../src/config/discovery.ts';
import { loadSavedRun } from '../../../src/verify/recording/saved-run.ts';
import { replayRun } from '../../../src/verify/scenario/replay.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { ARCHIVE_EXTENSION, extractExample, listArchives, RECORDINGS_FOLDER } from '../../support/archive.ts';
import { getArchivedRun, getCatalogueLab } from '../../support/loaded-once.ts';
import {
  formatResults,
  getResultsPath,
  getWorstVerdict,
  readRecordedResults,
  toExample,
} from '../../support/recorded.ts';

const paths = listArchives(RECORDINGS_FOLDER);

describe('recordings of real runs', () => {
  it.each(paths)('%s gives the stored results', async (path) => {
    const results = replayRun(getArchivedRun(path));
    await expect(formatResults(results)).toMatchFileSnapshot(resolve(getResultsPath(path)));
    expect(results.flatMap(({ evidence }) => evidence).join('\n')).not.toContain('frame.number in {}');
  });

  it.each(['fault.sticky-passed', 'scheduler.mh-failed', 'failover.master-failed', 'dr.return-passed'])(
    '%s gives the same results if its packets are read step by step',
    (name) => {
      const path = join(RECORDINGS_FOLDER, name + ARCHIVE_EXTENSION);
      const folder = mkdtempSync(join(tmpdir(), 'lvslab-steps-'));
      extractExample(path, folder);
      expect(replayRun(loadSavedRun(folder, 0))).toEqual(replayRun(getArchivedRun(path)));
    },
  );

  it('have a pass and a failure for every check that they or the bundled labs have', () => {
    const examples = new Set(readRecordedResults().map(toExample));
    // This check has no limit, so its best result is a measurement.
    if (examples.has('fault.impact measured')) examples.add('fault.impact passed');
    const declared = listLabNames()
      .map(getCatalogueLab)
      .flatMap((lab) => lab.scenario.flatMap((step) => declareStepChecks(lab, step)));
    const ids = new Set([...declared, ...readRecordedResults()].map(({ id }) => id));
    const required = [...ids].flatMap((id) => [`${id} passed`, `${id} ${getWorstVerdict(id)}`]);
    expect(required.filter((example) => !examples.has(example))).toEqual([]);
  });
});
