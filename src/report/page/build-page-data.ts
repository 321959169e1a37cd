import { existsSync, statSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';
import { escapeUnprintable, mapStrings } from '../../core/text/escape.ts';
import type { Report } from '../../verify/results/report-types.ts';
import { compareStrings, findInvalidLabNames, getReportSubfolder } from '../merge.ts';
import { findResultsFiles, readReportFile, readTrials } from '../read.ts';
import type { PageData } from './data.ts';
import { buildLabPage, type PageLimits } from './lab-page.ts';

/**
 * Builds the page data for a single report, a folder of reports, or a merged report. Hidden characters in all strings
 * are made visible. The labs share `limits.maxSamples`.
 * @throws Failure if the folder has no report or a file is invalid.
 */
export function buildPageData(folder: string, generatedAt: string, limits: PageLimits): PageData {
  const allRuns = findRuns(folder);
  const labLimits = { ...limits, maxSamples: limits.maxSamples / allRuns.length };
  const labs = allRuns.map(({ report, runFolder }) => {
    try {
      return buildLabPage(runFolder, relative(folder, runFolder).split(sep).join('/'), report, labLimits);
    } catch (error) {
      // The files may have been edited since the run, for example to refer to an unknown node.
      throw error instanceof Failure
        ? error
        : new Failure('no-report', {
            path: runFolder,
            reason: `its files are inconsistent: ${(error as Error).message}`,
          });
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
  const sorted = distinct.sort((a, b) => compareStrings(a.name, b.name));
  const trials = readTrials(folder);
  return mapStrings({ generatedAt, labs: sorted, ...(trials && { trials }) }, escapeUnprintable);
}

/** Finds all reports below a folder, each with the folder that contains its evidence. */
function findRuns(folder: string): readonly { readonly report: Report; readonly runFolder: string }[] {
  const resultPaths = existsSync(folder) && statSync(folder).isDirectory() ? findResultsFiles(folder) : [];
  if (resultPaths.length === 0)
    throw new Failure('no-report', { path: folder, reason: 'the folder has no results.json' });
  return resultPaths.flatMap((path) => {
    const reports = readReportFile(path);
    // Lab names are used as folder names, so an invalid one could escape the report folder.
    const [invalidName] = reports.length > 1 ? findInvalidLabNames(reports) : [];
    if (invalidName !== undefined)
      throw new Failure('no-report', { path, reason: `"${invalidName}" is not a valid lab name` });
    return reports.map((report) => {
      const subfolder = join(dirname(path), getReportSubfolder(report));
      const isMerged = reports.length > 1 || (findInvalidLabNames([report]).length === 0 && existsSync(subfolder));
      return { report, runFolder: isMerged ? subfolder : dirname(path) };
    });
  });
}
