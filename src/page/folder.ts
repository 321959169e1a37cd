import { existsSync, statSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { Failure } from '../failure.ts';
import { folderOf, oddNames } from '../report/merge.ts';
import { reportsIn, resultsBelow } from '../report/read.ts';
import type { Report } from '../report/report-types.ts';
import { mapStrings, visible } from '../visible.ts';
import type { PageData } from './data.ts';
import { labPage, type PageLimits } from './lab-page.ts';

/**
 * Builds the page data for a single report, a folder of reports, or a merged report. Hidden characters in all strings
 * are made visible.
 * @throws Failure if the folder has no report or a file is invalid.
 */
export function pageOf(folder: string, made: string, limits: PageLimits): PageData {
  const labs = runsIn(folder).map(({ report, own }) => {
    try {
      return labPage(own, relative(folder, own).split(sep).join('/'), report, limits);
    } catch (error) {
      // The files may have been edited since the run, for example to refer to an unknown node.
      throw error instanceof Failure
        ? error
        : new Failure('no-report', { path: own, why: `its files are inconsistent: ${(error as Error).message}` });
    }
  });
  // Runs of the same lab are distinguished by folder. Only the last run has the complete history.
  const distinct = labs.map(({ flaky, ...lab }) => {
    const runs = labs.filter((l) => l.name === lab.name);
    const isLast = runs.every((l) => l.started <= lab.started);
    return {
      ...lab,
      ...(runs.length > 1 ? { name: `${lab.name} (${lab.folder})`, runs: runs.length } : {}),
      ...(flaky !== undefined && isLast ? { flaky } : {}),
    };
  });
  const sorted = distinct.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0));
  return mapStrings({ made, labs: sorted }, visible);
}

/** Finds all reports below a folder, each with the folder that contains its evidence. */
function runsIn(folder: string): readonly { readonly report: Report; readonly own: string }[] {
  const found = existsSync(folder) && statSync(folder).isDirectory() ? resultsBelow(folder) : [];
  if (found.length === 0) throw new Failure('no-report', { path: folder, why: 'the folder has no results.json' });
  return found.flatMap((path) => {
    const reports = reportsIn(path);
    // Lab names are used as folder names, so an invalid one could escape the report folder.
    const [odd] = reports.length > 1 ? oddNames(reports) : [];
    if (odd !== undefined) throw new Failure('no-report', { path, why: `"${odd}" is not a valid lab name` });
    return reports.map((report) => {
      const inside = join(dirname(path), folderOf(report));
      const isMerged = reports.length > 1 || (oddNames([report]).length === 0 && existsSync(inside));
      return { report, own: isMerged ? inside : dirname(path) };
    });
  });
}
