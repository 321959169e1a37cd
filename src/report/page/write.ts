import { join, relative, sep } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Failure } from '../../core/errors/failure.ts';
import { escapeUnprintable, mapStrings } from '../../core/text/escape.ts';
import { readPackageFile } from '../../core/util/folders.ts';
import { compareStrings } from '../../core/util/lists.ts';
import { PRIVATE_MODES, writeRestricted } from '../../core/util/safe-files.ts';
import { isFolder } from '../../core/util/safe-read.ts';
import {
  createIncompleteReport,
  createNoReportFailure,
  findResultsFiles,
  getReportSubfolder,
  listIncompleteFolders,
  readChange,
  readStoredReports,
  type StoredReport,
} from '../read.ts';
import { writeSummaryFile } from '../summary.ts';
import { buildChangePage } from './change.ts';
import type { PageData } from './data.ts';
import { buildLabPage, type PageLimits } from './lab-page.ts';

/** Marks where the data goes in the template built by scripts/page.mjs. */
const DATA_PLACEHOLDER = '@@DATA@@';

/** Embeds the data in the template as gzipped JSON. Base64 encoding makes HTML escaping unnecessary. */
export function renderPageHtml(data: PageData, template: string): string {
  const packed = gzipSync(JSON.stringify(data)).toString('base64');
  return template.replace(DATA_PLACEHOLDER, () => packed);
}

/**
 * Builds the page data for a single report, a folder of reports, or a merged report. Hidden characters in all strings
 * are made visible. The labs share `limits.maxSamples`.
 * @throws Failure if the folder has no report or a file is invalid.
 */
export function buildPageData(folder: string, generatedAt: string, limits: PageLimits, pageFolder = folder): PageData {
  const allRuns = isFolder(folder) ? readRuns(folder) : [];
  if (allRuns.length === 0) throw createNoReportFailure(folder, 'the folder has no results.json');
  const labLimits = { ...limits, maxSamples: limits.maxSamples / allRuns.length };
  const labs = allRuns.map(({ report, folder: runFolder }) => {
    try {
      const getPathFrom = (base: string) => relative(base, runFolder).split(sep).join('/');
      return buildLabPage(runFolder, getPathFrom(folder), report, labLimits, getPathFrom(pageFolder));
    } catch (error) {
      // The files may have been edited since the run, for example to refer to an unknown node.
      if (error instanceof Failure) throw error;
      throw createNoReportFailure(runFolder, `its files are inconsistent: ${(error as Error).message}`);
    }
  });
  // Runs of the same lab are distinguished by folder. Only the last run has the complete history.
  const distinct = labs.map(({ flaky, ...lab }, index) => {
    const runs = labs.filter((_, other) => allRuns[other]?.report.lab === allRuns[index]?.report.lab);
    // The imports of different files have the same name, but are no runs of one lab.
    const hasNamesake = labs.filter(({ name }) => name === lab.name).length > 1;
    const isLast = runs.every((l) => l.started <= lab.started);
    return {
      ...lab,
      ...(hasNamesake && { name: `${lab.name} (${lab.folder})` }),
      ...(runs.length > 1 && { runs: runs.length }),
      ...(flaky !== undefined && isLast ? { flaky } : {}),
    };
  });
  const sorted = distinct.sort((a, b) => compareStrings(a.name, b.name));
  // A later plain test may have used the same folder.
  const change = labs.some((lab) => lab.folder === 'new') && readChange(folder);
  return mapStrings(
    { generatedAt, labs: sorted, ...(change && { change: buildChangePage(change, labs) }) },
    escapeUnprintable,
  );
}

/** Reads the runs in a folder. One that is incomplete has an error, so that its page is not a pass. */
function readRuns(root: string): readonly StoredReport[] {
  const incomplete = listIncompleteFolders(root).map((folder) => {
    const report = createIncompleteReport();
    return { report, folder: join(folder, getReportSubfolder(report)) };
  });
  return [...findResultsFiles(root).flatMap(readStoredReports), ...incomplete];
}

export const PAGE_FILE = 'report.html';

const MAX_PAGE_BYTES = 5_000_000;

/** Increasingly strict limits, tried in order until the page is small enough. */
const LIMITS: readonly (PageLimits & { readonly notice?: string })[] = [
  { maxFileBytes: 64 * 1024, maxSamples: 80_000 },
  {
    maxFileBytes: 8 * 1024,
    maxSamples: 40_000,
    notice: 'Only files below 8 KiB are shown here; the others are linked.',
  },
  { maxFileBytes: 0, maxSamples: 4000, notice: 'Files are linked instead of embedded, and probe data is downsampled.' },
];

/** The HTML template produced by the build. */
const TEMPLATE_PATH = join('dist', PAGE_FILE);

/**
 * Generates report.html in the report folder of one or more labs and returns its path.
 * @throws Failure if the folder contains no report.
 */
export function writeHtml(folder: string, template = readPackageFile(TEMPLATE_PATH)): string {
  return writeSummaryFile(folder, PAGE_FILE, renderReport(folder, folder, template));
}

/**
 * Like `writeHtml`, but writes the page to another folder, as a private file.
 * @throws Failure if `folder` contains no report.
 */
export function writeHtmlElsewhere(folder: string, pageFolder: string): string {
  const path = join(pageFolder, PAGE_FILE);
  writeRestricted(path, renderReport(folder, pageFolder, readPackageFile(TEMPLATE_PATH)), PRIVATE_MODES.file);
  return path;
}

function renderReport(folder: string, pageFolder: string, template: string): string {
  const generatedAt = new Date().toISOString();
  let html = '';
  for (const { notice, ...limits } of LIMITS) {
    const data: PageData = buildPageData(folder, generatedAt, limits, pageFolder);
    html = renderPageHtml(notice === undefined ? data : { ...data, truncationNotice: notice }, template);
    if (html.length <= MAX_PAGE_BYTES) break;
  }
  return html;
}
