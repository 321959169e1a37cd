import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { diagnoseRun } from '../../src/verify/diagnosis/diagnose-run.ts';
import { loadSavedRun } from '../../src/verify/recording/saved-run.ts';
import { replayRun } from '../../src/verify/scenario/replay.ts';
import { extractArchive } from '../support/archive.ts';
import { getRecordingPath } from '../support/variant.ts';

/** Turns a recorded variant, such as `imported/weight-fails`, into a report folder. */
export function writeVariantReport(variant: string, folder: string): void {
  extractArchive(getRecordingPath(variant), folder);
  const run = loadSavedRun(folder);
  const results = replayRun(run);
  const report = {
    lab: run.lab.name,
    started: '2026-11-30T12:00:00.000Z',
    engine: { version: '' },
    nodes: [],
    software: [],
    results,
    diagnoses: diagnoseRun(run, results),
  };
  writeFileSync(join(folder, 'results.json'), JSON.stringify(report));
}
